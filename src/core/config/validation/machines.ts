/** Infers a component's machine from the topology file. `127.0.0.1` and `0.0.0.0` do not identify a machine. */

import { hostKey, isLocal } from "../decoding/units.ts";
import type { Drafts } from "../draft.ts";
import { draftHosts } from "../draft.ts";

export interface Machine {
  /** The host name under which others reach the machine, or an empty string if the file has none. */
  readonly host: string;
  /**
   * True if none of the component's own addresses identifies the machine, so that it is inferred from the
   * agent.
   */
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
  const isSingleMachine = drafts.Topology.every(({ spec }) => spec.store?.kind !== "etcd");
  const isRoutable = (host: string | undefined) => host !== undefined && !isLocal(host);
  return {
    of(name, hosts) {
      const explicitHost = hosts.find(isRoutable);
      const host = explicitHost ?? agents.get(name);
      return {
        host: host !== undefined && isRoutable(host) ? hostKey(host) : "",
        isTold: explicitHost === undefined,
      };
    },
    isSame: (a, b) => a.host === b.host || (isSingleMachine && a.isTold && b.isTold),
  };
}
