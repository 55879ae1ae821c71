/**
 * What the hosts' observations say about an external data store.
 *
 * EXTERNAL-1. A failover needs the votes of a majority of regions against the database itself. A host votes only while its
 *     status command works for another member, so a broken script or an isolated host decides nothing.
 * EXTERNAL-2. Without an operator, only a replica is promoted whose lag was within the RPO when the primary was last seen.
 * EXTERNAL-9. A failover promotes the replica that has received most. If none has all that the others have, it needs an operator.
 */
import type { ExternalStore } from "../../../core/model/database/external.ts";
import {
  covers,
  hasAllOf,
  type Observation,
  type Progress,
} from "../../../core/model/database/observation.ts";
import type { HostName, RegionName } from "../../../core/model/id.ts";
import { describeSpan } from "../../../core/model/primitives/describe.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import type { PolicyMode } from "../../../core/model/topology.ts";
import { isVoteQuorum, type VotersByRegion } from "../../../core/model/voters.ts";
import { describePositions, mostAdvanced } from "./positions.ts";
import type { HostReport, WriterRecord } from "./record.ts";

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

/** The replicas of the writer that some host reaches. */
export function replicasOf(evidence: Evidence): readonly RegionName[] {
  const { store, record } = evidence;
  return store.members
    .map(({ region }) => region)
    .filter(
      (region) =>
        region !== record.writer && !record.stale[region] && observed(evidence, region).role === "replica",
    );
}

/** The furthest that a host without a primary has seen the replica. */
function progressOf({ reports }: Evidence, region: RegionName): Progress {
  const all = reports
    .flatMap(({ members }) => members[region] ?? [])
    .filter(({ role, received, position }) => role === "replica" && (received ?? position) !== undefined);
  const best = all.some(({ received }) => received !== undefined)
    ? all.filter(({ received }) => received !== undefined)
    : all;
  return best.find((one) => best.every((other) => hasAllOf(one, other))) ?? best[0] ?? {};
}

/** The replicas of the writer, the best first. `fresh` has observations that are newer than the reports. */
export function successorsOf(
  evidence: Evidence,
  fresh?: Readonly<Record<RegionName, Observation>>,
): readonly Successor[] {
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
  const replicas = replicasOf(evidence);
  const latest = (region: RegionName) =>
    fresh?.[region]?.role === "replica" ? fresh[region] : progressOf(evidence, region);
  const positions = Object.fromEntries(replicas.map((region) => [region, latest(region)]));
  // EXTERNAL-9. A switchover waits until its target has everything.
  const leaders = fresh || isDown(evidence) ? mostAdvanced(positions) : replicas;
  const riskOf = (region: RegionName) => {
    const [lagMs, reported, now] = [
      lagOf(region),
      progressOf(evidence, region).received,
      latest(region).received,
    ];
    if (leaders.length === 0)
      return `the replicas' positions cannot be compared (${describePositions(positions)}): promoting ${region} may lose writes that another has`;
    if (!leaders.includes(region))
      return `${region} has received less than ${leaders[0]} (${describePositions(positions)})`;
    // A replica that restarts may discard what it had not applied, and its lag was measured before that.
    const hasShrunk = reported !== undefined && now !== undefined && !covers(now, reported);
    if (lagMs === Number.MAX_VALUE || hasShrunk) return `the lag of ${region} is unknown`;
    return lagMs <= store.rpoMs
      ? ""
      : `${region} lags by ${describeSpan(lagMs)}, more than the RPO of ${describeSpan(store.rpoMs)}`;
  };
  return replicas
    .toSorted(
      (a, b) =>
        Number(leaders.includes(b)) - Number(leaders.includes(a)) ||
        rank(a) - rank(b) ||
        groupRegions.indexOf(a) - groupRegions.indexOf(b),
    )
    .map((region) => ({ region, risk: riskOf(region) }));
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
