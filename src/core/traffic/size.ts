/** Computes the size of a topology, and whether agents of 0.1.0 can serve it. */
import type { Topology } from "../model/topology.ts";

/** Largest routing table that 0.1.0 can write, and the least size of a service and a target in it, in bytes. */
const firstVersionBytesMax = 262_144;
const serviceBytesMin = 160;
const targetBytesMin = 60;

/** Whether the routing table is too large for 0.1.0. Then no agent of that version serves this topology. */
export function exceedsLegacyTableSize(topology: Topology): boolean {
  const bytesMin = topology.services.length * serviceBytesMin + countTargets(topology) * targetBytesMin;
  return firstVersionBytesMax < bytesMin;
}

export function countTargets({ services }: Topology): number {
  return services.reduce((sum, { endpoints }) => sum + endpoints.length, 0);
}
