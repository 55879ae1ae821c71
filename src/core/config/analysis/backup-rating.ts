/** Compares the existing backups with the required ones, which is a part of readiness. */

import type { StoredBackup } from "../../model/database/backup.ts";
import { describeSpan, formatDuration } from "../../model/primitives/describe.ts";
import type { SpanMs, WallMs } from "../../model/time.ts";
import type { BackupPolicy } from "../../model/topology.ts";
import type { Verdict } from "./ratings.ts";

/**
 * `kept`: in the order of time. Without a recent successful restore test, or after a failed last one, backups are a problem.
 */
export function rateBackups(policy: BackupPolicy, kept: readonly StoredBackup[], now: WallMs): Verdict {
  const fits = `a backup from the last ${formatDuration(policy.maxAgeMs)}, and a passed restore test from the last ${formatDuration(policy.testMaxAgeMs)} with no failed one after it`;
  const problem = (advice: string): Verdict => ({ fit: "problem", fits, advice });
  const newest = kept.findLast(({ record }) => record !== null);
  if (!newest?.record) return problem('there is no backup: run "holdfast backup take"');
  const ageMs = now - newest.record.takenAt;
  if (!isWithin(policy.maxAgeMs, ageMs))
    return problem(
      ageMs < 0
        ? `${newest.name} has a date ${describeSpan(-ageMs)} in the future: check the clocks, then run "holdfast backup take"`
        : `${newest.name} is too old: check the timer for backups, or run "holdfast backup take"`,
    );
  const tests = kept.flatMap(({ test }) => test ?? []).sort((a, b) => a.testedAt - b.testedAt);
  const last = tests.at(-1);
  if (!last) return problem('no backup was tested: run "holdfast backup test"');
  if (last.outcome === "failed")
    return problem(
      `${last.backup} failed its test${last.damages[0] ? `, ${last.damages[0].file || "PostgreSQL"}: ${last.damages[0].because}` : ""}; check the disk, then take and test a new backup`,
    );
  const sinceMs = now - last.testedAt;
  if (!isWithin(policy.testMaxAgeMs, sinceMs))
    return problem(
      `the last test was ${describeSpan(Math.abs(sinceMs))} ${sinceMs < 0 ? "in the future" : "ago"}: run "holdfast backup test"`,
    );
  const unreadable = kept.filter(({ record }) => record === null).map(({ name }) => name);
  if (unreadable.length > 0)
    return {
      fit: "warning",
      fits,
      advice: `${unreadable.join(", ")}: backup.json is unreadable; check the disk, and remove useless backups`,
    };
  return { fit: "ok", fits, advice: "" };
}

/** A time service may set a clock back by this much. */
const clockErrorMs = 60_000;

/** False for an unreadable instant, and for one in the future, which would otherwise count as recent for ever. */
function isWithin(maxMs: SpanMs, ageMs: SpanMs): boolean {
  return -clockErrorMs <= ageMs && ageMs <= maxMs;
}
