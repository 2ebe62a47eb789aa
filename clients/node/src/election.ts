// The interface between a Leader and the real or the fake election.

import type { Task } from "./task.js";

/** The cause of a call. A scheduler's tick also comes on every other replica, and a loop waits for its turn. */
export type Origin = "tick" | "loop";

/** The end of a call. One whose job has not begun counts as returned. */
export type Outcome = "returned" | "thrown";

/** A signal for a job: to start nothing new, or that one second is left. */
export type Signal = "stop" | "abort";

/** One call's promise that no other replica is elected. */
export interface Hold {
  /** Resolves to the fencing token, or to null if the job must not begin. */
  readonly token: Promise<number | null>;
  progress(): void;
  /** Notes that the app is stopping, which also ends a loop's wait for its turn. */
  close(): void;
  /** Ends the promise, and resolves when the sidecar knows that. */
  end(outcome: Outcome): Promise<void>;
}

export interface Election {
  hold(task: Task, origin: Origin, notify: (signal: Signal) => void): Hold;
  /** Ends the monitoring and frees all resources, after the last hold has ended. */
  close(): Promise<void>;
}

/** The key of the option with which the fake election replaces the real one. */
export const ELECTION = Symbol("election");
