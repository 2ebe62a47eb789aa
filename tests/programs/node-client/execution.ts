import { setTimeout as sleep } from "node:timers/promises";

/** Overlaps can be short, so work is logged often. */
const STEP_MS = 20;

/** Returns the wall clock. `Date.now` is too coarse for a handover. */
function micros(): number {
  return Number(Temporal.Now.instant().epochNanoseconds / 1000n);
}

/**
 * One run of a job, in the format that `test_support::executions` reads. The last line `end` counts, so a killed process
 * has logged most of its work.
 */
export class Execution {
  readonly #id: string;

  constructor(name: string, token: number) {
    const now = micros();
    this.#id = `${name}:${process.pid}-${now} ${token}`;
    console.log(`start ${this.#id} ${now}`);
  }

  /** Logs that the work has lasted until now. */
  extend(): void {
    console.log(`end ${this.#id} ${micros()}`);
  }

  /** Works for this long, or rejects when the signal aborts. */
  async work(ms: number, signal?: AbortSignal): Promise<void> {
    for (const end = Date.now() + ms; Date.now() <= end; this.extend()) {
      await sleep(STEP_MS, undefined, { signal });
    }
    this.extend();
  }
}
