/**
 * Decides which agent writes to an archive destination. Two concurrent writers are harmless, since both store
 * the same content under the same names. These rules only save work, and safety does not depend on them.
 */

import { timelineOf } from "../../../core/archive/layout.ts";
import { isStoppedFor } from "../../../core/machine/cutover.ts";
import type { AgentState } from "../../../core/machine/state.ts";
import {
  type ArchivedUpTo,
  type ArchiveRecord,
  locationOf,
  type WalShipResult,
} from "../../../core/model/archive.ts";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import { hostOf, hostOfMember } from "../../../core/model/hosts.ts";
import type { HostName } from "../../../core/model/id.ts";
import type { MemberInspection } from "../../../core/model/inspection.ts";
import type { LeaseRecord, MemberReport } from "../../../core/model/record.ts";
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import type { ArchiveDestination, DataStore } from "../../../core/model/topology.ts";

export interface Source {
  readonly writer: NonNullable<LeaseRecord["primary"]>;
  readonly end: number;
  readonly timeline: number;
  readonly isPrimary: boolean;
  /** The primary has stopped for a cutover, and its WAL ends here. */
  readonly isStopped?: true;
  /** All that was acknowledged before `at` is before `end` in the WAL of the data store. */
  readonly known: { readonly end: Lsn; readonly at: InstantMs };
}

/**
 * The delay from an acknowledgement until a later position is reported: the flush by PostgreSQL's background
 * writer, the next inspection, and propagation through the control store.
 */
const unsureMs: SpanMs = 3000;

/**
 * Returns what the local member has of the primary's timeline, or null if the archive should not continue
 * from it now.
 */
export function sourceOf(
  lease: LeaseRecord | undefined,
  {
    inspection,
    inspectionStartedAt,
  }: { readonly inspection: MemberInspection | null; readonly inspectionStartedAt: InstantMs },
  leader: { readonly report: MemberReport | undefined; readonly seenAt: InstantMs },
): Source | null {
  if (lease?.phase !== "committed" || lease.primary === null || inspection === null) return null;
  const { primary: writer, epoch } = lease;
  if (writer.epoch !== epoch || inspection.epoch !== epoch || inspection.position === 0) return null;
  const { position: end, timeline } = inspection;
  if (inspection.state === "primary")
    return { writer, end, timeline, isPrimary: true, known: { end, at: inspectionStartedAt - unsureMs } };
  // A standby that has received nothing of the new timeline yet still names the one before.
  const { report, seenAt } = leader;
  const isThere = report?.epoch === epoch && report.timeline === timeline;
  if (inspection.state !== "standby" || !inspection.streaming || !isThere) return null;
  // It may be far behind its primary.
  return { writer, end, timeline, isPrimary: false, known: { end: report.position, at: seenAt - unsureMs } };
}

/**
 * Returns the instant up to which a destination has every acknowledged write. `before` is the position that
 * was known but not yet archived last time.
 */
export function completeUntil(
  archived: Lsn,
  known: Source["known"],
  before: Source["known"] | null,
): InstantMs | null {
  if (known.end <= archived) return known.at;
  return before !== null && before.end <= archived ? before.at : null;
}

/** How long the record may stay unchanged while its agent is alive. */
const silentMs: SpanMs = 60_000;
/** Copying from a standby spares the primary, so standbys come first. */
const primaryWaitsMs: SpanMs = 10_000;
/** A destination that does not respond for this long may still respond to another region. */
const failsMs: SpanMs = 30_000;
/** After that, others have had their turn. */
const restsMs: SpanMs = 60_000;

export interface Turn {
  readonly self: HostName;
  /** Null if no agent has written to the destination. */
  readonly record: ArchiveRecord | null;
  /** The time since the record last changed, by the clock of this agent. */
  readonly unchangedMs: SpanMs;
  /** Whether the agent that it names is alive. */
  readonly isAlive: boolean;
  readonly isPrimary: boolean;
  /** The time since this agent yielded its turn, or null if it never did. */
  readonly sinceYieldMs: SpanMs | null;
}

/** Whether this agent writes there now. */
export function isOurTurn({ self, record, unchangedMs, isAlive, isPrimary, sinceYieldMs }: Turn): boolean {
  if (record?.by === self) return true;
  if (sinceYieldMs !== null && sinceYieldMs < restsMs) return false;
  const patience = isPrimary ? primaryWaitsMs : 0;
  if (record === null || record.by === "" || !isAlive) return patience <= unchangedMs;
  return silentMs + patience <= unchangedMs;
}

