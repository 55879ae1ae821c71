/**
 * Aggregates the metrics of several processes.
 * - Counters are summed and never decrease, because the counts of exited processes are retained.
 * - Gauges are summed too, except for those where every process measures the same thing.
 */
import type { FamilySnapshot, HistogramSnapshot } from "./metrics.ts";

export type MetricsSnapshot = readonly FamilySnapshot[];

/** Gauges that are aggregated by taking the worst value. */
const worst: Readonly<Record<string, (...values: number[]) => number>> = {
  holdfast_edge_breaker_open: Math.max,
  holdfast_edge_certificate_not_after_seconds: Math.min,
  holdfast_edge_certificate_refused: Math.max,
  holdfast_edge_gate_epoch: Math.max,
  holdfast_edge_level: Math.max,
  holdfast_edge_level_automatic: Math.max,
  holdfast_edge_read_only: Math.max,
};

type Series = Map<string, number | HistogramSnapshot>;

interface Family {
  readonly kind: FamilySnapshot["kind"];
  readonly series: Series;
}

export class MetricsSum {
  /** Counters and histograms of exited processes. */
  readonly #exited = new Map<string, Family>();

  addExited(snapshot: MetricsSnapshot): void {
    for (const family of snapshot) if (family.kind !== "gauge") merge(this.#exited, family);
  }

  /** `mainProcess`: the metrics of the aggregating process. */
  total(mainProcess: MetricsSnapshot, running: readonly MetricsSnapshot[]): MetricsSnapshot {
    this.#mergeOldGenerations(running);
    const sum = new Map<string, Family>();
    for (const snapshot of [mainProcess, ...running]) for (const family of snapshot) merge(sum, family);
    for (const [name, { kind, series }] of this.#exited) merge(sum, { name, kind, series });
    return [...sum].map(([name, { kind, series }]) => ({ name, kind, series }));
  }

  /** Moves counts of exited processes to the generation `older` once the running processes have done the same. */
  #mergeOldGenerations(running: readonly MetricsSnapshot[]): void {
    let oldest = Number.POSITIVE_INFINITY;
    for (const snapshot of running)
      for (const { series } of snapshot)
        for (const labels of series.keys()) oldest = Math.min(oldest, generationIn(labels));
    if (oldest === Number.POSITIVE_INFINITY) return;
    for (const { series } of this.#exited.values())
      for (const [labels, value] of series) {
        if (oldest <= generationIn(labels)) continue;
        series.delete(labels);
        add(series, labels.replace(generation, 'generation="older"'), value);
      }
  }
}

/** Matches a label only, never a part of a value, because quotes in values are escaped. */
const generation = /(?<=^|,)generation="(\d+)"/;

/** Returns Infinity if the labels have no generation. */
function generationIn(labels: string): number {
  return Number(generation.exec(labels)?.[1] ?? Number.POSITIVE_INFINITY);
}

function merge(into: Map<string, Family>, { name, kind, series }: FamilySnapshot): void {
  let family = into.get(name);
  if (!family) {
    family = { kind, series: new Map() };
    into.set(name, family);
  }
  for (const [labels, value] of series) add(family.series, labels, value, worst[name]);
}

function add(
  series: Series,
  labels: string,
  value: number | HistogramSnapshot,
  combine?: typeof Math.max,
): void {
  const existing = series.get(labels);
  if (existing === undefined) series.set(labels, value);
  else if (typeof existing === "number" && typeof value === "number")
    series.set(labels, combine ? combine(existing, value) : existing + value);
  else if (typeof existing !== "number" && typeof value !== "number")
    series.set(labels, {
      counts: existing.counts.map((count, at) => count + (value.counts[at] ?? 0)),
      sum: existing.sum + value.sum,
    });
}
