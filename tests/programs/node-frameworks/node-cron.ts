import cron from "node-cron";
import { Leader } from "redleader-client";
import { cleanUp, writeReport } from "./work.js";

const leader = new Leader();

cron.schedule("*/5 * * * * *", () =>
  leader.runIfLeading({ name: "report" }, (term) => writeReport(term.token, term.signal)),
);
cron.schedule("*/2 * * * * *", () =>
  leader.runIfLeading({ name: "clean-up", short: true }, (term) => cleanUp(term.token, term.signal)),
);

process.once("SIGTERM", async () => {
  await leader.close();
  process.exit();
});
