// The entry point of the thread that asks the sidecar and watches the promises.

import { type MessagePort, parentPort, workerData } from "node:worker_threads";

import type { ToThread } from "../messages.js";
import { Changes } from "./changes.js";
import { Holder } from "./holder.js";
import { Names } from "./names.js";
import { Sidecar } from "./sidecar.js";

const address = new URL(workerData as string);
const sidecar = new Sidecar(address);
const changes = new Changes(sidecar);
const names = new Names(address);

// An error here ends the thread, and the app's thread then ends the process.
(parentPort as MessagePort).on("message", async (message: ToThread) => {
  if (message !== "close") {
    await new Holder(message, sidecar, changes, names).run();
    return;
  }

  await sidecar.endMonitoring();
  // This ends only the thread.
  process.exit();
});
