/**
 * Runs the journeys of all services again and again, through the edge of this region, as its customers would.
 *
 * JOURNEY-1. A journey that writes runs on schedule only if its `every` is written: the default alone never creates orders.
 */

import type { RegionName } from "../../core/model/id.ts";
import { entranceOf, isHarmless } from "../../core/model/journey.ts";
import type { CheckView } from "../../core/model/review/checks.ts";
import type { JourneyView } from "../../core/model/status.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Journey, Topology } from "../../core/model/topology.ts";
import { withRun } from "../../core/review/check-history.ts";
import type { Prober } from "../../ports/prober.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { onSchedule } from "./schedule.ts";

/** Default of `every`. */
const everyDefaultMs: SpanMs = 5000;

export interface Journeys {
  /** The last run of each, in the order of the topology. */
  view(): readonly JourneyView[];
  history(): readonly CheckView[];
}

export function startJourneys(
  runtime: Runtime,
  topology: Topology,
  region: RegionName,
  prober: Prober,
): Journeys {
  const results = new Map<string, JourneyView>();
  const checks = new Map<string, CheckView>();
  const entrance = entranceOf(topology, region);
  const planned = topology.services.flatMap((service) =>
    service.journeys.filter(isScheduled).map((journey) => ({ ...journey, service: service.name })),
  );
  if (entrance === null || planned.length === 0) return { view: () => [], history: () => [] };

  const run = async (service: string, journey: Journey) => {
    const { ok, tookMs, problem } = await prober.journey(entrance.url, journey.steps, journey.timeoutMs);
    if (runtime.signal.aborted) return;
    const key = `${service}/${journey.name}`;
    const failed = ok ? 0 : (results.get(key)?.failed ?? 0) + 1;
    const at = runtime.clock.wall();
    results.set(key, { service, name: journey.name, at, tookMs: Math.round(tookMs), failed, problem });
    const slots = withRun(checks.get(key)?.slots ?? [], at, ok, tookMs);
    checks.set(key, { kind: "journey", service, name: journey.name, slots });
  };
  onSchedule(runtime, planned, ({ service, ...journey }) => run(service, journey));
  return { view: () => [...results.values()], history: () => [...checks.values()] };
}

/** JOURNEY-1. */
function isScheduled(journey: Journey): boolean {
  return journey.everyMs !== everyDefaultMs || isHarmless(journey);
}
