// The same events of real replicas must raise the same alerts in Prometheus and in VictoriaMetrics.
//
// Both scrape each replica twice, as two clusters: with the labels of a PodMonitor, and with those of the Prometheus
// chart's job for annotated pods, which adds the Kubernetes node and copies the role label.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { redisNodes } from "./backends";
import { exporter, type PodStatus, setPods } from "./kube-state";
import { Lock, type Replica, TIMERS } from "./lock";
import { eventually, freePort } from "./processes";
import { alerts, api, CHART_FILES, origin, ruleErrors, startPrometheus, writeTargets } from "./prometheus";
import { startVictoriaMetrics } from "./victoria";

interface Scenario {
  lock: Lock;
  /** The alerts that fire. No other may fire at any time. */
  firing: string[];
  /** The alerts whose `for` of ten minutes is longer than this test. */
  pending?: string[];
  /** The text of "Last leader change" at the end. */
  change: RegExp;
  act(lock: Lock): Promise<unknown>;
}

const CLUSTERS = ["monitored", "annotated"];
const NO_CHANGE = /^None/;
const shared = await redisNodes();

async function install(lock: Lock, replicas: number, backend = shared): Promise<Replica> {
  for (let count = 0; count < replicas; count++) await lock.addReplica(backend, ...TIMERS);
  return lock.leader(4);
}

function remove(replica: Replica) {
  replica.terminate();
  replica.stopScraping();
}

const scenarios: Scenario[] = [
  { lock: new Lock("install", "app"), firing: [], change: NO_CHANGE, act: (lock) => install(lock, 3) },
  {
    lock: new Lock("rollout", "app"),
    firing: [],
    change: /^(Handover|Step-down: shutdown)$/,
    async act(lock) {
      const leader = await install(lock, 2);
      for (const old of [leader, ...lock.replicas.filter((replica) => replica !== leader)]) {
        const added = await lock.addReplica(shared, ...TIMERS);
        await eventually("the new pod sees a holder", 60, () => added.reports(/^redleader_holder_info/m));
        remove(old);
      }
    },
  },
  {
    lock: new Lock("replacement", "app"),
    firing: [],
    change: /^All replicas replaced$/,
    async act(lock) {
      await install(lock, 2);
      const leader = await lock.leader(14);
      lock.replicas.filter((replica) => replica !== leader).forEach(remove);
      remove(leader);
      await eventually("the old leader is gone", 60, () =>
        leader.leads().then(
          () => false,
          () => true,
        ),
      );
      await install(lock, 2);
    },
  },
  {
    lock: new Lock("handover", "app"),
    firing: [],
    change: /^Step-down: resign$/,
    async act(lock) {
      const leader = await install(lock, 3);
      for (const replica of lock.replicas) replica.keepReporting("work=relay&stallsAfter=30s&progress=0s");
      await leader.resign("10s");
    },
  },
  {
    lock: new Lock("crash", "app"),
    firing: [],
    change: /^Leader disappeared$/,
    act: async (lock) => (await install(lock, 3)).crash(),
  },
  {
    lock: new Lock("lost-quorum", "app"),
    firing: ["RedleaderNoLeader"],
    pending: ["RedleaderNodeDown", "RedleaderQuorumAtRisk"],
    change: /^Step-down: renew-timeout$/,
    async act(lock) {
      const backend = await redisNodes();
      await install(lock, 2, backend);
      backend.servers.slice(1).forEach((server) => server.kill("SIGKILL"));
    },
  },
  {
    lock: new Lock("overlap", "app"),
    firing: ["RedleaderTwoLeaders"],
    change: NO_CHANGE,
    async act(lock) {
      await install(lock, 1);
      await lock.addReplica(await redisNodes(), ...TIMERS);
    },
  },
  {
    lock: new Lock("uninstall", "app"),
    firing: ["RedleaderReplicasGone"],
    change: /^Leader disappeared$/,
    act: async (lock) => remove(await install(lock, 1)),
  },
  {
    lock: new Lock("stalled-work", "app"),
    firing: ["RedleaderWorkStalled"],
    change: NO_CHANGE,
    act: async (lock) => (await install(lock, 2)).keepReporting("work=relay&stallsAfter=30s"),
  },
  {
    lock: new Lock("never-ready", "app"),
    firing: ["RedleaderLeaderNotReady", "RedleaderProxyFailing"],
    change: NO_CHANGE,
    async act(lock) {
      const port = await freePort();
      await lock.addReplica(
        shared,
        ...TIMERS,
        `--proxy=http:127.0.0.1:${port}=${exporter}`,
        `--peer-address=127.0.0.1:${await freePort()}`,
        "--readiness-check=file:/nonexistent",
        ...["--", "sleep", "infinity"],
      );
      const giveUp = () => fetch(`http://127.0.0.1:${port}`, { signal: AbortSignal.timeout(1000) }).catch(() => {});
      setInterval(giveUp, 5000).unref();
    },
  },
];

