// A real Prometheus with the chart's rules.

import { renameSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { eventually, freePort, output, start } from "./processes";

export const CHART_FILES = resolve("charts/redleader-monitoring/files");
export const origin = `http://127.0.0.1:${await freePort()}`;

export interface Alert {
  labels: Record<string, string>;
  annotations: Record<string, string>;
  state: "pending" | "firing";
}

/** The labels of each scraped address. */
const targets = new Map<string, Record<string, string>>();

/** Adds a target, or removes it if there are no labels. */
export function setTarget(address: string, labels?: Record<string, string>) {
  if (labels) targets.set(address, labels);
  else targets.delete(address);
  writeTargets("targets.json", targets);
}

/** Replaces a file of targets atomically. */
export function writeTargets(file: string, labelled: typeof targets) {
  const groups = [...labelled].map(([target, labels]) => ({ targets: [target], labels }));
  writeFileSync(`${output}/targets.new`, JSON.stringify(groups));
  renameSync(`${output}/targets.new`, `${output}/${file}`);
}

export async function api(path: string, server = origin) {
  const reply = await (await fetch(`${server}/api/v1/${path}`)).json();
  if (reply.status !== "success") throw new Error(reply.error);
  return reply.data;
}

export const alerts = async (server = origin): Promise<Alert[]> => (await api("alerts", server)).alerts ?? [];

/** Waits until the query has a result. */
export async function until(query: string, seconds = 180) {
  await eventually(query, seconds, async () => (await api(`query?query=${encodeURIComponent(query)}`)).result.length);
}

export async function ruleErrors(server = origin): Promise<string[]> {
  const groups: { rules: { lastError?: string }[] }[] = (await api("rules", server)).groups;
  return groups.flatMap(({ rules }) => rules).flatMap(({ lastError }) => lastError || []);
}

const JOB = { job_name: "redleader", scrape_interval: "5s", file_sd_configs: [{ files: ["targets.json"] }] };

export async function startPrometheus(jobs: object[] = [JOB]) {
  writeFileSync(
    `${output}/prometheus.yaml`,
    JSON.stringify({
      rule_files: [`${CHART_FILES}/rules.yaml`],
      scrape_configs: jobs,
    }),
  );
  start("prometheus", [
    "prometheus",
    "--config.file=prometheus.yaml",
    "--storage.tsdb.path=tsdb",
    `--web.listen-address=${new URL(origin).host}`,
  ]);
  await until("vector(1)");
}
