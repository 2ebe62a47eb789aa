// An imitation of kube-state-metrics, because these replicas are not pods.

import { createServer } from "node:http";
import { freePort } from "./processes";

export interface PodStatus {
  namespace: string;
  pod: string;
  isReady: boolean;
}

let samples = "";

export const exporter = await freePort();
createServer((_, response) =>
  response.writeHead(200, { Connection: "close", "Content-Type": "text/plain" }).end(samples),
)
  .listen(exporter, "127.0.0.1")
  .unref();

export function setPods(pods: PodStatus[]) {
  const sample = ({ namespace, pod, isReady }: PodStatus) =>
    `kube_pod_status_ready{namespace="${namespace}",pod="${pod}",condition="true"} ${Number(isReady)}\n`;
  samples = pods.map(sample).join("");
}
