/** The archive controller's record and status, with a fake member that reports only its positions. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import { wasSeenAlive } from "../../../src/agent/status/served-by.ts";
import type { ArchiveRecord, WalShipResult } from "../../../src/core/model/archive.ts";
import { HoldfastError } from "../../../src/core/model/error-code.ts";
import { ownVersionInfo } from "../../../src/core/model/formats.ts";
import { startArchiving } from "../../../src/features/archive/controller.ts";
import type { BackUpOrder, RestoreTestOrder } from "../../../src/ports/archive-tasks.ts";
import type { ShipRequest } from "../../../src/ports/member-wal.ts";
import type { Ports } from "../../../src/runtime/runtime.ts";
import { timedRuntime } from "../../runtime/runtimes.ts";

const key = "archive/orders-db/far";
const startedAt = 1_000_000;

/** An agent of `west` beside a standby at `position`, whose primary in `east` is at 900. */
function agentAt(
  position: number,
  meanwhile: () => void = () => undefined,
  more: { readonly runArchiveTask?: (order: never) => Promise<unknown>; readonly clock?: object } = {},
  loss: string | (() => string) = "a segment is gone",
  places = ["far"],
) {
  const records = new Map<string, { value: string; revision: number }>();
  const kept: (number | null)[] = [];
  const members = ["east", "west"].map((region) => ({ name: `pg-${region}`, region }));
  const to = { kind: "s3", endpoint: "https://s3.example", bucket: "acme", prefix: "shop" };
  const dataStore = {
    name: "orders-db",
    members,
    archive: { places: places.map((name) => ({ name, to })), backupHour: 2, proveEveryMs: 1e9 },
  };
  const regions = members.map(({ region: name }) => ({ name, agent: {} }));
  const inspection = { state: "standby", streaming: true, epoch: 1, timeline: 1, position, sealedBasis: 0 };
  const leader = { ...inspection, state: "primary", position: 900 };
  const record = { reads: ownVersionInfo.reads, members: { "pg-east": leader, "pg-west": inspection } };
  const primary = { member: "pg-east", incarnation: "i", epoch: 1 };
  const lease = { record: { phase: "committed", epoch: 1, holder: "pg-east", primary } };
  const state = {
    topology: { name: "lab", regions, dataStores: [dataStore] },
    dataStores: { "orders-db": { lease, local: { inspection, inspectionStartedAt: startedAt } } },
    agents: { east: { record, seenAt: startedAt }, west: { record, seenAt: startedAt } },
  };
  const wal = {
    uploadWal: async ({ end, upTo }: ShipRequest): Promise<WalShipResult> => {
      meanwhile();
      const begins = upTo ? null : 0;
      return { upTo: { timeline: "7-00000001-i", position: end }, isComplete: true, gap: null, begins };
    },
    retainWalFrom: async (from: number | null) => kept.push(from),
    commitMarker: async () => "1",
  };
  const store = {
    async compareAndSwap(name: string, expected: number, value: string) {
      const current = records.get(name);
      if ((current?.revision ?? 0) !== expected)
        return { kind: "conflict", current: current ? { key: name, ...current } : null };
      records.set(name, { value, revision: expected + 1 });
      return { kind: "succeeded", revision: expected + 1 };
    },
  };
  const parts = {
    store,
    clock: { ...systemClock, now: () => startedAt, wall: () => 5_000_000 },
    log: () => undefined,
    members: new Map([["pg-west", { database: { wal } }]]),
    openDestination: () => ({ title: "bucket" }),
    ...more,
    runArchiveTask:
      more.runArchiveTask &&
      (async (order: { kind: string }) =>
        order.kind === "find-loss"
          ? { loss: typeof loss === "string" ? loss : loss() }
          : more.runArchiveTask?.(order as never)),
  };
  const ending = new AbortController();
  const runtime = timedRuntime(parts as unknown as Ports, ending.signal);
  const clocks = { counted: () => runtime.clock.wall(), areUnanimous: () => true };
  const options = { region: "west", clocks, parts, state: () => state, isAgentAlive: wasSeenAlive };
  const archiving = startArchiving(runtime, options as unknown as Parameters<typeof startArchiving>[1]);
  return {
    archiving: { ...archiving, hear: runtime.hear },
    records,
    wal,
    reports: { east: leader, west: inspection },
    seeAllAt(at: number): void {
      state.dataStores["orders-db"].local.inspectionStartedAt = at;
      for (const agent of Object.values(state.agents)) agent.seenAt = at;
    },
    async end(): Promise<ArchiveRecord> {
      await pause(50);
      ending.abort();
      await runtime.ended;
      return JSON.parse(records.get(key)?.value ?? "null") as ArchiveRecord;
    },
  };
}

