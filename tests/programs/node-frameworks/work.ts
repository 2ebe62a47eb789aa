// The jobs that the recipes of docs/reference/node.md call. scripts/build-clients adds execution.ts from ../node-client.

import { Execution } from "./execution.js";

export function writeReport(token: number, signal: AbortSignal): Promise<void> {
  return new Execution("report", token).work(20_000, signal);
}

export function cleanUp(token: number, signal: AbortSignal): Promise<void> {
  return new Execution("clean-up", token).work(200, signal);
}

/** Resolves to true if more messages wait. */
export async function sendBatch(token: number, signal: AbortSignal): Promise<boolean> {
  await new Execution("relay", token).work(200, signal);
  return false;
}
