import { now } from "../clock.js";
import { EXIT_MS } from "./exit.js";
import { Pause } from "./pause.js";

/** The time for which a job may run after its `signal` has aborted. */
export const STOP_MS = 1000;
/** The time in which a renewal can show that nobody else was elected during a pause of the process. */
const CONFIRM_MS = 500;

interface Actions {
  abort(): void;
  exit(): void;
}

/** The timer that aborts a job when one second of its promise is left, and exits if the job outlasts it. */
export class Watchdog {
  readonly #pause = new Pause();
  #exitAt = -Infinity;
  #isLost = false;
  #hasEnded = false;

  /** Notes that no other replica is elected before this time, whatever a later answer says. */
  extend(validUntil: number): void {
    this.#exitAt = Math.max(this.#exitAt, validUntil - EXIT_MS);
  }

  /** Notes that no renewal will extend the promise any more. */
  noteLoss(): void {
    this.#isLost = true;
    this.#pause.end();
  }

  end(): void {
    this.#hasEnded = true;
    this.#pause.end();
  }

  async watch(validUntil: number, actions: Actions): Promise<void> {
    this.extend(validUntil);
    const wasPaused = await this.#awaitLastSecond();
    if (this.#hasEnded) {
      return;
    }
    actions.abort();

    // A paused process still gets its second. In any other, a late timer must not move the exit beyond the promise.
    const stopBy = wasPaused ? now() + STOP_MS : -Infinity;
    while (!this.#hasEnded && now() < Math.max(this.#exitAt, stopBy)) {
      await this.#pause.until(Math.max(this.#exitAt, stopBy));
    }
    if (!this.#hasEnded) {
      actions.exit();
    }
  }

  /** Resolves to true if the process was paused until about the end of its promise, or beyond. */
  async #awaitLastSecond(): Promise<boolean> {
    let confirmBy: number | undefined;
    while (!this.#hasEnded) {
      const lastSecond = this.#exitAt - STOP_MS;
      if (now() < lastSecond - CONFIRM_MS) {
        confirmBy = undefined;
        await this.#pause.until(lastSecond - CONFIRM_MS);
        continue;
      }

      // Without a pause, the time for the confirmation ends where the last second begins.
      confirmBy ??= now() + CONFIRM_MS;
      const due = this.#isLost ? lastSecond : Math.max(lastSecond, confirmBy);
      if (now() >= due) {
        return confirmBy > this.#exitAt;
      }
      await this.#pause.until(due);
    }
    return false;
  }
}
