import { ELECTION, type Election, type Hold, type Origin, type Signal } from "./election.js";
import { Leader, type Options } from "./leader.js";
import type { Task } from "./task.js";

/** The time from the loss of a leadership to the second signal, and from that to the end of a real process. */
const STOPPING_MS = 2500;
const LAST_SECOND_MS = 1000;

interface FakeHold {
  readonly task: Task;
  readonly notify: (signal: Signal) => void;
  readonly token: PromiseWithResolvers<number | null>;
  state: "waiting" | "running" | "lost";
  timer?: ReturnType<typeof setTimeout>;
}

/**
 * An election for unit tests, which has no thread or socket, and never ends the process.
 * It uses only the global `setTimeout`, so it works under fake timers. The process is a standby until `elect`.
 */
export class FakeElection {
  /** The object to pass to the code under test. Close it at the end of the test. */
  readonly leader: Leader;
  readonly #holds = new Set<FakeHold>();
  /** A leader is "leaving" while its handover is planned. */
  #role: "standby" | "leader" | "leaving" = "standby";
  #token = 0;
  #hasAborted = false;

  constructor({ logger }: Pick<Options, "logger"> = {}) {
    const election: Election = {
      hold: (task, origin, notify) => this.#hold(task, origin, notify),
      close: () => Promise.resolve(),
    };
    const options = { logger, [ELECTION]: election };
    this.leader = new Leader(options);
  }

  /** True if a job has outlasted its promise, which would have ended a real process. */
  get hasAborted(): boolean {
    return this.#hasAborted;
  }

  /** Begins a new leadership, which ends an earlier one, and returns its token. No tick is skipped after it. */
  elect(): number {
    this.depose();
    this.#role = "leader";
    this.#token++;

    for (const hold of this.#holdsIn("waiting")) {
      this.#begin(hold);
    }
    return this.#token;
  }

  /** Plans a handover, which stops all tasks but the short ones. It lasts until `depose`. */
  planHandover(): void {
    if (this.#role !== "leader") {
      return;
    }

    this.#role = "leaving";
    for (const hold of this.#holdsIn("running")) {
      if (!hold.task.short) {
        hold.notify("stop");
      }
    }
  }

  /** Ends the leadership, which stops all tasks. The `signal` of a job that goes on aborts within 3 s. */
  depose(): void {
    this.#role = "standby";
    for (const hold of this.#holdsIn("running")) {
      hold.state = "lost";
      hold.timer = setTimeout(() => this.#abort(hold), STOPPING_MS);
      hold.notify("stop");
    }
  }

  #holdsIn(state: FakeHold["state"]): FakeHold[] {
    return [...this.#holds].filter((hold) => hold.state === state);
  }

  #hold(task: Task, origin: Origin, notify: (signal: Signal) => void): Hold {
    const hold: FakeHold = { task, notify, token: Promise.withResolvers(), state: "waiting" };
    if (this.#role === "leader" || (this.#role === "leaving" && task.short)) {
      this.#holds.add(hold);
      this.#begin(hold);
    } else if (origin === "loop") {
      this.#holds.add(hold);
    } else {
      hold.token.resolve(null);
    }

    return {
      token: hold.token.promise,
      progress: () => {},
      close: () => hold.token.resolve(null),
      end: async () => {
        clearTimeout(hold.timer);
        this.#holds.delete(hold);
      },
    };
  }

  #begin(hold: FakeHold): void {
    hold.state = "running";
    hold.token.resolve(this.#token);
  }

  #abort(hold: FakeHold): void {
    hold.timer = setTimeout(() => {
      this.#hasAborted = true;
    }, LAST_SECOND_MS);
    hold.notify("abort");
  }
}
