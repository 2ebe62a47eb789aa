import { Agent, type IncomingMessage, type RequestOptions, request } from "node:http";
import { createInterface } from "node:readline";
import { json } from "node:stream/consumers";

import { now } from "../clock.js";
import { type Task, YEAR_MS } from "../task.js";
import { type Answer, readAnswer } from "./answer.js";
import { warn } from "./log.js";

const TIMEOUT_MS = 1000;
/** A connection outlasts the pause between a call's requests, but is closed before the sidecar would close it. */
const IDLE_MS = 2000;

type Query = Record<string, string>;

/** A response with the status of an error. */
export class Rejected extends Error {}

/** The routes of docs/reference/http.md that a client needs. Only the stream rejects; other failures are logged. */
export class Sidecar {
  readonly #address: URL;
  readonly #agent = new Agent({ keepAlive: true, timeout: IDLE_MS });
  /** The names that the sidecar monitors for this client. */
  readonly #monitored = new Set<string>();

  constructor(address: URL) {
    this.#address = address;
  }

  /** Requests `/leader`, and reports the task's progress with it. */
  async ask(query: Query, task: Task, progressedAt: number): Promise<Answer> {
    const sentAt = now();
    try {
      const response = await this.#send("GET", "/leader", { ...query, ...this.#nameWork(task, progressedAt) });
      const report = (await json(response)) as Record<string, unknown>;
      if (report["workError"]) {
        warn("a task is not monitored, so a stall raises no alert", report["workError"]);
      }
      return readAnswer(report, sentAt);
    } catch (error) {
      warn("no redleader sidecar answers, so no job begins: start it, or correct REDLEADER_URL", error);
      return "unknown";
    }
  }

  async withdraw(secret: string, token: number): Promise<void> {
    const warning = "cannot report the end of a job, which may delay a handover";
    await this.#reportDone({ promise: secret, token: String(token) }, warning);
  }

  async endMonitoring(): Promise<void> {
    const warning = "cannot end the monitoring of the tasks, which may raise an alert";
    await Promise.all(this.#monitored.values().map((work) => this.#reportDone({ work }, warning)));
  }

  /** Calls `onEvent` for each event of one connection to `/leader/stream`, which promises nothing. */
  async follow(onEvent: () => void): Promise<void> {
    const response = await this.#send("GET", "/leader/stream", { for: "0s" }, { agent: false });
    for await (const line of createInterface(response)) {
      if (line.startsWith("data:")) {
        onEvent();
      }
    }
  }

  #nameWork({ name, stallsAfterMs }: Task, progressedAt: number): Query {
    if (stallsAfterMs === undefined) {
      return {};
    }

    this.#monitored.add(name);
    const work = { work: name, stallsAfter: `${Math.ceil(stallsAfterMs)}ms` };
    return progressedAt === 0 ? work : { ...work, progress: `${Math.min(now() - progressedAt, YEAR_MS)}ms` };
  }

  async #reportDone(query: Query, warning: string): Promise<void> {
    try {
      const response = await this.#send("POST", "/leader/done", query);
      response.resume();
    } catch (error) {
      warn(warning, error);
    }
  }

  /** Resolves to a successful response. No error quotes the query, which has the secret of a promise. */
  async #send(
    method: string,
    path: string,
    query: Query,
    options: RequestOptions = { agent: this.#agent, signal: AbortSignal.timeout(TIMEOUT_MS) },
  ): Promise<IncomingMessage> {
    const target = new URL(`${path}?${new URLSearchParams(query).toString()}`, this.#address);
    const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
    request(target, { ...options, method }, resolve).on("error", reject).end();

    const response = await promise;
    if (response.statusCode !== 200 && response.statusCode !== 204) {
      response.destroy();
      throw new Rejected(`${path} has returned the status ${response.statusCode}`);
    }
    return response;
  }
}
