// The rules that a job can observe, with the fake election under fake timers.

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";

import { Leader } from "redleader-client";
import { FakeElection } from "redleader-client/testing";

const REPORT = { name: "report" };
const TICK = { name: "tick", short: true };

const wait = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const never = () => assert.fail("the job has run");

/** Returns an election, and a function that lets fake time pass. `tick` runs no promise callbacks, so it takes steps. */
function setUp(t, options) {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const election = new FakeElection(options);

  async function pass(ms) {
    for (let at = 0; at < ms; at += 50) {
      await new Promise(setImmediate);
      t.mock.timers.tick(50);
    }
    await new Promise(setImmediate);
  }
  return { election, leader: election.leader, pass };
}

test("only the leader runs a job, and gets its token", async (t) => {
  const { election, leader } = setUp(t);
  assert.equal(await leader.runIfLeading(REPORT, never), false);

  const token = election.elect();
  assert.equal(await leader.runIfLeading(REPORT, (term) => assert.equal(term.token, token)), true);

  election.depose();
  assert.equal(await leader.runIfLeading(REPORT, never), false);
});

test("a name has one call at a time", async (t) => {
  const { election, leader } = setUp(t);
  election.elect();

  await leader.runIfLeading(REPORT, async () => {
    // A skipped call must not free the name either.
    assert.equal(await leader.runIfLeading(REPORT, never), false);
    assert.equal(await leader.runIfLeading(REPORT, never), false);
    assert.equal(await leader.runIfLeading(TICK, () => {}), true);
  });
  assert.equal(await leader.runIfLeading(REPORT, () => {}), true);
});

test("a job's error reaches the caller, and both signals reach what it has left", async (t) => {
  const { election, leader } = setUp(t);
  election.elect();
  let left;

  const call = leader.runIfLeading(REPORT, (term) => {
    left = term;
    throw new Error("deliberate");
  });

  await assert.rejects(call, /deliberate/);
  assert.deepEqual([left.stopping.aborted, left.signal.aborted], [true, true]);
});

test("a planned handover lets a job finish while short tasks go on", async (t) => {
  const { election, leader, pass } = setUp(t);
  election.elect();
  const signalsAfterWork = async (term) => {
    await wait(20_000);
    seen.push([term.stopping.aborted, term.signal.aborted]);
  };
  const seen = [];
  const calls = [REPORT, { name: "consumer", short: true }].map((task) => leader.runIfLeading(task, signalsAfterWork));
  await pass(1000);

  election.planHandover();
  assert.equal(await leader.runIfLeading({ name: "export" }, never), false);
  assert.equal(await leader.runIfLeading(TICK, () => {}), true);

  await pass(20_000);
  await Promise.all(calls);
  assert.deepEqual(seen, [[true, false], [false, false]]);
});

test("a loss stops a job at once, aborts it later, and then would end the process", async (t) => {
  const { election, leader, pass } = setUp(t);
  election.elect();
  const started = Promise.withResolvers();
  void leader.runIfLeading(TICK, (term) => {
    started.resolve(term);
    return wait(60_000);
  });
  const term = await started.promise;
  const state = () => [term.stopping.aborted, term.signal.aborted, election.hasAborted];

  election.depose();
  assert.deepEqual(state(), [true, false, false]);
  await pass(3000);
  assert.deepEqual(state(), [true, true, false]);
  await pass(1000);
  assert.deepEqual(state(), [true, true, true]);
});

test("a loop follows the leadership", async (t) => {
  const { election, leader, pass } = setUp(t);
  const events = [];
  leader.whileLeading(TICK, async ({ token, stopping }) => {
    events.push(`start ${token}`);
    await once(stopping, "abort");
    events.push(`end ${token}`);
  });

  for (let round = 0; round < 2; round++) {
    await pass(5000);
    election.elect();
    await pass(5000);
    election.depose();
  }
  await pass(5000);

  assert.deepEqual(events, ["start 1", "end 1", "start 2", "end 2"]);
  assert.equal(election.hasAborted, false);
  await leader.close();
});

test("a loop logs an error, and begins at most one call each second", async (t) => {
  const logger = { warn: assert.fail, error: t.mock.fn() };
  const { election, leader, pass } = setUp(t, { logger });
  let calls = 0;
  leader.whileLeading(REPORT, async () => {
    calls++;
    if (calls === 1) {
      await wait(2000);
      throw new Error("deliberate");
    }
  });

  election.elect();
  await pass(2900);
  assert.deepEqual([calls, logger.error.mock.callCount()], [1, 1]);
  await pass(2600);
  assert.deepEqual([calls, logger.error.mock.callCount()], [4, 1]);
  await leader.close();
});

test("closing finishes the jobs while short tasks go on, and then those", async (t) => {
  const { election, leader, pass } = setUp(t);
  election.elect();
  const events = [];
  leader.whileLeading({ name: "consumer", short: true }, async ({ stopping }) => {
    await once(stopping, "abort");
    events.push("the consumer ends");
  });
  leader.whileLeading(REPORT, async ({ stopping, signal }) => {
    await once(stopping, "abort");
    await leader.runIfLeading({ name: "export" }, () => events.push("another job runs"));
    await leader.runIfLeading(TICK, () => events.push("a tick runs"));
    events.push(signal.aborted ? "the job is aborted" : "the job ends");
  });
  await pass(100);

  await leader[Symbol.asyncDispose]();

  assert.deepEqual(events, ["a tick runs", "the job ends", "the consumer ends"]);
  assert.equal(await leader.runIfLeading(TICK, never), false);
});

test("a bad task or job is rejected", async (t) => {
  const { leader } = setUp(t);

  for (const name of ["", "a&for=1h", "é", "a\n", "x".repeat(65), 7, undefined]) {
    await assert.rejects(leader.runIfLeading({ name }, never), /a task's name/);
  }
  for (const stallsAfterMs of [0, -1, NaN, Infinity, null, "1m"]) {
    assert.throws(() => leader.whileLeading({ name: "report", stallsAfterMs }, never), /stallsAfterMs/);
  }
  await assert.rejects(leader.runIfLeading(REPORT, Promise.resolve()), /must be a function/);
});

test("a bad address is rejected without quoting it", () => {
  const addresses = ["secret:9797", "redis://:secret@host", "http://secret@host", "http://host/secret", "https://secret"];
  for (const url of addresses) {
    assert.throws(() => new Leader({ url }), (error) => /REDLEADER_URL/.test(error) && !/secret/.test(error));
  }
});
