// A Prometheus data source, because Grafana's own is under the AGPL. It follows the documented behaviour of that one.

import {
  createDataFrame,
  type DataFrame,
  type DataQueryRequest,
  FieldType,
  type Labels,
  type LegacyMetricFindQueryOptions,
  rangeUtil,
  type ScopedVars,
  type TimeRange,
} from "@grafana/data";
import { RuntimeDataSource, sceneGraph, sceneUtils } from "@grafana/scenes";
import type { DataQuery } from "@grafana/schema";

export interface Target extends DataQuery {
  expr: string;
  format?: "time_series" | "table";
  instant?: boolean;
  interval?: string;
  legendFormat?: string;
}

type Sample = [number, string];
type Series = { metric: Labels; value?: Sample; values?: Sample[] };

async function api<T>(path: string, parameters: Record<string, string | number>): Promise<T> {
  const query = new URLSearchParams(Object.entries(parameters).map(([name, value]) => [name, String(value)]));
  const request = path.startsWith("label/")
    ? fetch(`/api/v1/${path}?${query}`)
    : fetch(`/api/v1/${path}`, { method: "POST", body: query });
  const reply = await (await request).json();
  if (reply.status !== "success") throw new Error(`${reply.error}: ${parameters.query ?? path}`);
  return reply.data;
}

function interpolate(text: string, scopedVars: ScopedVars, range: TimeRange): string {
  const seconds = Math.round(range.to.diff(range.from) / 1000);
  const all = { ...scopedVars, __range: { value: `${seconds}s` }, __range_s: { value: seconds } };
  const escape = (value: unknown, variable: { multi?: boolean; includeAll?: boolean }) => {
    if (!variable.multi && !variable.includeAll) return sceneUtils.escapeLabelValueInExactSelector(String(value));
    const values = [value].flat().map((one) => sceneUtils.escapeLabelValueInRegexSelector(String(one)));
    return values.length === 1 ? values[0] : `(${values.join("|")})`;
  };
  return sceneGraph.interpolate(scopedVars.__sceneObject!.value.valueOf(), text, all, escape);
}

const samples = (series: Series) => series.values ?? [series.value!];
const number = (text: string) => Number(text.replace("Inf", "Infinity"));
const selector = ({ __name__, ...labels }: Labels) =>
  `${__name__ ?? ""}{${Object.entries(labels)
    .map(([name, value]) => `${name}="${value}"`)
    .join(", ")}}`;

function timeSeries(series: Series, { refId, legendFormat }: Target, interval: number): DataFrame {
  const displayNameFromDS =
    !legendFormat || legendFormat === "__auto"
      ? selector(series.metric)
      : legendFormat.replace(/\{\{\s*(\w+)\s*\}\}/g, (_, label) => series.metric[label] ?? "");
  const [times, values] = [samples(series).map(([time]) => time * 1000), samples(series).map(([, v]) => number(v))];
  return createDataFrame({
    refId,
    fields: [
      { name: "Time", type: FieldType.time, config: { interval }, values: times },
      { name: "Value", type: FieldType.number, config: { displayNameFromDS }, labels: series.metric, values },
    ],
  });
}

function table(result: Series[], refId: string, valueName: string): DataFrame {
  const rows = result.flatMap((series) => samples(series).map((sample) => ({ labels: series.metric, sample })));
  const names = [...new Set(rows.flatMap((row) => Object.keys(row.labels)))].sort();
  return createDataFrame({
    refId,
    fields: [
      { name: "Time", type: FieldType.time, values: rows.map((row) => row.sample[0] * 1000) },
      ...names.map((name) => ({ name, type: FieldType.string, values: rows.map((row) => row.labels[name] ?? "") })),
      { name: valueName, type: FieldType.number, values: rows.map((row) => number(row.sample[1])) },
    ],
  });
}

export class Prometheus extends RuntimeDataSource<Target> {
  /** The scrape interval, which is also the smallest step. */
  interval = "5s";

  async query(request: DataQueryRequest<Target>) {
    const targets = request.targets.filter((target) => !target.hide);
    const tables = targets.filter((target) => target.format === "table").length;
    const frames = targets.map(async (target) => {
      const scrape = rangeUtil.intervalToSeconds(target.interval || this.interval);
      const step = Math.max(request.intervalMs / 1000, scrape);
      const steps = {
        __interval: { value: `${step}s` },
        __rate_interval: { value: `${Math.max(step + scrape, 4 * scrape)}s` },
      };
      const query = interpolate(target.expr, { ...request.scopedVars, ...steps }, request.range);
      const [start, end] = [request.range.from, request.range.to].map((time) => Math.floor(time.unix() / step) * step);
      const { result } = await (target.instant
        ? api<{ result: Series[] }>("query", { query, time: request.range.to.valueOf() / 1000 })
        : api<{ result: Series[] }>("query_range", { query, start, end, step }));
      if (target.format === "table") {
        return result.length ? [table(result, target.refId, tables > 1 ? `Value #${target.refId}` : "Value")] : [];
      }
      return result.map((one) => timeSeries(one, target, step * 1000));
    });
    return { data: (await Promise.all(frames)).flat() };
  }

  async metricFindQuery(variable: string | { query: string }, options?: LegacyMetricFindQueryOptions) {
    const range = options!.range!;
    const query = interpolate(typeof variable === "string" ? variable : variable.query, options!.scopedVars!, range);
    const [, match, label] = /^label_values\((.+),\s*(\w+)\)$/s.exec(query) ?? [];
    if (label) {
      const parameters = { "match[]": match, start: range.from.unix(), end: range.to.unix() };
      return (await api<string[]>(`label/${label}/values`, parameters)).map((text) => ({ text }));
    }
    const [, expression] = /^query_result\((.+)\)$/s.exec(query) ?? [];
    if (!expression) throw new Error(`unsupported variable query: ${query}`);
    const { result } = await api<{ result: Series[] }>("query", { query: expression, time: range.to.unix() });
    return result.map(({ metric, value }) => ({ text: `${selector(metric)} ${value![1]} ${value![0] * 1000}` }));
  }
}

export const prometheus = new Prometheus("prometheus", "prometheus");

// These replace @grafana/plugin-compat/datasources, which would ask a Grafana server.
export const getDataSourceInstance = async () => prometheus;
export const getDataSourceInstanceList = async () => [{ name: "Prometheus", uid: prometheus.uid }];
export const getDefaultDataSourceInstanceListItem = async () => undefined;
