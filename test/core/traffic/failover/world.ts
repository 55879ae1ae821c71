/** Seeded traffic on virtual time through the production sampler and rules: one edge in `west`, and a second region `central`. */
import { Random } from "../../../../src/core/model/primitives/random.ts";
import type { PolicyMode } from "../../../../src/core/model/topology.ts";
import {
  type EvacuationBlocker,
  rulesOf,
  type TrafficFailoverRules,
} from "../../../../src/core/model/traffic/traffic-failover.ts";
import * as evacuation from "../../../../src/core/traffic/failover/evacuation.ts";
import * as sampler from "../../../../src/core/traffic/failover/sampler.ts";
import * as shifts from "../../../../src/core/traffic/failover/service-shifts.ts";
import * as surge from "../../../../src/core/traffic/failover/surge.ts";
import { fullShare } from "../../../../src/core/traffic/worker-share.ts";

export const production = { evacuation, sampler, shifts, surge };
export type Modules = typeof production;

export interface Request {
  /** Seconds since the fault began; negative before it. */
  readonly t: number;
  readonly region: string;
  readonly route: number;
  readonly client: number;
  /** The percent that is drained from west. */
  readonly shifted: number;
}

export interface Scenario {
  readonly seconds: number;
  /** Requests a second of 200 users on 4 routes. Default: 40. */
  readonly rate?: (t: number) => number;
  /** More requests from one client (1000), on one route, from the start of the fault. */
  readonly crawler?: { readonly rate: number; readonly route: number };
  readonly status?: (request: Request, random: Random) => number;
  /** Turns a usual latency of some 20 ms into the actual one. */
  readonly latency?: (request: Request, usualMs: number, random: Random) => number;
  readonly isDatabaseDown?: (t: number) => boolean;
  readonly primaryDistanceMs?: number;
  readonly brakes?: Partial<evacuation.EvacuationLimitFacts>;
  readonly rules?: Partial<TrafficFailoverRules>;
  readonly mode?: PolicyMode;
}

export interface Outcome {
  readonly orders: readonly { readonly t: number; readonly percent: number }[];
  readonly brakes: ReadonlySet<EvacuationBlocker>;
  readonly requests: readonly (Request & { readonly isBad: boolean })[];
}

const warmUpS = 70;
const tickMs = 50;
const noBrakes: Omit<evacuation.EvacuationLimitFacts, "isSurge"> = {
  isNeeded: false,
  shortage: "",
  percentMax: 100,
  relapses: 0,
  otherRegion: null,
  movesToday: 0,
  operatorOrder: "none",
} as const;

export function play(scenario: Scenario, seed: number, modules: Modules = production): Outcome {
  const random = new Random(seed, "traffic");
  const rules = { ...rulesOf({}), ...scenario.rules };
  const world = { ownRegion: "west", part: fullShare, chance: () => random.fraction(), sampling: new Map() };
  const edge = new modules.sampler.TrafficSampler(rules, world);
  const outcome = {
    orders: [] as Outcome["orders"][number][],
    brakes: new Set<EvacuationBlocker>(),
    requests: [] as Outcome["requests"][number][],
  };
  const due = new Map<number, (() => void)[]>();
  const at = (ms: number, act: () => void) => {
    const tick = Math.ceil(ms / tickMs) * tickMs;
    if (!due.get(tick)?.push(act)) due.set(tick, [act]);
  };
  const order = { percent: 0, number: 0, owner: "west", cause: "", relapses: 0, failedShare: 0, meanMs: 0 };
  const shifted = new modules.shifts.ServiceShifts("web");
  let [usual, calmSince] = [modules.surge.unknownRate, 0];

  const send = (now: number, t: number, origin: { route: number; client: number }) => {
    const drawn = random.fraction() * 100 < order.percent ? "central" : "west";
    const isRandomized = 0 < order.percent && order.percent < 100;
    const placement = { region: drawn, alternative: drawn === "west" ? "central" : null, isRandomized };
    const sample = edge.place(origin, placement, now);
    const request = {
      t,
      region: sample?.region ?? drawn,
      route: origin.route,
      client: origin.client,
      shifted: order.percent,
    };
    const status = scenario.status?.(request, random) ?? 200;
    const usualMs = 20 * Math.exp(random.fraction() + random.fraction() - 1);
    const tookMs =
      (scenario.latency?.(request, usualMs, random) ?? usualMs) + (request.region === "west" ? 0 : 15);
    outcome.requests.push(Object.assign(request, { isBad: status >= 400 || tookMs > 100 }));
    let wasOverdue = false;
    if (tookMs > 1000)
      at(now + 1000, () => {
        wasOverdue = edge.overdue(request.region, 1001, () => origin, now + 1000);
      });
    at(now + tookMs, () => {
      if (sample)
        Object.assign(sample, {
          tookMs,
          outcome: status >= 500 ? "failed" : status >= 400 ? "rejected" : "ok",
        });
      edge.tried(request.region, { tookMs, isFailed: status >= 500, wasOverdue }, () => origin, now + tookMs);
      edge.responded(status >= 500, tookMs, now + tookMs);
    });
  };

  const decide = (now: number, t: number) => {
    if (scenario.isDatabaseDown?.(t)) calmSince = now;
    const traffic = edge.report("web", now);
    const rate = (traffic?.clients.responses ?? 0) / 10;
    usual = modules.surge.afterRate(usual, rate, 1000);
    const facts = {
      region: "west",
      rules,
      mode: scenario.mode ?? "auto",
      traffic,
      probes: null,
      databaseStableMs: now - calmSince,
      primaryDistanceMs: scenario.primaryDistanceMs ?? 0,
    };
    const give = (percent: number) => {
      Object.assign(order, { percent, number: order.number + 1 });
      outcome.orders.push({ t, percent });
    };
    if (order.percent > 0) {
      const shift = { ...order, region: "west", automatic: order };
      shifted.measure({ ...facts, shifts: [shift], traffic: () => traffic, others: () => [] }, now);
      const next = shifted.decide(shift, { ...facts, doProbesPass: true, percentMax: () => 100 }, now);
      if (!next) return;
      order.relapses = next.automatic.relapses;
      give(next.percent);
      return;
    }
    const brakes = { ...noBrakes, isSurge: modules.surge.isSurge(usual, rate), ...scenario.brakes };
    const next = modules.evacuation.decideEvacuation(facts, () => brakes);
    if (next.kind === "hold") outcome.brakes.add(next.brake);
    if (next.kind !== "evacuate") return;
    Object.assign(
      order,
      { cause: next.finding.cause, relapses: 0 },
      modules.evacuation.conditionIn(traffic, "west"),
    );
    give(next.percent);
  };

  const countOf = (rate: number) => Math.floor((rate * tickMs) / 1000 + random.fraction());
  for (let now = 0; now < (warmUpS + scenario.seconds) * 1000; now += tickMs) {
    const t = now / 1000 - warmUpS;
    for (const act of due.get(now) ?? []) act();
    due.delete(now);
    const { crawler } = scenario;
    for (let left = crawler && t >= 0 ? countOf(crawler.rate) : 0; left > 0; left--)
      send(now, t, { route: crawler?.route ?? 0, client: 1000 });
    for (let left = countOf(scenario.rate?.(t) ?? 40); left > 0; left--)
      send(now, t, { route: random.below(4), client: random.below(200) });
    if (now % 1000 === 500) decide(now, t);
  }
  return outcome;
}
