/**
 * The rules for replacing a control store that has lost its majority or its data (ADR 0065).
 *
 * RECOVERY-1. Each recovery creates a new store, named by its record `recovery`. An agent process uses one store only, and no
 *   vote or seal is copied, so revisions of two stores are never compared.
 * RECOVERY-2. A host that finds a newer recovery stops using its store. A survivor restarts with the new one. Any other host
 *   stops its agent and PostgreSQL until it joins again.
 * RECOVERY-3. The copied records may be outdated, so the new leases prove nothing, and only a forced failover can promote a
 *   member. It is requested once every surviving member is sealed for the new store: none is a primary of the old one then.
 * RECOVERY-4. Epochs continue above any that the old store can reach. Members and edges order by epoch, so those of returning
 *   hosts accept the new primary and its routing tables.
 * RECOVERY-5. A survivor that cannot be promoted, such as a witness, may have the only copy of the last commits. So it is sealed
 *   too, and a candidate fetches that WAL before it claims.
 */

import { hostOf } from "../../core/model/hosts.ts";
import type { HostName } from "../../core/model/id.ts";
import { epochsPerRecovery } from "../../core/model/id.ts";
import {
  type AgentRecord,
  isSealedAt,
  type LeaseRecord,
  type RequestRecord,
  unknownIncarnation,
} from "../../core/model/record.ts";
import type { WallMs } from "../../core/model/time.ts";
import {
  type DataStore,
  membersAndWalCopy,
  type Topology,
  whyNotPermitted,
} from "../../core/model/topology.ts";
import { voterIdsOf } from "../../core/model/voters.ts";

export interface Recovery {
  readonly schema: 1;
  readonly id: string;
  /** 1 for the first recovery of an installation. */
  readonly number: number;
  /** The host on which the command ran. */
  readonly host: HostName;
  readonly survivors: readonly HostName[];
  readonly by: string;
  readonly why: string;
  readonly at: WallMs;
}

/** A host's part in the last recovery that it knows. `surviving` and `returning` become `member` when its agent starts. */
export interface Membership {
  readonly recovery: Recovery;
  readonly state: "excluded" | "surviving" | "returning" | "member";
}

/** RECOVERY-2. Returns the host's new membership after it has read `found` from a member of etcd, or null if nothing changes. */
export function nextMembership(
  host: HostName,
  current: Membership | null,
  found: Recovery,
): Membership | null {
  const known = current?.recovery.number ?? 0;
  if (found.id === current?.recovery.id || found.number < known) return null;
  // Both sides of a partition were recovered. Neither knows which one has the right data, so both stop.
  if (found.number === known)
    return current?.state === "excluded" ? null : { recovery: found, state: "excluded" };
  if (!found.survivors.includes(host)) return { recovery: found, state: "excluded" };
  const wasAway = current?.state === "excluded" || current?.state === "returning";
  // The host that ran the command is the source of the users and the audit log, so it keeps them.
  return { recovery: found, state: wasAway && found.host !== host ? "returning" : "surviving" };
}

/** Whether the host has stopped for one of two rival recoveries that both count on it. Neither store can serve then. */
export function isContested(host: HostName, membership: Membership | null): boolean {
  return membership?.state === "excluded" && membership.recovery.survivors.includes(host);
}

/** Returns the first of the recoveries with the highest number. */
export function newestOf(all: readonly (Recovery | null | undefined)[]): Recovery | null {
  return all.reduce<Recovery | null>(
    (best, one) => (one && (best?.number ?? 0) < one.number ? one : best),
    null,
  );
}

/** RECOVERY-3, RECOVERY-4. `before` is null if the data store's lease was lost too. */
export function recoveredLease(
  topology: Topology,
  dataStore: DataStore,
  before: LeaseRecord | null,
  recovery: Recovery,
): LeaseRecord {
  const epoch = recovery.number * epochsPerRecovery + ((before?.epoch ?? 0) % epochsPerRecovery);
  const voters = voterIdsOf(topology, recovery.survivors);
  if (before?.phase === "released") return { ...before, epoch, voters };
  const holder = before?.primary?.member ?? dataStore.members[0]?.name ?? "";
  // Once upgraded data has had a primary, every member must switch to it, and the archive continues with it.
  const { cutover, primary } = before ?? {};
  const isUpgraded = cutover && primary && cutover.epoch < primary.epoch;
  return {
    ...(isUpgraded && { cutover }),
    schema: 1,
    epoch,
    phase: "vacant",
    holder,
    renewal: 0,
    stamp: recovery.id,
    basis: -epoch,
    primary: { member: holder, incarnation: unknownIncarnation, epoch: before?.primary?.epoch ?? 0 },
    durable: { acknowledgements: 0, standbys: [], position: 0, final: false },
    handover: null,
    voters,
    because: `${recovery.by} recovered the control store on ${recovery.host}`,
  };
}

/** Keeps what the agent says about its version, and drops its votes and observations (RECOVERY-1). */
export function recoveredAgent(before: AgentRecord, { survivors }: Recovery): AgentRecord {
  const { schema, region, boot, beat, applied, topology, version, reads, beside } = before;
  const identity = { schema, region, boot, beat, applied, topology, version, reads, beside };
  const isExcluded = survivors.includes(region) ? undefined : true;
  return { ...identity, expired: {}, members: {}, sees: {}, holding: {}, isExcluded };
}

/** An open request must not take effect on the recovered data. */
export function recoveredRequest(before: RequestRecord): RequestRecord {
  if (before.status !== "pending" && before.status !== "running") return before;
  return {
    ...before,
    status: "unknown",
    detail: "the control store was recovered before the request had a result",
  };
}

/** The surviving members that may become primary. */
export function candidatesOf({ regions }: Topology, dataStore: DataStore, survivors: readonly HostName[]) {
  return dataStore.members.filter(
    (member) => survivors.includes(hostOf(member)) && whyNotPermitted(dataStore, regions, member.name) === "",
  );
}

/** RECOVERY-3, RECOVERY-5. Describes each surviving member or WAL copy that the forced failover must wait for. */
export function unsealedMembers(
  dataStore: DataStore,
  { basis }: LeaseRecord,
  { survivors }: Recovery,
  agentOf: (host: HostName) => AgentRecord | null,
): readonly string[] {
  return membersAndWalCopy(dataStore).flatMap((member) => {
    const host = hostOf(member);
    if (!survivors.includes(host)) return [];
    const report = agentOf(host)?.members[member.name];
    if (!report) return `the agent of ${host} has not reached the new control store`;
    const { state, because } = report;
    if (state === "absent" || isSealedAt(report, basis)) return [];
    return `${member.name} has not reported which writes it has${because ? `: ${because}` : ""}`;
  });
}
