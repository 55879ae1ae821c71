/**
 * Holds a round of random faults to limits that do not depend on how long its faults last (P1, P5).
 *
 * The limits apply if all faults struck one region, so that a majority stayed healthy. They cover the users of the other
 * regions, and add one allowance for each further fault or planned change. No such round is exempt from the limit on reads.
 * Where one region holds all votes, each of its hosts counts as a region here.
 */

import { unusableAfterMs } from "../../core/model/database/reachability.ts";
import { leaseProfiles } from "../../core/model/profile.ts";
import type { SpanMs } from "../../core/model/time.ts";
import { hostsWith, type LabHost, regionNameOf } from "../hosts.ts";
import type { LoadHistory, RequestRecord } from "../load/record.ts";
import type { StoredOrders } from "../oracle/evidence.ts";
import type { Objective } from "../report/report.ts";
import type { Scenario, ScenarioFault } from "./scenario.ts";
import { objective, type Verdict } from "./verdict.ts";

/** From the detection to the first commit: an election of etcd, a promotion and new logins, on two shared cores. */
const failoverMs: SpanMs = 7000;

/** Well above the shares that are drawn. With more, a run would show too little. */
const exemptShareMax = { "no-majority": 0.4, "may-hold-writes": 0.2 } as const;
/** In a shorter run, chance alone can exceed those shares. */
const boundedFromRounds = 20;

interface Round {
  readonly scenario: Scenario;
  readonly hosts: readonly LabHost[];
  /** The host of the primary before the faults. */
  readonly primary: string;
  /** The hosts that the faults struck. */
  readonly struck: readonly string[];
  /** The requests of the clients outside the regions. */
  readonly requests: readonly Pick<RequestRecord, "kind" | "place" | "failure">[];
}

export function withAvailability(judged: Verdict, round: Round): Verdict {
  const { scenario, hosts, primary, struck, requests } = round;
  const { topology } = scenario;
  // A wrong clock earns no allowance.
  const faults = scenario.faults.filter(({ fault }) => fault !== "clock-wrong");
  const verdict = withChecks(judged, lossChecks(judged, round, faults));
  const hostsVote = hosts.some(({ votes }) => votes === false);
  const regionOf = (host: string) =>
    hostsVote ? host : (hosts.find(({ name }) => name === host)?.neighbourOf ?? host);
  const faulty = new Set(struck.map(regionOf));
  const events = countEvents(faults);
  // The agents bridge an outage of etcd, but no primary can change meanwhile.
  const lacksStore = events > 1 && faults.some(({ fault }) => fault === "store-kill");
  if (faulty.size > 1 || lacksStore) return { ...verdict, exemption: "no-majority" };
  // If one fault withdraws the remote standbys and another stops the primary, a failover could exceed the RPO (P3).
  const mayHoldWrites =
    topology.replication !== "synchronous" &&
    faulty.has(regionOf(primary)) &&
    countEvents(faults.filter(({ fault }) => fault !== "request")) > 1 &&
    faults.some(({ fault }) => fault === "replication-cut");
  const edges = hostsWith("edge", hosts);
  const places = edges.filter(({ name }) => !faulty.has(regionOf(name))).map(({ name }) => `near ${name}`);
  const isJudged = (kind: RequestRecord["kind"]) =>
    kind === "read" || kind === "list" || (kind === "order" && !mayHoldWrites);
  const failed = requests.filter(
    ({ kind, place, failure }) => failure !== "" && isJudged(kind) && places.includes(place),
  );
  const allowanceMs = unusableAfterMs(leaseProfiles[topology.profile]) + failoverMs;
  // Edges hold requests for one failover. Those that arrive during a further one may fail.
  const perSecond =
    ((scenario.load.ordersPerSecond + scenario.load.readsPerSecond) * places.length) / edges.length;
  const failedMax = Math.round(((events - 1) * allowanceMs * perSecond) / 1000);
  const writeGap = objective(
    "majority-write-gap",
    "Time without writes, with a healthy majority",
    "ms",
    events * allowanceMs,
    verdict.figures.writeGapMs,
  );
  const label = `${mayHoldWrites ? "Reads" : "Idempotent requests"} failed in healthy regions`;
  const checks = [
    ...(mayHoldWrites ? [] : [writeGap]),
    objective("majority-failed", label, "count", failedMax, failed.length),
  ];
  return { ...withChecks(verdict, checks), ...(mayHoldWrites && { exemption: "may-hold-writes" }) };
}

/**
 * A 404 is the correct response for an order that a failover has lost, and the limits on lost orders judge that loss. A 404 for an
 * order that the database has is a failed request.
 */
export function withoutReadsOfLostOrders(
  { requests, notFound = {} }: Pick<LoadHistory, "requests" | "notFound">,
  { orders }: Pick<StoredOrders, "orders">,
): readonly RequestRecord[] {
  const stored = new Set(orders.map(({ id }) => id));
  const lostPaths = new Set(
    requests.flatMap(({ receipt }) => (receipt && !stored.has(receipt.id) ? `/orders/${receipt.id}` : [])),
  );
  return requests.filter(({ number }) => !lostPaths.has(notFound[number] ?? ""));
}

/** What a layout promises for a round that only loses hosts, all at the same time. */
function lossChecks(
  { checks, figures }: Verdict,
  { scenario, hosts, primary, struck }: Round,
  faults: readonly ScenarioFault[],
): readonly Objective[] {
  if (countEvents(faults) !== 1 || !faults.every(losesHost)) return [];
  const lost = hosts.filter(({ name }) => struck.includes(name));
  if (hosts.some(({ votes }) => votes === false) && 1 < lost.filter(({ votes }) => votes !== false).length) {
    const hasFailedOver = faults.every((fault) => (figures.newPrimaryAcksMs ?? fault.for) < fault.for);
    return [objective("no-failover", "Failovers without most voters", "count", 0, Number(hasFailedOver))];
  }
  const home = regionNameOf(hosts.find(({ name }) => name === primary) ?? { name: primary });
  const hasNeighbour = hosts.some(({ neighbourOf }) => neighbourOf === home);
  if (scenario.topology.replication !== "zones" || !hasNeighbour || lost.length !== 1) return [];
  const lostOrders = checks.find(({ id }) => id === "lost")?.measured ?? 0;
  return [objective("zone-lost", "Acknowledged orders lost with one zone", "count", 0, lostOrders)];
}

function losesHost(fault: ScenarioFault): boolean {
  if (fault.fault === "pause") return fault.process === "everything";
  return ["region-kill", "power-cut", "blackhole"].includes(fault.fault);
}

/** The zones of a region fail as one event. */
function countEvents(faults: readonly ScenarioFault[]): number {
  return new Set(faults.map(({ fault, after }) => `${fault} ${after}`)).size;
}

function withChecks(verdict: Verdict, more: readonly Objective[]): Verdict {
  const checks = [...verdict.checks, ...more];
  return { ...verdict, checks, met: checks.every(({ met }) => met) };
}

/** Counts the rounds of a run that were exempt from a limit, and bounds their share. */
export function exemptionChecks(verdicts: readonly Verdict[]): readonly Objective[] {
  const check = (exemption: keyof typeof exemptShareMax, label: string) =>
    objective(
      exemption,
      label,
      "count",
      Math.floor(exemptShareMax[exemption] * Math.max(boundedFromRounds, verdicts.length)),
      verdicts.filter((verdict) => verdict.exemption === exemption).length,
    );
  return [
    check("no-majority", "Rounds without a healthy majority"),
    check("may-hold-writes", "Rounds that may hold writes for the RPO"),
  ];
}
