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
    await this.#awaitLastSecond();
    if (this.#hasEnded) {
      return;
    }
    actions.abort();

    // A process that was paused beyond its promise still gets its second.
    const stopBy = now() + STOP_MS;
    while (!this.#hasEnded && now() < Math.max(this.#exitAt, stopBy)) {
      await this.#pause.until(Math.max(this.#exitAt, stopBy));
    }
    if (!this.#hasEnded) {
      actions.exit();
    }
  }

  async #awaitLastSecond(): Promise<void> {
    let atRiskSince: number | undefined;
    while (!this.#hasEnded) {
      const lastSecond = this.#exitAt - STOP_MS;
      if (now() < lastSecond - CONFIRM_MS) {
        atRiskSince = undefined;
        await this.#pause.until(lastSecond - CONFIRM_MS);
        continue;
      }

      // Without a pause, the time for the confirmation ends where the last second begins.
      atRiskSince ??= now();
      const due = this.#isLost ? lastSecond : Math.max(lastSecond, atRiskSince + CONFIRM_MS);
      if (now() >= due) {
        return;
      }
      await this.#pause.until(due);
    }
  }
}
