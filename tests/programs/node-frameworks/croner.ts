import { Cron } from "croner";
import { Leader } from "redleader-client";
import { cleanUp, writeReport } from "./work.js";

const leader = new Leader();
// Without `catch`, a job's error ends the process.
const options = { catch: (error: unknown) => console.error(error) };

new Cron("*/5 * * * * *", options, async () => {
  await leader.runIfLeading({ name: "report" }, (term) => writeReport(term.token, term.signal));
});
new Cron("*/2 * * * * *", options, async () => {
  await leader.runIfLeading({ name: "clean-up", short: true }, (term) => cleanUp(term.token, term.signal));
});

process.once("SIGTERM", async () => {
  await leader.close();
  process.exit();
});
