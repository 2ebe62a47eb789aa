// The counterpart of tests/programs/python-work/worker.py, so that both get the same faults.
//
// The job `leader_token` is a scheduler's tick, and each other one a loop, which is short unless it ends in `:fast`.
// After SIGUSR1, the loops ignore both signals. SIGUSR2 gives those that are not short a job of 3 to 8 s.

import { hash } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import type { Leader, Task, Term } from "redleader-client";

import { Execution } from "./execution.js";

export class Worker {
  readonly #seed: string;
  #draws = 0;
  #isStubborn = false;
  #busySince = 0;
  #nextTick = 0;

  constructor(seed: string) {
    this.#seed = seed;
  }

  start(leader: Leader, jobs: string[]): void {
    process.on("SIGUSR1", () => (this.#isStubborn = true));
    process.on("SIGUSR2", () => (this.#busySince = Date.now()));

    for (const job of jobs) {
      const task = { name: job.replace(":fast", ""), short: !job.endsWith(":fast"), stallsAfterMs: 60_000 };
      if (job === "leader_token") {
        setInterval(() => leader.runIfLeading(task, (term) => this.#tick(term)), 100).unref();
      } else {
        // If all loops could throw, a handover might have no withdrawal for the test to intercept.
        leader.whileLeading(task, (term) => this.#loop(task, term, job === jobs.at(-1)));
      }
    }
  }

  /** Returns a number from 0 to 1, because `Math.random` takes no seed. */
  #random(): number {
    return hash("sha256", `${this.#seed} ${this.#draws++}`, "buffer").readUInt32BE() / 2 ** 32;
  }

  /** Works now and then, because the promise of constant work would hide an early withdrawal. */
  async #tick(term: Term): Promise<void> {
    if (Date.now() > this.#nextTick) {
      await new Execution("leader_token", term.token).work(500);
      this.#nextTick = Date.now() + 5000 * this.#random();
    }
  }

  async #loop(task: Task, term: Term, mayThrow: boolean): Promise<void> {
    const execution = new Execution(task.name, term.token);
    const end = this.#random() < 0.3 ? Date.now() + 3000 * this.#random() : Infinity;
    while (!term.stopping.aborted && Date.now() < end) {
      await sleep(100);
      execution.extend();
      term.progress();
    }

    if (this.#isStubborn) {
      await execution.work(Infinity);
    }
    const stopMs = 500 * this.#random();
    const finishMs = task.short ? 0 : this.#busySince + 3000 + 5000 * this.#random() - Date.now();
    if (mayThrow && finishMs < stopMs && this.#random() < 0.5) {
      // Only a promise that runs out protects the successor from the first of these.
      await Promise.all([execution.work(stopMs), Promise.reject(new Error("a deliberate failure"))]);
    }

    await execution.work(Math.max(stopMs, finishMs));
  }
}
