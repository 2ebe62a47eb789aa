// The requests of the real thread. The sidecar is a mock, because a real one neither lists them nor gives a chosen answer.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Leader } from "redleader-client";

import { readAnswer } from "../dist/thread/answer.js";

const REPORT = { name: "report" };
const MONITORED = { name: "report", stallsAfterMs: 60_000 };
const LEADING = { leading: true, token: 7, validForMs: 4000, since: "2020-01-01T00:00:00.000Z", handoverPlanned: false };

const never = () => assert.fail("the job has run");

/** Returns a client, and the mock with which it talks. */
async function setUp(t) {
  const sidecar = { report: { ...LEADING }, status: 200, requests: [], warnings: [] };
  sidecar.matching = (pattern) => sidecar.requests.filter((request) => pattern.test(request));

  const server = createServer((request, response) => {
    sidecar.requests.push(`${request.method} ${request.url}`);
    if (!request.url.startsWith("/leader/stream")) {
      response.writeHead(request.method === "POST" ? 204 : sidecar.status).end(JSON.stringify(sidecar.report));
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");

  sidecar.url = ` http://127.0.0.1:${server.address().port}/\r\n`;
  const logger = { warn: (message) => sidecar.warnings.push(message), error: assert.fail };
  const leader = new Leader({ url: sidecar.url, logger });
  t.after(async () => {
    await leader.close();
    server.close();
  });
  return { leader, sidecar };
}

async function until(condition) {
  const deadline = AbortSignal.timeout(60_000);
  while (!condition()) {
    await sleep(5, undefined, { signal: deadline });
  }
}

test("each call withdraws a promise of its own", async (t) => {
  const { leader, sidecar } = await setUp(t);

  await leader.runIfLeading(REPORT, () => assert.deepEqual(sidecar.matching(/POST/), []));
  await leader.runIfLeading(REPORT, () => {});

  assert.match(sidecar.requests[0], /for=4000ms&promise=.*&finish=true/);
  assert.equal(new Set(sidecar.matching(/POST .*promise=.*&token=7/)).size, 2);
});

test("a job that throws withdraws nothing, and makes no progress", async (t) => {
  const { leader, sidecar } = await setUp(t);

  await assert.rejects(leader.runIfLeading(MONITORED, never));

  assert.deepEqual(sidecar.matching(/POST|progress/), []);
});

test("a skipped call withdraws its promise, and makes no progress", async (t) => {
  const { leader, sidecar } = await setUp(t);
  // A time in the future stays recent on a slow host.
  const reasons = [{ handoverPlanned: true }, { validForMs: 2000 }, { since: "2999-01-01T00:00:00.000Z" }];

  for (const reason of reasons) {
    sidecar.report = { ...LEADING, ...reason };
    assert.equal(await leader.runIfLeading(MONITORED, never), false);
  }

  assert.equal(sidecar.matching(/POST .*promise/).length, reasons.length);
  assert.deepEqual(sidecar.matching(/progress/), []);
});

test("a loop begins right after an election, and all loops share one stream", async (t) => {
  const { leader, sidecar } = await setUp(t);
  sidecar.report = { ...LEADING, handoverPlanned: true };
  const called = new Set();
  for (const name of ["report", "export"]) {
    leader.whileLeading({ name }, () => called.add(name));
  }

  await until(() => sidecar.matching(/\/leader\?/).length >= 4);
  assert.deepEqual(sidecar.matching(/promise/), []);

  sidecar.report = { ...LEADING, since: "2999-01-01T00:00:00.000Z" };
  await until(() => called.size === 2);
  assert.equal(sidecar.matching(/stream/).length, 1);
});

test("a job that returns reports progress, and closing ends the monitoring", async (t) => {
  const { leader, sidecar } = await setUp(t);

  await leader.runIfLeading(MONITORED, () => {});
  assert.equal(sidecar.matching(/for=0s&work=report&stallsAfter=60000ms&progress=\d+ms/).length, 1);

  await leader.close();
  assert.deepEqual(sidecar.matching(/POST .*work/), ["POST /leader/done?work=report"]);
});

test("closing keeps the promise, but drops finish", async (t) => {
  const { leader, sidecar } = await setUp(t);

  const hasRun = await leader.runIfLeading(REPORT, () => {
    void leader.close();
    return until(() => sidecar.matching(/for=4000ms.*finish=false/).length >= 2);
  });

  assert.equal(hasRun, true);
});

test("a planned handover does not wait for a short task whose event loop runs", async (t) => {
  const { leader, sidecar } = await setUp(t);

  const hasRun = await leader.runIfLeading({ name: "tick", short: true }, async ({ stopping }) => {
    sidecar.report = { ...LEADING, handoverPlanned: true };
    await until(() => sidecar.matching(/finish=false/).length > 0);
    assert.equal(stopping.aborted, false);
  });

  assert.equal(hasRun, true);
});

test("a second client of the process does not get a name of the first", async (t) => {
  const { leader, sidecar } = await setUp(t);
  await using second = new Leader({ url: sidecar.url });

  assert.equal(await leader.runIfLeading(REPORT, () => {}), true);
  assert.equal(await second.runIfLeading(REPORT, never), false);

  await leader.close();
  assert.equal(await second.runIfLeading(REPORT, () => {}), true);
});

test("a failing sidecar aborts a job, and one warning has no secret", async (t) => {
  const { leader, sidecar } = await setUp(t);

  await leader.runIfLeading(REPORT, async ({ signal }) => {
    sidecar.status = 500;
    await once(signal, "abort");
  });

  assert.equal(sidecar.warnings.length, 1);
  assert.match(sidecar.warnings[0], /no redleader sidecar answers.*\/leader has returned the status 500\)$/);
});

test("the reason why work is not monitored is logged", async (t) => {
  const { leader, sidecar } = await setUp(t);
  sidecar.report = { leading: false, workError: "too many names" };

  await leader.runIfLeading(MONITORED, never);

  await until(() => sidecar.warnings.some((warning) => warning.includes("too many names")));
});

test("an answer with any damaged field is rejected", () => {
  assert.deepEqual(readAnswer(LEADING, 10), { token: 7, validUntil: 4010, since: 1577836800000, isHandoverPlanned: false });

  for (const field of Object.keys(LEADING)) {
    for (const value of [undefined, null, "text", -1, 0.5, 2 ** 53, [], {}]) {
      assert.throws(() => readAnswer({ ...LEADING, [field]: value }, 0), /not redleader's/, `${field}: ${value}`);
    }
  }
});
