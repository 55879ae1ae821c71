/** Parses an edge's metrics into request counts by service and region. */
import type { TrafficCounts, VersionCounts } from "../../core/model/traffic/data-plane.ts";

/** Service and region cannot contain a quote (`id.ts`). */
const request = /^holdfast_edge_requests_total\{(.*)\} (\d+)$/;
const held = /^holdfast_edge_held(_total)?(?:\{.*\})? (\d+)$/;

const late = /^holdfast_edge_late_total\{.*\} (\d+)$/;
const error = /^holdfast_edge_errors_total\{.*\bcode="([^"]*)".*\} (\d+)$/;

const versionMetric =
  /^holdfast_edge_version_(seconds_bucket|failures_total|rejections_total|redirects_total)\{(.*)\} (\d+)$/;

const labelOf = (labels: string, name: string) =>
  new RegExp(`(?:^|,)${name}="([^"]*)"`).exec(labels)?.[1] ?? "";

export function countsIn(metrics: string): TrafficCounts {
  const versions = versionsIn(metrics);
  const rows = new Map<string, TrafficCounts["requests"][number]>();
  const counts = { holding: 0, held: 0, late: 0 };
  const errors: Record<string, number> = {};
  for (const line of metrics.split("\n")) {
    const [, labels = "", answered = ""] = request.exec(line) ?? [];
    if (answered !== "") {
      const label = (name: string) => labelOf(labels, name);
      const [service, region] = [label("service"), label("region")];
      const before = rows.get(`${service} ${region}`) ?? { service, region, answered: 0, failed: 0 };
      const count = Number(answered);
      const failed = label("status") === "5xx" ? count : 0;
      rows.set(`${service} ${region}`, {
        service,
        region,
        answered: before.answered + count,
        failed: before.failed + failed,
      });
      continue;
    }
    counts.late += Number(late.exec(line)?.[1] ?? 0);
    const [, code, times] = error.exec(line) ?? [];
    if (code !== undefined) errors[code] = (errors[code] ?? 0) + Number(times);
    const [, isTotal, value = "0"] = held.exec(line) ?? [];
    counts[isTotal ? "held" : "holding"] += Number(value);
  }
  const holdCapacity = Number(/^holdfast_edge_hold_capacity (\d+)$/m.exec(metrics)?.[1] ?? 0);
  return {
    requests: [...rows.values()],
    ...(0 < holdCapacity && { holdCapacity }),
    ...(versions.length > 0 && { versions }),
    ...counts,
    errors,
  };
}

function versionsIn(metrics: string): readonly VersionCounts[] {
  if (!metrics.includes("\nholdfast_edge_version_")) return [];
  const found = new Map<string, VersionCounts>();
  for (const line of metrics.split("\n")) {
    const [, metric, labels = "", count = "0"] = versionMetric.exec(line) ?? [];
    if (metric === undefined) continue;
    const [service = "", region = "", version = ""] = ["service", "region", "version"].map((name) =>
      labelOf(labels, name),
    );
    const key = JSON.stringify([service, region, version]);
    const before = found.get(key) ?? { service, region, version, answered: 0, failed: 0, within: [] };
    const bound = labelOf(labels, "le");
    if (metric === "failures_total") found.set(key, { ...before, failed: Number(count) });
    else if (metric === "rejections_total") found.set(key, { ...before, rejected: Number(count) });
    else if (metric === "redirects_total") found.set(key, { ...before, redirected: Number(count) });
    else if (bound === "+Inf") found.set(key, { ...before, answered: Number(count) });
    else found.set(key, { ...before, within: [...before.within, [Number(bound), Number(count)]] });
  }
  return [...found.values()];
}
