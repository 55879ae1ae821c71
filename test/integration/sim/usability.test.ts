/** Lasting partial faults in a simulated world with the default limits: what moves the primary, and what operators see. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { viewStatus } from "../../../src/agent/status/view.ts";
import { defaultStoragePolicy } from "../../../src/core/model/database/storage.ts";
import { type LeaseRecord, recordKeys } from "../../../src/core/model/record.ts";
import { nothingAblated } from "../../../src/sim/ablation.ts";
import { type Fault, type FaultKind, fault, forever } from "../../../src/sim/fault.ts";
import { FaultInjector } from "../../../src/sim/fault-injector.ts";
import { seconds } from "../../../src/sim/kernel.ts";
import { livenessPlan } from "../../../src/sim/liveness/plans.ts";
import { run } from "../../../src/sim/run.ts";
import { plainShape, type Shape, storeName } from "../../../src/sim/shapes.ts";
import { World } from "../../../src/sim/world.ts";

const witness = { members: 2, witnesses: 1, hasWalCopy: true };
const asynchronous = { replication: "asynchronous", rpoMs: 2000, strict: true } as const;
const inRegion = (kind: FaultKind, a = 0, from = 12, lasts = forever) => [
  fault(kind, seconds(from), { a, lasts }),
];
const onLinks = (kind: FaultKind, a = 0, from = 12, lasts = forever) =>
  [0, 1, 2].filter((b) => b !== a).map((b) => fault(kind, seconds(from), { a, b, lasts }));
const repeated = (faultsAt: (second: number) => Fault[]) => [12, 18, 24].flatMap(faultsAt);
const flapping = (a = 0) => repeated((from) => onLinks("gate-blocked", a, from, seconds(2.5)));

function start(faults: readonly Fault[], shape: Partial<Shape> = {}) {
  const world = new World({
    seed: 1,
    shape: { ...plainShape, storage: defaultStoragePolicy, probesPorts: true, edges: 3, ...shape },
    store: "etcd",
    clients: 3,
    thinkMs: 200,
    ablation: nothingAblated,
    tellStory: false,
    drift: 0,
  });
  const injector = new FaultInjector(world);
  injector.plan(faults);
  return {
    world,
    injector,
    leaseAt(second: number) {
      world.kernel.run(seconds(second));
      assert.equal(world.kernel.violation, null);
      return world.store.records.get(recordKeys.lease(storeName))?.record as LeaseRecord;
    },
    /** Why an unusable primary stays, in the status of another region. */
    blocker() {
      const { agent, host } = world.site("east");
      const { members, asks } = viewStatus(agent.state!, host.monotonicMs()).dataStores[0]!;
      const found = members.flatMap(({ remarks = [] }) => remarks).find(({ key }) => key === "unusable");
      return found && [found.code, found.urgency, asks?.kind];
    },
  };
}

const moves: readonly (readonly [string, Fault[], number, Partial<Shape>?])[] = [
  ["a hung gate", inRegion("pause-gate"), 20],
  ["a blocked gate", onLinks("gate-blocked"), 20],
  ["a blocked gate beside a witness", onLinks("gate-blocked"), 20, witness],
  ["blocked replication", onLinks("replication-blocked"), 22],
  ["blocked replication beside a witness", onLinks("replication-blocked"), 22, witness],
  ["blocked replication with a short lease", onLinks("replication-blocked"), 22, { profile: "fast" }],
  [
    "a blocked gate whose standby needs the WAL copy",
    [...onLinks("replication-blocked", 0, 10).slice(0, 1), ...onLinks("gate-blocked")],
    24,
    witness,
  ],
  [
    "a gate that is blocked for two of five regions, beside a lost one",
    [...onLinks("gate-blocked"), ...inRegion("kill-region", 4)],
    28,
    { members: 5 },
  ],
  ["a flapping gate port", flapping(), 23],
  ["a dead gate with asynchronous replication", inRegion("kill-gate"), 20, asynchronous],
  ["a blocked gate with asynchronous replication", onLinks("gate-blocked"), 22, asynchronous],
];
for (const [name, faults, by, shape] of moves)
  test(`${name} moves the primary`, () => {
    const { world, leaseAt } = start(faults, shape);
    const { epoch, holder, durable } = leaseAt(by);
    assert.deepEqual([epoch, holder === "pg-west"], [2, false]);
    assert.equal(durable.acknowledgements, shape === asynchronous ? 0 : 1);
    assert.ok(seconds(by - 1) < world.clients[1]!.committedAt);
  });

