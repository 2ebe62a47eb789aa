/** A named piece of work. */
export interface Task {
  /**
   * The name in logs and metrics, of 1 to 64 ASCII letters, digits or any of `_.:-`.
   * It belongs to one process of the pod, and has one call at a time.
   */
  readonly name: string;
  /**
   * Declares that the job ends within 2 s of {@link Term.stopping}.
   * A planned handover does not wait for such a task, which goes on while the handover waits for others.
   */
  readonly short?: boolean | undefined;
  /** The longest expected time without progress. A longer silence raises the alert RedleaderWorkStalled. */
  readonly stallsAfterMs?: number | undefined;
}

/** One call of a job. */
export interface Term {
  /** The fencing token, which grows with each election. Send it with every write. */
  readonly token: number;
  /**
   * Aborts when the job should start nothing new, and return: at a planned handover, at `close` and at a loss.
   * A short task goes on until the step-down, or until closing has finished the other jobs.
   */
  readonly stopping: AbortSignal;
  /** Aborts when one second is left, after which the process ends. Pass it to the job's requests. */
  readonly signal: AbortSignal;
  /** Notes a unit of work, or that there was nothing to do. A job that returns has made progress too. */
  progress(this: void): void;
}

/** The code that only the leader runs. **It must await all that it starts**, because a successor can then begin. */
export type Job = (term: Term) => unknown;

/** The longest duration that the sidecar accepts. */
export const YEAR_MS = 365 * 24 * 3600 * 1000;

/** Returns a copy of the task without other properties, and throws if the sidecar would reject it. */
export function validated({ name, short, stallsAfterMs }: Task, job: Job): Task {
  if (typeof name !== "string" || !/^[\w.:-]{1,64}$/.test(name)) {
    const rule = `1 to 64 ASCII letters, digits or any of "_.:-"`;
    throw new TypeError(`redleader: a task's name must be ${rule}, not "${name}"`);
  }
  if (stallsAfterMs !== undefined && !(stallsAfterMs > 0 && stallsAfterMs <= YEAR_MS)) {
    throw new RangeError(`redleader: stallsAfterMs must be above 0 and at most a year, not ${stallsAfterMs}`);
  }
  if (typeof job !== "function") {
    throw new TypeError(`redleader: the job of ${name} must be a function, and not the result of calling one`);
  }
  return { name, short: short === true, stallsAfterMs };
}
