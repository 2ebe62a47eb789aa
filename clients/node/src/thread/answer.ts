/** The sidecar's reply to `/leader` while this replica leads. */
export interface Leadership {
  readonly token: number;
  /** The time on the monotonic clock before which no other replica is elected. */
  readonly validUntil: number;
  /** The start of the leadership on the wall clock. */
  readonly since: number;
  readonly isHandoverPlanned: boolean;
}

export type Answer = Leadership | "standby" | "unknown";

/** Reads the JSON of `/leader`. Its validity counts from before the request, which may have been slow. */
export function readAnswer(report: Record<string, unknown>, sentAt: number): Leadership | "standby" {
  const { leading, token, validForMs, since, handoverPlanned } = report;
  // A standby reports the leader's token.
  if (leading === false) {
    return "standby";
  }

  const isLeader = leading === true && isCount(token) && token > 0 && isCount(validForMs);
  const began = typeof since === "string" ? Date.parse(since) : NaN;
  if (!isLeader || Number.isNaN(began) || typeof handoverPlanned !== "boolean") {
    throw new Error("the response to /leader is not redleader's");
  }
  return { token, validUntil: sentAt + validForMs, since: began, isHandoverPlanned: handoverPlanned };
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}
