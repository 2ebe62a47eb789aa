package redleader;

import java.util.function.BooleanSupplier;

final class Waits {
    private Waits() {}

    /// Polls a condition. The timeout of the test ends a wait in vain.
    static void until(BooleanSupplier condition) throws InterruptedException {
        while (!condition.getAsBoolean()) {
            Thread.sleep(5);
        }
    }
}
