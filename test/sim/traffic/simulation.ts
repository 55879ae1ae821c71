/**
 * Plays a world on virtual time, and compares the failures of its users with doing nothing and with the best fixed split.
 *
 * Each request is drawn, routed and counted by the production code. The score is the expected share of failures under the resulting
 * routing, so that it has no sampling noise. Responses arrive at once, requests are not retried, and a fault lasts until the end.
 */
import { Random } from "../../../src/core/model/primitives/random.ts";
import { type ControlStore, SimulatedAgents } from "./agents.ts";
import { type Scene, SimulatedEdge } from "./edge.ts";
import { failureAt, failuresAtBest, failuresWith, type SimulatedService, type World } from "./world.ts";

export interface ServiceResult {
  /** Shares of failed requests after settling. */
  readonly failed: number;
  readonly doingNothing: number;
  readonly atBest: number;
  readonly isEvacuatedWithoutFault: boolean;
}

/** Each phase lasts for both its seconds and its requests. */
const phases = {
  healthy: { seconds: 20, requests: 1000 },
  settling: { seconds: 240, requests: 2000 },
  scored: { seconds: 300, requests: 2000 },
};
const tickMs = 2000;
/** Agents compare samples after both this time and this many requests; real ones do it each second. */
const compareEvery = { seconds: 6, requests: 20 };

export function simulate(world: World): {
  readonly results: readonly ServiceResult[];
  readonly log: readonly string[];
} {
  const store: ControlStore = { drains: new Map(), moves: [], log: [] };
  const runs = world.services.map((service) => new ServiceRun(world, service, store));
  let now = 0;
  for (const [phase, { seconds, requests }] of Object.entries(phases)) {
    store.log.push(`${now / 1000} s: ${phase}`);
    for (const run of runs) run.beginPhase(phase !== "healthy");
    for (const end = now + 1000 * Math.max(seconds, requests / world.rate); now < end;) {
      let next = end;
      for (const run of runs) next = Math.min(next, run.tick(now));
      now += tickMs * Math.max(1, Math.floor((next - now) / tickMs));
    }
  }
  return { results: runs.map((run) => run.result()), log: store.log };
}

export function isWorseThanNothing({ failed, doingNothing }: ServiceResult): boolean {
  return doingNothing + 0.01 < failed;
}

export function isNearBest({ failed, atBest }: ServiceResult): boolean {
  return failed <= atBest + 0.02;
}

class ServiceRun {
  readonly #scene: Scene;
  readonly #edges: readonly SimulatedEdge[];
  readonly #agents: SimulatedAgents;
  /** When each edge gets its next request. */
  readonly #nextAt: number[];
  #score = { requests: 0, failures: 0 };
  #uncompared = { since: 0, requests: 0 };
  #requestAt = 0;
  #soonest = 0;
  #expected = 0;
  #isEvacuatedEarly = false;

  constructor(world: World, service: SimulatedService, store: ControlStore) {
    this.#scene = {
      world,
      service,
      random: new Random(world.seed, service.name),
      percents: service.rates.map(() => 0),
      loads: new Float64Array(service.instances.length),
      isFaulty: false,
      isRerouted: true,
      divertedFailures: 0,
    };
    this.#edges = service.rates.flatMap((rate, region) =>
      0 < rate ? [new SimulatedEdge(this.#scene, region)] : [],
    );
    this.#nextAt = this.#edges.map(() => 0);
    this.#agents = new SimulatedAgents(this.#scene, this.#edges, store);
  }

  beginPhase(isFaulty: boolean): void {
    this.#isEvacuatedEarly ||= !this.#scene.isFaulty && 0 < this.#agents.orders;
    this.#scene.isFaulty = isFaulty;
    this.#scene.divertedFailures = 0;
    this.#score = { requests: 0, failures: 0 };
    for (const edge of this.#edges) edge.rearrange();
  }

  /** Returns when it next has something to do. */
  tick(now: number): number {
    const end = now + tickMs;
    const hasFailed = this.#soonest < end && this.#sendUntil(end);
    const { since, requests } = this.#uncompared;
    const isDue =
      since + 1000 * compareEvery.seconds <= end && compareEvery.requests * (hasFailed ? 1 : 2) <= requests;
    if (isDue) this.#uncompared = { since: end, requests: 0 };
    this.#agents.look(end, isDue);
    // Edges keep their totals for 10 s, so later rounds would find nothing new.
    return this.#agents.isShifting && now < this.#requestAt + 12_000 ? end : this.#soonest;
  }

  #sendUntil(end: number): boolean {
    if (this.#scene.isRerouted) this.#expected = this.#updateLoads();
    this.#scene.isRerouted = false;
    this.#soonest = Number.POSITIVE_INFINITY;
    let hasFailed = false;
    this.#requestAt = end;
    for (let index = 0; index < this.#edges.length; index++) {
      const edge = this.#edges[index] as SimulatedEdge;
      let at = this.#nextAt[index] as number;
      for (; at < end; at += (-1000 * Math.log(1 - this.#scene.random.fraction())) / edge.rate) {
        if (edge.send(at)) hasFailed = true;
        this.#score.requests++;
        this.#score.failures += this.#expected;
        this.#uncompared.requests++;
      }
      this.#nextAt[index] = at;
      this.#soonest = Math.min(this.#soonest, at);
    }
    return hasFailed;
  }

  /** Returns the share of the requests that would fail where the balancers send them. */
  #updateLoads(): number {
    const { service, loads, world } = this.#scene;
    return service.instances.reduce((sum, instance, who) => {
      let load = 0;
      let balanced = 0;
      for (const edge of this.#edges) {
        load += edge.loadOn(who);
        balanced += edge.rate * (edge.shares[who] ?? 0);
      }
      loads[who] = load;
      return sum + (balanced / world.rate) * failureAt(service, instance, load, 1 / service.routes);
    }, 0);
  }

  result(): ServiceResult {
    const { service, divertedFailures } = this.#scene;
    return {
      failed: (this.#score.failures + divertedFailures) / this.#score.requests,
      doingNothing: failuresWith(service, []),
      atBest: failuresAtBest(service),
      isEvacuatedWithoutFault:
        this.#isEvacuatedEarly || (service.faults.length === 0 && 0 < this.#agents.orders),
    };
  }
}
