/**
 * How far a rolling restart is, and what is known of the copies, in; the next step out.
 *
 * RESTART-1. A member is started again only while as many other copies stream as commits wait for, or all that there are.
 * RESTART-2. A standby has at least as much of the coupled settings as its primary: they are raised on standbys first, and lowered on
 *     the primary first. Only a primary that starts again as one can have less than it had. The primary waits until all standbys
 *     have as much as any member wants (COUPLED-2).
 * RESTART-3. The request records the progress, so that the next primary's agent continues from there.
 * RESTART-4. A member that does not run, or whose agent is silent, is passed over, and the result names it. One that does not come back from
 *     its own restart ends the whole restart: the new settings may be the reason, and would stop the next member too.
 */

import { coupledNames, type PendingSetting } from "../model/database/postgres.ts";
import type { MemberName } from "../model/id.ts";
import type { LeaseRecord, MemberReport, RestartProgress, RestartTurn } from "../model/record.ts";
import { publishedCopies } from "../model/survival.ts";
import { copiesIn, type DataStore } from "../model/topology.ts";
import { whoHasTooLittle } from "./coupled.ts";

export interface RestartFacts {
  readonly dataStore: DataStore;
  readonly lease: LeaseRecord;
  /** Without members that are gone. */
  readonly reports: ReadonlyMap<MemberName, MemberReport>;
  /** Null: it has not begun. */
  readonly progress: RestartProgress | null;
  /** Standbys that commits wait for only where no others stream. */
  readonly spares?: readonly MemberName[];
  /** Whether a standby could lead now, so that writes need not wait for the primary's start. */
  readonly canHandOver: boolean;
  /** Whether the last turn ended so long ago that all reports are newer. Absent: it did not. */
  readonly isSettled?: boolean;
}

export type RestartDecision =
  | { readonly kind: "turn"; readonly turn: RestartTurn }
  | { readonly kind: "wait"; readonly because: string }
  /** It would cost copies that are not there (RESTART-1). */
  | { readonly kind: "refuse"; readonly because: string }
  | { readonly kind: "finished" };

/** A standby has another turn if more is wanted of a coupled setting since. On a host that is too small for that, no turn helps. */
const turnsMax = 2;

/** RESTART-4: a member that does not run takes its settings when it starts. */
export function membersToRestart({ dataStore, reports }: Pick<RestartFacts, "dataStore" | "reports">) {
  return dataStore.members
    .map(({ name }) => name)
    .filter((name) => ["standby", "primary"].includes(reports.get(name)?.state ?? ""));
}

export function decideRestart(facts: RestartFacts): RestartDecision {
  const { dataStore, lease, reports, progress } = facts;
  const { holder } = lease;
  // Without those that a new topology has removed.
  const done = (progress?.done ?? []).filter((name) => dataStore.members.some((one) => one.name === name));
  // Also members that were gone at the beginning, and are back.
  const left = membersToRestart(facts).filter((name) => !done.includes(name));
  const [first] = left.filter((name) => name !== holder);
  const isLowered = left.includes(holder) && lowered(reports.get(holder)?.pending).length > 0;
  const tooLittle = whoHasTooLittle(holder, reports);
  // A standby whose agent does not have the new topology yet gets more only in its own turn (COUPLED-1).
  const isHolderNext = left.includes(holder) && (first === undefined || (isLowered && tooLittle === null));
  const mayHaveMore = isHolderNext && facts.isSettled === true && hasTurnLeft(progress, tooLittle?.member);
  const again = mayHaveMore ? tooLittle?.member : undefined;
  const next = again ?? (isHolderNext ? holder : first);
  const copied = progress === null || next === holder ? whoIsCopied(facts) : "";
  if (copied !== "") return { kind: "wait", because: copied };
  if (next === undefined) {
    const because = whyNotBack(facts, done);
    return because === "" ? { kind: "finished" } : { kind: "wait", because };
  }
  const few = tooFew(facts, next);
  if (few !== null) return few;
  const because = whyNotBack(facts, done) || whoRaises(facts, next);
  if (because !== "") return { kind: "wait", because };
  if (next !== holder) return { kind: "turn", turn: { member: next, how: "start" } };
  if (tooLittle !== null) return { kind: "wait", because: tooLittle.because };
  const how = isLowered || !facts.canHandOver ? "in-place" : "hand-over";
  return { kind: "turn", turn: { member: next, how } };
}

/** The progress with the next turn in it. `members` names a member once for each turn that it has had. */
export function withTurn(progress: RestartProgress, turn: RestartTurn): RestartProgress {
  const { members, done } = progress;
  const { member } = turn;
  const isExpected = members.includes(member) && !done.includes(member);
  return {
    ...progress,
    members: isExpected ? members : [...members, member],
    done: done.filter((name) => name !== member),
    turn,
  };
}

