/** Derives diagnostics for operators from the agents' reports on each member. */

import type { Lsn } from "../../core/model/database/lsn.ts";
import { saturatedKey } from "../../core/model/database/saturation.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { MemberName } from "../../core/model/id.ts";
import { diagnosticsFrom, type MemberDiagnostic } from "../../core/model/member-diagnostic.ts";
import { describeSize, describeSpan } from "../../core/model/primitives/describe.ts";
import {
  highConnectionShare,
  type LeaseRecord,
  lowFreePercent,
  type MemberReport,
} from "../../core/model/record.ts";
import { targetName } from "../../core/model/survival.ts";
import type { DataStore, Member } from "../../core/model/topology.ts";
import { slotsText } from "./slots-text.ts";

export interface MemberFacts {
  readonly dataStore: DataStore;
  readonly member: Member;
  /** Undefined if the member's agent has not reported on it. */
  readonly report: MemberReport | undefined;
  /** Whether its agent has ever reported. */
  readonly isReporting: boolean;
  /** Whether its agent has stopped reporting, so that `report` may be outdated. */
  readonly isSilent: boolean;
  readonly reports: ReadonlyMap<MemberName, MemberReport | undefined>;
  /** The primary's report. */
  readonly leader: MemberReport | undefined;
  /** The furthest position of all members. */
  readonly head: Lsn;
  readonly lease: LeaseRecord | undefined;
}

export function diagnoseMember(facts: MemberFacts): readonly MemberDiagnostic[] {
  const { report } = facts;
  const own = diagnosticsFrom(
    {
      "old-primary": oldPrimaryText(facts),
      damaged: damageText(facts),
      disk: diskText(facts),
      connections: connectionsText(facts),
      "replay-held": report?.replay?.heldBy ? `replay is blocked by ${report.replay.heldBy}` : "",
      refused: report?.refused ?? "",
      slots: slotsText(report, facts.leader, facts.reports),
      pending: pendingText(facts),
      because: becauseText(facts) || keptText(facts),
      adoption: adoptionText(report),
    },
    {
      disk: report?.full ? "disk-full" : undefined,
      "replay-held": report?.replay?.isPausedByUser ? "replay-paused" : undefined,
    },
  );
  // The problems of a silent host probably persist, but its report that a singleton runs, or that it has much load, proves nothing.
  const reported = (report?.remarks ?? []).filter(
    ({ key, code }) => !(facts.isSilent && (code === "healthy" || key === saturatedKey)),
  );
  return [...own, ...reported];
}

function oldPrimaryText({ dataStore, member, report }: MemberFacts): string {
  return report?.oldPrimary
    ? `the old primary ${report.oldPrimary} accepts writes again, which Holdfast does not replicate: stop that server, and disable its automatic start; if it should accept writes, run "holdfast adopt ${dataStore.name} --cancel --member ${member.name}" on the host of ${member.name}`
    : "";
}

function damageText({ dataStore, member: { name, region }, report, lease }: MemberFacts): string {
  if (!report?.damaged) return "";
  const { failures, since } = report.damaged;
  const what = `copy damaged: at least ${failures} pages of ${name} failed their checksum since ${new Date(since).toISOString()}`;
  if (lease?.phase === "committed" && lease.holder === name)
    return `${what}; it stays primary, but queries that read these pages fail: move the primary to an undamaged standby with "holdfast switchover ${dataStore.name}"`;
  const isPublished = lease?.durable.standbys.some((copy) => copy.member === name);
  return `${what}; ${isPublished ? "commits still wait for it, because there are too few undamaged standbys" : "commits do not wait for it"}, and it cannot take over: check its disk, then run "holdfast reseed ${dataStore.name} --region ${targetName(dataStore, { name, region })}"`;
}

function diskText({ member: { name, dataDir, ...at }, report, lease }: MemberFacts): string {
  const left = report?.freePercent ?? 100;
  const place = `on the disk of ${report?.leastFree ?? dataDir}, on the host of ${hostOf(at)}`;
  const effect =
    lease?.holder === name ? "writes fail as soon as they need disk space" : "it cannot take over";
  if (report?.full) return `disk full: ${effect}; make room ${place}`;
  return left < lowFreePercent ? `disk nearly full: ${left} % free; make room ${place}` : "";
}

function connectionsText({ dataStore: { name }, report }: MemberFacts): string {
  const { taken, max } = report?.connections ?? { taken: 0, max: 1 };
  if (taken < highConnectionShare * max) return "";
  const what =
    taken < max
      ? `${taken} of ${max} connections are taken: new clients will be refused soon`
      : `all ${max} connections are taken: new clients are refused`;
  return `${what}; close idle sessions ("holdfast traffic sessions" shows whose they are), let clients share a pool, or raise max_connections in the topology ("holdfast restart ${name} --rolling" applies it)`;
}

function pendingText({ dataStore: { name }, report }: MemberFacts): string {
  if (!report?.pending?.length) return "";
  const each = report.pending.map(
    ({ name, is, will }) => `${name} = ${will ?? "its default"} (${is || "nothing"} now)`,
  );
  return `takes effect at a restart: ${each.join(", ")}; run "holdfast restart ${name} --rolling"`;
}

/** Without a report, the agent could not open the member: only its log knows why. */
function becauseText({ member, report, isReporting }: MemberFacts): string {
  if (report || !isReporting) return report?.because ?? "";
  return `the agent of ${hostOf(member)} runs without this member, and logs the reason: on its host run "journalctl -u holdfast-agent -n 50"`;
}

/** More is kept for every standby in any case (`wal_keep_size`). */
const farBytes = 256 * 2 ** 20;

/** Explains how long a standby that is far behind can continue to stream. */
function keptText({ dataStore: { settings }, report, head }: MemberFacts): string {
  if (!report?.streaming || head - report.position < farBytes) return "";
  return `its primary keeps WAL for it, up to ${settings?.max_slot_wal_keep_size ?? "half of the free disk space"}: if it needs more, it catches up from the archive or is cloned again`;
}

function adoptionText(report: MemberReport | undefined): string {
  if (report?.follows) {
    const { address, behindBytes, behindMs, activity } = report.follows;
    const lag =
      behindBytes === null
        ? activity || "not connected to it"
        : `${behindBytes < 2 ** 20 ? `${behindBytes} bytes` : describeSize(behindBytes)} and ${describeSpan(behindMs ?? 0)} behind`;
    return report.adoptable
      ? `takes over the writes of ${address}; ${lag}`
      : `follows ${address}, which Holdfast does not run; ${lag}`;
  }
  return report?.adoptable
    ? "the existing cluster runs unchanged, and will be adopted when every region's agent is running"
    : "";
}
