import { setTimeout as sleep } from "node:timers/promises";
import { Leader } from "redleader-client";
import { sendBatch } from "./work.js";

const leader = new Leader();

leader.whileLeading({ name: "relay", short: true, stallsAfterMs: 60_000 }, async (term) => {
  while (!term.stopping.aborted) {
    if (!(await sendBatch(term.token, term.signal))) {
      await sleep(100);
    }
    term.progress();
  }
});

process.once("SIGTERM", async () => {
  await leader.close();
  process.exit();
});
