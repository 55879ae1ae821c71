/** Random worlds for traffic failover: regions, services, their users and their faults. */
import { Random } from "../../../src/core/model/primitives/random.ts";

export interface Instance {
  readonly region: number;
  /** Requests a second that it serves, before and during the fault. */
  readonly capacity: number;
  faultyCapacity: number;
  /** During the fault: the share of the requests that fail, on all routes and on the first. */
  fails: number;
  failsOnFirstRoute: number;
  slowdown: number;
  /** During the fault it takes no connections, so every policy avoids it. */
  isDead: boolean;
}

export interface SimulatedService {
  readonly name: string;
  /** Requests a second at the edge of each region. */
  readonly rates: readonly number[];
  /** For each edge, the regions in the order in which it uses them. */
  readonly orders: readonly (readonly number[])[];
  readonly instances: readonly Instance[];
  readonly routes: number;
  readonly clients: number;
  /** Round trips to the primary, which is in region 0, for each request. */
  readonly queries: number;
  /** The share of the requests that always fail, in every region. */
  readonly background: number;
  /** 1: an overloaded instance still serves its capacity. Higher: it serves less and less. */
  readonly collapse: number;
  readonly faults: readonly Fault[];
}

export interface World {
  readonly seed: number;
  /** Regions lie on a line, and the difference of two positions is their round trip. */
  readonly positionsMs: readonly number[];
  /** Requests a second of each service. */
  readonly rate: number;
  readonly services: readonly SimulatedService[];
}

type Inflict = (inRegion: Instance[], all: Instance[], size: number) => void;

function change(instances: readonly Instance[], fields: Partial<Instance>): void {
  for (const instance of instances) Object.assign(instance, fields);
}

const faults = {
  region: (some, _all, size) => change(some, { fails: size }),
  instance: (some, _all, size) => change(some.slice(0, 1), { fails: size }),
  route: (some, _all, size) => change(some, { failsOnFirstRoute: size }),
  release: (_some, all, size) => change(all, { fails: size / 2 }),
  slow: (some) => change(some, { slowdown: 20 }),
  crash: (some, _all, size) => change(some.slice(1, Math.ceil(size * some.length)), { isDead: true }),
  capacity: (some, _all, size) =>
    change(some, { faultyCapacity: (some[0]?.capacity ?? 0) * (0.6 - size / 2) }),
} satisfies Record<string, Inflict>;
type Fault = keyof typeof faults;

export function worldOf(seed: number): World {
  const random = new Random(seed, "traffic world");
  const spanMs = random.pick([0, 20, 140]);
  const positionsMs = Array.from({ length: random.between(2, 3) }, (_, at) =>
    at === 0 ? 0 : spanMs * random.fraction(),
  );
  // Busy worlds cost the most time and differ the least, so one in twenty-five has over 50 requests a second.
  const rate = random.chance(0.04) ? random.skewed(50, 1001) : random.skewed(1, 3000) / 60;
  const names = random.chance(0.15) ? ["shop", "blog"] : ["shop"];
  return {
    seed,
    positionsMs,
    rate,
    services: names.map((name) => serviceOf(name, positionsMs.length, rate, random)),
  };
}

function serviceOf(name: string, count: number, rate: number, random: Random): SimulatedService {
  const regions = Array.from({ length: count }, (_, at) => at);
  const weights = regions.map((at) => (at === 0 || random.chance(0.5) ? 0.2 + random.fraction() : 0));
  const rates = weights.map((weight) => (rate * weight) / weights.reduce((sum, one) => sum + one));
  const followsPrimary = random.chance(0.4);
  const orders = regions.map((own) =>
    followsPrimary ? regions : [own, ...regions.filter((at) => at !== own)],
  );
  const instances = regions.flatMap((region) => {
    const load = rates.reduce((sum, one, edge) => sum + (orders[edge]?.[0] === region ? one : 0), 0);
    // Each region carries its own users. A third have little more, or are small standbys.
    const spare = random.chance(1 / 3) ? 0.1 + 0.7 * random.fraction() : 1 + 2 * random.fraction();
    const length = random.pick([1, 1, 2, 3, 4, 8]);
    const capacity = (load + spare * rate) / length;
    const healthy = {
      region,
      capacity,
      faultyCapacity: capacity,
      fails: 0,
      failsOnFirstRoute: 0,
      slowdown: 1,
      isDead: false,
    };
    return Array.from({ length }, () => ({ ...healthy }));
  });
  const kinds = ["region", "region", ...Object.keys(faults)] as Fault[];
  const chosen = Array.from({ length: random.pick([0, 1, 1, 1, 2]) }, () => random.pick(kinds));
  for (const kind of chosen) {
    const region = random.chance(0.5) ? 0 : random.pick(regions);
    const size = random.chance(0.3) ? 1 : 0.02 + 0.78 * random.fraction();
    faults[kind](
      instances.filter((one) => one.region === region),
      instances,
      size,
    );
  }
  return {
    name,
    rates,
    orders,
    instances,
    routes: random.pick([1, 2, 6, 40]),
    clients: random.pick([1, 20, 1000]),
    queries: random.pick([0, 2, 20]),
    background: random.pick([0, 0, 0.001, 0.01]),
    collapse: random.pick([1, 1, 1.5]),
    faults: chosen,
  };
}

/** The chance that a request fails at an instance with `load` requests a second. `onFirstRoute`: the chance that it is for that route. */
export function failureAt(
  service: SimulatedService,
  instance: Instance,
  load: number,
  onFirstRoute: number,
): number {
  const served = load <= instance.faultyCapacity ? 1 : (instance.faultyCapacity / load) ** service.collapse;
  return (
    1 -
    served * (1 - service.background) * (1 - instance.fails) * (1 - instance.failsOnFirstRoute * onFirstRoute)
  );
}

/** The share of the requests that fail during the fault if each region passes a fixed share on, and balances over its living instances. */
export function failuresWith(service: SimulatedService, shifted: readonly number[]): number {
  const loads = service.rates.map(() => 0);
  for (const [edge, rate] of service.rates.entries()) {
    let rest = 1;
    for (const region of service.orders[edge] ?? []) {
      const taken = Math.min(rest, 1 - (shifted[region] ?? 0));
      loads[region] = (loads[region] ?? 0) + rate * taken;
      rest -= taken;
    }
  }
  let failed = 0;
  for (const [region, load] of loads.entries()) {
    const living = service.instances.filter((one) => one.region === region && !one.isDead);
    const each = load / living.length;
    for (const one of living) failed += each * failureAt(service, one, each, 1 / service.routes);
  }
  return failed / service.rates.reduce((sum, rate) => sum + rate);
}

/** The fewest failures of any fixed split, in steps of 5 %, that leaves one region whole. */
export function failuresAtBest(service: SimulatedService): number {
  let best = failuresWith(service, []);
  const { length } = service.rates;
  for (let whole = 0; whole < length; whole++)
    for (let split = 0; split < 21 ** (length - 1); split++) {
      const shifted = [(split % 21) / 20, Math.floor(split / 21) / 20].toSpliced(whole, 0, 0);
      best = Math.min(best, failuresWith(service, shifted));
      if (best <= service.background + 1e-9) return best;
    }
  return best;
}
