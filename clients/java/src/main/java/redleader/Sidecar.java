package redleader;

import java.io.IOException;
import java.io.Serial;

/// The routes of docs/reference/http.md that a client needs.
interface Sidecar {
    /// A response with the status of an error.
    final class Rejected extends IOException {
        @Serial
        private static final long serialVersionUID = 1;

        Rejected(String path, int status) {
            super(path + " has returned the status " + status);
        }
    }

    /// Requests `/leader`.
    Answer ask(String query) throws IOException;

    /// Posts to `/leader/done`.
    void reportDone(String query) throws IOException;

    /// Calls `onEvent` for each event of one connection to `/leader/stream`, which promises nothing.
    void follow(Runnable onEvent) throws IOException, InterruptedException;
}
