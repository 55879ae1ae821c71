/** What the lab waits for after a change of primary. Each function returns the first check that fails, or null. */
import { hostOf } from "../core/model/hosts.ts";
import type { MemberRef } from "../core/model/record.ts";
import { type DataStore, regionOf, type Topology } from "../core/model/topology.ts";
import { votersOf } from "../core/model/voters.ts";
import type { ObservedState } from "./observer.ts";

/** A primary of a later epoch than `above` serves, and its agent has validated that and closed the incident. */
export function failedRecoveryCheck(
  { leases, incidents }: ObservedState,
  dataStore: string,
  above: number,
): string | null {
  const lease = leases.get(dataStore);
  if (lease?.phase !== "committed" || lease.epoch <= above) return "no new primary has been promoted";
  const incident = incidents.get(`${dataStore}-${lease.epoch}`);
  if (incident?.status === "declared") return null;
  const failed = incident?.steps.findLast(({ outcome }) => outcome === "failed");
  return failed
    ? `${lease.holder} is primary, but the step "${failed.name}" fails: ${failed.because}`
    : `${lease.holder} is primary, but its agent has not yet found it writable, routed and validated`;
}

/**
 * There is one primary, all other members stream from it, commits wait for the configured number of copies, and every agent has
 * confirmed this after `since`.
 */
export function failedRedundancyCheck(seen: ObservedState, topology: Topology, since: number): string | null {
  const voters = votersOf(topology);
  const silent = voters.find((host) => (seen.beatAt.get(host) ?? 0) <= since);
  if (silent !== undefined) return `the agent of ${silent} sends no heartbeat`;
  for (const store of topology.dataStores) {
    const failed = failedStoreCheck(seen, store);
    if (failed !== null) return failed;
  }
  const generation = seen.table?.table.generation ?? 1;
  const behind = voters.find((host) => (seen.agents.get(host)?.applied ?? 0) < generation);
  return behind === undefined ? null : `${behind} has not applied routing table ${generation}`;
}

function failedStoreCheck({ leases, agents, table }: ObservedState, store: DataStore): string | null {
  const lease = leases.get(store.name);
  if (lease?.phase !== "committed" || lease.handover) return `${store.name} has no settled primary`;
  // Commits do not wait for a standby in the primary's own region, or with `survive: zone` for one in another.
  const { standbys, followers = [] } = lease.durable;
  const home = regionOf(store, lease.holder);
  const mayFollow = ({ member }: MemberRef) => store.survive === "zone" || regionOf(store, member) === home;
  const published = [...standbys, ...followers.filter(mayFollow)];
  for (const member of store.members.filter(({ name }) => name !== lease.holder)) {
    const report = agents.get(hostOf(member))?.members[member.name];
    if (report?.state !== "standby" || !report.streaming || report.epoch !== lease.epoch)
      return `${member.name} does not stream in epoch ${lease.epoch}`;
    if (!published.some((one) => one.member === member.name))
      return `the lease does not list ${member.name} as a standby`;
  }
  if (table?.table.stores[store.name]?.epoch !== lease.epoch)
    return `the routing table lacks epoch ${lease.epoch}`;
  // Commits wait for a copy of the WAL only beside a single standby.
  return store.walCopy && standbys.length < 2 ? "the lease does not list the copy of the WAL" : null;
}