/** Publishes the role labels, and the readiness of the mode `readiness`, in which only leaders are Ready. */
async function publishRoles() {
  const targets = new Map<string, Record<string, string>>();
  const pods: PodStatus[] = [];
  for (const { namespace, replicas } of scenarios.map(({ lock }) => lock)) {
    for (const { pod, address, leads } of replicas) {
      const isLeader = await leads().catch(() => undefined);
      if (isLeader === undefined) continue;
      targets.set(address, { namespace, pod, node: "worker", redleader_dev_role: isLeader ? "leader" : "standby" });
      pods.push({ namespace, pod, isReady: isLeader });
    }
  }
  writeTargets("annotated.json", targets);
  setPods(pods);
}

const jobs = CLUSTERS.map((cluster) => ({
  job_name: cluster,
  scrape_interval: "15s",
  honor_labels: cluster === "annotated",
  file_sd_configs: [{ files: [cluster === "annotated" ? "annotated.json" : "targets.json"] }],
  static_configs: [{ targets: [`127.0.0.1:${exporter}`] }],
  relabel_configs: [{ target_label: "cluster", replacement: cluster }],
}));
await startPrometheus(jobs);
const engines = [
  { name: "Prometheus", storage: origin, rules: origin },
  { name: "VictoriaMetrics", ...(await startVictoriaMetrics(jobs)) },
];
const cases = scenarios.flatMap((scenario) =>
  engines.flatMap((engine) =>
    // `fired` has the second at which each alert first fired.
    CLUSTERS.map((cluster) => ({
      ...scenario,
      engine,
      cluster,
      fired: new Map<string, number>(),
      active: new Set<string>(),
    })),
  ),
);

async function recordAlerts() {
  for (const engine of engines) {
    const all = await alerts(engine.rules);
    for (const { lock, cluster, fired, active } of cases.filter((one) => one.engine === engine)) {
      active.clear();
      for (const { labels, state } of all) {
        if (labels.namespace !== lock.namespace || labels.cluster !== cluster) continue;
        active.add(labels.alertname);
        if (state === "firing" && !fired.has(labels.alertname)) fired.set(labels.alertname, process.uptime());
      }
    }
  }
}

const overview: { panels: { title: string; targets: { expr: string }[] }[] } = JSON.parse(
  readFileSync(`${CHART_FILES}/dashboards/overview.json`, "utf8"),
);

/** Returns the values of a label in the result of a panel of Overview. */
async function shown(
  { lock, engine, cluster }: (typeof cases)[number],
  title: string,
  label: string,
): Promise<string[]> {
  const variables: Record<string, string> = {
    cluster,
    job: ".*",
    namespace: lock.namespace,
    lock: lock.name,
    __range: "1h",
  };
  const [{ expr }] = overview.panels.find((panel) => panel.title === title)!.targets;
  const query = expr.replace(/\$([a-z_]+)/g, (_, name) => variables[name]);
  const { result } = await api(`query?query=${encodeURIComponent(query)}`, engine.storage);
  return result.map(({ metric }: { metric: Record<string, string> }) => metric[label]).sort();
}

console.log("waiting for the alerts, which takes about seven minutes");
setInterval(() => Promise.all([publishRoles(), recordAlerts()]), 3000).unref();
await Promise.all(scenarios.map(({ lock, act }) => act(lock)));

// The slowest takes over five minutes, which gives false alerts the time to fire.
test("the expected alerts fire", async () => {
  await eventually("they fire", 450, () => cases.every(({ firing, fired }) => firing.every((name) => fired.has(name))));
});

for (const one of cases) {
  test(`${one.lock.namespace} in ${one.engine.name}, with ${one.cluster} pods`, async (context) => {
    for (const [name, second] of one.fired) context.diagnostic(`${name} fired at ${second.toFixed()} s`);
    assert.deepEqual([...one.fired.keys()].sort(), one.firing);
    assert.deepEqual(one.active, new Set([...one.firing, ...(one.pending ?? [])]));
    assert.match((await shown(one, "Last leader change", "reason")).join(), one.change);
    const reference = cases.find(({ lock }) => lock === one.lock)!;
    assert.deepEqual(await shown(one, "Lock holder", "holder"), await shown(reference, "Lock holder", "holder"));
  });
}

for (const { name, rules } of engines) {
  test(`${name} evaluates every rule`, async () => assert.deepEqual(await ruleErrors(rules), []));
}
