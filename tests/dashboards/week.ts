// Draws "Lock holder history" for a synthetic week with ten rollouts, a leader of five minutes and an outage of 90 s.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { after, test } from "node:test";
import { colour, startBrowser } from "./browser";
import { output, run } from "./processes";
import { startPrometheus } from "./prometheus";

const WEEK = 7 * 86_400;
const START = 1_700_006_400;
// Neither event includes the time of a step.
const OUTAGE = 3 * 86_400 + 400;
const SHORT_LEADERSHIP = 5 * 86_400 + 100;

const leaders = new Set<string>();
const lines: string[] = [];
// Backfilled series have no staleness markers, so the outage is far from any rollout.
for (let at = 0; at <= WEEK; at += 30) {
  const isWithin = (from: number, seconds: number) => at >= from && at < from + seconds;
  const revision = Math.floor((11 * at) / (WEEK + 1));
  const pods = ["x2x4q", "k8m5n", "w6hzt"].map((suffix) => `my-app-redleader-7d9f8c6b${10 + revision}-${suffix}`);
  for (const pod of pods) {
    const leads = !isWithin(OUTAGE, 90) && pod === pods[isWithin(SHORT_LEADERSHIP, 300) ? 1 : 0];
    if (leads) leaders.add(pod);
    const labels = `job="pods",namespace="shop",lock="redleader:shop/my-app-redleader",pod="${pod}"`;
    lines.push(`redleader_is_leader{${labels}} ${Number(leads)} ${START + at}\n`);
  }
}
writeFileSync(`${output}/samples`, `${lines.join("")}# EOF\n`);
await run("promtool", "tsdb", "create-blocks-from", "--max-block-duration=2000h", "openmetrics", "samples", "tsdb");
await startPrometheus([]);
const { browser, dashboard } = await startBrowser();
after(() => browser.close());

test("a week shows every leader and the outage legibly", async () => {
  await dashboard.open("overview", `from=${START * 1000}&to=${(START + WEEK) * 1000}`);
  await dashboard.screenshot(`${output}/week.png`);
  assert.deepEqual((await dashboard.read()).errors, []);
  const panel = dashboard.page.getByTestId("data-testid Panel header Lock holder history");
  const drawn = (selector: string) =>
    panel.locator(selector).evaluateAll((all) =>
      all.map((element) => {
        const { top, bottom, width } = element.getBoundingClientRect();
        return { top, bottom, width, text: element.textContent, fill: getComputedStyle(element).fill };
      }),
    );

  const names = await drawn("text[text-anchor=end]");
  assert.deepEqual(new Set(names.map(({ text }) => text)), new Set(["lock", ...leaders]));
  names.slice(1).forEach(({ top, text }, above) => assert.ok(top >= names[above].bottom, `${text} is overprinted`));

  const cells = await drawn("g > rect");
  assert.equal(cells.filter(({ fill }) => colour(fill) === "red").length, 1, "the outage");
  assert.deepEqual(
    cells.filter(({ width }) => width < 2),
    [],
    "too narrow to see",
  );
});
