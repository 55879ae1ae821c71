/** Tells the operator which writes a recovery may lose, from the last lease that is known. */
import type { HostName } from "../../core/model/id.ts";
import { describeNames, describeSpan } from "../../core/model/primitives/describe.ts";
import type { LeaseRecord, MemberRef } from "../../core/model/record.ts";
import type { DataStore, Topology } from "../../core/model/topology.ts";
import { votersOf } from "../../core/model/voters.ts";
import { candidatesOf } from "../../features/store-recovery/decisions.ts";

export function describeLoss(
  topology: Topology,
  dataStore: DataStore,
  lease: LeaseRecord | null,
  survivors: readonly HostName[],
): string {
  const { name, replication, rpoMs } = dataStore;
  const candidates = candidatesOf(topology, dataStore, survivors).map((member) => member.name);
  if (candidates.length === 0) return `${name} stays down: no surviving member may become its primary`;
  const source = `${name} continues with the ${candidates.length > 1 ? "newest " : ""}data of ${describeNames(candidates)}`;
  if (candidates.length === candidatesOf(topology, dataStore, votersOf(topology)).length)
    return `${source}. No write is lost if the last primary's disk is intact`;
  const later = "whatever the lost hosts accepted after they were cut off from here";
  const unless = dataStore.archive ? ", except what the archive has" : "";
  const primary = lease?.primary?.member ?? "the last primary";
  if (candidates.includes(primary))
    return `${source}. ${primary} was the last known primary. You lose ${later}${unless}`;
  const isAmong = (published: readonly MemberRef[] = []) =>
    published.some(({ member }) => candidates.includes(member));
  const isSynchronous = isAmong(lease?.durable.standbys);
  // SURVIVE-3
  const isWithinRpo = lease?.durable.rpo !== undefined && isAmong(lease.durable.followers);
  if (!isSynchronous && !isWithinRpo)
    return `${source}, which was not known to be current. You may lose any number of the writes of ${primary}${unless}`;
  const last =
    replication === "asynchronous" || !isSynchronous
      ? `writes (the RPO is ${describeSpan(rpoMs)})`
      : "commits";
  return `${source}, last known to replicate from ${primary}. You lose the last ${last} that had not arrived, and ${later}${unless}`;
}