for (const kind of ["cut", "replication-blocked"] as const)
  test(`an asynchronous primary that loses its only remote standby (${kind}) switches over to another zone`, () => {
    const shape = { ...asynchronous, members: 3, witnesses: 1, edges: 4, layout: ["ab", "a", "a"] };
    const { world, leaseAt } = start([fault(kind, seconds(12), { a: 0, b: 2, lasts: forever })], shape);
    for (const second of [23, 60]) {
      const { epoch, holder } = leaseAt(second);
      assert.deepEqual([epoch, holder], [2, "pg-west-2"]);
      assert.ok(seconds(second - 1) < world.clients[1]!.committedAt);
    }
  });

for (const [cutAt, epoch, outcome] of [
  [60, 3, "switches over again, despite the hold-down for storage"],
  [30, 2, "stays, because the first switchover did not help"],
] as const)
  test(`an asynchronous primary whose gate is blocked ${cutAt - 12} s after that of its predecessor ${outcome}`, () => {
    const faults = [
      ...onLinks("gate-blocked", 0, 12, seconds(14)),
      ...onLinks("gate-blocked", 1, cutAt, forever),
    ];
    const { leaseAt } = start(faults, asynchronous);
    assert.equal(leaseAt(cutAt).holder, "pg-central");
    for (const later of [12, 50]) assert.equal(leaseAt(cutAt + later).epoch, epoch);
  });

const slowDisks = [0, 1, 2].map((a) => fault("storage-slow", seconds(1), { a, size: 300, lasts: forever }));
const firstMove = onLinks("gate-blocked", 0, 12, seconds(14));
const rareFlaps = [30, 50, 70].flatMap((from) => onLinks("gate-blocked", 1, from, seconds(3)));
for (const [name, faults, epoch] of [
  [
    "slow storage everywhere does not prevent a switchover from a blocked gate",
    [...slowDisks, ...onLinks("gate-blocked", 0, 85)],
    2,
  ],
  [
    "a switchover from a blocked gate does not prevent a failover from stalled storage",
    [...firstMove, ...inRegion("storage-stalled", 1, 80)],
    3,
  ],
  ["rare flaps that follow the primary cause no second switchover", [...firstMove, ...rareFlaps], 2],
] as const)
  test(name, () => assert.equal(start(faults, asynchronous).leaseAt(100).epoch, epoch));

const everywhere = (faultsIn: (region: number) => Fault[]) => [0, 1, 2].flatMap(faultsIn);
const stays: readonly (readonly [string, Fault[], string?])[] = [
  ["one interruption of 4 s", onLinks("gate-blocked", 0, 12, seconds(4))],
  ["a restart of the gate", inRegion("kill-gate", 0, 12, seconds(3))],
  ["an overloaded gate", repeated((from) => inRegion("pause-gate", 0, from, seconds(3)))],
  [
    "a gate that gets no CPU time",
    [...inRegion("pause-gate"), fault("cpu-starved", seconds(12), { size: 1, lasts: forever })],
  ],
  ["a starved host", repeated((from) => inRegion("pause-region", 0, from, seconds(2.5)))],
  ["a gate that was never open", onLinks("gate-blocked", 0, 0)],
  ["a gate that one region cannot reach", onLinks("gate-blocked").slice(1)],
  ["a standby's hung gate", inRegion("pause-gate", 1)],
  ["a firewall rule for all gates", everywhere((a) => onLinks("gate-blocked", a)), "no-better-target"],
  [
    "the staggered removal of a firewall rule for all gates",
    everywhere((a) => onLinks("gate-blocked", a, 12, seconds(8 - a / 2))),
  ],
  ["a hang of all gates", everywhere((a) => inRegion("pause-gate", a)), "no-better-target"],
  ["flapping everywhere", everywhere(flapping), "no-better-target"],
  ["a firewall rule for all replication", everywhere((a) => onLinks("replication-blocked", a))],
];
for (const [name, faults, code] of stays)
  test(`${name} does not move the primary`, () => {
    const { leaseAt, blocker } = start(faults);
    assert.equal(leaseAt(30).epoch, 1);
    assert.deepEqual(blocker(), code && [code, "page", undefined]);
  });

const approvals: readonly (readonly [string, Fault[], number, Partial<Shape>?])[] = [
  ["mode", onLinks("gate-blocked"), 1, { mode: "approve" }],
  ["off", flapping(), 1, { storage: { ...defaultStoragePolicy, onSlow: false } }],
  ["would-lose-writes", onLinks("replication-blocked"), 1, asynchronous],
  ["did-not-help", [...inRegion("pause-gate", 0, 12, seconds(8)), ...inRegion("pause-gate", -1, 21)], 2],
];
for (const [code, faults, epoch, shape] of approvals)
  test(`a primary that stays because of "${code}" pages, and moves after an approval`, () => {
    const { leaseAt, blocker, injector } = start(faults, shape);
    const before = leaseAt(32);
    assert.deepEqual([before.epoch, blocker()], [epoch, [code, "page", "approval"]]);
    injector.ask("approve", null);
    const after = leaseAt(36);
    assert.deepEqual([after.epoch, after.holder === before.holder], [epoch + 1, false]);
  });

