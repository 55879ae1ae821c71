/**
 * Publishes the *followers* of a synchronous data store: the standbys that commits do not wait for.
 *
 * SURVIVE-2. A member that has streamed in this epoch is published as a follower. Its WAL is a prefix of the primary's, so it
 *   may take over if it is at least as far as enough synchronous standbys (PROOF-1). It never counts as one of them.
 * SURVIVE-3. With `survive: zone`, followers in other regions advance an RPO position, which the primary enforces as in PROOF-5.
 *   If they all stall, a data store that is not strict withdraws the position, and enforces it until the store confirms the
 *   withdrawal.
 */

import type { Lsn } from "../model/database/lsn.ts";
import { hostOf } from "../model/hosts.ts";
import type { DurableSet, LeaseRecord, RpoBound } from "../model/record.ts";
import { hasMultiHostRegion, standbysAndFollowers } from "../model/survival.ts";
import type { Member } from "../model/topology.ts";
import { regionOf, whyNotPermitted } from "../model/topology.ts";
import type { DataStoreDraft, TransitionContext } from "./context.ts";
import { note, patchHolderState } from "./context.ts";
import { rpoBoundOf, sendGateMode, suspendsQuorum } from "./fencing.ts";
import { writeLease } from "./lease-write.ts";
import { nextPublication } from "./publication.ts";
import { enforceRpo, rpoDueAt } from "./rpo.ts";

/** A standby within this many bytes counts as caught up. One that is further behind, such as a new one, must not hold up writes yet. */
export const caughtUpBytes = 16 * 1024 * 1024;

/** `durable` with the current followers and RPO position, for the next write of the lease. */
export function withFollowers(
  context: TransitionContext,
  draft: DataStoreDraft,
  durable: DurableSet,
): DurableSet {
  const { dataStore, lease } = draft;
  if (lease?.record.phase !== "committed") return durable;
  const { followers: _, rpo, ...withoutFollowers } = durable;
  if (dataStore.replication === "asynchronous" || !hasMultiHostRegion(dataStore)) return withoutFollowers;
  const followers = dataStore.members.flatMap((one) => {
    if (durable.standbys.some(({ member }) => member === one.name)) return [];
    const published = standbysAndFollowers(lease.record.durable).find(({ member }) => member === one.name);
    const incarnation = streamOf(context, draft, one)?.report.incarnation ?? published?.incarnation;
    return incarnation ? [{ member: one.name, incarnation }] : [];
  });
  return {
    ...withoutFollowers,
    followers,
    ...(rpo && { rpo: { ...rpo, position: Math.max(rpo.position, remotePosition(context, draft)) } }),
  };
}

/** SURVIVE-3: publishes, enforces and withdraws the RPO position. */
export function advanceRemoteRpo(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
): void {
  const { dataStore, local, holderState } = draft;
  const { inspection } = local;
  const { rpo } = record.durable;
  if (!holderState || !inspection || (!dataStore.survive && !rpo && holderState.frozen !== "rpo")) return;
  const position = remotePosition(context, draft);
  const remote =
    holderState.remote && position <= holderState.remote.position
      ? holderState.remote
      : { position, since: context.at };
  patchHolderState(draft, { remote });
  const isAdvancing = context.at < remote.since + dataStore.rpoMs / 4;
  if (!draft.write && !suspendsQuorum(holderState)) {
    const behindBytes = inspection.position - position;
    const isCaughtUp = 0 < position && behindBytes <= (isAdvancing ? caughtUpBytes : 0);
    const isDue = rpoDueAt(draft) - dataStore.rpoMs / 8 <= context.at;
    if (!rpo) {
      if (dataStore.survive && isCaughtUp)
        publishRpo(context, draft, record, { position: inspection.position, maxMs: dataStore.rpoMs });
    } else if (rpo.maxMs !== dataStore.rpoMs || remoteMembers(context, draft).length === 0)
      publishRpo(context, draft, record, undefined);
    else if (isDue && !isAdvancing && position <= rpo.position && !dataStore.strict) {
      note(
        context,
        "alarm",
        dataStore.name,
        "no other region is replicating: writes continue, and the loss of this region would exceed the RPO",
      );
      publishRpo(context, draft, record, undefined);
    }
  }
  enforceRpo(context, draft, rpo ? position : 0);
}

function publishRpo(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
  rpo: RpoBound | undefined,
): void {
  if (!rpoBoundOf(draft))
    patchHolderState(draft, { walSamples: [], walSampledAt: draft.local.inspectionStartedAt });
  const durable = { ...record.durable, rpo, publication: nextPublication(context, draft, record) };
  writeLease(context, draft, "publish", {
    ...record,
    renewal: record.renewal + 1,
    durable: withFollowers(context, draft, durable),
  });
  if (draft.holderState?.gateOpen) sendGateMode(context, draft);
}

/** The members that may take over after the loss of the primary's region. */
function remoteMembers(
  { state: { topology } }: TransitionContext,
  { dataStore, member }: DataStoreDraft,
): readonly Member[] {
  const primaryRegion = regionOf(dataStore, member ?? "");
  return dataStore.members.filter(
    ({ name, region }) =>
      region !== primaryRegion && whyNotPermitted(dataStore, topology.regions, name) === "",
  );
}

/** The highest flush position of those members, or 0 if none streams. */
function remotePosition(context: TransitionContext, draft: DataStoreDraft): Lsn {
  const streams = remoteMembers(context, draft).flatMap((member) => streamOf(context, draft, member) ?? []);
  return Math.max(0, ...streams.map(({ report, flushed }) => (report.damaged ? 0 : flushed)));
}

/** Undefined unless the primary sees the member stream, and its agent reports this epoch. */
function streamOf({ state }: TransitionContext, draft: DataStoreDraft, member: Member) {
  const { local, holderState } = draft;
  const { inspection } = local;
  const replica = inspection?.replicas.find((one) => one.member === member.name && one.streaming);
  const report = state.agents[hostOf(member)]?.record.members[member.name];
  return replica && report && report.epoch === holderState?.epoch
    ? { report, flushed: replica.flushed }
    : undefined;
}
