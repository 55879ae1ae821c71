/** Which hosts of a topology are this machine: a command can know only their directories and programs. */
import { dirname } from "node:path";
import { addressesOf, ownAddresses } from "../agent/process/addresses.ts";
import { isLocal } from "../core/config/decoding/units.ts";
import { hostOf, hostsOf } from "../core/model/hosts.ts";
import type { HostName } from "../core/model/id.ts";
import type { Topology } from "../core/model/topology.ts";
import { regionOf } from "./setup/host.ts";

/** Null if it cannot be determined, as behind NAT. */
export type LocalRegions = ReadonlySet<HostName> | null;

/** The region that this host was set up for, else those whose processes have an address of it. */
export async function localRegions(
  { regions, dataStores, edges }: Topology,
  secretsDir: string,
): Promise<LocalRegions> {
  const own = regionOf(dirname(secretsDir));
  if (own !== null && [...regions, ...hostsOf({ regions })].some(({ name }) => name === own))
    return new Set([own]);
  const hosts = [
    ...hostsOf({ regions }).map(({ name, agent }) => [name, agent.host] as const),
    ...dataStores.flatMap(({ members }) =>
      members.map((member) => [hostOf(member), member.address.host] as const),
    ),
    ...edges.map((edge) => [hostOf(edge), edge.admin.host] as const),
  ];
  const addresses = new Set(ownAddresses());
  const found = await Promise.all(
    hosts.map(async ([region, host]) => {
      const known = await addressesOf(host);
      return known.some((one) => isLocal(one) || addresses.has(one)) ? [region] : [];
    }),
  );
  const here = new Set(found.flat());
  return here.size === 0 ? null : here;
}
