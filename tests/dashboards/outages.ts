// Apps that fail for 17 minutes must page without a break, and healthy locks must raise nothing in that time.

import assert from "node:assert/strict";
import { test } from "node:test";
import { App, type AppState } from "./app";
import { redisNodes } from "./backends";
import { startBrowser } from "./browser";
import { exporter, type PodStatus, setPods } from "./kube-state";
import { Lock, type Replica, TIMERS } from "./lock";
import { eventually, output, setting } from "./processes";
import { alerts, api, origin, startPrometheus, until } from "./prometheus";
import { startVictoriaMetrics } from "./victoria";

const PAGE = "RedleaderLeaderNotReady";
const OUTAGE_SECONDS = 17 * 60;
const backend = await redisNodes();
const now = () => Date.now() / 1000;

/** A lock and the apps of its replicas. The mode decides which pods are Ready; "none" lacks kube-state-metrics. */
class Workload {
  readonly lock: Lock;
  readonly apps = new Map<Replica, App>();

  constructor(
    readonly name: string,
    readonly mode: "label" | "readiness" | "none" = "readiness",
  ) {
    this.lock = new Lock(name, "my-app");
    if (name.startsWith("released")) this.lock.binary = setting("REDLEADER_LAST_BIN");
  }

  async add(count: number, state: AppState = "ready", revision = "old"): Promise<this> {
    for (let added = 0; added < count; added++) {
      const app = await App.start(state);
      this.apps.set(await this.lock.addReplica(backend, ...TIMERS, ...app.flags(), `--revision=${revision}`), app);
    }
    return this;
  }

  setApps = (state: AppState) => this.apps.forEach((app) => app.set(state));

  async pods(): Promise<PodStatus[]> {
    const pods: PodStatus[] = [];
    for (const [replica, app] of this.mode === "none" ? [] : this.apps) {
      const passesSidecar = this.mode === "label" || (await replica.leads().catch(() => false));
      pods.push({ namespace: this.name, pod: replica.pod, isReady: passesSidecar && app.state === "ready" });
    }
    return pods;
  }
}

const job = {
  job_name: "pods",
  scrape_interval: "15s",
  file_sd_configs: [{ files: ["targets.json"] }],
  static_configs: [{ targets: [`127.0.0.1:${exporter}`] }],
};
await startPrometheus([job]);
const engines = [
  { name: "Prometheus", storage: origin, rules: origin, pagesWithin: 240 },
  // The manual allows vmalert two minutes more.
  { name: "VictoriaMetrics", ...(await startVictoriaMetrics([job])), pagesWithin: 360 },
];

const outages: [Workload, AppState][] = [
  [await new Workload("closed-label", "label").add(3), "closed"],
  [await new Workload("closed-readiness").add(3), "closed"],
  [await new Workload("closed-without-kube-state", "none").add(3), "closed"],
  [await new Workload("closed-lone").add(1), "closed"],
  [await new Workload("released-closed").add(3), "closed"],
  [await new Workload("failing").add(3), "failing"],
];
const stuck = await new Workload("stuck-rollout").add(1);
const takingTurns = await new Workload("taking-turns").add(2);
const install = await new Workload("install").add(3, "closed");
const rollout = await new Workload("rollout").add(1);
const resigned = await new Workload("resigned").add(2);
const wrappers = new Workload("wrappers");
for (let count = 0; count < 3; count++) await wrappers.lock.addReplica(backend, ...TIMERS, "--", "sleep", "infinity");
const healthy = [install, rollout, resigned, wrappers];
healthy.push(await new Workload("lone").add(1), await new Workload("released").add(3));

const workloads = [...outages.map(([workload]) => workload), stuck, takingTurns, ...healthy];
setInterval(async () => setPods((await Promise.all(workloads.map((one) => one.pods()))).flat()), 5000).unref();

console.log("running the outages, which takes about 22 minutes");
await Promise.all(workloads.map(({ lock }) => lock.leader(3)));
const began = now();
for (const [workload, state] of outages) workload.setApps(state);
install.setApps("ready");
await stuck.add(2, "failing", "new");
await (await resigned.lock.leader()).resign("1h");

const old = await rollout.lock.leader();
await rollout.add(2, "ready", "new");
await eventually("the old leader hands over", 120, async () => !(await old.leads()));
old.terminate();
old.stopScraping();

for (let count = 0; count < 3; count++) {
  const leader = await takingTurns.lock.leader(3);
  takingTurns.apps.get(leader)!.set("failing");
  await eventually("the unready leader hands over", 120, async () => !(await leader.leads()));
  takingTurns.setApps("ready");
}

await until(`timestamp(up) > ${began + OUTAGE_SECONDS}`, OUTAGE_SECONDS);
const ended = now();
for (const [workload] of outages) workload.setApps("ready");
for (const { name, rules } of engines) {
  const isResolved = async () => (await alerts(rules)).every(({ labels }) => labels.alertname !== PAGE);
  await eventually(`the pages resolve in ${name}`, 240, isResolved);
}

/** Returns each alert that has fired for a workload, with the times of those evaluations. */
async function fired({ name }: Workload, storage: string) {
  const query = `ALERTS{namespace="${name}", alertstate="firing"}[1h]`;
  const series: { metric: Record<string, string>; values: [number, string][] }[] = (
    await api(`query?query=${encodeURIComponent(query)}`, storage)
  ).result;
  return series.map(({ metric, values }) => ({ alert: metric.alertname, times: values.map(([time]) => time) }));
}

for (const { name, storage, pagesWithin } of engines) {
  for (const [workload] of outages) {
    test(`${workload.name} pages until the outage ends in ${name}`, async (context) => {
      const pages = (await fired(workload, storage)).filter(({ alert }) => alert === PAGE);
      const { times } = pages.toSorted((a, b) => b.times.length - a.times.length)[0];
      context.diagnostic(`${pages.length} series; the longest began after ${(times[0] - began).toFixed()} s`);
      assert.ok(times[0] - began <= pagesWithin && times.at(-1)! >= ended - 30);
      // An alert that has resolved is missing for its whole `for` of two minutes.
      assert.ok(times.slice(1).every((time, previous) => time - times[previous] < 120));
    });
  }

  test(`only the other faults warn in ${name}`, async () => {
    const names = async (workload: Workload) => (await fired(workload, storage)).map(({ alert }) => alert);
    assert.deepEqual(await names(stuck), ["RedleaderNoReadyStandby"]);
    assert.deepEqual(await names(takingTurns), ["RedleaderAppFailing"]);
    for (const workload of healthy) assert.deepEqual(await names(workload), [], workload.name);
  });
}

test("Overview shows a lock that moves between unready leaders as an outage", async (context) => {
  const { browser, dashboard } = await startBrowser();
  context.after(() => browser.close());
  const range = `from=${Math.round(began - 60) * 1000}&to=${Math.round(ended - 30) * 1000}`;
  await dashboard.open("overview", `var-namespace=closed-readiness&${range}`);
  await dashboard.screenshot(`${output}/closed-readiness.png`);

  const { panels } = await dashboard.read();
  const { points } = panels.find(({ title }) => title === "Lock holder history")!.series[0];
  const states = new Set(points.filter(({ time }) => time > (began + 45) * 1000).map(({ text }) => text));
  assert.ok(states.has("Leader not ready") && !states.has("One leader"), [...states].join());
});
