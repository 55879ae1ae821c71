/**
 * Provides the latest report of each member: the local one from its inspection, the others from their agents.
 *
 * Agents send seals to each other directly as well as through the store, because a claim waits for them, and between distant
 * regions the store takes three times as long. They also report a stopped primary directly (FOLLOWER-6), but only as a hint.
 *
 * REPORT-1. Only seals are sent, because a seal stays on the member's disk until the lease changes (FOLLOWER-3), which makes
 *   a claim on the old revision fail. Votes are never sent: an agent could forget one in a restart, and then promise to wait
 *   (PROMISE-2).
 * REPORT-2. A newer record of the agent in the store replaces its direct report.
 */

import { hostOf } from "../model/hosts.ts";
import type { HostName } from "../model/id.ts";
import type { MemberInspection } from "../model/inspection.ts";
import type { DirectReport, MemberReport } from "../model/record.ts";
import type { SpanMs } from "../model/time.ts";
import { copiesIn } from "../model/topology.ts";
import type { DataStoreDraft, Transition } from "./turn.ts";

/** Notifies the other agents that the local standby is sealed, or that the local primary has stopped (FOLLOWER-6). */
export function notifyPeers(turn: Transition, draft: DataStoreDraft, ended?: DirectReport["ended"]): void {
  const report = ownReport(draft);
  if (!draft.member || !report) return;
  const others = copiesIn(draft.dataStore).filter(({ name }) => name !== draft.member);
  const { boot, own } = turn.state;
  turn.commands.push({
    kind: "tell-seal",
    regions: [...new Set(others.map(hostOf))],
    member: draft.member,
    told: { boot, beat: own.beat, report, ...(ended && { ended }) },
    timeoutMs: turn.state.timing.storeTimeoutMs,
  });
}

export function handleDirectReport(turn: Transition, member: string, told: DirectReport): void {
  if (told.report.seal !== null) turn.state.told = { ...turn.state.told, [member]: told };
}

export function handleStopReport(draft: DataStoreDraft, member: string, { boot, ended }: DirectReport): void {
  if (ended && draft.dataStore.members.some(({ name }) => name === member))
    draft.toldEnd = { boot, ...ended };
}

/** The latest report about the member of another host. */
export function reportOf(turn: Transition, host: HostName, member: string): MemberReport | undefined {
  const record = turn.state.agents[host]?.record;
  const told = turn.state.told[member];
  const isNewer = told !== undefined && told.boot === record?.boot && record.beat <= told.beat;
  return isNewer ? told.report : record?.members[member];
}

/** The latest reports of all members and the WAL copy. */
export function reportsOf(turn: Transition, draft: DataStoreDraft): Map<string, MemberReport> {
  const reports = new Map<string, MemberReport>();
  for (const member of copiesIn(draft.dataStore)) {
    const report =
      member.name === draft.member ? ownReport(draft) : reportOf(turn, hostOf(member), member.name);
    if (report) reports.set(member.name, report);
  }
  return reports;
}

/** A primary under load misses single inspections. It is reported as hung only after this time; the holder's own rules do not wait. */
const lateMaxMs: SpanMs = 2000;

function reportedInspection({ sight, sightAt, late }: DataStoreDraft["local"]): MemberInspection | null {
  return late && sight?.state === "hung" && sightAt < late.since + lateMaxMs ? late.sight : sight;
}

export function ownReport(draft: DataStoreDraft): MemberReport | null {
  const sight = reportedInspection(draft.local);
  if (!sight) return null;
  return {
    state: sight.state,
    incarnation: sight.incarnation,
    timeline: sight.timeline,
    position: sight.position,
    epoch: sight.epoch,
    floor: sight.floor,
    ...(sight.publication && { publication: sight.publication }),
    seal: sight.sealedBasis === 0 ? null : { basis: sight.sealedBasis, position: sight.sealedPosition },
    streaming: sight.streaming,
    // If the primary refuses the agent's connection, its list of streaming standbys is unknown.
    ...(sight.state === "primary" && sight.waitsFor && { streamsTo: streamingFrom(sight) }),
    ...(sight.full && { full: true }),
    ...(draft.local.storage && { storage: draft.local.storage.report }),
    ...(typeof sight.freePercent === "number" && { freePercent: sight.freePercent }),
    ...(sight.leastFree && { leastFree: sight.leastFree }),
    ...(sight.connections && { connections: sight.connections }),
    ...(sight.damaged && { damaged: sight.damaged }),
    ...(sight.replay && { replay: sight.replay }),
    ...(sight.refused && { refused: sight.refused }),
    ...whyIdle(sight, draft.local.problem),
    ...(sight.pending && { pending: sight.pending }),
    ...(sight.coupled && { coupled: sight.coupled }),
    ...(sight.early && { early: sight.early }),
    ...(sight.aside && { aside: sight.aside }),
    ...(sight.remarks && { remarks: sight.remarks }),
    ...(sight.shared && { shared: sight.shared }),
    ...(sight.slots && { slots: sight.slots }),
    ...(sight.lostSlots && { lostSlots: sight.lostSlots }),
    ...(sight.slotCopies && { slotCopies: sight.slotCopies }),
    ...(sight.passwords && { passwords: sight.passwords }),
    ...(sight.adoptable && { adoptable: true }),
    ...(sight.follows && { follows: sight.follows }),
    ...(sight.oldPrimary && { oldPrimary: sight.oldPrimary }),
  };
}

const streamingFrom = ({ replicas }: MemberInspection) =>
  replicas.filter(({ streaming }) => streaming).map(({ member }) => member);

/** Bounds the record, which every agent reads each second. */
const becauseMax = 300;

function whyIdle(sight: MemberInspection, problem: string): Pick<MemberReport, "because" | "isFailing"> {
  if (sight.state === "primary" || sight.streaming || sight.adoptable || sight.follows) return {};
  if (sight.problem !== "") return { because: sight.problem.slice(0, becauseMax) };
  return problem === "" ? {} : { because: problem.slice(0, becauseMax), isFailing: true };
}
