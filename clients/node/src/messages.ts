// The messages between the app's thread and the one that asks the sidecar. Each call has a channel of its own.

import type { MessagePort } from "node:worker_threads";

import type { Origin, Outcome, Signal } from "./election.js";
import type { Task } from "./task.js";

export interface HoldRequest {
  readonly task: Task;
  readonly origin: Origin;
  /** The job may begin only in a leadership that began by this time on the wall clock. */
  readonly electedBy: number;
  /** The time of the task's last progress, or 0. It is shared memory, because a job may report very often. */
  readonly progressedAt: BigInt64Array;
  /** The thread closes the channel when the hold has ended. */
  readonly port: MessagePort;
}

export type ToThread = HoldRequest | "close";

/** A message about one call. "pong" answers "ping", and so shows that the event loop is not blocked. */
export type FromCall = Outcome | "close" | "pong";

export type ToCall = { readonly token: number | null } | Signal | "ping";
