/** Returns the milliseconds on the monotonic clock, which all threads share. */
export function now(): number {
  return Number(process.hrtime.bigint() / 1_000_000n);
}
