/** Computes the size of a topology. */
import type { Topology } from "../model/topology.ts";

const largeTableBytes = 262_144;
/** The least size of a service and of a target in a routing table. */
const serviceBytesMin = 160;
const targetBytesMin = 60;

/** Whether the routing table is so large that agents publish it less often, and omit what is healthy from tables and records. */
export function isLargeTopology(topology: Topology): boolean {
  const bytesMin = topology.services.length * serviceBytesMin + countTargets(topology) * targetBytesMin;
  return largeTableBytes < bytesMin;
}

export function countTargets({ services }: Topology): number {
  return services.reduce((sum, { endpoints }) => sum + endpoints.length, 0);
}
