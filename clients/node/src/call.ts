import type { Election, Hold, Origin, Outcome, Signal } from "./election.js";
import type { Job, Task } from "./task.js";

/** One call of a job, with its two signals. */
export class Call {
  readonly task: Task;
  readonly #hold: Hold;
  readonly #stopping = new AbortController();
  readonly #aborting = new AbortController();
  readonly #ended = Promise.withResolvers<void>();

  constructor(election: Election, task: Task, origin: Origin) {
    this.task = task;
    this.#hold = election.hold(task, origin, (signal) => this.#signal(signal, "the leadership is ending"));
  }

  /** Runs the job if the sidecar makes the promise, and resolves to true if it has. */
  async run(job: Job): Promise<boolean> {
    let outcome: Outcome = "returned";
    try {
      const token = await this.#hold.token;
      if (token === null || this.#stopping.signal.aborted) {
        return false;
      }

      outcome = "thrown";
      const progress = (): void => this.#hold.progress();
      await job({ token, stopping: this.#stopping.signal, signal: this.#aborting.signal, progress });
      outcome = "returned";
      progress();
      return true;
    } finally {
      // Nothing watches the leadership for what the job has left running, as `Promise.all` does when it rejects.
      this.#signal("abort", "the job has ended");
      await this.#hold.end(outcome);
      this.#ended.resolve();
    }
  }

  /** Asks the job to stop because the app does, and resolves when it has ended. */
  close(): Promise<void> {
    this.#hold.close();
    this.#signal("stop", "the client is closing");
    return this.#ended.promise;
  }

  #signal(signal: Signal, cause: string): void {
    const reason = new DOMException(`redleader: ${cause}`, "AbortError");
    this.#stopping.abort(reason);
    if (signal === "abort") {
      this.#aborting.abort(reason);
    }
  }
}
