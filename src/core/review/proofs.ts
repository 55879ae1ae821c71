/**
 * Tracks when a drill or a real failure last proved a recovery, how long that proof is valid, and how to
 * renew it.
 */

import { type Diagnostic, diagnostic } from "../model/diagnostic.ts";
import type { RegionName, StoreName } from "../model/id.ts";
import { describeDaysAgo, describeNames } from "../model/primitives/describe.ts";
import { type DrillRecord, isSimulated } from "../model/review/drill.ts";
import type { Forecast } from "../model/review/readiness.ts";
import { hasMultiHostRegion } from "../model/survival.ts";
import type { SpanMs, WallMs } from "../model/time.ts";
import { allStoresOf, type Topology } from "../model/topology.ts";
import type { DemandRecord } from "../model/traffic/demand.ts";
import type { DailyUsage } from "./demand.ts";
import { drillCommand, drillCoverageOf, drillValidityMs } from "./failures.ts";
import type { IncidentRecord } from "./incident.ts";

export interface ProofFacts {
  readonly topology: Topology;
  readonly incidents: readonly IncidentRecord[];
  readonly drills: readonly DrillRecord[];
  readonly demand: readonly DemandRecord[];
  /** Derived from `demand`. */
  readonly extents: readonly DailyUsage[];
  readonly now: WallMs;
}

export interface Proof {
  /** The time of the proof, or 0 if there is none. */
  readonly at: WallMs;
  /** Advice on renewing a proof that has expired or failed. */
  readonly lacks: readonly Diagnostic[];
  readonly drill?: NonNullable<Forecast["drill"]>;
}

/** Most changes are harmless, so an earlier proof stays valid for one more week. */
const afterChangeMs: SpanMs = 7 * 86_400_000;
/** Growth of data or demand by this factor counts as a change. */
const grownRatio = 1.5;
/** Growth below these values is ignored: any machine copes, and ratios of small numbers are noisy. */
const small = { rps: 10, bytes: 100 * 2 ** 20 } as const;
/** The most recent measurements are the best predictors. */
export const recentMax = 5;

/** The failover that a drill causes begins within this time of the drill. */
const sameEventMs: SpanMs = 60_000;

/**
 * `kind` is one of `failureKinds`, `real` lists the actual failures of that kind, and `only` filters drills
 * by prefix. A simulated drill counts only for a failure that cannot be drilled on the installation.
 */
export function drillProof(
  facts: ProofFacts,
  kind: string,
  real: readonly IncidentRecord[],
  only = "",
): Proof {
  const drills = facts.drills.filter(({ failure }) => failure.startsWith(only));
  const [found, live] = [drills, drills.filter((one) => !isSimulated(one))].map((some) =>
    drillCoverageOf(some).find((one) => one.kind.name === kind),
  );
  if (found === undefined) return { at: 0, lacks: [] };
  const { title, faults, scenarios } = found.kind;
  const realDrill =
    kind === "gray" || canLosePrimary(facts.topology, kind) ? found.kind.realDrill : undefined;
  const last = realDrill === undefined ? found.last : live?.last;
  const shown = last ?? found.last;
  const drill = shown && { drill: { id: shown.id, at: shown.at, isSimulated: isSimulated(shown) } };
  const at = Math.max(0, last?.at ?? 0, ...real.map(({ impactAt }) => impactAt));
  const hasMissed = last?.outcome === "missed" && at - last.at <= sameEventMs;
  if (!hasMissed && !isOld(facts, at)) return { at, lacks: [], ...drill };
  const lack = diagnostic(
    "rehearse",
    kind,
    hasMissed ? "warning" : "notice",
    `${title}: ${hasMissed ? `the last drill, ${last.failure}, has missed its objectives` : proofText(facts, { at, ...drill })}`,
    realDrill ?? drillCommand(faults[0] ?? scenarios[0] ?? ""),
  );
  return { at, lacks: [lack], ...drill };
}

