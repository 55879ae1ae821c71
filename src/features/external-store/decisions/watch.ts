/**
 * What one host concludes from its own checks: its vote against the primary, and each replica's lag.
 *
 * EXTERNAL-8. A replica that has received what the primary had written at a check has every write from before that check.
 *     The time from there to the primary's last check bounds its lag. The engine's own figure can only raise that.
 */

import { covers, type Observation, type Received } from "../../../core/model/database/observation.ts";
import type { RegionName } from "../../../core/model/id.ts";
import type { InstantMs, SpanMs, WallMs } from "../../../core/model/time.ts";
import { type HostReport, responds } from "./record.ts";
import type { Evidence } from "./verdict.ts";

export interface Check {
  readonly region: RegionName;
  readonly status: Observation;
  readonly startedAt: InstantMs;
  readonly endedAt: InstantMs;
  readonly wall: WallMs;
  readonly refusal: string;
}

export interface Watch {
  readonly report: HostReport;
  readonly failingSince: InstantMs | null;
  /** Each member's last check. */
  readonly checks: Readonly<Record<RegionName, Kept>>;
  /** Null if this host has not seen the primary, or has missed too much since. */
  readonly history: History | null;
}

interface Kept extends Check {
  /** The lag that the member reported in the check before. */
  readonly lagBeforeMs: SpanMs | null;
  /** The last value that it has printed. */
  readonly received: Received | undefined;
}

interface History {
  /** The last check that found the primary. */
  readonly seen: Check;
  /** What the primary had written, the oldest first. */
  readonly samples: readonly Sample[];
  /** The lag that each replica reported at the time of `seen`. */
  readonly reportedMs: HostReport["lastLagMs"];
  /** For how long the primary may have written after `seen`, beyond the pause between two checks. */
  readonly unseenMs: SpanMs;
  /** Since when every check has found it down or read-only. */
  readonly silentSince: InstantMs | null;
  /** The replicas that have received more, long after `silentSince`. */
  readonly fed: readonly RegionName[];
}

type Sample = Pick<Check, "startedAt" | "endedAt"> & { readonly written: Received };
type Subject = Pick<Evidence, "store" | "record">;

/** With checks 2 s apart, the gap between two samples stays below a tenth of their age for a year. */
const samplesMax = 400;

/** Adds a check of one member, which began in the epoch of `record`. */
export function afterCheck(last: Watch | null, subject: Subject, check: Check): Watch {
  const { epoch, writer } = subject.record;
  const before = last?.report.epoch === epoch ? last : null;
  const previous = before?.checks[check.region];
  const [lagBeforeMs, received] = [
    previous?.status.lagMs ?? null,
    check.status.received ?? previous?.received,
  ];
  const checks: Watch["checks"] = { ...before?.checks, [check.region]: { ...check, lagBeforeMs, received } };
  const primary = checks[writer ?? ""];
  const role = primary?.status.role ?? "unknown";
  const isFailing =
    role !== "primary" && role !== "unknown" && Object.values(checks).some(({ status }) => responds(status));
  const since = before?.failingSince ?? null;
  const failingSince = isFailing ? (since ?? primary?.startedAt ?? null) : null;
  const history = historyAfter(before, subject, check, checks);
  const hasFailedLong =
    check.region === writer
      ? since !== null && subject.store.downAfterMs <= check.endedAt - since
      : before?.report.isDown === true;

  const members: Record<RegionName, Observation> = {};
  const lastLagMs: Record<RegionName, SpanMs | null> = {};
  for (const one of Object.values(checks)) {
    const { region } = one;
    const lag = history && region !== writer ? lagOf(history, subject, one, role === "primary") : null;
    const { received: _, position: __, ...steady } = one.status;
    const lagMs = steady.lagMs === null ? null : Math.max(steady.lagMs, lag?.leastMs ?? 0);
    // Positions change with every write, and only a failover needs them in the control store.
    members[region] = { ...(role === "primary" || writer === null ? steady : one.status), lagMs };
    if (lag) lastLagMs[region] = lag.boundMs;
  }
  return {
    failingSince,
    checks,
    history,
    report: {
      schema: 1,
      epoch,
      members,
      refusal: check.refusal,
      failingAt: isFailing ? (before?.report.failingAt ?? primary?.wall ?? null) : null,
      isDown: isFailing && hasFailedLong,
      lastLagMs,
      ...(history?.samples.length && { isLagMeasured: true }),
    },
  };
}

