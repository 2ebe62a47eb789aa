import { now } from "../clock.js";

/** A wait that an event can end early. */
export class Pause {
  #isEnded = false;
  #resolve: (() => void) | undefined;

  /** Waits until this time on the monotonic clock. */
  async until(time: number): Promise<void> {
    if (!this.#isEnded) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const timer = setTimeout(resolve, Math.max(1, time - now()));
      this.#resolve = resolve;
      await promise;
      clearTimeout(timer);
    }
    this.#isEnded = false;
  }

  /** Ends the present wait, or else the next one. */
  end(): void {
    this.#isEnded = true;
    this.#resolve?.();
  }
}
