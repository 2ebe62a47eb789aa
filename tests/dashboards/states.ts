// The states of a lock: how to bring each about, and what the dashboards and alerts must then show.

import { App } from "./app";
import { apiServer, type Backend, redisNodes } from "./backends";
import { Lock, type Replica } from "./lock";
import { eventually } from "./processes";

export type Colour = "blue" | "purple" | "red" | "orange" | "green" | "grey";
export type Tile = [text: string, colour: Colour];

export interface Expected {
  /** The tiles of "Lock holder". */
  holder: Tile[];
  /** Fleet's column "State", and the end of "Lock holder history". */
  state: Tile;
  /** The names of which Fleet's column "Holder" shows one. */
  names?: string[];
  /** "Backend health", if the backend is not healthy. */
  health?: Tile;
  /** "Last leader change". */
  change?: string;
  /** The rows of "Named work", each with its name, state and limit. */
  work?: [name: string, state: Tile, limit: string][];
  firing?: string;
  /** Alerts that need only be pending, because their `for` is longer than this test. */
  pending?: string[];
  /** Whether the latency panels show a failed extend. Unset if that depends on timing. */
  failedExtend?: boolean;
  /** The measured time without a leader after a crash, in seconds. */
  gap?: number;
  /** The start of the dashboard's time range. */
  from?: string;
}

export interface State {
  name: string;
  kind: "Redis" | "Lease";
  lock: Lock;
  arrange(): Promise<Expected>;
}

const leads = ({ pod }: Replica): Expected => ({
  holder: [[pod, "blue"]],
  state: ["One leader", "blue"],
  names: [pod],
});
const only = (state: Tile): Expected => ({ holder: [state], state });
const NO_LEADER: Expected = { ...only(["No leader", "red"]), firing: "RedleaderNoLeader" };

function signal(backend: Backend, count: number, name: NodeJS.Signals) {
  backend.servers.slice(0, count).forEach((server) => server.kill(name));
}

/** Returns the states that exist on both backends. `names` has a release name for each. */
function onBackend(kind: State["kind"], create: () => Promise<Backend>, names: string[]): State[] {
  let healthy: Promise<Backend> | undefined;
  const shared = () => (healthy ??= create());
  const state = (name: string, namespace: string, arrange: (lock: Lock) => Promise<Expected>): State => {
    const lock = new Lock(namespace, names.shift()!, kind);
    return { name, kind, lock, arrange: () => arrange(lock) };
  };
  return [
    state("a first failed extend", `search-${kind.toLowerCase()}`, async (lock) => {
      const backend = await create();
      const leader = await lock.elect(backend, 1);
      signal(backend, 2, "SIGSTOP");
      await eventually("an extend fails", 60, () =>
        leader.reports(/^redleader_extend_attempts_total.*no-quorum.* [1-9]/m),
      );
      signal(backend, 2, "SIGCONT");
      return { ...leads(leader), change: "None in this time range", failedExtend: true };
    }),
    state("a leader after a crash", kind === "Redis" ? "media" : "shop", async (lock) => {
      (await lock.elect(await shared(), 3)).crash();
      const crashed = Date.now();
      const leader = await lock.leader();
      return {
        ...leads(leader),
        change: "Leader disappeared",
        failedExtend: false,
        gap: (Date.now() - crashed) / 1000,
      };
    }),
    state("a leader after a rollout", kind === "Redis" ? "shop" : "media", async (lock) => {
      const old = await lock.elect(await shared());
      old.terminate();
      await eventually("the old leader is gone", 60, async () => !(await old.leads().catch(() => false)));
      return { ...leads(await lock.leader()), change: "Handover" };
    }),
    state("no leader", kind === "Redis" ? "shop" : "media", async (lock) => {
      await (await lock.elect(await shared(), 1)).resign("1h");
      return { ...NO_LEADER, change: "Step-down: resign" };
    }),
    state("two leaders", "media", async (lock) => {
      // The replicas are configured with different backends.
      await lock.elect(await shared(), 1);
      await lock.addReplica(await create());
      const pods = lock.replicas.map(({ pod }) => pod).sort();
      const holder = pods.map((pod): Tile => [`Two leaders: ${pod}`, "red"]);
      await eventually("both lead", 60, () => lock.replicas[1].leads());
      return { holder, state: ["Two leaders", "red"], names: pods, firing: "RedleaderTwoLeaders" };
    }),
    state("the leader is not scraped", kind === "Redis" ? "shop" : "media", async (lock) => {
      const { pod, stopScraping } = await lock.elect(await shared());
      stopScraping();
      return {
        holder: [[`Unknown: ${pod} is not scraped`, "grey"]],
        state: ["Unknown: leader not scraped", "grey"],
        names: [pod],
        change: "None in this time range",
      };
    }),
    state("held by another elector", kind === "Lease" ? "shop" : "media", async (lock) => {
      const [backend, elector] = [await shared(), `${lock.release}-5c6f7b8d94-p7r2v`];
      await backend.contend(lock.name, elector);
      await lock.addReplica(backend);
      const held = { ...only(["Held by another elector", "orange"]), firing: "RedleaderHeldByAnotherElector" };
      return kind === "Redis"
        ? held
        : { ...held, holder: [[`Held by another elector: ${elector}`, "orange"]], names: [elector] };
    }),
    state("all replicas are gone", "media", async (lock) => {
      await lock.elect(await shared());
      lock.replicas.forEach((replica) => replica.crash());
      const gone = only(["Unknown: no replica reports", "grey"]);
      // The time range begins after the last sample, as it does hours later with the default range.
      return { ...gone, health: ["Unknown", "grey"], firing: "RedleaderReplicasGone", from: "now-1m" };
    }),
  ];
}

