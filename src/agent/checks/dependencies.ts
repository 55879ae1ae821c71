/**
 * Checks the external dependencies of services: that each one's DNS name resolves, its certificate is valid,
 * and it responds.
 */

import type { Topology } from "../../core/model/topology.ts";
import type { Prober } from "../../ports/prober.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { onSchedule } from "./schedule.ts";

export function startDependencies(runtime: Runtime, topology: Topology, prober: Prober) {
  const certificateEnds = new Map<object, number>();
  const planned = topology.services.flatMap(({ name: service, dependencies = [] }) =>
    dependencies.map((dependency) => ({ service, ...dependency })),
  );
  return onSchedule(runtime, "dependency", planned, async (check) => {
    const result = await prober.dependency(check.url, check.timeoutMs);
    // Keep the last known certificate expiry of a dependency that does not respond.
    if (result.certificateEndsAt !== null) certificateEnds.set(check, result.certificateEndsAt);
    return { ...result, details: { url: check.url, certificateEndsAt: certificateEnds.get(check) ?? null } };
  });
}
