/**
 * Checks the external dependencies of services: that each one's DNS name resolves, its certificate is valid,
 * and it responds.
 */

import type { Supplier } from "../../core/model/host-requirements.ts";
import type { Topology } from "../../core/model/topology.ts";
import type { Prober } from "../../ports/prober.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { onSchedule } from "./schedule.ts";

export function startDependencies(runtime: Runtime, topology: Topology, prober: Prober) {
  const certificateEnds = new Map<object, number>();
  const suppliers = new Map<object, Supplier>();
  const planned = topology.services.flatMap(({ name: service, dependencies = [] }) =>
    dependencies.map((dependency) => ({ service, ...dependency })),
  );
  const checks = onSchedule(runtime, "dependency", planned, async (check) => {
    const result = await prober.dependency(check.url, check.timeoutMs);
    // Keep the last known certificate expiry of a dependency that does not respond.
    if (result.certificateEndsAt !== null) certificateEnds.set(check, result.certificateEndsAt);
    if (result.address)
      suppliers.set(check, {
        kind: "dependency",
        name: result.address,
        of: `${check.service}/${check.name}`,
      });
    return { ...result, details: { url: check.url, certificateEndsAt: certificateEnds.get(check) ?? null } };
  });
  return { ...checks, suppliers: () => [...suppliers.values()] };
}