test("an archive is complete up to the primary's reported position, once the standby has reached it", async () => {
  const whole = await agentAt(900).end();
  assert.deepEqual([whole.by, whole.upTo?.position], ["west", 900]);
  assert.ok(whole.completeAt !== null && whole.completeAt < 5_000_000);
  const behind = await agentAt(100).end();
  assert.deepEqual([behind.upTo?.position, behind.completeAt], [100, null]);
});

test("a superseded agent does not overwrite the newer record", async () => {
  const other = { schema: 1, by: "east", beat: 9, upTo: null, completeAt: null, problem: "" };
  const agent: ReturnType<typeof agentAt> = agentAt(900, () => {
    const next = { value: JSON.stringify(other), revision: 50 };
    agent.records.set(key, next);
    agent.archiving.hear({ key, ...next });
  });
  assert.deepEqual(await agent.end(), other);
});

test("a destination whose address changes starts a new archive", async (t) => {
  const backup = { name: "20260101T000000Z", takenAt: 1, endedAt: 2, bytes: 3, end: 4 };
  const backupsAfter = async (of: string) => {
    t.mock.timers.enable({ apis: ["setTimeout"] });
    const agent = agentAt(900);
    await new Promise(setImmediate);
    const known = { schema: 1, by: "west", beat: 9, upTo: null, completeAt: 2, problem: "", of };
    const stored = {
      value: JSON.stringify({ ...known, backups: { first: backup, last: backup } }),
      revision: 5,
    };
    agent.records.set(key, stored);
    agent.archiving.hear({ key, ...stored });
    // A round may be delayed by some milliseconds, to share a timer with others.
    t.mock.timers.tick(5100);
    t.mock.timers.reset();
    const record = await agent.end();
    assert.deepEqual([record.of, record.upTo?.position], ["https://s3.example/acme/shop", 900]);
    return record.backups?.last.name;
  };
  assert.equal(await backupsAfter("https://s3.example/acme/shop"), backup.name);
  assert.equal(await backupsAfter("https://s3.example/former/shop"), undefined);
});

test("a destination that has lost required files is not restorable, and gets a base backup", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const backup = { name: "20260101T000000Z", takenAt: 8e7, endedAt: 8e7, bytes: 3, end: 4 };
  const backups = { first: backup, last: backup };
  const orders: BackUpOrder[] = [];
  const runArchiveTask = async (order: BackUpOrder) => orders.push(order) && { backups };
  const clock = { ...systemClock, now: () => startedAt, wall: () => 9e7 };
  const agent = agentAt(900, undefined, { runArchiveTask, clock });
  for (let round = 0; round < 4; round++) {
    await new Promise(setImmediate);
    t.mock.timers.tick(5000);
  }
  t.mock.timers.reset();
  await agent.end();
  assert.equal(agent.archiving.view()[0]?.from, null);
  assert.deepEqual([orders.at(-1)?.dueAfter, orders.at(-1)?.walFrom], [9e7, 900]);
});