/** A host that could not upload does not interrupt a working archive again soon. */
const reliefRestMs: SpanMs = 3_600_000;

interface TakeoverFacts {
  readonly record: ArchiveRecord;
  readonly source: Source;
  /** The local member has streamed without interruption from this position on, so it has that WAL. */
  readonly streamedFrom: Lsn;
  /** The reports of the local member, and of the member beside the archiving agent. */
  readonly own: MemberReport | undefined;
  readonly holder: MemberReport | undefined;
  readonly sinceYieldMs: SpanMs | null;
}

/** Whether this standby's host takes the turn from that of a primary or an unhealthy member. It must be able to continue without a gap. */
export function shouldTakeOverTurn({
  record,
  source,
  streamedFrom,
  own,
  holder,
  sinceYieldMs,
}: TakeoverFacts): boolean {
  const isHealthyStandby = (report: MemberReport) =>
    report.state === "standby" && !report.damaged && !report.full;
  if (source.isPrimary || !own || !holder || !isHealthyStandby(own) || isHealthyStandby(holder)) return false;
  if (source.isStopped || (sinceYieldMs !== null && sinceYieldMs < reliefRestMs)) return false;
  const { upTo, problem } = record;
  if (problem !== "" || upTo === null || !isOnTimeline(upTo, source)) return false;
  return streamedFrom <= upTo.position && upTo.position <= source.end;
}

/** A shipper that is on its way to the primary's branch may pass another one with the same number (HISTORY-1). */
export function hasReached(
  { upTo, forkedAt }: WalShipResult,
  { timeline }: Pick<Source, "timeline">,
): boolean {
  return forkedAt === undefined && timelineOf(upTo.timeline) === timeline;
}

function isOnTimeline(upTo: ArchivedUpTo, { timeline }: Source): boolean {
  return timelineOf(upTo.timeline) === timeline;
}

export function reportOn(
  { agents }: AgentState,
  { members }: DataStore,
  host: HostName,
): MemberReport | undefined {
  const member = members.find((one) => hostOf(one) === host);
  return member && agents[host]?.record.members[member.name];
}

/**
 * Whether the archiving agent should let another one try. `failingMs` is how long its writes to the
 * destination have failed.
 */
export function shouldYieldTurn(failingMs: SpanMs, others: number): boolean {
  return others > 0 && failsMs <= failingMs;
}

export function sourceIn({ dataStores, agents }: AgentState, dataStore: DataStore): Source | null {
  const { lease, local, member, cutover } = dataStores[dataStore.name] ?? {};
  const holder = lease?.record.holder ?? "";
  const leader = agents[hostOfMember(dataStore, holder) ?? ""];
  if (!local || !leader) return null;
  if (cutover && lease?.record.primary && local.inspection && isStoppedFor(lease.record, cutover.id)) {
    const { primary: writer, durable } = lease.record;
    const [end, isPrimary] = [durable.position, member === holder];
    if (!isPrimary && local.inspection.position < end) return null;
    return {
      writer,
      end,
      timeline: local.inspection.timeline,
      isPrimary,
      isStopped: true,
      known: { end, at: lease.seenAt },
    };
  }
  return sourceOf(lease?.record, local, { report: leader.record.members[holder], seenAt: leader.seenAt });
}

/** When an agent has been silent for so long, another one continues its work. */
const aliveMs: SpanMs = 10_000;

export function isAlive({ agents }: AgentState, name: string | undefined, now: InstantMs): boolean {
  const agent = agents[name ?? ""];
  return agent !== undefined && now - agent.seenAt < aliveMs;
}

/** An agent that takes the turn writes that first, so that others need not try. Returns `record` itself if it has the turn. */
export function claimOf(
  record: ArchiveRecord | null,
  by: HostName,
  place: ArchiveDestination,
): ArchiveRecord {
  const of = locationOf(place);
  if (record?.by === by && record.of === of) return record;
  // An archive that moved to a new address is rediscovered, as after the loss of the control store.
  const known = (record?.of ?? of) === of && record;
  const beat = (record?.beat ?? 0) + 1;
  return { upTo: null, completeAt: null, ...known, schema: 1, by, of, beat, problem: "" };
}
