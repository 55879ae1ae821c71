/**
 * Holds a round of random faults to limits that do not depend on how long its faults last (P1, P5).
 *
 * The limits apply if all faults struck one region, so that a majority stayed healthy. They cover the users of the other
 * regions, and add one allowance for each further fault or planned change.
 */

import { unusableAfterMs } from "../../core/model/database/reachability.ts";
import { leaseProfiles } from "../../core/model/profile.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { RegionLayout } from "../layout.ts";
import type { RequestRecord } from "../load/record.ts";
import type { Scenario, ScenarioFault } from "./scenario.ts";
import { objective, type Verdict } from "./verdict.ts";

/** From the detection to the first commit: an election of etcd, a promotion and new logins, on two shared cores. */
const failoverMs: SpanMs = 7000;

interface Round {
  readonly scenario: Scenario;
  readonly hosts: readonly Pick<RegionLayout, "name" | "neighbourOf" | "member">[];
  /** The host of the primary before the faults. */
  readonly primary: string;
  /** The hosts that the faults struck. */
  readonly struck: readonly string[];
  /** The requests of the clients outside the regions. */
  readonly requests: readonly Pick<RequestRecord, "kind" | "place" | "failure">[];
}

export function withAvailability(verdict: Verdict, round: Round): Verdict {
  const { scenario, hosts, primary, struck, requests } = round;
  const { faults, topology } = scenario;
  const regionOf = (host: string) => hosts.find(({ name }) => name === host)?.neighbourOf ?? host;
  const faulty = new Set(struck.map(regionOf));
  // A failover would lose asynchronous writes that no standby has, so the primary waits for an operator (USABLE-4).
  const needsOperator =
    topology.replication === "asynchronous" && faults.some(({ fault }) => fault === "replication-cut");
  // Without any standby in another region, only holding writes keeps the RPO (P3).
  const mustHoldWrites =
    topology.replication === "asynchronous" &&
    faults.some(stopsStandby) &&
    hosts.every(
      ({ name, member }) => !member || regionOf(name) === regionOf(primary) || struck.includes(name),
    );
  const hasMajority = faulty.size <= 1 && !faults.some(({ fault }) => fault === "store-kill");
  if (!hasMajority || needsOperator || mustHoldWrites) return verdict;
  const places = hosts.filter(({ name }) => !faulty.has(regionOf(name))).map(({ name }) => `near ${name}`);
  const failed = requests.filter(
    ({ kind, place, failure }) => failure !== "" && kind !== "unsafe-order" && places.includes(place),
  );
  // The two zones of a region fail as one event.
  const events = new Set(faults.map(({ fault, after }) => `${fault} ${after}`)).size;
  const allowanceMs = unusableAfterMs(leaseProfiles[topology.profile]) + failoverMs;
  // Edges hold requests for one failover. Those that arrive during a further one may fail.
  const perSecond =
    ((scenario.load.ordersPerSecond + scenario.load.readsPerSecond) * places.length) / hosts.length;
  const failedMax = Math.round(((events - 1) * allowanceMs * perSecond) / 1000);
  const checks = [
    ...verdict.checks,
    objective(
      "majority-write-gap",
      "Time without writes, with a healthy majority",
      "ms",
      events * allowanceMs,
      verdict.figures.writeGapMs,
    ),
    objective(
      "majority-failed",
      "Idempotent requests failed in healthy regions",
      "count",
      failedMax,
      failed.length,
    ),
  ];
  return { ...verdict, checks, met: checks.every(({ met }) => met) };
}

function stopsStandby(fault: ScenarioFault): boolean {
  if (fault.fault === "pause") return fault.process === "postgres" || fault.process === "everything";
  return ["blackhole", "cut-in", "cut-out", "region-kill"].includes(fault.fault);
}
