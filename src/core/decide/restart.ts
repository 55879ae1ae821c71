/**
 * Decides the next step of a rolling restart from its progress and the members' reports.
 *
 * RESTART-1. A member restarts only while enough other standbys stream to acknowledge commits, or while all standbys stream.
 * RESTART-2. A standby's hot standby settings, such as `max_connections`, are at least as high as its primary's: they are raised on standbys first, and
 *   lowered on the primary first. Lowering requires an in-place restart of the primary. The primary waits until all standbys
 *   have the highest values that any member wants (COUPLED-2).
 * RESTART-3. The request records the progress, so that the next primary's agent can continue.
 * RESTART-4. A member that is not running, or whose agent is silent, is skipped and named in the result. A member that fails
 *   to start aborts the rolling restart: the new settings may be the cause, and would stop the next member too.
 * RESTART-5. After a package update only the updated members restart, and the primary restarts in place: no operator has asked to move it,
 *     and a switchover would empty its unlogged tables.
 */

import { hotStandbySettingNames, type PendingSetting } from "../model/database/postgres.ts";
import { describeBacklog, isReadyToServe } from "../model/database/time-to-serve.ts";
import type { MemberName } from "../model/id.ts";
import { updateStateOf } from "../model/package-update.ts";
import type { LeaseRecord, MemberReport, MemberRestart, RestartProgress } from "../model/record.ts";
import { standbysAndFollowers } from "../model/survival.ts";
import { type DataStore, membersAndWalCopy } from "../model/topology.ts";
import { findSettingShortfall } from "./hot-standby-settings.ts";

export interface RestartFacts {
  readonly dataStore: DataStore;
  readonly lease: LeaseRecord;
  /** Excludes unreachable members. */
  readonly reports: ReadonlyMap<MemberName, MemberReport>;
  /** Null before the first step. */
  readonly progress: RestartProgress | null;
  /** Standbys that commits wait for only where no others stream. */
  readonly spareStandbys?: readonly MemberName[];
  /** Whether a switchover is possible now, so that writes need not wait for the primary to restart. */
  readonly canHandOver: boolean;
  /** Whether enough time has passed since the last member's restart that all reports reflect it. */
  readonly isWarmedUp?: boolean;
  /** Whether a package update caused the restart (RESTART-5). */
  readonly isAfterUpdate?: boolean;
}

export type RestartDecision =
  | { readonly kind: "restart"; readonly next: MemberRestart }
  | { readonly kind: "wait"; readonly because: string }
  /** Too few standbys would remain (RESTART-1). */
  | { readonly kind: "refuse"; readonly because: string }
  | { readonly kind: "finished" };

/** A standby restarts a second time if a hot standby setting was raised meanwhile. More restarts would not help an undersized host. */
const restartsPerMemberMax = 2;

/** RESTART-4: a stopped member applies its settings at its next start. */
export function membersToRestart({
  dataStore,
  reports,
  isAfterUpdate,
}: Pick<RestartFacts, "dataStore" | "reports" | "isAfterUpdate">) {
  return dataStore.members
    .map(({ name }) => name)
    .filter((name) => ["standby", "primary"].includes(reports.get(name)?.state ?? ""))
    .filter((name) => !isAfterUpdate || updateStateOf(reports.get(name)) === "installed");
}

export function decideRestart(facts: RestartFacts): RestartDecision {
  const { dataStore, lease, reports, progress } = facts;
  const { holder } = lease;
  // A new topology may have removed members.
  const done = (progress?.done ?? []).filter((name) => dataStore.members.some((one) => one.name === name));
  // This includes members that were unreachable at first and have returned.
  const remaining = membersToRestart(facts).filter((name) => !done.includes(name));
  const [nextStandby] = remaining.filter((name) => name !== holder);
  const isLowered = remaining.includes(holder) && lowered(reports.get(holder)?.pending).length > 0;
  const shortfall = findSettingShortfall(holder, reports);
  // A standby whose agent lacks the new topology gets higher values only through its own restart (COUPLED-1).
  const isHolderNext =
    remaining.includes(holder) && (nextStandby === undefined || (isLowered && shortfall === null));
  const mayRestartAgain =
    isHolderNext && facts.isWarmedUp === true && hasRestartLeft(progress, shortfall?.member);
  const repeatedMember = mayRestartAgain ? shortfall?.member : undefined;
  const next = repeatedMember ?? (isHolderNext ? holder : nextStandby);
  const rejoiningReason = progress === null || next === holder ? describeRejoining(facts) : "";
  if (rejoiningReason !== "") return { kind: "wait", because: rejoiningReason };
  if (next === undefined) {
    const because = notReadyReason(facts, done);
    return because === "" ? { kind: "finished" } : { kind: "wait", because };
  }
  const quorumBlocker = checkQuorumWithout(facts, next);
  if (quorumBlocker !== null) return quorumBlocker;
  const because = notReadyReason(facts, done) || describeSelfRestart(facts, next);
  if (because !== "") return { kind: "wait", because };
  if (next !== holder) return { kind: "restart", next: { member: next, how: "start" } };
  if (shortfall !== null) return { kind: "wait", because: shortfall.because };
  const replaying = [...facts.reports].find(
    ([, one]) => one.timeToServe?.isAdvancing && !isReadyToServe(one),
  );
  // A standby reconnects to a restarted primary only after its replay, so commits would wait in either case.
  if (replaying && !facts.canHandOver)
    return { kind: "wait", because: `${replaying[0]} has ${describeBacklog(replaying[1])} to replay` };
  const how = isLowered || facts.isAfterUpdate || !facts.canHandOver ? "in-place" : "hand-over";
  return { kind: "restart", next: { member: next, how } };
}