test("a failover that resolved a hung gate does not prevent another one later", () => {
  const { leaseAt } = start([
    ...inRegion("pause-gate", 0, 12, seconds(8)),
    ...inRegion("pause-gate", -1, 50),
  ]);
  assert.equal(leaseAt(58).epoch, 3);
});

test("a failover passes over a member whose gate is blocked", () => {
  for (const loss of [
    inRegion("kill-postgres", 0, 25),
    inRegion("kill-region", 0, 25),
    onLinks("gate-blocked"),
  ])
    assert.equal(start([...onLinks("gate-blocked", 1), ...loss]).leaseAt(35).holder, "pg-east");
});

test("a failover leaves a region whose zones are all blocked", () => {
  const faults = [0, 1].flatMap((a) =>
    [2, 3].map((b) => fault("gate-blocked", seconds(12), { a, b, lasts: forever })),
  );
  assert.match(start(faults, { layout: ["ab", "a", "a"], members: 4 }).leaseAt(22).holder, /central|east/);
});

test("neither a switchover nor a failback goes to a blocked gate, also after agents restart", () => {
  const restarts = [1, 2].flatMap((a) => inRegion("crash-agent", a, 25, seconds(1)));
  const faults = [...onLinks("gate-blocked"), ...restarts, fault("switchover", seconds(40))];
  assert.equal(start(faults, { failsBack: true }).leaseAt(45).epoch, 2);
});

test("the simulator reports LIVE-1 for a hung or blocked gate if agents do not probe gates", () => {
  const plan = livenessPlan(1);
  const world = { ...plan.world, clients: 3, shape: { ...plainShape, edges: 3 } };
  for (const faults of [inRegion("pause-gate"), onLinks("gate-blocked")])
    assert.equal(run({ ...plan, world, faults, minority: [0] }).violation?.invariant, "LIVE-1");
});

test("etcd's leader is moved out of a slow region, so that the other regions keep serving", () => {
  const plan = livenessPlan(1);
  const world = { ...plan.world, clients: 3, shape: { ...plainShape, edges: 3, probesPorts: true } };
  const { siteList, store } = new World(world);
  const leader = siteList.findIndex(({ region }) => region === store.leader);
  const faults = onLinks("delay", leader).map((one) => ({ ...one, size: 1200 }));
  const { violation, sometimes } = run({ ...plan, world, faults, minority: [leader] });
  assert.deepEqual([violation, sometimes.get("a slow leader of the store was replaced")], [null, 1]);
});

test("commits stop waiting for an only standby whose links flap, unless the data store is strict", () => {
  const faults = repeated((from) => inRegion("isolate", 1, from, seconds(3)));
  for (const strict of [false, true])
    assert.equal(
      start(faults, { members: 2, witnesses: 1, strict }).leaseAt(30).durable.acknowledgements,
      Number(strict),
    );
});

test("in mode approve, a primary with a full disk keeps running until an operator approves its failover", () => {
  const { world, leaseAt, injector } = start(inRegion("disk-full"), { mode: "approve" });
  assert.deepEqual([leaseAt(40).phase, world.site("west").postgres?.isPrimary], ["committed", true]);
  const { agent, host } = world.site("east");
  assert.equal(viewStatus(agent.state!, host.monotonicMs()).dataStores[0]?.asks?.kind, "approval");
  injector.ask("approve", null);
  assert.deepEqual([leaseAt(44).epoch, seconds(43) < world.clients[1]!.committedAt], [2, true]);
});

test("a switchover to a standby whose replication has just been blocked is cancelled, and pauses no write", () => {
  const blocked = fault("replication-blocked", seconds(12), { a: 0, b: 1, lasts: forever });
  const { world, leaseAt } = start([blocked, fault("switchover", seconds(12), { a: 1 })]);
  for (let second = 13; second <= 20; second++) {
    const { epoch, handover } = leaseAt(second);
    assert.deepEqual([epoch, handover, seconds(second - 1) < world.oracle.lastAckAt], [1, null, true]);
  }
  assert.partialDeepStrictEqual(world.store.records.get(recordKeys.request("switchover-1"))?.record, {
    status: "failed",
  });
});

test("the simulator reports USABLE-1 if the primary moves without a fault of its gate or links", () => {
  for (const shape of [{}, asynchronous]) {
    const { world } = start(onLinks("gate-blocked"), shape);
    world.kernel.run(seconds(13));
    world.injected.length = 0;
    world.kernel.run(seconds(25));
    assert.equal(world.kernel.violation?.invariant, "USABLE-1");
  }
});
