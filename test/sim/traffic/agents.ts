/** The agents of one simulated service: the production decisions, with a control store that never fails. */
import { type DrainRecord, isActiveDrain } from "../../../src/core/model/traffic/drain.ts";
import {
  type AutomaticDrain,
  rulesOf,
  type ServiceTraffic,
} from "../../../src/core/model/traffic/traffic-failover.ts";
import {
  conditionIn,
  decideEvacuation,
  type RegionFacts,
} from "../../../src/core/traffic/failover/evacuation.ts";
import { type History, limitFactsFromHistory } from "../../../src/core/traffic/failover/history.ts";
import type { TrafficSampler } from "../../../src/core/traffic/failover/sampler.ts";
import { ServiceShifts, type Shift } from "../../../src/core/traffic/failover/service-shifts.ts";
import { regionNames, type Scene, type SimulatedEdge } from "./edge.ts";

/** Shared by all services of a world. */
export interface ControlStore {
  readonly drains: Map<string, DrainRecord>;
  readonly moves: History["moves"][number][];
  readonly log: string[];
}

const rules = rulesOf({});
const databaseStableMs = Number.POSITIVE_INFINITY;
const percentMax = () => 100;

export class SimulatedAgents {
  readonly #scene: Scene;
  readonly #edges: readonly SimulatedEdge[];
  readonly #store: ControlStore;
  readonly #states: readonly ServiceShifts[];
  #shifts: readonly Shift[] = [];
  orders = 0;

  constructor(scene: Scene, edges: readonly SimulatedEdge[], store: ControlStore) {
    this.#scene = scene;
    this.#edges = edges;
    this.#store = store;
    this.#states = edges.map(() => new ServiceShifts(scene.service.name));
  }

  get isShifting(): boolean {
    return 0 < this.#shifts.length;
  }

  /** One round of every agent. Comparing samples takes most of the time, so only some rounds do. */
  look(now: number, readsSamples: boolean): void {
    if (!readsSamples && this.#shifts.length === 0) return;
    const { service } = this.#scene;
    for (const [at, edge] of this.#edges.entries()) {
      const state = this.#states[at] as ServiceShifts;
      const others = () => this.#states.flatMap((one) => (one === state ? [] : (one.results ?? [])));
      const totals = () => edge.sampler.totals(service.name, now);
      state.measure({ shifts: this.#shifts, traffic: totals, databaseStableMs, others }, now);
      if (readsSamples)
        this.#decide(
          regionNames[edge.region] as string,
          state,
          new LazyReport(edge.sampler, service.name, now),
          now,
        );
    }
  }

  #decide(owner: string, state: ServiceShifts, traffic: ServiceTraffic | null, now: number): void {
    const { world, service } = this.#scene;
    for (const [at, positionMs] of world.positionsMs.entries()) {
      const region = regionNames[at] as string;
      const primaryDistanceMs = service.queries === 0 ? 0 : positionMs;
      const facts = {
        region,
        rules,
        mode: "auto",
        traffic,
        probes: null,
        databaseStableMs,
        primaryDistanceMs,
        firstRegion: regionNames[service.orders[regionNames.indexOf(owner)]?.[0] ?? at],
        doProbesPass: true,
        percentMax,
      } as const;
      const shift = this.#shifts.find((one) => one.region === region);
      if (!shift) this.#considerLeaving(owner, facts, now);
      const next = shift?.automatic.owner === owner && state.decide(shift, facts, now);
      if (next) this.#write(region, next, now);
    }
  }

  #considerLeaving(owner: string, facts: RegionFacts, now: number): void {
    const { region, traffic } = facts;
    const { drains, moves } = this.#store;
    const service = this.#scene.service.name;
    const decision = decideEvacuation(facts, () => ({
      isSurge: false,
      isNeeded: false,
      shortage: "",
      percentMax: 100,
      ...limitFactsFromHistory({
        service,
        region,
        serving: regionNames.filter((_, at) => (this.#scene.percents[at] ?? 100) < 100),
        holdDownMs: rules.holdDownMs,
        drains: [...drains.values()],
        moves,
        isLastMoveNew: false,
        wall: now,
      }),
    }));
    if (decision.kind !== "evacuate") return;
    const { finding, percent, relapses } = decision;
    moves.push({ service, region, at: now });
    const automatic = { owner, cause: finding.cause, relapses, ...conditionIn(traffic, region) };
    this.#write(region, { percent, why: finding.evidence, automatic }, now);
  }

  #write(
    region: string,
    next: { percent: number; why: string; automatic: AutomaticDrain },
    now: number,
  ): void {
    const service = this.#scene.service.name;
    const { drains, log } = this.#store;
    const name = `${region}/${service}`;
    const order = {
      ...next,
      number: (drains.get(name)?.order.number ?? 0) + 1,
      by: "",
      at: now,
      forMs: 0,
      ended: null,
    };
    drains.set(name, { schema: 1, region, service, order, before: [] });
    log.push(`${now / 1000} s: ${name} ${next.percent} %: ${next.why}`);
    this.orders++;
    const others = this.#shifts.filter((one) => one.region !== region);
    this.#shifts = isActiveDrain(order) ? [...others, { region, ...order }] : others;
    this.#scene.percents[regionNames.indexOf(region)] = next.percent;
    for (const edge of this.#edges) edge.rearrange();
  }
}

/** A report whose samples are copied only if a decision reads them. */
class LazyReport implements ServiceTraffic {
  declare readonly service: string;
  declare readonly clients: ServiceTraffic["clients"];
  declare readonly succeededMsAgo: number | null;
  declare readonly regions: ServiceTraffic["regions"];
  declare readonly slowed: ServiceTraffic["slowed"];
  readonly #read: () => ServiceTraffic | null;
  #samples: ServiceTraffic["samples"] | undefined;

  constructor(sampler: TrafficSampler, service: string, now: number) {
    const { samples: _none, ...totals } = sampler.totals(service, now);
    Object.assign(this, totals);
    this.#read = () => sampler.report(service, now);
  }

  get samples(): ServiceTraffic["samples"] {
    this.#samples ??= this.#read()?.samples ?? [];
    return this.#samples;
  }
}
