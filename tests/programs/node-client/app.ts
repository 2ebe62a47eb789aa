// Works with the package in clients/node, and logs each execution. SIGTERM stops it.
//
//   blocks MS job|loop   SIGUSR2 blocks the event loop for so long. It runs a short loop, and with `job` a job of 10 s.
//   ticks MS             a tick every 2 s on the clock, for which SIGUSR2 blocks the event loop
//   cluster              those ticks in three workers of node:cluster
//   idle|hangs           a loop that only waits for its end; `hangs` stalls after 6 s
//   empty                prints the median microseconds of a call with an empty job
//   memory               prints the KiB that a client adds to the process
//   worker SEED JOB…     several loops and a tick, for random faults (worker.ts)

import cluster from "node:cluster";
import { once } from "node:events";

import { Leader, type Task } from "redleader-client";

import { Execution } from "./execution.js";
import { Worker } from "./worker.js";

const PERIOD_MS = 2000;

function blockAtSignal(ms: number): void {
  process.on("SIGUSR2", () => {
    console.error("the block begins");
    for (const end = Date.now() + ms; Date.now() < end; ) {
      // This imitates a request handler that computes.
    }
    console.error("the block has ended");
  });
}

function runJobAndLoop(leader: Leader, hasJob: boolean): void {
  leader.whileLeading({ name: "relay", short: true }, async ({ token, stopping, signal }) => {
    while (!stopping.aborted) {
      await new Execution("relay", token).work(200, signal);
    }
  });
  if (hasJob) {
    leader.whileLeading({ name: "report" }, ({ token, signal }) => new Execution("report", token).work(10_000, signal));
  }
}

/** Schedules the tick after `last`. Like a cron scheduler, it runs a late one. Its name has the time when it was due. */
function tickAfter(leader: Leader, last: number): void {
  const due = (Math.floor(last / PERIOD_MS) + 1) * PERIOD_MS;
  setTimeout(() => {
    void leader.runIfLeading({ name: "tick", short: true }, ({ token }) => new Execution(`tick:${due}`, token).work(200));
    tickAfter(leader, Math.max(due, Date.now()));
  }, due - Date.now());
}

function idle(leader: Leader, task: Task): void {
  leader.whileLeading(task, async ({ token, stopping }) => {
    const execution = new Execution(task.name, token);
    await once(stopping, "abort");
    execution.extend();
  });
}

async function timeEmptyCalls(leader: Leader): Promise<void> {
  const times: number[] = [];
  while (times.length < 2000) {
    const began = performance.now();
    if (await leader.runIfLeading({ name: "empty" }, () => {})) {
      times.push(performance.now() - began);
    }
  }
  console.log(String(Math.round(1000 * times.toSorted((left, right) => left - right)[times.length / 2])));
}

async function measureMemory(): Promise<void> {
  const before = process.memoryUsage.rss();
  await using leader = new Leader();
  while (!(await leader.runIfLeading({ name: "memory" }, () => {}))) {
    // The first second of a leadership has no ticks.
  }
  console.log(String(Math.round((process.memoryUsage.rss() - before) / 1024)));
}

async function run(mode: string, rest: string[]): Promise<void> {
  const leader = new Leader();
  process.once("SIGTERM", async () => {
    await leader.close();
    process.exit(0);
  });

  switch (mode) {
    case "blocks":
      blockAtSignal(Number(rest[0]));
      return runJobAndLoop(leader, rest[1] === "job");
    case "ticks":
      blockAtSignal(Number(rest[0]));
      return tickAfter(leader, Date.now());
    case "cluster":
      return tickAfter(leader, Date.now());
    case "idle":
      return idle(leader, { name: "idle", stallsAfterMs: 600_000 });
    case "hangs":
      return idle(leader, { name: "relay", stallsAfterMs: 6000 });
    case "empty":
      return timeEmptyCalls(leader);
    case "worker":
      return new Worker(rest[0]).start(leader, rest.slice(1));
    default:
      throw new Error(`unknown mode ${mode}`);
  }
}

const [mode, ...rest] = process.argv.slice(2);
if (mode === "memory") {
  await measureMemory();
} else if (mode === "cluster" && cluster.isPrimary) {
  for (let worker = 0; worker < 3; worker++) {
    cluster.fork();
  }
} else {
  await run(mode, rest);
}
