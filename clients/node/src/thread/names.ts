import { hash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:net";

import { warn } from "./log.js";

/**
 * The names of tasks that belong to this process, which keeps them until its client is closed. An earlier release would
 * let another process repeat a tick. An abstract socket needs no writable file, and spans the containers of a pod.
 */
export class Names {
  readonly #port: string;
  readonly #owned = new Set<string>();

  constructor(sidecar: URL) {
    this.#port = sidecar.port || "80";
  }

  /** Resolves to true if this process has the name. */
  async claim(name: string): Promise<boolean> {
    if (process.platform !== "linux") {
      warn("only Linux can keep a task to one process, so every process of the leader runs it", name);
      return true;
    }
    if (this.#owned.has(name)) {
      return true;
    }

    // Never change this address: all clients in one pod must agree on it. The port separates two sidecars.
    const path = `\0redleader-work-${this.#port}-${hash("sha256", name)}`;
    const server = createServer((socket) => socket.destroy());
    try {
      // Without `exclusive`, the workers of node:cluster would share the socket.
      await once(server.listen({ path, exclusive: true }), "listening");
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EADDRINUSE") {
        warn("a task cannot take its name, and does not run: check the limit of open files and permissions", error);
      }
      return false;
    }

    this.#owned.add(name);
    return true;
  }
}