/** Whether a drill can take a primary away without losing writes, and without waiting for an operator. */
function canLosePrimary({ mode, dataStores }: Topology, kind: string): boolean {
  if (kind === "region" && dataStores.some(({ survive }) => survive)) return false;
  return (
    mode === "auto" && dataStores.some(({ replication, shared }) => replication === "synchronous" && !shared)
  );
}

/** Returns the proof that the data store can fail over in this installation. Simulations do not count. */
export function failoverProof(facts: ProofFacts, name: StoreName, lost: readonly RegionName[]): Proof {
  const store = facts.topology.dataStores.find((one) => one.name === name);
  const { members = [] } = allStoresOf(facts.topology).find((one) => one.name === name) ?? {};
  const isLost = (member: string | null) =>
    members.some((one) => one.name === member && lost.includes(one.region));
  const left = facts.incidents.filter((one) => one.dataStore === name && isLost(one.from) && !isLost(one.to));
  const at = Math.max(0, ...left.map(({ impactAt }) => impactAt));
  if (!isOld(facts, at)) return { at, lacks: [] };
  // Without a target, agents may choose a neighbour, or a region in the same failure domain.
  const far = store?.members.find(({ promotable, region }) => promotable && !lost.includes(region));
  const to = store && far && (lost.length > 1 || hasMultiHostRegion(store)) ? ` --to ${far.region}` : "";
  const lack = diagnostic(
    "move",
    name,
    "notice",
    `a move of the primary of ${name} away from ${describeNames(lost)}: ${provenText(facts, at)}`,
    `holdfast switchover ${name}${to} --reason rehearsal; holdfast failback ${name} --reason rehearsal`,
  );
  return { at, lacks: [lack] };
}

/** `prefix` precedes the date. */
export function provenText(facts: ProofFacts, at: WallMs, prefix = "proven"): string {
  if (at === 0) return "never proven";
  const change = changeAfter(facts, at);
  return `${prefix} ${describeDaysAgo(facts.now - at)}${change ? `, before ${change.text}` : ""}`;
}

/** As `provenText`, and whether the last drill was real or simulated. */
export function proofText(
  facts: ProofFacts,
  { at, drill }: Pick<Proof, "at" | "drill">,
  prefix?: string,
): string {
  const proven = provenText(facts, at, prefix);
  if (drill === undefined) return proven;
  if (at === 0) return `${proven} here, only simulated ${describeDaysAgo(facts.now - drill.at)}`;
  if (drill.isSimulated) return drill.at === at ? `${proven} (simulated, not on these hosts)` : proven;
  return at - drill.at <= sameEventMs ? `${proven} (by a drill on these hosts)` : proven;
}

export function isOld(facts: ProofFacts, at: WallMs): boolean {
  const change = changeAfter(facts, at);
  return drillValidityMs < facts.now - at || (change !== undefined && afterChangeMs < facts.now - change.at);
}

/** Returns the first change after `at`, because later changes do not extend a proof's validity. */
function changeAfter({ demand, extents }: ProofFacts, at: WallMs) {
  const [then, last] = [extents.findLast((day) => day.at <= at), extents.at(-1)];
  const grown = (what: "rps" | "bytes", text: string) => {
    const hasGrown = (day?: DailyUsage) =>
      grownRatio * Math.max(small[what], then?.[what] ?? 0) <= (day?.[what] ?? 0);
    const first = then && hasGrown(last) && extents.find((day) => at < day.at && hasGrown(day));
    return first ? [{ at: first.at, text }] : [];
  };
  return [
    ...demand
      .flatMap(({ runs, changedAt = [] }) => [...changedAt, runs.since])
      .flatMap((since) => (at < since ? [{ at: since, text: "a change of version or topology" }] : [])),
    ...grown("bytes", "the data grew by half"),
    ...grown("rps", "the peak of demand grew by half"),
  ].sort((a, b) => a.at - b.at)[0];
}
