// Brings about all states at once, each as a lock of its own in one Prometheus, and then checks them in turn.

import assert from "node:assert/strict";
import { setPriority } from "node:os";
import { after, test } from "node:test";
import { startBrowser } from "./browser";
import { alertsOf, type Arranged, checkAlerts, checkFleet, checkOverview } from "./checks";
import { eventually, output } from "./processes";
import { type Alert, ruleErrors, startPrometheus, until } from "./prometheus";
import { type State, states } from "./states";

/** Returns a time range that covers this run. The pictures round down, so that they have no empty start. */
const range = (round = Math.ceil) => `from=now-${round(process.uptime() / 60)}m&to=now`;
const select = ({ lock }: State) => `var-namespace=${lock.namespace}&var-lock=${lock.name}`;

console.log(`starting ${states.length} locks, which takes about four minutes; the logs are in ${output}`);
await startPrometheus();
const arranged = await Promise.all(
  states.map(async (state): Promise<Arranged> => ({ ...state, ...(await state.arrange()) })),
);

// The absence of an alert counts only after a `for` of one minute would have passed. The bars are two minutes wide.
const settled = Math.max(Date.now() / 1000 + 90, Math.ceil(Date.now() / 120_000) * 120);
await until(`timestamp(up) > ${settled}`);

// Rendering must not delay the replicas' extends.
setPriority(19);
const { browser, dashboard } = await startBrowser();
after(() => browser.close());

// A failed extend is shown for only five minutes, and these alerts take three to five minutes to fire.
const SLOW_ALERTS = ["RedleaderReplicasGone", "RedleaderLeaderNotReady", "RedleaderHeldByAnotherElector"];
const rank = ({ failedExtend, firing = "" }: Arranged) => (failedExtend ? -2 : SLOW_ALERTS.indexOf(firing));
for (const state of arranged.toSorted((a, b) => rank(a) - rank(b))) {
  test(`Overview and alerts on ${state.kind}: ${state.name}`, async () => {
    const isPending = ({ labels, state: phase }: Alert) => labels.alertname === state.firing && phase === "pending";
    if (state.firing) {
      await eventually(`${state.firing} is active`, 120, async () => (await alertsOf(state)).length);
      await eventually(`${state.firing} fires`, 330, async () => !(await alertsOf(state)).some(isPending));
    }
    await dashboard.open("overview", `${select(state)}&${state.from ? `from=${state.from}&to=now` : range()}`);
    await dashboard.expandRows();
    await dashboard.screenshot(`${output}/${state.lock.namespace}-${state.lock.release}.png`);
    await checkOverview(dashboard, state);
    await dashboard.refresh();
    await checkOverview(dashboard, state);
    await checkAlerts(state);
  });
}

test("Fleet shows the state of every lock", async () => {
  await dashboard.open("fleet", range());
  await dashboard.screenshot(`${output}/fleet.png`);
  await checkFleet(dashboard, arranged);
  await dashboard.refresh();
  await checkFleet(dashboard, arranged);
});

// Two of these locks differ only in their namespace.
for (const state of arranged.filter(({ lock }) => ["my-app", "inventory"].includes(lock.release))) {
  const { namespace, name } = state.lock;
  test(`Fleet's link opens Overview on ${namespace}/${name}`, async () => {
    await dashboard.open("fleet", range());
    await dashboard.follow(dashboard.page.getByRole("row").filter({ hasText: namespace }).getByRole("link", { name }));
    await dashboard.expandRows();
    await checkOverview(dashboard, state);
  });
}

test("Fleet's dashboard link opens Overview on an existing lock", async () => {
  await dashboard.open("fleet", range());
  await dashboard.follow(dashboard.page.getByRole("navigation").getByText("Overview"));
  const { namespace, lock } = (await dashboard.read()).variables;
  const state = arranged.find((state) => state.lock.namespace === namespace && state.lock.name === lock);
  assert.ok(state, `Overview shows ${namespace}/${lock}`);
  assert.deepEqual(await dashboard.tiles("Lock holder"), state.holder);
});

test("Prometheus evaluates every rule", async () => assert.deepEqual(await ruleErrors(), []));

for (const [picture, name, selection] of [
  ["overview", "overview", "var-namespace=shop&var-lock=redleader:shop/my-app-redleader"],
  ["overview-no-leader", "overview", "var-namespace=staging&var-lock=redleader:staging/my-app-redleader"],
  ["overview-not-ready", "overview", "var-namespace=shop&var-lock=redleader:shop/storefront-redleader"],
  ["overview-two-leaders", "overview", "var-namespace=media&var-lock=redleader:media/encoder-redleader"],
  ["fleet", "fleet", "var-namespace=shop&var-namespace=payments"],
]) {
  test(`${picture}.png is drawn without errors`, async () => {
    await dashboard.open(name, `${selection}&${range(Math.floor)}`);
    // The README's picture ends above the Redis nodes' names, which have this test's ports.
    await dashboard.screenshot(`${output}/pictures/${picture}.png`, picture === "overview" ? 750 : undefined);
    assert.deepEqual((await dashboard.read()).errors, []);
  });
}
