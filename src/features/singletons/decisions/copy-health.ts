/** Judges one host's copy of following state from the output of its `status` command. */
import {
  type CopyHealth,
  copyKey,
  type FollowingState,
} from "../../../core/model/database/following-state.ts";
import type { Observation } from "../../../core/model/database/observation.ts";
import type { MemberDiagnostic } from "../../../core/model/member-diagnostic.ts";
import { describeSpan } from "../../../core/model/primitives/describe.ts";
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";

export type CopyRole = "primary" | "replica" | "fenced";

/** What the observations since the copy got its role have shown. */
export interface CopyHistory {
  /** The copy has every write from before this instant. Null if that is unknown. */
  readonly completeAt: InstantMs | null;
  /** The highest recent lag. With an rsync every 5 s, the lag rises from 1 s to 7 s again and again, and the bound must cover 7 s. */
  readonly peak: { readonly lagMs: SpanMs; readonly at: InstantMs };
  readonly hasBeenWell: boolean;
  /** What is wrong, and since when. The text is empty if nothing is. */
  readonly trouble: { readonly text: string; readonly since: InstantMs };
  readonly setAside: string;
}

/** A restart of the state's server, or a change of primary, raises no alert. */
const troubleCountsAfterMs: SpanMs = 15_000;
const peakCountsForMs: SpanMs = 60_000;
/** The lag is rounded up to one of these, or to whole hours, so that a healthy copy does not change its agent's record. */
const boundsMs = [5, 10, 15, 20, 30, 45, 60, 120, 300, 600, 1800].map((seconds) => seconds * 1000);
const hourMs = 3_600_000;

export function newHistory(now: InstantMs, setAside = ""): CopyHistory {
  return {
    completeAt: null,
    peak: { lagMs: 0, at: now },
    hasBeenWell: false,
    trouble: { text: "", since: now },
    setAside,
  };
}

/** Why an observation is not that of a working copy in this role, or an empty string. A null role accepts any. */
export function problemOf(seen: Observation, role: CopyRole | null): string {
  if (seen.role === "down") return `its status command failed: ${seen.problem}`;
  if (seen.problem !== "") return seen.problem;
  if (role !== null && seen.role !== role) return `it reports the role ${seen.role} instead of ${role}`;
  return role === "replica" && seen.lagMs === null ? "it does not replicate from the primary" : "";
}

export function withObservation(
  before: CopyHistory,
  seen: Observation,
  {
    problem,
    startedAt,
    now,
  }: { readonly problem: string; readonly startedAt: InstantMs; readonly now: InstantMs },
): CopyHistory {
  // A replica whose link is broken keeps what it has. A copy in any other state may have lost it.
  const known = seen.lagMs === null ? before.completeAt : startedAt - seen.lagMs;
  const lagMs = now - (before.completeAt ?? now);
  const isPeakOver = before.peak.at + peakCountsForMs < now || before.trouble.text !== "";
  return {
    completeAt: seen.role === "replica" ? known : null,
    peak:
      before.trouble.text !== ""
        ? { lagMs: 0, at: now }
        : isPeakOver || before.peak.lagMs <= lagMs
          ? { lagMs, at: now }
          : before.peak,
    hasBeenWell: before.hasBeenWell || problem === "",
    trouble: {
      text: problem,
      since: before.trouble.text === "" && before.hasBeenWell ? now : before.trouble.since,
    },
    setAside: seen.role === "down" || seen.role === "unknown" ? before.setAside : (seen.setAside ?? ""),
  };
}

interface CopyFacts {
  readonly isPrimary: boolean;
  /** Since when no member may write, or null while one may. */
  readonly primaryLostAt: InstantMs | null;
  readonly now: InstantMs;
}

export function copyDiagnostics(
  { name, maxLagMs, replicatesItself }: FollowingState,
  { completeAt, peak, hasBeenWell, trouble, setAside }: CopyHistory,
  { isPrimary, primaryLostAt, now }: CopyFacts,
): readonly MemberDiagnostic[] {
  // While a failover waits for an approval, the copy misses no further write.
  const lagMs =
    completeAt === null || isPrimary || replicatesItself ? null : (primaryLostAt ?? now) - completeAt;
  const boundMs = lagMs === null ? null : roundUp(Math.max(lagMs, Math.min(peak.lagMs, maxLagMs)), maxLagMs);
  const lag = boundMs === null ? "" : `up to ${describeSpan(boundMs)} behind`;
  const isTroubled = trouble.text !== "" || !hasBeenWell;
  const judge = (): readonly [CopyHealth, string] => {
    if (isTroubled && trouble.since + troubleCountsAfterMs <= now)
      return [
        "failing",
        `is failing${lag && `, and ${lag}`}: ${trouble.text || "its status command has not finished"}`,
      ];
    if (!hasBeenWell) return ["starting", `is not ready yet${trouble.text && `: ${trouble.text}`}`];
    if (lagMs !== null && maxLagMs < lagMs)
      return ["behind", `is ${lag}, and maxLag is ${describeSpan(maxLagMs)}`];
    return ["healthy", `is ${lag || (isPrimary && !replicatesItself ? "the primary" : "healthy")}`];
  };
  const [code, text] = judge();
  // Without a primary, every copy fails, and another alert says why.
  const isAlert = primaryLostAt === null && (code === "failing" || code === "behind");
  return [
    {
      key: copyKey(name),
      code,
      urgency: isAlert ? (isPrimary ? "page" : "look") : null,
      text: `the copy of ${name} ${text}`,
      ...(boundMs !== null && { lagMs: boundMs }),
    },
    ...(setAside === ""
      ? []
      : [
          {
            key: `state-set-aside-${name}`,
            urgency: "look",
            text: `the copy of ${name} has set aside data that the primary's copy may lack, in ${setAside}; take what you need, and then delete it`,
          } as const,
        ]),
  ];
}

/** A lag within `maxLag` is never rounded beyond it. */
function roundUp(lagMs: SpanMs, maxLagMs: SpanMs): SpanMs {
  const boundMs = boundsMs.find((one) => lagMs <= one) ?? Math.ceil(lagMs / hourMs) * hourMs;
  return lagMs <= maxLagMs ? Math.min(boundMs, maxLagMs) : boundMs;
}
