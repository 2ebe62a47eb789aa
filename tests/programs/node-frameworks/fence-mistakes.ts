// Charges once behind the fence, and prints the outcome of two mistakes.

import { setTimeout as sleep } from "node:timers/promises";

import type { PoolClient } from "pg";
import { Leader } from "redleader-client";

import { fenced } from "./fence.js";

const charge = (db: PoolClient): Promise<unknown> => db.query("UPDATE accounts SET balance = balance - 10 WHERE id = 1");

async function chargeSlowly(db: PoolClient): Promise<void> {
  await charge(db);
  await sleep(7000);
}

const leader = new Leader();
leader.whileLeading({ name: "fees" }, async (term) => {
  await fenced(term, chargeSlowly).catch(() => console.log("a slow call: rejected"));
  await fenced(term, charge);
  await fenced({ ...term, token: term.token - 1 }, charge).catch((error) => console.log(`a former leader: ${error.code}`));
  void leader.close();
});
