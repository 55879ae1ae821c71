/** Measures each route from each region while the database is at a distance from all but the primary's. */
import { percentile } from "../../core/model/primitives/percentile.ts";
import type { SpanMs } from "../../core/model/time.ts";
import { type Dev, newRunId } from "./dev.ts";
import { delayOthers } from "./drill.ts";
import type { Route } from "./routes.ts";
import { Visitor } from "./visitor.ts";

const samples = 3;

export interface RouteTimes {
  readonly route: string;
  /**
   * Region -> the median time of its own instance, or null if a request failed. The primary's region comes
   * first.
   */
  readonly localMs: Readonly<Record<string, SpanMs | null>>;
  /** The time in the primary's region plus one round trip. */
  readonly forwardedMs: SpanMs | null;
}

export async function measureRoutes(dev: Dev, roundTripMs: SpanMs): Promise<readonly RouteTimes[]> {
  const { routes } = await dev.routes();
  const primary = dev.primaryRegion;
  const regions = [...new Set([primary, ...Object.keys(dev.places.proxies)])];
  const times: RouteTimes[] = [];
  dev.setQuiet(true);
  await delayOthers(dev, primary, Math.round(roundTripMs / 2));
  try {
    for (const route of routes.filter(({ isEndless }) => !isEndless)) {
      const localMs: Record<string, SpanMs | null> = {};
      for (const region of regions) localMs[region] = await medianMs(dev, route, region);
      const primaryMs = localMs[primary] ?? null;
      times.push({
        route: route.name,
        localMs,
        forwardedMs: primaryMs === null ? null : primaryMs + roundTripMs,
      });
    }
    return times;
  } finally {
    await delayOthers(dev, primary, 0);
    dev.setQuiet(false);
  }
}

async function medianMs(
  dev: Dev,
  { template, status, needsKey }: Route,
  region: string,
): Promise<SpanMs | null> {
  const visitor = new Visitor(dev.places.proxies[region]?.http ?? 0, 0, dev.options.headers);
  const times: SpanMs[] = [];
  try {
    for (let sample = 0; sample < samples; sample++) {
      dev.options.signal.throwIfAborted();
      const word = `hf${newRunId()}${newRunId()}z`;
      const response = await visitor.request(template, needsKey ? { word, key: word } : { word });
      if (response.status !== status) return null;
      times.push(response.ms);
    }
    return Math.round(
      percentile(
        times.sort((a, b) => a - b),
        0.5,
      ) ?? 0,
    );
  } finally {
    visitor.close();
  }
}

export function describeRouteTimes(times: readonly RouteTimes[], roundTripMs: SpanMs): string {
  const [primary, ...others] = Object.keys(times[0]?.localMs ?? {});
  if (primary === undefined) return "";
  const cell = (ms: SpanMs | null) => (ms === null ? "failed" : `${ms} ms`);
  const rows = [
    ["route", `${primary} (primary)`, ...others, "forwarded"],
    ...times.map(({ route, localMs, forwardedMs }) => [
      route,
      ...[...Object.values(localMs), forwardedMs].map(cell),
    ]),
  ];
  const widthOf = (column: number) => Math.max(...rows.map((row) => row[column]?.length ?? 0));
  const pad = (text: string, column: number) =>
    column === 0 ? text.padEnd(widthOf(0)) : text.padStart(widthOf(column));
  return [
    `\nResponse times with ${roundTripMs} ms between the regions, served in each region:`,
    ...rows.map((row) => `  ${row.map(pad).join("  ")}`),
    `By default edges forward requests to ${primary}, which adds one round trip, unless they measure that it is slower.\n\n`,
  ].join("\n");
}