/** Returns a state in which the first `count` servers of a backend are killed. */
function outage(
  name: string,
  kind: State["kind"],
  lock: Lock,
  count: number,
  expected: (leader: Replica) => Expected,
): State {
  async function arrange() {
    const backend = await (kind === "Redis" ? redisNodes() : apiServer());
    const leader = await lock.elect(backend);
    signal(backend, count, "SIGKILL");
    return expected(leader);
  }
  return { name, kind, lock, arrange };
}

/** Returns a state in which the app fails on the leader, and after the handover on its successor too. */
function failingApp(lock: Lock): State {
  async function arrange(): Promise<Expected> {
    const backend = await redisNodes();
    const apps = [await App.start(), await App.start()];
    await lock.addReplica(backend, ...apps[0].flags());
    await lock.leader(6);
    const { pod, leads } = await lock.addReplica(backend, ...apps[1].flags());

    apps[0].set("failing");
    await eventually("the leader hands over", 120, leads);
    apps[1].set("failing");
    return {
      holder: [[`Not ready: ${pod}`, "red"]],
      state: ["Leader not ready", "red"],
      names: [pod],
      change: "Handover: app-unready",
      firing: "RedleaderLeaderNotReady",
      pending: ["RedleaderNoReadyStandby"],
    };
  }
  return { name: "the app fails on every replica", kind: "Redis", lock, arrange };
}

/** Returns a state in which the leader has named work in each state. The standby knows a name too. */
function stalledWork(lock: Lock): State {
  async function arrange(): Promise<Expected> {
    const backend = await redisNodes();
    const leader = await lock.addReplica(backend);
    leader.keepReporting("work=outbox-relay&stallsAfter=30s&progress=200ms");
    leader.keepReporting("work=price-feed&stallsAfter=20s");
    const ended = ["work=nightly-report&stallsAfter=26h", "work=mailer&stallsAfter=45s"];
    const stops = ended.map((query) => leader.keepReporting(query));
    await lock.leader(6);
    (await lock.addReplica(backend)).keepReporting("work=only-on-standby&stallsAfter=1s");
    stops.forEach((stop) => stop());
    return {
      ...leads(leader),
      work: [
        ["mailer", ["Stalled, not running", "red"], "45.0 s"],
        ["price-feed", ["Stalled", "red"], "20.0 s"],
        ["nightly-report", ["Not running", "purple"], "1.1 days"],
        ["outbox-relay", ["Running", "blue"], "30.0 s"],
      ],
      firing: "RedleaderWorkStalled",
    };
  }
  return { name: "named work has stalled", kind: "Redis", lock, arrange };
}

const NODE_ALERTS = ["RedleaderNodeDown", "RedleaderQuorumAtRisk"];

// Alerts about a backend have no label `lock`, so each lock with a backend fault has its own namespace.
export const states: State[] = [
  ...onBackend("Redis", redisNodes, [
    "indexer",
    "checkout",
    "my-app",
    "mailer",
    "encoder",
    "cart-cleanup",
    "uploader",
    "archiver",
  ]),
  ...onBackend("Lease", apiServer, [
    "indexer",
    "order-controller",
    "pricing",
    "feeds",
    "billing",
    "thumbnails",
    "inventory",
    "reports",
  ]),
  failingApp(new Lock("shop", "storefront")),
  stalledWork(new Lock("media", "newsroom")),
  outage("a lost Redis node", "Redis", new Lock("payments", "payment-reconciler"), 1, (leader) => ({
    ...leads(leader),
    health: ["No spare Redis node", "orange"],
    pending: NODE_ALERTS,
  })),
  outage("a lost quorum", "Redis", new Lock("staging", "my-app"), 2, () => ({
    ...NO_LEADER,
    health: ["No Redis quorum", "red"],
    pending: NODE_ALERTS,
  })),
  outage("an API server outage", "Lease", new Lock("platform", "inventory", "Lease"), 1, () => ({
    ...NO_LEADER,
    health: ["Lease unavailable", "red"],
    pending: ["RedleaderNodeDown"],
  })),
];
