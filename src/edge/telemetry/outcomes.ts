/** Reduces an edge's metrics to the outcomes of each service and data store, which agents read. */
import {
  type EdgeCounters,
  latencyBoundsMs,
  noOutcomes,
  type VersionCounts,
} from "../../core/model/review/outcomes.ts";
import type { FamilySnapshot, HistogramSnapshot } from "./metrics.ts";

type Count = "served" | "failed" | "abandoned" | "slow" | "waiting" | "oneClientErrors";
type Row = Pick<EdgeCounters, "kind" | "name"> &
  Record<Count | "sumMs", number> & { slowerThan: number[]; versions?: Record<string, VersionCounts> };

const byOutcome = (labels: string) => /outcome="(\w+)"/.exec(labels)?.[1] as Count;
const countOf: Readonly<Record<string, (labels: string) => Count>> = {
  holdfast_edge_requests_total: (labels) => (labels.includes('status="5xx"') ? "failed" : "served"),
  holdfast_edge_abandoned_total: () => "abandoned",
  holdfast_edge_late_total: () => "slow",
  holdfast_edge_overdue: () => "waiting",
  holdfast_edge_sql_logins_total: byOutcome,
  holdfast_edge_sql_stalls_total: () => "failed",
  holdfast_edge_check_requests_total: byOutcome,
  holdfast_edge_excused_total: byOutcome,
  holdfast_edge_one_client_errors_total: () => "oneClientErrors",
  holdfast_edge_sql_logins_overdue: () => "waiting",
};
const latencies = [
  "holdfast_edge_request_seconds",
  "holdfast_edge_sql_login_seconds",
  "holdfast_edge_exempt_seconds",
];
/** These are parts of the other metrics that do not count. */
const subtracted = [
  "holdfast_edge_check_requests_total",
  "holdfast_edge_excused_total",
  "holdfast_edge_exempt_seconds",
];

export function outcomesIn(families: readonly FamilySnapshot[]): readonly EdgeCounters[] {
  const rows = new Map<string, Row>();
  const rowOf = (labels: string): Row => {
    const [key = "", label, name = ""] = /\b(service|store)="([^"]*)"/.exec(labels) ?? [];
    const kind = label === "store" ? "sql" : "http";
    const row = rows.get(key) ?? {
      kind,
      name,
      ...noOutcomes,
      waiting: 0,
      oneClientErrors: 0,
      slowerThan: [],
    };
    rows.set(key, row);
    return row;
  };
  for (const { name, series } of families) {
    if (name === "holdfast_edge_version_requests_total")
      for (const [labels, value] of series) addVersion(rowOf(labels), labels, Number(value));
    const count = countOf[name];
    if (!count && !latencies.includes(name)) continue;
    const sign = subtracted.includes(name) ? -1 : 1;
    for (const [labels, value] of series) {
      if (typeof value !== "number") addLatencies(rowOf(labels), value, sign);
      else if (count && 0 < value) rowOf(labels)[count(labels)] += sign * value;
    }
  }
  return [...rows.values()].map((row) => ({ ...row, sumMs: Math.round(row.sumMs) }));
}

function addVersion(row: Row, labels: string, count: number): void {
  const version = /\bversion="((?:[^"\\]|\\.)*)"/.exec(labels)?.[1]?.replace(/\\(.)/g, "$1") ?? "";
  const counts = { served: 0, failed: 0, ...row.versions?.[version], [byOutcome(labels)]: count };
  row.versions = { ...row.versions, [version]: counts };
}

function addLatencies(row: Row, { counts, sum }: HistogramSnapshot, sign: number): void {
  row.sumMs += sign * sum * 1000;
  let slower = counts.reduce((all, count) => all + count, 0);
  for (const bound of latencyBoundsMs.keys()) {
    slower -= counts[bound] ?? 0;
    row.slowerThan[bound] = (row.slowerThan[bound] ?? 0) + sign * slower;
  }
}
