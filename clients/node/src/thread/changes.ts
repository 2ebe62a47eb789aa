import { setTimeout as sleep } from "node:timers/promises";

import { warn } from "./log.js";
import type { Pause } from "./pause.js";
import { Rejected, type Sidecar } from "./sidecar.js";

const RECONNECT_INTERVAL_MS = 1000;

/** The one stream of a client, whose events end the pauses between requests. A missing event costs only time. */
export class Changes {
  readonly #sidecar: Sidecar;
  readonly #pauses = new Set<Pause>();
  #isReading = false;

  constructor(sidecar: Sidecar) {
    this.#sidecar = sidecar;
  }

  /** Ends this pause at each event, until the result is disposed of. The first call opens the stream. */
  subscribe(pause: Pause): Disposable {
    this.#pauses.add(pause);
    if (!this.#isReading) {
      this.#isReading = true;
      void this.#read();
    }
    return { [Symbol.dispose]: () => this.#pauses.delete(pause) };
  }

  async #read(): Promise<never> {
    while (true) {
      try {
        await this.#sidecar.follow(() => this.#pauses.forEach((pause) => pause.end()));
      } catch (error) {
        // The other requests warn of a missing sidecar.
        if (error instanceof Rejected) {
          warn("a handover takes up to half a second longer: close other streams of the sidecar", error);
        }
      }
      await sleep(RECONNECT_INTERVAL_MS);
    }
  }
}