function historyAfter(
  before: Watch | null,
  { store, record: { writer } }: Subject,
  check: Check,
  checks: Watch["checks"],
): History | null {
  const { region, status, startedAt, endedAt } = check;
  const history = before?.history ?? null;
  // A replica may notice the primary's failure just before the last check that saw the primary returns.
  const reported = (one: Kept) => [one.region, one.status.lagMs ?? one.lagBeforeMs] as const;
  const reportedNow = Object.fromEntries(Object.values(checks).map(reported));
  if (region === writer && status.role === "primary") {
    const sample = status.received === undefined ? [] : [{ startedAt, endedAt, written: status.received }];
    const samples = thinned([...(history?.samples ?? []), ...sample], endedAt);
    return { seen: check, samples, reportedMs: reportedNow, unseenMs: 0, silentSince: null, fed: [] };
  }
  if (!history) return null;
  if (region === writer) {
    const silentSince = status.role === "unknown" ? null : (history.silentSince ?? startedAt);
    // Rounded down, because timers fire a little late.
    const gapMs = (silentSince ?? startedAt) - history.seen.endedAt - store.checkEveryMs;
    const unseenMs = Math.max(0, Math.floor(gapMs / 100) * 100);
    return store.rpoMs < unseenMs ? null : { ...history, unseenMs, silentSince };
  }
  const previous = before?.checks[region];
  if (!previous || startedAt <= history.seen.endedAt)
    return { ...history, reportedMs: { ...history.reportedMs, [region]: reportedNow[region] ?? null } };
  const [earlier, now] = [previous.received, status.received];
  const isFed = earlier !== undefined && now !== undefined && !covers(earlier, now);
  const since = history.silentSince ?? Number.POSITIVE_INFINITY;
  const isLate = since < previous.startedAt && since + store.rpoMs < startedAt;
  if (!isFed || !isLate || checks[writer ?? ""]?.status.role !== "down") return history;
  // A dead primary's last writes may arrive late, once. A primary that goes on feeding a replica is only out of this
  // host's reach, so the samples no longer say what it has.
  const isFirst = responds(previous.status) && !history.fed.includes(region);
  return isFirst ? { ...history, fed: [...history.fed, region] } : null;
}

/** Drops the sample that leaves the smallest gap for its age. A gap can only overstate a lag. */
function thinned(samples: readonly Sample[], now: InstantMs): readonly Sample[] {
  if (samples.length <= samplesMax) return samples;
  const gaps = samples.map(({ startedAt }, index) => {
    const [older, newer] = [samples[index - 1], samples[index + 1]];
    return older && newer ? (newer.startedAt - older.startedAt) / (now - startedAt) : Number.MAX_VALUE;
  });
  return samples.toSpliced(gaps.indexOf(Math.min(...gaps)), 1);
}

/** EXTERNAL-8. `leastMs` is the age of the oldest write that the replica is known to lack. `boundMs` decides, and is null if unknown. */
function lagOf(
  { seen, samples, reportedMs, unseenMs }: History,
  { store }: Subject,
  check: Check,
  isUp: boolean,
) {
  const { received } = check.status;
  const reported = reportedMs[check.region] ?? null;
  if (samples.length === 0) return { leastMs: 0, boundMs: reported === null ? null : reported + unseenMs };
  if (received === undefined) return { leastMs: 0, boundMs: null };
  // While the primary responds, a replica is not blamed for lacking a sample that is newer than its own check.
  const due = isUp ? samples.filter(({ endedAt }) => endedAt <= check.startedAt) : samples;
  const index = samples.findLastIndex(({ written }) => covers(received, written));
  const until = isUp ? Math.min(check.startedAt, seen.startedAt) : seen.startedAt;
  const ageOf = ({ startedAt }: Sample) => Math.max(0, Math.ceil((until - startedAt) / 100) * 100);
  const [covered, lacked] = [samples[index], due[index + 1]];
  const leastMs = lacked ? ageOf(lacked) : 0;
  const mostMs = isUp && !lacked ? 0 : covered ? ageOf(covered) + unseenMs : null;
  if (reported === null || mostMs === null) return { leastMs, boundMs: null };
  // Within the RPO, the lower figure keeps the stored report from changing with every check.
  return { leastMs, boundMs: Math.max(reported, mostMs <= store.rpoMs ? leastMs : mostMs) };
}
