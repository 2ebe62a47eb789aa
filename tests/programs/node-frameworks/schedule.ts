import { Leader } from "redleader-client";
import { fenced } from "./fence.js";

const period = process.env.PERIOD ?? "24 hours";
const leader = new Leader();

// Each call runs the next slot if it is due. At most one call begins each second.
leader.whileLeading({ name: "report", stallsAfterMs: 600_000 }, (term) =>
  fenced(term, async (db) => {
    const first = `INSERT INTO schedules VALUES ('report', date_bin($1, now(), '2000-01-01 03:00Z'))
                   ON CONFLICT DO NOTHING`;
    await db.query(first, [period]);

    const next = `UPDATE schedules SET finished = finished + $1
                  WHERE name = 'report' AND finished + $1 <= now() RETURNING finished AS slot`;
    for (const { slot } of (await db.query(next, [period])).rows) {
      await db.query("INSERT INTO reports VALUES ($1)", [slot]); // your work
    }
  }),
);

process.once("SIGTERM", async () => {
  await leader.close();
  process.exit();
});
