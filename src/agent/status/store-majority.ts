/** A takeover is written to the control store, which may lose a member together with the primary. */

import { hostIn } from "../../core/model/address.ts";
import { hostNamed } from "../../core/model/hosts.ts";
import type { HostName } from "../../core/model/id.ts";
import type { TakeoverView } from "../../core/model/status.ts";
import type { Topology } from "../../core/model/topology.ts";
import { majorityOf } from "../../core/model/voters.ts";

/** Returns `takeover`, unless too few responsive store members would remain without the hosts in `lost`. */
export function withStoreQuorumCheck(
  takeover: TakeoverView,
  { store, regions }: Pick<Topology, "store" | "regions">,
  lost: readonly HostName[],
  silent: readonly string[],
): TakeoverView {
  if (takeover.needs === "recovery") return takeover;
  if (takeover.region === null || store.kind !== "etcd" || silent.length === 0) return takeover;
  const addresses = new Set(lost.map((name) => hostNamed({ regions }, name)?.agent.host));
  const responding = store.endpoints.filter((url) => !silent.includes(url));
  const left =
    responding.length -
    [...addresses].filter((host) => responding.some((url) => hostIn(url).replace(/^\[|\]$/g, "") === host))
      .length;
  if (store.endpoints.length < 2 * left || left === responding.length) return takeover;
  const text = `no member can take over: the control store would keep ${left} of its ${store.endpoints.length} members`;
  return { region: null, needs: "repair", text };
}

/** How many more members the control store may lose, besides the `silent` ones. */
export function spareMembers({ store }: Pick<Topology, "store">, silent: readonly string[]): number {
  return store.kind === "etcd" ? store.endpoints.length - silent.length - majorityOf(store.endpoints) : 0;
}
