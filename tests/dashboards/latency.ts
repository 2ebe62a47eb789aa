// Compares the extend latency that Overview shows with the durations in the log, behind Redis nodes with a delay.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";
import { redisNodes } from "./backends";
import { startBrowser } from "./browser";
import { seriesOf } from "./checks";
import { Lock } from "./lock";
import { output } from "./processes";
import { api, startPrometheus } from "./prometheus";

/** Runs a leader, and returns the sorted milliseconds of its extends between its first and its last scrape. */
async function measure(delay: number) {
  const lock = new Lock(`delay-${delay}`, "my-app");
  const replica = await lock.addReplica(await redisNodes(delay), "--renew-every=500ms", "--log-level=debug");
  await lock.leader(24);
  const end = Date.now();

  const query = `redleader_extend_duration_seconds_count{namespace="${lock.namespace}"}[5m]`;
  const { result } = await api(`query?query=${encodeURIComponent(query)}&time=${end / 1000}`);
  const outcomes: { values: [number, string][] }[] = result;
  const countAt = (scrape: number) => outcomes.reduce((sum, { values }) => sum + Number(values.at(scrape)![1]), 0);
  const lines = readFileSync(`${output}/${lock.namespace}-${replica.pod}.log`, "utf8").split("\n");
  const durations = lines
    .filter((line) => /"(extended|extended again|extend failed)"/.test(line))
    .map((line) => Number(JSON.parse(line).elapsed_ms));
  return { delay, lock, end, durations: durations.slice(countAt(0), countAt(-1)).sort((a, b) => a - b) };
}

await startPrometheus();
const runs = await Promise.all([3, 12, 30, 150].map(measure));
const { browser, dashboard } = await startBrowser();
after(() => browser.close());

for (const { delay, lock, end, durations } of runs) {
  test(`Overview shows the latency behind a delay of ${delay} ms`, async (context) => {
    await dashboard.open("overview", `var-namespace=${lock.namespace}&from=${end - 180_000}&to=${end}`);
    await dashboard.screenshot(`${output}/${lock.namespace}.png`);
    const tiles = seriesOf((await dashboard.read()).panels, "Extend latency");
    for (const { name, measured, factor } of [
      { name: "average", measured: durations.reduce((sum, one) => sum + one) / durations.length, factor: 1.05 },
      { name: "p99", measured: durations[Math.ceil(0.99 * durations.length) - 1], factor: 2 },
    ]) {
      const shown = 1000 * tiles.find((tile) => tile.name === name)!.points[0].value;
      const report = `${name} of ${durations.length} extends: ${measured.toFixed(1)} ms, shown as ${shown.toFixed(1)} ms`;
      context.diagnostic(report);
      assert.ok(shown <= measured * factor && shown >= measured / factor, report);
    }
  });
}
