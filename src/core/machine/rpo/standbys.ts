/**
 * Decides which standbys may take over by the RPO. The rule is the same for asynchronous replication and `survive: zone`.
 *
 * RPO-3. A standby that is lost or lags is withdrawn before writes would be held for it, and then takes over only if an
 *   operator accepts data loss. A strict data store keeps its last such standby and holds writes, unless an operator has
 *   allowed the primary to run alone.
 * RPO-4. A withdrawn standby is published again once it has kept up for a while. The position of that publication is the
 *   primary's own, so the standby's return holds no write.
 * RPO-5. Writes may have continued beyond the published position (RPO-2), so a record with a bound gains only members that
 *   are within the RPO themselves.
 * RPO-6. While most regions cannot reach the primary, a standby that streams is published although it lags. Holding writes
 *   then costs little, and without a successor the outage would last.
 */

import { hostOf } from "../../model/hosts.ts";
import type { MemberName } from "../../model/id.ts";
import type { MemberRef, RpoReport } from "../../model/record.ts";
import { isInAnyScope } from "../../model/scope.ts";
import { protectorsOf, standbysAndFollowers } from "../../model/survival.ts";
import { NEVER, type SpanMs } from "../../model/time.ts";
import { type DataStore, type Member, membersAndWalCopy, regionOf } from "../../model/topology.ts";
import { type DataStoreDraft, note, patchHolderState, type TransitionContext } from "../context.ts";
import { regionsExcludedFromQuorum } from "../drains.ts";
import type { StandbyProgress } from "../state.ts";
import { firstWriteAfter } from "./bound.ts";

/** Writes are held at half of the RPO. The difference, 830 ms of an RPO of 5 s, is for the withdrawal's write to the store. */
function lagMaxMs({ rpoMs }: DataStore): SpanMs {
  return rpoMs / 3;
}

/** Long enough that bursts of WAL do not make the protection flap. Until then, no failover is automatic. */
function keepUpMs({ rpoMs }: DataStore): SpanMs {
  return Math.min(rpoMs, 5000);
}

/** Updates each standby's progress from the latest inspection and WAL samples. */
export function trackProgress(context: TransitionContext, draft: DataStoreDraft): void {
  const { dataStore, local, holderState } = draft;
  if (!holderState) return;
  const { walSamples, formerPrimary, trackedSince = context.at } = holderState;
  const progress: Record<MemberName, StandbyProgress> = {};
  for (const { name } of membersAndWalCopy(dataStore)) {
    if (name === draft.member) continue;
    const before = holderState.progress?.[name];
    const stream = local.inspection?.replicas.find(({ member }) => member === name);
    const flushed = stream?.flushed || (before?.flushed ?? 0);
    const firstLackedAt = firstWriteAfter(draft, flushed);
    // Lag is measured at the inspection, so that a primary that hangs does not withdraw its successor. After a promotion or
    // a restart of this agent, standbys get the full time to attach.
    const isLagging =
      Math.max(firstLackedAt, trackedSince) + lagMaxMs(dataStore) <= local.inspectionStartedAt;
    // The first sample joins all old writes. Their age is unknown after a restart of this agent or a promotion.
    const isOld = firstLackedAt === walSamples[0]?.[0];
    const oldSince = before?.lacksSince ?? (name === formerPrimary ? firstLackedAt : undefined);
    const lacksSince = isOld ? oldSince : firstLackedAt;
    const laggedAt = isLagging && stream?.streaming ? local.inspectionStartedAt : before?.laggedAt;
    progress[name] = {
      flushed,
      isLagging,
      ...(laggedAt !== undefined && { laggedAt }),
      ...(lacksSince !== undefined && lacksSince !== NEVER && { lacksSince }),
    };
  }
  patchHolderState(draft, { progress, trackedSince });
}

/** RPO-3. A primary with stalled storage may have stopped sending, and a failover needs the standbys that are published now. */
export function isLagging({ holderState, local }: DataStoreDraft, member: MemberName): boolean {
  return holderState?.progress?.[member]?.isLagging === true && local.storage?.report.waitingMs === undefined;
}

