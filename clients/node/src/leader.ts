/// <reference lib="esnext.disposable" preserve="true" />

import { Call } from "./call.js";
import { ELECTION, type Election, type Origin } from "./election.js";
import type { Logger } from "./logger.js";
import { type Job, type Task, validated } from "./task.js";
import { ThreadElection } from "./thread-election.js";

const CALL_INTERVAL_MS = 1000;

export interface Options {
  /** The sidecar's address. It defaults to `REDLEADER_URL`, or else to `http://127.0.0.1:9797`. */
  readonly url?: string | undefined;
  /** The destination of warnings and of the errors of loops. It defaults to `console`. */
  readonly logger?: Logger | undefined;
}

/**
 * Runs jobs only while the sidecar reports that this pod leads. Create one for the whole process.
 *
 * If the leadership is lost, the job's `signal` aborts, and the process ends unless the job does within a second.
 * A process that was paused notices too late that it no longer leads, so send the token with every write.
 */
export class Leader implements AsyncDisposable {
  readonly #logger: Logger;
  readonly #election: Election;
  readonly #calls = new Map<string, Call>();
  /** The functions that end the pauses of loops. */
  readonly #pauses = new Set<() => void>();
  /** In the state "finishing jobs", only short tasks go on. */
  #state: "open" | "finishing jobs" | "closed" = "open";
  #closed: Promise<void> | undefined;

  constructor(options: Options = {}) {
    this.#logger = options.logger ?? console;

    const fake = ELECTION in options ? (options[ELECTION] as Election) : undefined;
    this.#election = fake ?? new ThreadElection(options.url, this.#logger);
  }

  /**
   * Runs the job once if this process leads, as at a scheduler's tick, and resolves to true if it has.
   *
   * It skips the job while another call with the task's name runs, after `close`, and if the former leader may have run
   * this tick. Unless the task is short, it also skips it during a planned handover. It rejects with the job's error.
   */
  async runIfLeading(task: Task, job: Job): Promise<boolean> {
    return this.#call(validated(task, job), "tick", job);
  }

  /**
   * Calls the job whenever this process leads, until `close`, and returns at once.
   *
   * At most one call begins each second. An error is logged, and the next call waits a second.
   * The loop keeps the process alive until it is closed.
   */
  whileLeading(task: Task, job: Job): void {
    void this.#repeat(validated(task, job), job);
  }

  /**
   * Begins no more jobs, and waits for the running ones, without a timeout.
   *
   * Short tasks go on until the others have ended. Await it before you stop your scheduler or close anything that a job
   * uses, and never within a job.
   */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    this.#state = "finishing jobs";
    const jobs = this.#calls.values().filter((call) => !call.task.short);
    await Promise.all(jobs.map((call) => call.close()));

    this.#state = "closed";
    this.#pauses.forEach((end) => end());
    await Promise.all(this.#calls.values().map((call) => call.close()));

    await this.#election.close();
  }

  #accepts(task: Task): boolean {
    return this.#state === "open" || (this.#state === "finishing jobs" && task.short === true);
  }

  async #call(task: Task, origin: Origin, job: Job): Promise<boolean> {
    if (!this.#accepts(task) || this.#calls.has(task.name)) {
      return false;
    }

    const call = new Call(this.#election, task, origin);
    this.#calls.set(task.name, call);
    try {
      return await call.run(job);
    } finally {
      this.#calls.delete(task.name);
    }
  }

  async #repeat(task: Task, job: Job): Promise<void> {
    while (this.#accepts(task)) {
      // The second counts from the job's start, which can come long after the call.
      let pause: Promise<void> | undefined;
      try {
        await this.#call(task, "loop", (term) => {
          pause = this.#pause();
          return job(term);
        });
      } catch (error) {
        pause = undefined;
        this.#logger.error(`redleader: the task ${task.name} has failed`, error);
      }
      await (pause ?? this.#pause());
    }
  }

  /** Waits for a second or until the client is closed. It uses the global timers, which test runners can replace. */
  async #pause(): Promise<void> {
    if (this.#state === "closed") {
      return;
    }

    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = setTimeout(resolve, CALL_INTERVAL_MS);
    this.#pauses.add(resolve);
    await promise;
    this.#pauses.delete(resolve);
    clearTimeout(timer);
  }
}