function hasTurnLeft(progress: RestartProgress | null, member: MemberName | undefined): boolean {
  return (progress?.members ?? []).filter((name) => name === member).length < turnsMax;
}

/** RESTART-4: those that were passed over, for the result; empty: nobody was. */
export function whoWasPassedOver({ dataStore, reports }: RestartFacts, done: readonly MemberName[]): string {
  return dataStore.members
    .filter(({ name }) => !done.includes(name))
    .map(({ name }) => `${name} was passed over, because it is ${describeMember(reports.get(name))}`)
    .join("; ");
}

/** A copy is made from the primary, and would begin again with the next one. */
function whoIsCopied({ dataStore, lease, reports }: RestartFacts): string {
  const copied = dataStore.members.find(({ name }) => reports.get(name)?.state === "rejoining");
  if (copied === undefined) return "";
  return `${copied.name} is ${describeMember(reports.get(copied.name))}, which a restart of ${lease.holder} would interrupt`;
}

/** Coupled settings of which there will be less (RESTART-2). */
function lowered(pending: readonly PendingSetting[] = []): readonly PendingSetting[] {
  return pending.filter((one) => isCoupled(one) && Number(one.will ?? 0) < Number(one.is));
}

function raised(pending: readonly PendingSetting[] = []): readonly PendingSetting[] {
  return pending.filter((one) => isCoupled(one) && Number(one.is) < Number(one.will ?? 0));
}

function isCoupled({ name }: PendingSetting): boolean {
  return coupledNames.some((coupled) => coupled === name);
}

/** RESTART-1. A member whose agent is heard is usually back within seconds, as after a change of primary. */
function tooFew({ dataStore, lease, reports }: RestartFacts, next: MemberName): RestartDecision | null {
  const standbys = dataStore.members.map(({ name }) => name).filter((name) => name !== lease.holder);
  const isFollower = (name: MemberName) => lease.durable.followers?.some(({ member }) => member === name);
  const others = standbys.filter(
    (name) => name !== next && !isFollower(name) && isStreaming(lease, reports.get(name)),
  );
  const needed = dataStore.replication === "synchronous" ? dataStore.acknowledgements : 1;
  // Commits wait for the copy of the WAL while the only standby restarts.
  const away = copiesIn(dataStore)
    .map(({ name }) => name)
    .filter((name) => name !== lease.holder && !isStreaming(lease, reports.get(name)));
  if (needed <= others.length || away.length === 0) return null;
  const why = away.map((name) => `${name} is ${describeMember(reports.get(name))}`);
  return {
    kind: away.some((name) => reports.has(name)) ? "wait" : "refuse",
    because: `without ${next} only ${others.length} of the ${needed} copies that commits wait for would be left, because ${why.join(" and ")}`,
  };
}

/** A standby that is to have more than it has starts again by itself, within seconds: not while another is away. */
function whoRaises({ dataStore, lease, reports }: RestartFacts, next: MemberName): string {
  const raising = dataStore.members.find(
    ({ name }) => name !== lease.holder && name !== next && raised(reports.get(name)?.pending).length > 0,
  );
  return raising === undefined ? "" : `${raising.name} is about to restart by itself`;
}

/**
 * Who has been started again counts from when it streams and is published. Each was back before the next one had its turn, so one that is
 * gone since was not stopped by its restart, unless it was the last (RESTART-4).
 */
function whyNotBack({ lease, reports, spares = [] }: RestartFacts, done: readonly MemberName[]): string {
  const away = done.find((name) => {
    if (name === lease.holder) return false;
    const report = reports.get(name);
    if (report === undefined) return name === done.at(-1);
    const isPublished =
      lease.durable.standbys.length === 0 ||
      publishedCopies(lease.durable).some(({ member }) => member === name);
    return !isStreaming(lease, report) || !(isPublished || spares.includes(name));
  });
  return away === undefined
    ? ""
    : `${away} has not come back yet: it is ${describeMember(reports.get(away))}`;
}

function isStreaming({ epoch }: LeaseRecord, report: MemberReport | undefined): boolean {
  return report?.state === "standby" && report.streaming && report.epoch === epoch;
}

/** What a member is, for people. */
export function describeMember(report: MemberReport | undefined): string {
  if (report === undefined) return "out of reach (its agent is silent)";
  if (report.state === "rejoining") return "being copied or caught up";
  if (report.state === "absent") return "without data";
  // Only of a member that has not noticed yet that another one leads.
  if (report.state === "primary") return "not a standby of the new primary yet";
  if (report.state !== "standby") return report.state;
  return report.streaming ? "a standby" : "a standby that does not stream";
}