/** RPO-5: whether the member streams, and lacks only recent writes. */
export function isCurrent(draft: DataStoreDraft, member: MemberName): boolean {
  const { dataStore, local } = draft;
  const stream = local.inspection?.replicas.find((one) => one.member === member && one.streaming);
  return (
    stream !== undefined &&
    local.inspectionStartedAt < firstWriteAfter(draft, stream.flushed) + lagMaxMs(dataStore)
  );
}

/** RPO-4: whether a withdrawn standby may be published again. */
export function hasKeptUp(draft: DataStoreDraft, member: MemberName): boolean {
  const { dataStore, holderState, local } = draft;
  const laggedAt = holderState?.progress?.[member]?.laggedAt ?? Number.NEGATIVE_INFINITY;
  return isCurrent(draft, member) && laggedAt + keepUpMs(dataStore) <= local.inspectionStartedAt;
}

/** RPO-6 */
export function isNeededForMove({ holderState, local }: DataStoreDraft, member: MemberName): boolean {
  const isStreaming = local.inspection?.replicas.some((one) => one.member === member && one.streaming);
  return holderState?.unusable?.symptom === "down" && isStreaming === true;
}

/** RPO-5: whether the next write of a synchronous data store's lease may list the member. */
export function mayBeListed(draft: DataStoreDraft, { member, incarnation }: MemberRef): boolean {
  const durable = draft.lease?.record.durable;
  return (
    durable?.rpo === undefined ||
    standbysAndFollowers(durable).some((one) => one.member === member && one.incarnation === incarnation) ||
    isCurrent(draft, member)
  );
}

/** RPO-3: whether writes may continue without any standby in another region. */
export function mayRunUnprotected({ state }: TransitionContext, draft: DataStoreDraft): boolean {
  if (!draft.dataStore.strict) return true;
  const excluded = regionsExcludedFromQuorum(state);
  return protectorsOf(draft.dataStore, draft.member ?? "").some((one) => isInAnyScope(excluded, one));
}

/** The primary's report while remote protection is off, or writes are held for the RPO. */
export function rpoReportOf({
  dataStore,
  member,
  lease,
  holderState,
  local,
}: DataStoreDraft): RpoReport | undefined {
  const { inspection, inspectionStartedAt } = local;
  if (!holderState?.progress || !inspection || lease?.record.phase !== "committed") return undefined;
  const protectors = protectorsOf(dataStore, member ?? "");
  const { rpo, standbys } = lease.record.durable;
  const isProtected = dataStore.survive
    ? rpo !== undefined
    : standbys.some((standby) => protectors.some(({ name }) => name === standby.member));
  const isHeld = holderState.frozen === "rpo";
  if (protectors.length === 0 || (isProtected && !isHeld)) return undefined;
  const [best] = protectors
    .flatMap(({ name }) => holderState.progress?.[name] ?? [])
    .sort((a, b) => b.flushed - a.flushed);
  const { flushed = 0, lacksSince } = best ?? {};
  return {
    state: isProtected ? "held" : "off",
    ...(flushed > 0 && { lagBytes: Math.max(0, inspection.position - flushed) }),
    ...(lacksSince !== undefined && { lagMs: Math.ceil((inspectionStartedAt - lacksSince) / 1000) * 1000 }),
  };
}

export function isRemote({ dataStore, member }: DataStoreDraft, standby: MemberName): boolean {
  return regionOf(dataStore, standby) !== regionOf(dataStore, member ?? "");
}

/** Logs a write that turns remote protection on or off. Retries of that write are not logged. */
export function noteProtection(
  context: TransitionContext,
  draft: DataStoreDraft,
  isProtected: boolean,
): void {
  if (draft.holderState?.unconfirmedWrites.some(({ purpose }) => purpose === "publish")) return;
  const text = isProtected
    ? "remote protection is on: a standby in another region keeps up"
    : "turning remote protection off: no standby in another region keeps up, so writes continue and a failover to another region needs an operator";
  note(context, isProtected ? "info" : "alarm", draft.dataStore.name, text);
}

/** Undefined unless the primary sees the member stream, and its agent reports this epoch. */
export function streamOf(
  { state }: TransitionContext,
  { local, holderState }: DataStoreDraft,
  member: Member,
) {
  const replica = local.inspection?.replicas.find((one) => one.member === member.name && one.streaming);
  const report = state.agents[hostOf(member)]?.record.members[member.name];
  return replica && report && report.epoch === holderState?.epoch
    ? { report, flushed: replica.flushed }
    : undefined;
}
