/** Finds out which machine something is on, as far as the file shows: `127.0.0.1` and `0.0.0.0` mean a different one on each host. */

import { hostKey, isLocal } from "../decoding/units.ts";
import type { Drafts } from "../draft.ts";
import { draftHosts } from "../draft.ts";

export interface Machine {
  /** The host name under which others reach the machine, or an empty string if the file has none. */
  readonly host: string;
  /** Whether only the region identifies the host. */
  readonly isTold: boolean;
}

export interface Machines {
  /**
   * `hosts` are the host parts of one component's addresses on the host `name`. Unreadable ones are
   * undefined.
   */
  of(name: string | undefined, hosts: readonly (string | undefined)[]): Machine;
  isSame(a: Machine, b: Machine): boolean;
}

export function machinesOf(drafts: Drafts): Machines {
  const agents = new Map(draftHosts(drafts.Region).map(({ name, agent }) => [name, agent?.host]));
  // The embedded store is a file, so all its users are on one machine.
  const isOne = drafts.Topology.every(({ spec }) => spec.store?.kind !== "etcd");
  const known = (host: string | undefined) => host !== undefined && !isLocal(host);
  return {
    of(name, hosts) {
      const own = hosts.find(known);
      const host = own ?? agents.get(name);
      return { host: host !== undefined && known(host) ? hostKey(host) : "", isTold: own === undefined };
    },
    isSame: (a, b) => a.host === b.host || (isOne && a.isTold && b.isTold),
  };
}
