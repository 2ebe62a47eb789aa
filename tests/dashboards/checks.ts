// Compares the dashboards and alerts with what a state expects.

import assert from "node:assert/strict";
import { colour, type Dashboard } from "./browser";
import { type Alert, alerts } from "./prometheus";
import type { Expected, State, Tile } from "./states";

export type Arranged = State & Expected;
type Panels = Awaited<ReturnType<Dashboard["read"]>>["panels"];

// The defaults of --node-timeout and --renew-every, in seconds.
const TIMEOUT = { Redis: 0.4, Lease: 3 };
const RENEW_EVERY = { Redis: 2, Lease: 3 };
const COLUMNS = [
  "State",
  "Lock",
  "Namespace",
  "Holder",
  "Backend",
  "Leader since",
  "Extend latency",
  "Elections (1 h)",
  "Replicas",
];

const health = (state: Arranged): Tile => state.health ?? [`${state.kind} healthy`, "blue"];

export function seriesOf(panels: Panels, title: string) {
  const panel = panels.find((panel) => panel.title.startsWith(title));
  assert.ok(panel, `there is no panel "${title}"`);
  return panel.series;
}

/** Returns the pending and firing alerts of a lock and of its backend. */
export async function alertsOf({ lock }: State): Promise<Alert[]> {
  return (await alerts()).filter(
    ({ labels }) => labels.namespace === lock.namespace && (labels.lock ?? lock.name) === lock.name,
  );
}

export async function checkAlerts(state: Arranged) {
  const { firing, pending = [], kind } = state;
  // One slow extend makes this alert pending for two minutes, which may have passed.
  const isTransient = (alert: Alert) =>
    alert.labels.alertname === "RedleaderExtendMarginLow" && alert.state === "pending";
  const active = (await alertsOf(state)).filter((alert) => !isTransient(alert));
  assert.deepEqual(new Set(active.map(({ labels }) => labels.alertname)), new Set([firing ?? [], pending].flat()));
  for (const { labels, annotations, state: phase } of active) {
    if (labels.alertname === firing) assert.equal(phase, "firing");
    if (kind === "Lease") assert.doesNotMatch(annotations.summary, /Redis/);
  }
}

async function checkLatency(dashboard: Dashboard, state: Arranged, panels: Panels) {
  const lines = Object.fromEntries(seriesOf(panels, "Extend latency history").map((line) => [line.name, line]));
  const timeout = lines["request timeout"];
  assert.deepEqual([timeout?.points.at(-1)?.value, colour(timeout.color)], [TIMEOUT[state.kind], "red"]);
  assert.deepEqual(
    Object.values(lines).filter(({ color }) => colour(color) === "red"),
    [timeout],
  );
  if (state.failedExtend === undefined) return;
  const tiles = (await dashboard.tiles("Extend latency")).map(([text, hue]) => [
    text.replace(/[\d.]+( .?s)?$/, "N"),
    hue,
  ]);
  const failed = state.failedExtend ? [["failed N", "orange"]] : [];
  // One failed extend decides the p99 only among fewer than 100 extends.
  const estimate = seriesOf(panels, "Extend latency").find(({ name }) => name.startsWith("p99"))!.points[0].value;
  const p99 = estimate > TIMEOUT[state.kind] ? ["p99 above timeout N", "orange"] : ["p99 N", "blue"];
  assert.deepEqual(tiles, [["average N", "blue"], ...failed, p99]);
  const slowest = (name: string) => Math.max(0, ...(lines[name]?.points ?? []).map(({ value }) => value));
  assert.equal(slowest("failed extends") >= TIMEOUT[state.kind], state.failedExtend, "a failed extend is drawn");
  if (state.failedExtend) assert.ok(slowest("p99") >= TIMEOUT[state.kind], "the p99 includes the failed extend");
}

function checkGap(measured: number, kind: State["kind"], panels: Panels) {
  const [drawn] = seriesOf(panels, "Time without a leader");
  const seconds = Math.max(0, ...(drawn?.points ?? []).map(({ value }) => value));
  // The drawn gap starts at the last extend before the crash, and the measured one includes the delay of polling.
  const isClose = seconds > measured - 1 && seconds < measured + RENEW_EVERY[kind] + 1;
  assert.ok(isClose, `a gap of ${measured} s is drawn as ${seconds} s`);
}

