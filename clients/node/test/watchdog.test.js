// The watchdog on a fake clock, because a real one cannot be made late by a chosen time.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Watchdog } from "../dist/thread/watchdog.js";

/** The promise ends at 4 s. The watchdog first looks at 2.1 s, and must exit at 3.6 s. */
const VALID_UNTIL = 4000;

/** Returns the times of the actions, if the thread does not run between 2 s and `resumedAt`. */
async function watch(t, resumedAt, afterResuming = () => {}) {
  let time = 0;
  t.mock.method(process.hrtime, "bigint", () => BigInt(time) * 1_000_000n);
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const times = {};
  const watchdog = new Watchdog();
  void watchdog.watch(VALID_UNTIL, { abort: () => (times.abort = time), exit: () => (times.exit = time) });

  while (time < 12_000) {
    const step = time === 2000 ? resumedAt - time : 100;
    time += step;
    t.mock.timers.tick(step);
    await new Promise(setImmediate);
    if (time === resumedAt) {
      afterResuming(watchdog);
      await new Promise(setImmediate);
    }
  }
  return times;
}

test("a job gets its last signal a second before the exit", async (t) => {
  assert.deepEqual(await watch(t, 2100), { abort: 2600, exit: 3600 });
});

test("a late timer shortens the last second, and does not delay the exit", async (t) => {
  assert.deepEqual(await watch(t, 2900), { abort: 3400, exit: 3600 });
});

test("a paused process gets its second, at once if it has lost the leadership", async (t) => {
  assert.deepEqual(await watch(t, 6000, (watchdog) => watchdog.noteLoss()), { abort: 6000, exit: 7000 });
});

test("a renewal after a pause keeps the job", async (t) => {
  assert.deepEqual(await watch(t, 6000, (watchdog) => watchdog.extend(60_000)), {});
});
