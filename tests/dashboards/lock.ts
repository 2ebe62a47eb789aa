// The real replicas of one lock, which Prometheus scrapes with the labels of a PodMonitor.

import type { ChildProcess } from "node:child_process";
import type { Backend } from "./backends";
import { eventually, freePort, run, setting, start, withMounts } from "./processes";
import { setTarget, until } from "./prometheus";

const binary = setting("REDLEADER_BIN");
/** Timers with which a stall of the host does not change a leader. */
export const TIMERS = ["--ttl=30s", "--renew-every=3s", "--node-timeout=2s"];
const POD_SUFFIXES = ["x2x4q", "k8m5n", "w6hzt", "r4vbj"];

export class Replica {
  private readonly process: ChildProcess;
  readonly address: string;
  private readonly control: string;

  constructor(
    readonly pod: string,
    namespace: string,
    port: number,
    flags: string[],
    release: string,
  ) {
    this.address = `127.0.0.1:${port}`;
    this.control = `@render-${port}`;
    const command = [release, "run", "--identity", pod, "--listen", this.address, "--control", this.control, ...flags];
    this.process = start(`${namespace}-${pod}`, withMounts("mount --bind hosts /etc/hosts", command));
    setTarget(this.address, { namespace, pod });
  }

  async reports(sample: RegExp): Promise<boolean> {
    return sample.test(await (await fetch(`http://${this.address}/metrics`)).text());
  }

  /** Reports on named work each second, as a client library does. Returns a function that stops the reports. */
  keepReporting(query: string): () => void {
    const report = () => fetch(`http://${this.address}/leader?for=0s&${query}`).catch(() => {});
    const timer = setInterval(report, 1000).unref();
    return () => clearInterval(timer);
  }

  leads = () => this.reports(/^redleader_is_leader\{.*\} 1$/m);
  resign = (cooldown: string) => run(binary, "resign", "--for", cooldown, "--control", this.control);
  stopScraping = () => setTarget(this.address);
  terminate = () => this.process.kill("SIGTERM");
  crash = () => this.process.kill("SIGKILL");
}

/** The lock of a Helm release. It and its pods have the names that the chart gives them. */
export class Lock {
  readonly name: string;
  readonly replicas: Replica[] = [];
  readonly selector: string;
  /** The binary of the replicas that are added next. */
  binary = binary;

  constructor(
    readonly namespace: string,
    readonly release: string,
    kind: "Redis" | "Lease" = "Redis",
  ) {
    this.name = kind === "Redis" ? `redleader:${namespace}/${release}-redleader` : `${release}-redleader`;
    this.selector = `{namespace="${namespace}", lock="${this.name}"}`;
  }

  async addReplica(backend: Backend, ...flags: string[]): Promise<Replica> {
    const port = await freePort();
    const pod = `${this.release}-redleader-7d9f8c6b5d-${POD_SUFFIXES[this.replicas.length]}`;
    const replica = new Replica(pod, this.namespace, port, [...backend.flags(this.name), ...flags], this.binary);
    this.replicas.push(replica);
    return replica;
  }

  /** Waits for a leader that Prometheus has scraped this many times while it led. */
  async leader(scrapes = 0): Promise<Replica> {
    const leader = await eventually(`${this.name} has a leader`, 120, async () => {
      for (const replica of this.replicas) if (await replica.leads().catch(() => false)) return replica;
    });
    const samples = `redleader_is_leader${this.selector.replace("}", `, pod="${leader.pod}"}`)}`;
    if (scrapes > 0) await until(`sum_over_time(${samples}[1h]) >= ${scrapes}`);
    return leader;
  }

  /** Starts replicas, and returns their leader once Prometheus has recorded it for 90 seconds. */
  async elect(backend: Backend, replicas = 2): Promise<Replica> {
    for (let count = 0; count < replicas; count++) await this.addReplica(backend);
    return this.leader(18);
  }
}
