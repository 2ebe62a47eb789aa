import { randomUUID } from "node:crypto";

import { now } from "../clock.js";
import type { Outcome } from "../election.js";
import type { FromCall, HoldRequest, ToCall } from "../messages.js";
import type { Answer, Leadership } from "./answer.js";
import type { Changes } from "./changes.js";
import { EXIT_MS, exit } from "./exit.js";
import { warn } from "./log.js";
import type { Names } from "./names.js";
import { Pause } from "./pause.js";
import type { Sidecar } from "./sidecar.js";
import { STOP_MS, Watchdog } from "./watchdog.js";

const VALIDITY_MS = 4000;
/** A job begins only with this validity, so that it is not aborted at once. */
const START_VALIDITY_MS = 2 * STOP_MS + EXIT_MS;
const ASK_INTERVAL_MS = 250;

/** The thread's side of one call, which asks for its promise, renews it, and withdraws it. */
export class Holder {
  readonly #request: HoldRequest;
  readonly #sidecar: Sidecar;
  readonly #changes: Changes;
  readonly #names: Names;
  readonly #pause = new Pause();
  readonly #watchdog = new Watchdog();
  /** Whoever knows the secret can hasten the release of the lock, so it is never logged. */
  readonly #secret = randomUUID();

  #state: "running" | Outcome = "running";
  #isClosing = false;
  /** True once the app's event loop has run during a planned handover. */
  #hasSeenPlan = false;
  /** The last leadership in which the sidecar has made the promise. */
  #promisedToken: number | undefined;
  #askedAt = now();

  constructor(request: HoldRequest, sidecar: Sidecar, changes: Changes, names: Names) {
    this.#request = request;
    this.#sidecar = sidecar;
    this.#changes = changes;
    this.#names = names;
    request.port.on("message", (message: FromCall) => this.#receive(message));
  }

  async run(): Promise<void> {
    const first = await this.#begin();
    this.#send({ token: first?.token ?? null });
    if (first !== undefined) {
      await this.#keep(first);
    }

    // The work of a job that has thrown may still run, so its promise has to run out.
    if (this.#promisedToken !== undefined && this.#state !== "thrown") {
      await this.#sidecar.withdraw(this.#secret, this.#promisedToken);
    }
    // The next request may be hours away, so this one reports the job's progress.
    if (first !== undefined && this.#request.task.stallsAfterMs !== undefined) {
      await this.#ask({ for: "0s" });
    }
    this.#request.port.close();
  }

  #receive(message: FromCall): void {
    if (message === "close") {
      this.#isClosing = true;
    } else if (message === "pong") {
      this.#hasSeenPlan = true;
    } else {
      this.#state = message;
      this.#watchdog.end();
    }
    this.#pause.end();
  }

  #send(message: ToCall): void {
    this.#request.port.postMessage(message);
  }

  /** Resolves to the leadership in which the job may begin, if any. */
  async #begin(): Promise<Leadership | undefined> {
    const { task, origin, electedBy } = this.#request;
    const hasTurn = origin === "loop" ? await this.#waitForTurn() : await this.#names.claim(task.name);
    if (!hasTurn) {
      return undefined;
    }

    const first = await this.#renew();
    if (!this.#allowsWork(first) || first.since > electedBy) {
      return undefined;
    }
    if (first.validUntil - now() < START_VALIDITY_MS) {
      const remedy = "raise the sidecar's TTL to at least 8s, or look for failed extends in its log";
      warn(`no job begins, because the lock has too little time left: ${remedy}`, task.name);
      return undefined;
    }
    return first;
  }

  /** Resolves to true when this process has the name and may work, and to false if the client closes first. */
  async #waitForTurn(): Promise<boolean> {
    while (!this.#isClosing && !(await this.#names.claim(this.#request.task.name))) {
      await this.#pause.until(now() + ASK_INTERVAL_MS);
    }

    using _ = this.#changes.subscribe(this.#pause);
    // These requests promise nothing, so that no handover waits for a job that cannot begin.
    while (!this.#isClosing && !this.#allowsWork(await this.#ask({ for: "0s" }))) {
      await this.#pauseBetweenRequests();
    }
    return !this.#isClosing;
  }

  /** Renews the promise and signals the job, until it has ended. */
  async #keep(first: Leadership): Promise<void> {
    using _ = this.#changes.subscribe(this.#pause);
    const watching = this.#watchdog.watch(first.validUntil, {
      abort: () => this.#send("abort"),
      exit: () => exit(this.#request.task.name),
    });

    for (let answer: Answer = first; ; answer = await this.#renew()) {
      // Without an answer, the last one stays valid.
      if (answer !== "unknown") {
        this.#follow(answer, first.token);
      }

      await this.#pauseBetweenRequests();
      if (this.#state !== "running") {
        return watching;
      }
    }
  }

  #follow(answer: Leadership | "standby", token: number): void {
    if (answer === "standby" || answer.token !== token) {
      this.#send("stop");
      this.#watchdog.noteLoss();
      return;
    }

    this.#watchdog.extend(answer.validUntil);
    if (answer.isHandoverPlanned && !this.#request.task.short) {
      this.#send("stop");
    } else if (answer.isHandoverPlanned && !this.#hasSeenPlan) {
      this.#send("ping");
    }
  }

  #allowsWork(answer: Answer): answer is Leadership {
    return typeof answer === "object" && (this.#request.task.short === true || !answer.isHandoverPlanned);
  }

  async #renew(): Promise<Answer> {
    // A short task cannot stop while the event loop is blocked, so a handover waits for the loop, but not for the task.
    const isAwaited = !this.#request.task.short || !this.#hasSeenPlan;
    // An app that is stopping no longer serves, so its clients would wait for as long as the job.
    const finish = isAwaited && !this.#isClosing;

    const answer = await this.#ask({ for: `${VALIDITY_MS}ms`, promise: this.#secret, finish: String(finish) });
    if (typeof answer === "object") {
      this.#promisedToken = answer.token;
    }
    return answer;
  }

  #ask(query: Record<string, string>): Promise<Answer> {
    this.#askedAt = now();
    return this.#sidecar.ask(query, this.#request.task, Number(Atomics.load(this.#request.progressedAt, 0)));
  }

  /** Waits until the next request is due. After a pause of the process, that is at once. */
  #pauseBetweenRequests(): Promise<void> {
    return this.#pause.until(this.#askedAt + ASK_INTERVAL_MS);
  }
}
