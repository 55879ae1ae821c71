/** Worlds at real distances whose primary's host stalls, for `bench/stalling-hosts/main.ts` and the tests of the fitted lease. */
import assert from "node:assert/strict";
import { Random } from "../../src/core/model/primitives/random.ts";
import { type LeaseRecord, recordKeys, shortDeadlineOf } from "../../src/core/model/record.ts";
import { nothingAblated } from "../../src/sim/ablation.ts";
import { Agent, type Release } from "../../src/sim/agent.ts";
import { type Fault, type FaultKind, fault } from "../../src/sim/fault.ts";
import { FaultInjector } from "../../src/sim/fault-injector.ts";
import { millis, seconds } from "../../src/sim/kernel.ts";
import { plainShape, storeName } from "../../src/sim/shapes.ts";
import { World } from "../../src/sim/world.ts";

export type FaultsOf = (random: Random) => readonly Fault[];

/** By then, the agents have started and the lease has its shortest length. */
const settledAt = seconds(30);

/** Stalls of the primary's host, 3 to 8 s apart. */
export function series(
  kind: FaultKind,
  random: Random,
  lengthsMs: readonly number[],
  from = settledAt,
): Fault[] {
  let at = from;
  return lengthsMs.map((ms) => {
    const stall = fault(kind, at + millis(random.between(3000, 8000)), { a: -1, lasts: millis(ms) });
    at = stall.at + stall.lasts;
    return stall;
  });
}

/** Each stall is 1.5 to 6 times as long as the one before, up to 3 s. */
function growing(random: Random): number[] {
  const factor = 1.5 + 4.5 * random.fraction();
  const lengths: number[] = [];
  for (let ms = 1500 + 1500 * random.fraction(); 50 < ms; ms /= factor) lengths.unshift(ms);
  return lengths;
}

/** Pareto's distribution: half of the stalls exceed 200 ms, and one in twenty 2 s. */
const heavyTailed = (random: Random) =>
  Array.from({ length: 8 }, () => Math.min(3000, 100 / (1 - random.fraction())));
const sudden = (random: Random) => [random.between(500, 3000)];

export const election = fault("store-leader", settledAt, { lasts: seconds(5) });

/** One stall of all the host's processes, while its kernel responds. */
const processStall =
  (ms: number): FaultsOf =>
  (random) =>
    series("pause-region", random, [ms]).map((stall) => ({ ...stall, size: 1 }));
const silence =
  (kind: "pause-region" | "isolate", ms: number): FaultsOf =>
  (random) =>
    series(kind, random, [ms]);

/** No failover may follow a stall of processes for up to 3 s, a silence of up to 1 s, or an election of etcd. */
function isHarmless({ kind, size, lasts }: Fault): boolean {
  const areOnlyProcesses = kind === "pause-agent" || (kind === "pause-region" && size === 1);
  return kind === "store-leader" || lasts <= seconds(areOnlyProcesses ? 3 : 1);
}

/** None of these may cause a failover. */
export const harmlessStalls: Readonly<Record<string, FaultsOf>> = {
  "processes, 1.5 s": processStall(1500),
  "processes, 3 s": processStall(3000),
  "host, 1 s": silence("pause-region", 1000),
  "network, 1 s": silence("isolate", 1000),
};

/** The shortest silence that causes a failover is among these. */
export const borderlineStalls: Readonly<Record<string, FaultsOf>> = {
  "host, 1.1 s": silence("pause-region", 1100),
  "host, 1.2 s": silence("pause-region", 1200),
  "host, 1.3 s": silence("pause-region", 1300),
  "network, 1.1 s": silence("isolate", 1100),
  "network, 1.2 s": silence("isolate", 1200),
  "network, 1.3 s": silence("isolate", 1300),
};

export const randomStalls: Readonly<Record<string, FaultsOf>> = {
  "agent, growing stalls": (random) => series("pause-agent", random, growing(random)),
  "agent, random stalls": (random) => series("pause-agent", random, heavyTailed(random)),
  "host, growing stalls": (random) => series("pause-region", random, growing(random)),
  "host, random stalls": (random) => series("pause-region", random, heavyTailed(random)),
  "host, one sudden stall": (random) => series("pause-region", random, sudden(random)),
  "network, growing stalls": (random) => series("isolate", random, growing(random)),
  "network, random stalls": (random) => series("isolate", random, heavyTailed(random)),
  "election, then one sudden stall": (random) => [
    election,
    ...series("pause-region", random, sudden(random), election.at + seconds(15)),
  ],
};

interface Options {
  /** By default, agents run this version. */
  readonly release?: Release | undefined;
  /** Whether the agents start without measured delays. */
  readonly isNew?: boolean;
  readonly oneWayMs?: number;
  /** How long the world runs after the last fault. */
  readonly afterSeconds?: number;
  /** Defaults to true. */
  readonly hasShortDeadline?: boolean;
}

export function runStalls(seed: number, faultsOf: FaultsOf, options: Options = {}) {
  const { release, oneWayMs = 35, afterSeconds = 8, hasShortDeadline = true, isNew = false } = options;
  const world = new World({
    seed,
    shape: { ...plainShape, profile: "fitted", hasShortDeadline },
    store: "etcd",
    oneWayMs,
    clients: 1,
    thinkMs: 500,
    ablation: nothingAblated,
    tellStory: false,
    drift: 0,
    createAgent: (options) => new Agent({ ...options, isNew, releaseIn: () => release }),
  });
  world.store.changeLeader("central");
  const faults = faultsOf(new Random(seed, "stalls"));
  new FaultInjector(world).plan(faults);
  world.kernel.run(Math.max(settledAt, ...faults.map(({ at, lasts }) => at + lasts)) + seconds(afterSeconds));
  assert.equal(world.kernel.violation, null);
  const lease = world.store.records.get(recordKeys.lease(storeName))?.record as LeaseRecord;
  return {
    hasFailedOver: lease.epoch > 1,
    areAllHarmless: faults.every(isHarmless),
    leaseMs: lease.leaseMs,
    shortDeadlineMs: shortDeadlineOf(lease),
  };
}