/** Adds the next restart to the progress. `members` lists a member once per restart. */
export function withMemberRestart(progress: RestartProgress, restart: MemberRestart): RestartProgress {
  const { members, done } = progress;
  const { member } = restart;
  const isExpected = members.includes(member) && !done.includes(member);
  return {
    ...progress,
    members: isExpected ? members : [...members, member],
    done: done.filter((name) => name !== member),
    turn: restart,
  };
}

function hasRestartLeft(progress: RestartProgress | null, member: MemberName | undefined): boolean {
  return (progress?.members ?? []).filter((name) => name === member).length < restartsPerMemberMax;
}

/** Describes the skipped members for the request's result (RESTART-4). Empty if there are none. */
export function describeSkipped({ dataStore, reports }: RestartFacts, done: readonly MemberName[]): string {
  return dataStore.members
    .filter(({ name }) => !done.includes(name))
    .map(({ name }) => `${name} was skipped, because it is ${describeMember(reports.get(name))}`)
    .join("; ");
}

/** Describes a member that is rejoining. A restart of the primary would force its base backup to start over. */
function describeRejoining({ dataStore, lease, reports }: RestartFacts): string {
  const rejoining = dataStore.members.find(({ name }) => reports.get(name)?.state === "rejoining");
  if (rejoining === undefined) return "";
  return `${rejoining.name} is ${describeMember(reports.get(rejoining.name))}, which a restart of ${lease.holder} would interrupt`;
}

/** Hot standby settings that the restart will lower (RESTART-2). */
function lowered(pending: readonly PendingSetting[] = []): readonly PendingSetting[] {
  return pending.filter(
    ({ name, is: running, will: configured }) =>
      isHotStandbySetting(name) && Number(configured ?? 0) < Number(running),
  );
}

function raised(pending: readonly PendingSetting[] = []): readonly PendingSetting[] {
  return pending.filter(
    ({ name, is: running, will: configured }) =>
      isHotStandbySetting(name) && Number(running) < Number(configured ?? 0),
  );
}

function isHotStandbySetting(name: string): boolean {
  return hotStandbySettingNames.some((setting) => setting === name);
}

/** RESTART-1. A standby with a live agent usually streams again within seconds, so the restart waits for it. */
function checkQuorumWithout(
  { dataStore, lease, reports }: RestartFacts,
  next: MemberName,
): RestartDecision | null {
  const standbys = dataStore.members.map(({ name }) => name).filter((name) => name !== lease.holder);
  const isFollower = (name: MemberName) => lease.durable.followers?.some(({ member }) => member === name);
  const others = standbys.filter(
    (name) => name !== next && !isFollower(name) && isStreaming(lease, reports.get(name)),
  );
  const needed = dataStore.replication === "synchronous" ? dataStore.acknowledgements : 1;
  // Commits wait for the WAL copy while the only standby restarts.
  const notStreaming = membersAndWalCopy(dataStore)
    .map(({ name }) => name)
    .filter((name) => name !== lease.holder && !isStreaming(lease, reports.get(name)));
  if (needed <= others.length || notStreaming.length === 0) return null;
  const why = notStreaming.map((name) => `${name} is ${describeMember(reports.get(name))}`);
  return {
    kind: notStreaming.some((name) => reports.has(name)) ? "wait" : "refuse",
    because: `without ${next} only ${others.length} of the ${needed} standbys that commits wait for would remain, because ${why.join(" and ")}`,
  };
}

/** A standby restarts itself within seconds to raise a hot standby setting. No other member may be down at that time. */
function describeSelfRestart({ dataStore, lease, reports }: RestartFacts, next: MemberName): string {
  const raising = dataStore.members.find(
    ({ name }) => name !== lease.holder && name !== next && raised(reports.get(name)?.pending).length > 0,
  );
  return raising === undefined ? "" : `${raising.name} is about to restart by itself`;
}

/**
 * A restarted standby is ready once it streams and is published. Each was ready before the next one restarted, so only the
 * last one can be unreachable because of its restart (RESTART-4).
 */
function notReadyReason(
  { lease, reports, spareStandbys = [] }: RestartFacts,
  done: readonly MemberName[],
): string {
  const notReady = done.find((name) => {
    if (name === lease.holder) return false;
    const report = reports.get(name);
    if (report === undefined) return name === done.at(-1);
    const isPublished =
      lease.durable.standbys.length === 0 ||
      standbysAndFollowers(lease.durable).some(({ member }) => member === name);
    return !isStreaming(lease, report) || !(isPublished || spareStandbys.includes(name));
  });
  return notReady === undefined
    ? ""
    : `${notReady} has not come back yet: it is ${describeMember(reports.get(notReady))}`;
}

function isStreaming({ epoch }: LeaseRecord, report: MemberReport | undefined): boolean {
  return report?.state === "standby" && report.streaming && report.epoch === epoch;
}

/** Describes a member's state for operators. */
export function describeMember(report: MemberReport | undefined): string {
  if (report === undefined) return "out of reach (its agent is silent)";
  if (report.state === "rejoining") return "rejoining as a standby";
  if (report.state === "absent") return "without data";
  // This is a former primary that has not noticed the change yet.
  if (report.state === "primary") return "not a standby of the new primary yet";
  if (report.state !== "standby") return report.state;
  return report.streaming ? "a standby" : "a standby that does not stream";
}
