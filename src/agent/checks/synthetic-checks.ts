/**
 * Runs the synthetic checks of all services periodically, through the edge of this region, as its customers
 * would.
 *
 * JOURNEY-1. A check that writes runs on schedule only if its `every` is set: the default alone never creates
 *     orders.
 */

import type { HostName } from "../../core/model/id.ts";
import { httpEndpointOf, isReadOnlyCheck } from "../../core/model/synthetic-check.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { SyntheticCheck, Topology } from "../../core/model/topology.ts";
import type { Prober } from "../../ports/prober.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { onSchedule } from "./schedule.ts";

/** Default of `every`. */
const everyDefaultMs: SpanMs = 5000;

export function startSyntheticChecks(runtime: Runtime, topology: Topology, host: HostName, prober: Prober) {
  const endpoint = httpEndpointOf(topology, host);
  const planned = topology.services.flatMap((service) =>
    service.journeys
      .filter(isScheduled)
      .map((syntheticCheck) => ({ ...syntheticCheck, service: service.name })),
  );
  if (endpoint === null || planned.length === 0) return { view: () => [], history: () => [] };

  return onSchedule(runtime, "journey", planned, async ({ steps, timeoutMs }) => ({
    ...(await prober.journey(endpoint.url, steps, timeoutMs)),
    details: {},
  }));
}

/** JOURNEY-1. */
function isScheduled(syntheticCheck: SyntheticCheck): boolean {
  return syntheticCheck.everyMs !== everyDefaultMs || isReadOnlyCheck(syntheticCheck);
}