test("an interrupted task is retried soon, and only a second failure is shown", async (t) => {
  const shownAfter = async (failures: number) => {
    t.mock.timers.enable({ apis: ["setTimeout"] });
    const backup = { name: "20260101T000000Z", takenAt: 9e7, endedAt: 9e7, bytes: 3, end: 4 };
    let [now, tries] = [startedAt, 0];
    const runArchiveTask = async () => {
      if (++tries <= failures) throw new Error("the server is shutting down");
      return { backups: { first: backup, last: backup } };
    };
    const agent = agentAt(900, undefined, {
      runArchiveTask,
      clock: { ...systemClock, now: () => now, wall: () => 9e7 },
    });
    const shown = new Set<string | undefined>();
    for (let round = 0; round < 6 && tries < 2; round++) {
      t.mock.timers.tick(5100);
      now += 5100;
      await new Promise(setImmediate);
      shown.add(agent.archiving.view()[0]?.undone?.kind);
    }
    t.mock.timers.reset();
    await agent.end();
    assert.equal(tries, 2);
    return [...shown];
  };
  assert.deepEqual(await shownAfter(1), [undefined]);
  assert.deepEqual(await shownAfter(2), [undefined, "back-up"]);
});

/** Runs an agent with a fake clock. `round` lets it ship once. */
function withRounds(t: TestContext, place: object, more: object = {}, findLoss = () => "") {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const orders: BackUpOrder[] = [];
  let wall = 9e7;
  let backups: ArchiveRecord["backups"];
  const runArchiveTask = async (order: BackUpOrder) => {
    orders.push(order);
    const last = { name: `at-${wall}`, takenAt: wall, endedAt: wall, bytes: 3, end: 4 };
    backups = { first: backups?.first ?? last, last };
    return { backups };
  };
  const clock = { ...systemClock, now: () => startedAt, wall: () => wall };
  const parts = { runArchiveTask, clock, openDestination: () => ({ title: "bucket", ...place }), ...more };
  const agent = agentAt(900, undefined, parts, findLoss);
  t.after(() => {
    t.mock.timers.reset();
    return agent.end();
  });
  const record = () => JSON.parse(agent.records.get(key)?.value ?? "{}") as ArchiveRecord;
  return {
    orders,
    record,
    wal: agent.wal,
    requestBackup: (name: string) => agent.archiving.requestBackup({ place: name }, t.signal),
    reports: agent.reports,
    seeAllAt: agent.seeAllAt,
    view: () => agent.archiving.view()[0],
    async round() {
      await new Promise(setImmediate);
      wall += 5100;
      t.mock.timers.tick(5100);
      await new Promise(setImmediate);
    },
    rewrite(change: Partial<ArchiveRecord>) {
      const next = { value: JSON.stringify({ ...record(), ...change }), revision: 1000 };
      agent.records.set(key, next);
      agent.archiving.hear({ key, ...next });
    },
  };
}

const keysOf = (...listed: string[]) => ({ recipients: listed.slice(0, 1), listed, canDecrypt: true });

test("data that no listed key decrypts is not restorable until that key is listed again", async (t) => {
  let keys = keysOf("age1old");
  const agent = withRounds(t, { keys: async () => keys });
  await agent.round();
  const from = agent.view()?.from ?? Number.NaN;
  keys = keysOf("age1new", "age1old");
  await agent.round();
  assert.deepEqual([agent.view()?.from, agent.view()?.keyless, agent.orders.length], [from, undefined, 1]);
  keys = keysOf("age1new");
  await agent.round();
  assert.deepEqual([agent.orders.length, agent.orders.at(-1)?.walFrom], [2, 900]);
  assert.equal(agent.view()?.from, agent.record().backups?.last.endedAt);
  assert.match(agent.view()?.keyless ?? "", /age1old/);
  keys = keysOf("age1new", "age1old");
  await agent.round();
  assert.deepEqual([agent.view()?.from, agent.view()?.keyless], [from, undefined]);
});

