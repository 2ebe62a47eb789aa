// A real VictoriaMetrics, and vmalert with the chart's rules. Both keep their default delays.

import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { eventually, freePort, output, start } from "./processes";
import { api, CHART_FILES } from "./prometheus";

/** Starts both servers, and returns their origins. */
export async function startVictoriaMetrics(jobs: object[]) {
  const storage = `http://127.0.0.1:${await freePort()}`;
  writeFileSync(`${output}/victoria.yaml`, JSON.stringify({ scrape_configs: jobs }));
  start("victoria-metrics", [
    "victoria-metrics",
    "-storageDataPath=victoria",
    "-promscrape.config=victoria.yaml",
    "-promscrape.fileSDCheckInterval=5s",
    `-httpListenAddr=${new URL(storage).host}`,
  ]);
  await eventually("VictoriaMetrics answers", 60, () => api("query?query=1", storage));

  // vmalert does not start without an Alertmanager.
  const alertmanager = await freePort();
  createServer((_, response) => response.setHeader("Connection", "close").end())
    .listen(alertmanager, "127.0.0.1")
    .unref();
  const rules = `http://127.0.0.1:${await freePort()}`;
  start("vmalert", [
    "vmalert",
    `-rule=${CHART_FILES}/rules.yaml`,
    `-datasource.url=${storage}`,
    `-remoteWrite.url=${storage}`,
    `-notifier.url=http://127.0.0.1:${alertmanager}`,
    `-httpListenAddr=${new URL(rules).host}`,
  ]);
  await eventually("vmalert answers", 60, () => api("rules", rules));
  return { storage, rules };
}
