/**
 * Finds the dependencies that fail from this region and respond to the others: those that a service declares, and the primaries of
 * its data stores, which a cut link between two regions can hide from one of them.
 *
 * Regular checks may be a minute apart, so a provider that fails everywhere is at first seen by one region only. Therefore a region that
 * sees a failure reports it, the others check at once, and only their fresh successes count.
 */

import { formatAddress } from "../../core/config/decoding/units.ts";
import type { RegionName, StoreName } from "../../core/model/id.ts";
import type { DependencyView } from "../../core/model/review/checks.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Address, Service } from "../../core/model/topology.ts";
import type { TrafficParts } from "./parts.ts";
import type { TrafficReport } from "./records.ts";
import { type CheckResult, combineResults, passing } from "./synthetic-checks.ts";

/** Equal results in a row that count. The first checks follow quickly; later ones spare the provider. */
const inRow = 3;
const soonMs: SpanMs = 2000;
const laterMs: SpanMs = 10_000;
const underWayMax = 20;
/** A gate is ours and a connection to it is cheap, so it is checked in every round. */
const gatePace = { timeoutMs: 900, soonMs: 0, laterMs: 0 };

interface Target {
  readonly what: string;
  readonly url: string;
  readonly timeoutMs: SpanMs;
  readonly soonMs: SpanMs;
  readonly laterMs: SpanMs;
}

type Reports = ReadonlyMap<RegionName, TrafficReport>;

interface Watch {
  readonly url: string;
  failures: number;
  passes: number;
  problem: string;
  dueAt: InstantMs;
}

export interface DependencyChecks {
  /** Called once a second for each service. `others`: the reports of the other regions that could take its requests. */
  check(service: Service, last: readonly DependencyView[], others: Reports): CheckResult;
  /** Called once a second for each data store. `isUnreached`: the gate of its primary does not respond to this region's edges. */
  checkPrimary(store: StoreName, gate: Address | null, isUnreached: boolean, others: Reports): CheckResult;
  /** For this region's report. */
  states(): TrafficReport["dependencies"];
}

export function createDependencyChecks(
  region: RegionName,
  { prober, clock }: Pick<TrafficParts, "prober" | "clock">,
): DependencyChecks {
  const watches = new Map<string, Watch>();
  /** A dependency that has never responded to this agent may be closed to the agent's host only. */
  const reached = new Set<string>();
  let underWay = 0;

  const look = async (watch: Watch, { url, timeoutMs, soonMs, laterMs }: Target) => {
    watch.dueAt = Number.POSITIVE_INFINITY;
    underWay++;
    const { ok, problem } = await prober.dependency(url, timeoutMs);
    underWay--;
    watch.failures = ok ? 0 : watch.failures + 1;
    watch.passes = ok ? watch.passes + 1 : 0;
    watch.problem = problem;
    watch.dueAt = clock.now() + (watch.failures + watch.passes < 2 * inRow ? soonMs : laterMs);
  };

  const checkOne = (
    key: string,
    target: Target,
    last: Pick<DependencyView, "failed"> | undefined,
    others: Reports,
  ): CheckResult => {
    if (last?.failed === 0) reached.add(key);
    const states = [...others.values()].map(({ dependencies }) => dependencies[key]);
    if (watches.get(key)?.url !== target.url) watches.delete(key);
    const known = watches.get(key);
    const isFailing = reached.has(key) && 0 < (last?.failed ?? 0);
    if (!isFailing && !states.includes("failing") && (known?.failures ?? 0) === 0) {
      watches.delete(key);
      return passing;
    }
    const watch = known ?? { url: target.url, failures: 0, passes: 0, problem: "", dueAt: clock.now() };
    watches.set(key, watch);
    if (watch.dueAt <= clock.now() && underWay < underWayMax) void look(watch, target);
    if (!reached.has(key) || watch.failures === 0) return passing;
    // It is no reason to stay away if the other regions have the same problem.
    const doPass = states.length > 0 && states.every((state) => state === "failing");
    const isOnlyHere = states.length > 0 && states.every((state) => state === "passing");
    if (watch.failures < inRow || !isOnlyHere) return { finding: null, doPass };
    const evidence = `${target.what} fails from ${region} (${watch.problem}), but works from ${[...others.keys()].join(" and ")}`;
    return { finding: { cause: "dependency", source: "region", evidence }, doPass };
  };

  return {
    check({ name: service, dependencies = [] }, last, others) {
      const results = dependencies.map((dependency) => {
        const own = last.find((one) => one.service === service && one.name === dependency.name);
        const target = { ...dependency, what: `the dependency ${dependency.name}`, soonMs, laterMs };
        return checkOne(`${service}/${dependency.name}`, target, own, others);
      });
      return combineResults(results);
    },
    checkPrimary(store, gate, isUnreached, others) {
      // No service has an empty name.
      const key = `/${store}`;
      if (gate === null) {
        watches.delete(key);
        return passing;
      }
      const target = { ...gatePace, what: `the primary of ${store}`, url: `tcp://${formatAddress(gate)}` };
      const result = checkOne(key, target, { failed: Number(isUnreached) }, others);
      // The agent dials the gate directly, but edges may reach it through a third region.
      return isUnreached || result.finding === null ? result : { ...result, finding: null };
    },
    states: () =>
      Object.fromEntries(
        [...watches].flatMap(([key, { failures, passes }]) => {
          if (inRow <= failures && reached.has(key)) return [[key, "failing"]];
          return inRow <= passes ? [[key, "passing"]] : [];
        }),
      ),
  };
}
