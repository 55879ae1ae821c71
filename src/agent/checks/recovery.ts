/** Validates a change of primary with the configured checks: those of the data, and the synthetic checks of its services. */
import type { HostName } from "../../core/model/id.ts";
import { nearestHttpEndpoint } from "../../core/model/synthetic-check.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Topology } from "../../core/model/topology.ts";
import type { AgentParts } from "../parts.ts";

/** The same limit as in a plan. */
const queryTimeoutMs: SpanMs = 5000;

/** Returns one sentence for each check that fails. */
export async function recoveryProblems(
  topology: Topology,
  host: HostName,
  { prober, members }: Pick<AgentParts, "prober" | "members">,
  { dataStore, checksData }: { readonly dataStore: string; readonly checksData?: true },
): Promise<readonly string[]> {
  const problems: string[] = [];
  const store = topology.dataStores.find(({ name }) => name === dataStore);
  const [member] = store?.members.flatMap(({ name }) => members.get(name) ?? []) ?? [];
  for (const [name, check] of Object.entries((checksData && store?.checks) || {})) {
    try {
      const value = await member?.database.queryScalar(check, queryTimeoutMs);
      if (value !== check.expect)
        problems.push(`data check ${name} returns ${value?.slice(0, 100) || "nothing"}, not ${check.expect}`);
    } catch (error) {
      problems.push(`data check ${name}: ${(error as Error).message}`);
    }
  }
  const endpoint = nearestHttpEndpoint(topology, host);
  if (endpoint === null) return problems;
  const services = topology.services.filter(({ dataStores }) => dataStores.includes(dataStore));
  for (const { name, steps, timeoutMs } of services.flatMap(({ journeys }) => journeys)) {
    const { ok, problem } = await prober.journey(endpoint.url, steps, timeoutMs);
    if (!ok) problems.push(`synthetic check ${name} through ${endpoint.edge.name}: ${problem}`);
  }
  return problems;
}