async function checkWork(dashboard: Dashboard, { work = [] }: Arranged) {
  const rows = await dashboard.table();
  assert.deepEqual(
    rows.map((row) => [row.Work.text, [row.State.text, colour(row.State.backgroundColor)], row.Limit.text]),
    work,
  );
  assert.equal(await dashboard.page.getByText("No leader reports named work").isVisible(), work.length === 0);
}

/** Checks Overview, whose rows must be expanded. */
export async function checkOverview(dashboard: Dashboard, state: Arranged) {
  const { errors, variables, panels } = await dashboard.read();
  assert.deepEqual(errors, []);
  assert.deepEqual([variables.namespace, variables.lock], [state.lock.namespace, state.lock.name]);
  assert.deepEqual(await dashboard.tiles("Lock holder"), state.holder);
  assert.deepEqual(await dashboard.tiles("Backend health"), [health(state)]);
  if (state.change) assert.equal((await dashboard.tiles("Last leader change"))[0][0], state.change);
  const latest = seriesOf(panels, "Lock holder history")[0].points.at(-1)!;
  assert.deepEqual([latest.text, colour(latest.color)], state.state);
  const steps = seriesOf(panels, "Lock holder history")
    .slice(1)
    .flatMap(({ points }) => points.map(({ time }) => time));
  assert.equal(
    new Set(steps).size < steps.length,
    state.state[0] === "Two leaders",
    "the bars of two replicas overlap",
  );
  if (!state.from) await checkLatency(dashboard, state, panels);
  await checkWork(dashboard, state);
  if (state.gap) checkGap(state.gap, state.kind, panels);
  const graphs = panels.filter(({ type }) => type === "timeseries");
  const green = graphs.filter(({ series }) => series.some(({ color }) => colour(color) === "green"));
  assert.deepEqual(
    green.map(({ title }) => title),
    [],
    "green has no meaning on these dashboards",
  );
}

function checkFleetLegends(panels: Panels, states: Arranged[]) {
  const paths = states.map(({ lock }) => `${lock.namespace}/${lock.release}-redleader`);
  const elections = seriesOf(panels, "Elections");
  for (const { name } of [...elections, ...seriesOf(panels, "Locks without one ready leader")]) {
    assert.ok(paths.includes(name), `${name} is not NAMESPACE/NAME`);
  }

  const outages = seriesOf(panels, "Backend outages").map(({ name }) => name);
  assert.ok(outages.includes("platform/lease inventory-redleader"), outages.join());

  // Grafana repeats its shades after eleven series.
  assert.equal(new Set(elections.map(({ color }) => color)).size, Math.min(elections.length, 11));
}

export async function checkFleet(dashboard: Dashboard, states: Arranged[]) {
  const { errors, panels } = await dashboard.read();
  assert.deepEqual(errors, []);
  checkFleetLegends(panels, states);

  const rows = await dashboard.table();
  assert.deepEqual(Object.keys(rows[0]), COLUMNS);
  assert.deepEqual(
    rows
      .flatMap(Object.values)
      .filter((cell) => cell.text && cell.isCut)
      .map((cell) => cell.text),
    [],
    "cut off",
  );
  assert.equal(rows.length, states.length);
  for (const state of states) {
    const { namespace, name } = state.lock;
    const row = rows.find((row) => row.Namespace.text === namespace && row.Lock.text === name);
    assert.ok(row, `${name} has no row`);
    assert.deepEqual([name, row.State.text, colour(row.State.backgroundColor)], [name, ...state.state]);
    assert.deepEqual([name, row.Backend.text, colour(row.Backend.color)], [name, ...health(state)]);
    assert.ok((state.names ?? [""]).includes(row.Holder.text), `${name} has the holder "${row.Holder.text}"`);
  }
  assert.deepEqual([rows[0].State.text, rows.at(-1)!.State.text], ["Two leaders", "One leader"]);
  const counts: [string, number, string][] = [
    ["Two leaders", states.filter(({ state }) => state[0] === "Two leaders").length, "red"],
    ["No leader", states.filter(({ state }) => state[0] === "No leader").length, "red"],
    ["Leader not ready", states.filter(({ state }) => state[0] === "Leader not ready").length, "red"],
    ["Unknown", states.filter(({ state }) => state[0].startsWith("Unknown")).length, "grey"],
    ["Held by another elector", states.filter(({ state }) => state[0].startsWith("Held")).length, "orange"],
    ["Unhealthy backend", states.filter(({ health }) => health && health[1] !== "grey").length, "orange"],
  ];
  for (const [title, count, hue] of counts) assert.deepEqual(await dashboard.tiles(title), [[`${count}`, hue]], title);
}
