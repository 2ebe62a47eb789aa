import { parentPort } from "node:worker_threads";

import { now } from "../clock.js";

const WARNING_INTERVAL_MS = 60_000;

const warnedAt = new Map<string, number>();

/** Passes each message to the app's logger at most once a minute, because the requests are repeated all the time. */
export function warn(message: string, detail: unknown): void {
  if (now() - (warnedAt.get(message) ?? -Infinity) < WARNING_INTERVAL_MS) {
    return;
  }

  warnedAt.set(message, now());
  parentPort?.postMessage(`${message} (${String(detail)})`);
}
