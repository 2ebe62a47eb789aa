import { once } from "node:events";
import { clearInterval, setInterval } from "node:timers";
import { MessageChannel, Worker } from "node:worker_threads";

import { now } from "./clock.js";
import type { Election, Hold, Origin, Signal } from "./election.js";
import type { Logger } from "./logger.js";
import type { FromCall, ToCall, ToThread } from "./messages.js";
import type { Task } from "./task.js";

const DEFAULT_URL = "http://127.0.0.1:9797";
const BEAT_MS = 250;
/** The time by which the former leader's clock may be ahead. */
const CLOCK_SKEW_MS = 1000;

/** The real election. A thread renews the promises and watches their ends, so that CPU work delays neither. */
export class ThreadElection implements Election {
  readonly #thread: Worker;
  readonly #progress = new Map<string, BigInt64Array>();
  readonly #heartbeat: NodeJS.Timeout;
  /** Timers fire in the order in which they were due, so no tick that fires now was due before the earlier beat. */
  #beats = { earlier: Date.now(), last: Date.now() };

  constructor(url: string | undefined, logger: Logger) {
    this.#thread = new Worker(new URL("./thread/main.js", import.meta.url), {
      workerData: sidecarAddress(url),
      // Without the app's flags and environment, the thread loads no instrumentation and uses no HTTP proxy.
      env: {},
      execArgv: [],
      resourceLimits: { maxYoungGenerationSizeMb: 2 },
    });
    this.#thread.on("message", (warning: string) => logger.warn(`redleader: ${warning}`));
    this.#thread.on("error", (error) => {
      try {
        logger.error("redleader: exiting, because the thread that watches the leadership has failed", error);
      } finally {
        process.exit(1);
      }
    });
    // The channel of a running call keeps the process alive.
    this.#thread.unref();

    this.#heartbeat = setInterval(() => {
      this.#beats = { earlier: this.#beats.last, last: Date.now() };
    }, BEAT_MS).unref();
  }

  hold(task: Task, origin: Origin, notify: (signal: Signal) => void): Hold {
    const { port1: port, port2: threadPort } = new MessageChannel();
    const send = (message: FromCall): void => port.postMessage(message);
    const token = Promise.withResolvers<number | null>();
    const ended = once(port, "close");

    port.on("message", (message: ToCall) => {
      if (message === "ping") {
        send("pong");
      } else if (typeof message === "string") {
        notify(message);
      } else {
        token.resolve(message.token);
      }
    });

    // The former leader may have run a tick that was due before the election.
    const electedBy = origin === "tick" ? this.#beats.earlier - CLOCK_SKEW_MS : Infinity;
    const progressedAt = this.#progress.getOrInsertComputed(task.name, sharedTime);
    const request: ToThread = { task, origin, electedBy, progressedAt, port: threadPort };
    this.#thread.postMessage(request, [threadPort]);

    return {
      token: token.promise,
      progress: () => Atomics.store(progressedAt, 0, BigInt(now())),
      close: () => send("close"),
      end: async (outcome) => {
        send(outcome);
        await ended;
      },
    };
  }

  async close(): Promise<void> {
    clearInterval(this.#heartbeat);
    this.#thread.ref();
    this.#thread.postMessage("close" satisfies ToThread);
    await once(this.#thread, "exit");
  }
}

function sharedTime(): BigInt64Array {
  return new BigInt64Array(new SharedArrayBuffer(BigInt64Array.BYTES_PER_ELEMENT));
}

function sidecarAddress(url: string | undefined): string {
  const text = url?.trim() || process.env["REDLEADER_URL"]?.trim() || DEFAULT_URL;
  const address = URL.parse(text.replace(/\/+$/, ""));
  if (address === null || address.href !== `http://${address.host}/`) {
    // The value is not quoted, because it may be a Redis URL with a password.
    throw new TypeError(
      `redleader: REDLEADER_URL or the option url must be the sidecar's address without a path, such as ${DEFAULT_URL}`,
    );
  }
  return address.href;
}