test("a key that was replaced under 0.3.0, which kept no key history, is noticed", async (t) => {
  const get = async () => {
    throw new HoldfastError("HOLDFAST_ARCHIVE_KEY", "no key opens it");
  };
  const agent = withRounds(t, {
    keys: async () => keysOf("age1new"),
    list: async () => [{ name: "a" }],
    get,
  });
  await agent.round();
  const before = agent.view()?.from ?? Number.NaN;
  agent.rewrite({ keys: undefined });
  await agent.round();
  assert.equal(agent.orders.length, 2);
  assert.ok(before < (agent.view()?.from ?? 0));
  assert.notEqual(agent.view()?.keyless, undefined);
});

test("no second base backup starts while another agent's is waiting for the bucket", async (t) => {
  const agent = withRounds(t, {});
  await agent.round();
  agent.rewrite({ backups: undefined, backingUp: { by: "east", since: 9e7 } });
  await agent.round();
  assert.equal(agent.orders.length, 1);
});

test("restore tests of two destinations run one after the other, in separate directories", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  let wall = 9e7;
  const backup = { name: "20260101T000000Z", takenAt: wall, endedAt: wall, bytes: 3, end: 4 };
  const directories: string[] = [];
  let finish = () => {};
  const runArchiveTask = async (order: BackUpOrder | RestoreTestOrder) => {
    if (order.kind === "back-up") return { backups: { first: backup, last: backup } };
    directories.push(order.folder);
    await new Promise<void>((resolve) => {
      finish = resolve;
    });
    return { proof: { at: wall, to: order.to, problem: "", copyRate: 1, replayRate: 1, tables: 1, rows: 1 } };
  };
  const clock = { ...systemClock, now: () => startedAt, wall: () => wall };
  const agent = agentAt(900, undefined, { runArchiveTask, clock }, "", ["far", "near"]);
  for (const expected of [1, 2]) {
    for (let round = 0; round < 15; round++) {
      wall += 5100;
      t.mock.timers.tick(5100);
      await new Promise(setImmediate);
    }
    assert.deepEqual([directories.length, new Set(directories).size], [expected, expected]);
    finish();
  }
  t.mock.timers.reset();
  await agent.end();
});

test("a failed restore test does not delay a base backup", async (t) => {
  const kinds: string[] = [];
  const backup = { name: "20260101T000000Z", takenAt: 9e7, endedAt: 9e7, bytes: 3, end: 4 };
  const runArchiveTask = async ({ kind }: BackUpOrder | RestoreTestOrder) => {
    kinds.push(kind);
    if (kind === "prove") throw new Error("no free space");
    return { backups: { first: backup, last: backup } };
  };
  const agent = withRounds(t, {}, { runArchiveTask });
  for (let round = 0; round < 15; round++) await agent.round();
  agent.rewrite({ backups: undefined });
  await agent.round();
  assert.deepEqual(kinds, ["back-up", "prove", "back-up"]);
});

for (const [code, isPersistent] of [
  ["HOLDFAST_ARCHIVE_PLACE", true],
  ["HOLDFAST_ARCHIVE_KEY", undefined],
] as const)
  test(`a trial restore that keeps failing with ${code} is ${isPersistent ? "an" : "no"} alert`, async (t) => {
    t.mock.timers.enable({ apis: ["setTimeout"] });
    let elapsed = 0;
    const backup = { name: "20260101T000000Z", takenAt: 9e7, endedAt: 9e7, bytes: 3, end: 4 };
    const runArchiveTask = async ({ kind }: BackUpOrder | RestoreTestOrder) => {
      if (kind === "prove") throw new HoldfastError(code, "it cannot run");
      return { backups: { first: backup, last: backup } };
    };
    const clock = { ...systemClock, now: () => startedAt + elapsed, wall: () => 9e7 + elapsed };
    const agent = agentAt(900, undefined, { runArchiveTask, clock }, "");
    while (elapsed < 500_000) {
      elapsed += 5100;
      agent.seeAllAt(clock.now());
      t.mock.timers.tick(5100);
      await new Promise(setImmediate);
    }
    t.mock.timers.reset();
    const { undone } = await agent.end();
    assert.deepEqual([undone?.kind, undone?.isPersistent], ["prove", isPersistent]);
  });

