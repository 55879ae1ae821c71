/** Where a listener of one host is reached from others: `0.0.0.0` and `127.0.0.1` mean another machine on each host. */

import { hostNamed, hostOf, hostsOf } from "../model/hosts.ts";
import type { Address, HostLocation, Topology } from "../model/topology.ts";
import { isAnyAddress, isLocal } from "./decoding/units.ts";

/** A host whose `admin` address others know, or that is the host of its region's agent. */
export interface ListeningHost extends HostLocation {
  readonly admin?: Address;
}

/** Returns null if the address cannot be determined, or is reachable only from its own host. */
export function reachableAddress(topology: Topology, listener: ListeningHost, at: Address): Address | null {
  if (!isLocal(at.host)) return at;
  const agents = hostsOf(topology).map(({ agent }) => agent.host);
  // All agents are on one machine.
  if (agents.every(isLocal)) return at;
  if (!isAnyAddress(at.host)) return null;
  const own = [listener.admin?.host, hostNamed(topology, hostOf(listener))?.agent.host];
  const host = own.find((each) => each !== undefined && !isLocal(each));
  return host === undefined ? null : { ...at, host };
}
