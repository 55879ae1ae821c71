/**
 * What the hosts' observations say about an external data store.
 *
 * EXTERNAL-1. A failover needs the votes of a majority of regions against the database itself. A host votes only while its
 *     status command works for another member, so a broken script or an isolated host decides nothing.
 * EXTERNAL-2. Without an operator, only a replica is promoted whose lag was within the RPO when the primary was last seen.
 */
import type { ExternalStore } from "../../../core/model/database/external.ts";
import type { HostName, RegionName } from "../../../core/model/id.ts";
import { describeSpan } from "../../../core/model/primitives/describe.ts";
import type { InstantMs, SpanMs, WallMs } from "../../../core/model/time.ts";
import type { PolicyMode } from "../../../core/model/topology.ts";
import { isVoteQuorum, type VotersByRegion } from "../../../core/model/voters.ts";
import { type HostReport, type Observation, responds, type WriterRecord } from "./record.ts";

export interface Evidence {
  readonly store: ExternalStore;
  readonly mode: PolicyMode;
  readonly record: WriterRecord;
  /** The reports of live hosts about the current epoch, in the order of the topology. */
  readonly reports: readonly (HostReport & { readonly host: HostName; readonly region: RegionName })[];
  readonly voters: VotersByRegion;
  /** The live hosts that allow all commands. */
  readonly able: readonly HostName[];
  /** The regions that an operator has drained. */
  readonly drained: readonly RegionName[];
  /** GROUP-1 */
  readonly groupRegions?: readonly RegionName[];
}

export interface Watch {
  readonly report: HostReport;
  readonly failingSince: InstantMs | null;
}

/** Adds a round of observations, which began in the epoch of `record`. */
export function afterRound(
  last: Watch | null,
  { store, record: { epoch, writer } }: Pick<Evidence, "store" | "record">,
  round: Pick<HostReport, "members" | "refusal"> & {
    readonly startedAt: InstantMs;
    readonly endedAt: InstantMs;
    readonly wall: WallMs;
  },
): Watch {
  const { members, refusal } = round;
  const before = last?.report.epoch === epoch ? last : null;
  const role = members[writer ?? ""]?.role ?? "unknown";
  const others = Object.entries(members).filter(([region]) => region !== writer);
  const isFailing = role !== "primary" && role !== "unknown" && Object.values(members).some(responds);
  const since = before?.failingSince ?? null;
  // A replica may notice the primary's failure within the last round that saw it.
  const lags = others.map(([region, { lagMs }]) => [
    region,
    lagMs ?? before?.report.members[region]?.lagMs ?? null,
  ]);
  return {
    failingSince: isFailing ? (since ?? round.startedAt) : null,
    report: {
      schema: 1,
      epoch,
      members,
      refusal,
      failingAt: isFailing ? (before?.report.failingAt ?? round.wall) : null,
      isDown: isFailing && since !== null && store.downAfterMs <= round.endedAt - since,
      lastLagMs: role === "primary" ? Object.fromEntries(lags) : (before?.report.lastLagMs ?? {}),
    },
  };
}

export function hasMajority(
  { voters, reports }: Evidence,
  agrees: (report: Evidence["reports"][number]) => boolean,
): boolean {
  return isVoteQuorum(voters, (host) => reports.some((report) => report.host === host && agrees(report)));
}

/** EXTERNAL-1. */
export const isDown = (evidence: Evidence) => hasMajority(evidence, (report) => report.isDown);

const rolesByWeight = ["primary", "replica", "fenced", "unknown", "down"] as const;

/** One host that reaches a member knows more than all that do not. */
export function observed({ reports }: Evidence, region: RegionName | null): Observation {
  const all = reports.flatMap(({ members }) => members[region ?? ""] ?? []);
  const [first] = rolesByWeight.flatMap((role) => all.filter((one) => one.role === role));
  return first ?? { role: "unknown", lagMs: null, hasPosition: false, problem: "no host has checked it yet" };
}

export function primariesOf(evidence: Evidence): readonly RegionName[] {
  return evidence.store.members
    .map(({ region }) => region)
    .filter((region) => observed(evidence, region).role === "primary");
}

export interface Successor {
  readonly region: RegionName;
  /** Why its promotion needs an operator, or an empty string. */
  readonly risk: string;
}

/** The replicas of the writer, the best first. */
export function successorsOf(evidence: Evidence): readonly Successor[] {
  const { store, record, reports, drained, groupRegions = [] } = evidence;
  const witnesses = reports.filter((report) =>
    isDown(evidence) ? report.isDown : report.members[record.writer ?? ""]?.role === "primary",
  );
  const lagOf = (region: RegionName): SpanMs => {
    const lags = (witnesses.length > 0 ? witnesses : reports)
      .filter(
        ({ members, lastLagMs }) => members[region]?.role === "replica" && Object.hasOwn(lastLagMs, region),
      )
      .map(({ lastLagMs }) => lastLagMs[region] ?? Number.MAX_VALUE);
    return lags.length === 0 ? Number.MAX_VALUE : Math.max(...lags);
  };
  // A switchover waits for the replica, so only a failover gains from a smaller lag.
  const rank = (region: RegionName) =>
    Math.max(isDown(evidence) ? 0 : store.rpoMs, lagOf(region)) + Number(drained.includes(region));
  const riskOf = (region: RegionName, lagMs: SpanMs) =>
    lagMs === Number.MAX_VALUE
      ? `the lag of ${region} is unknown`
      : `${region} lags by ${describeSpan(lagMs)}, more than the RPO of ${describeSpan(store.rpoMs)}`;
  return store.members
    .map(({ region }) => region)
    .filter(
      (region) =>
        region !== record.writer && !record.stale[region] && observed(evidence, region).role === "replica",
    )
    .sort((a, b) => rank(a) - rank(b) || groupRegions.indexOf(a) - groupRegions.indexOf(b))
    .map((region) => ({ region, risk: lagOf(region) <= store.rpoMs ? "" : riskOf(region, lagOf(region)) }));
}

/** Who would take over in a failover, and what that needs (EXTERNAL-2). */
export function failoverOf(
  evidence: Evidence,
):
  | { readonly needs: "repair"; readonly because: string }
  | { readonly needs: "nothing" | "approval" | "loss"; readonly to: RegionName; readonly because: string } {
  const { mode, record } = evidence;
  const [best] = successorsOf(evidence);
  const rival = primariesOf(evidence).find((region) => region !== record.writer);
  if (rival && primariesOf(evidence).length === 1 && !record.stale[rival])
    return { needs: "approval", to: rival, because: `${rival} was promoted outside Holdfast` };
  if (rival) return { needs: "repair", because: `${rival} reports that it is a primary` };
  if (!best) return { needs: "repair", because: "no replica is ready" };
  if (best.risk) return { needs: "loss", to: best.region, because: best.risk };
  return { needs: mode === "auto" ? "nothing" : "approval", to: best.region, because: `the mode is ${mode}` };
}