const damaged = { failures: 1, since: 1 };
const reliefs: readonly [
  string,
  string,
  { east?: object; west?: object; position?: number; isReachable?: boolean },
][] = [
  ["east has the primary", "west", {}],
  ["east has a damaged standby", "west", { east: { state: "standby", damaged } }],
  ["east has a healthy standby", "east", { east: { state: "standby" } }],
  ["the standby in west is damaged", "east", { west: { damaged } }],
  ["west cannot reach the bucket", "east", { isReachable: false }],
  ["west is behind the archive", "east", { position: 901 }],
  ["west may lack the next WAL", "east", { position: 899 }],
];
for (const [when, expected, { east = {}, west = {}, position = 900, isReachable = true }] of reliefs)
  test(`after east has archived, ${expected} continues if ${when}`, async (t) => {
    const agent = withRounds(t, { list: async () => (isReachable ? [] : assert.fail("no route")) });
    await agent.round();
    Object.assign(agent.reports.east, east);
    Object.assign(agent.reports.west, west);
    agent.rewrite({ by: "east", upTo: { timeline: "7-00000001-i", position } });
    await agent.round();
    assert.equal(agent.record().by, expected);
  });

test("a WAL backlog is reported as one, and delays no base backup", async (t) => {
  const agent = withRounds(t, {});
  await agent.round();
  agent.wal.uploadWal = async () => {
    await new Promise(setImmediate);
    return { upTo: { timeline: "7-00000001-i", position: 100 }, isComplete: false, gap: null, begins: null };
  };
  agent.rewrite({ backups: undefined });
  for (let round = 0; round < 8; round++) await agent.round();
  assert.deepEqual([agent.orders.length, agent.view()?.isBacklog, agent.view()?.from], [2, true, null]);
});

test("a check for missing objects that keeps failing is reported, until one completes", async (t) => {
  let [now, isFailing] = [startedAt, true];
  const clock = { ...systemClock, now: () => now, wall: () => 9e7 };
  const agent = withRounds(t, {}, { clock }, () => (isFailing ? assert.fail("timed out") : ""));
  const afterNextCheck = async () => {
    for (let round = 0; round < 3; round++) await agent.round();
    now += 300_000;
    agent.seeAllAt(now);
    return agent.view()?.unchecked;
  };
  assert.deepEqual([await afterNextCheck(), await afterNextCheck()], [undefined, "timed out"]);
  isFailing = false;
  assert.equal(await afterNextCheck(), undefined);
});

test("a request causes exactly one more base backup", async (t) => {
  const agent = withRounds(t, {});
  for (let round = 0; round < 2; round++) await agent.round();
  assert.notEqual(await agent.requestBackup("unknown"), null);
  assert.equal(await agent.requestBackup("far"), null);
  for (let round = 0; round < 3; round++) await agent.round();
  assert.deepEqual([agent.orders.length, agent.orders[1]?.dueAfter], [2, agent.record().backupRequestedAt]);
});

test("damage that a backup finds is recorded for that incarnation of the member only", async (t) => {
  const last = { name: "a", takenAt: 9e7, endedAt: 9e7, bytes: 3, end: 4 };
  const runArchiveTask = async () => ({ backups: { first: last, last }, damaged: ["pg-west"] });
  const agent = withRounds(t, {}, { runArchiveTask });
  const reported = new Set<string>();
  Object.assign(agent.wal, { reportDamage: (incarnation: string) => reported.add(incarnation) });
  for (const incarnation of ["old", "old", "reseeded"]) {
    Object.assign(agent.reports.west, { incarnation });
    await agent.round();
  }
  assert.deepEqual([...reported], ["old"]);
});
