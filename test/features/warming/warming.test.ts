/** What a standby loads and how fast, and how long a switchover waits for it, on virtual time. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { AgentState } from "../../../src/core/machine/state.ts";
import { coldCacheKey } from "../../../src/core/model/member-diagnostic.ts";
import { startWarming, type Warming } from "../../../src/features/warming/controller.ts";
import { chunkBytes, type PageCache } from "../../../src/ports/page-cache.ts";
import { sleep } from "../../../src/runtime/waiting.ts";
import { timedRuntime } from "../../runtime/runtimes.ts";
import { virtualClock } from "../virtual-clock.ts";

const chunksPerMib = 2 ** 20 / chunkBytes;

/** The primary in west uses 400 MiB. The standby in east needs `readMs` for each read from its disk. */
function pair({ readMs = 5, budgetMib = 1000, prewarm = true, epoch = 1 } = {}) {
  const { clock, runUntil } = virtualClock();
  const cached = new Set<number>();
  const counts = { loads: 0, analyses: [] as number[] };
  const pageCache: PageCache = {
    budgetBytes: budgetMib * 2 ** 20,
    listHot: async () => [
      { path: "base/5/7", chunks: Buffer.alloc((400 * chunksPerMib) / 8, 255).toString("base64") },
    ],
    async load(_path, offset, bytes) {
      counts.loads += 1;
      if (cached.has(offset)) return { bytes, diskBytes: 0 };
      await sleep(clock, readMs);
      for (let at = offset; at < offset + bytes; at += chunkBytes) cached.add(at);
      return { bytes, diskBytes: bytes };
    },
  };
  const countDeadRows = async () => ({
    analyzed: 1,
    skipped: counts.analyses.push(clock.now()) === 1 ? 1 : 0,
  });
  const dataStore = {
    prewarm,
    members: ["west", "east"].map((name) => ({ name, region: name, promotable: true })),
  };
  const holderState = { epoch, gateOpen: true, change: null as object | null };
  const peers = {
    readHotPages: (_host: string, member: string) => west.listHot(member),
    topUpCache: (_host: string, { member, request }: { member: string; request: string }) =>
      east.topUp(member, request),
  };
  const start = (self: string, inspection: object, more = {}) => {
    const store = {
      dataStore,
      member: self,
      local: { inspection },
      lease: { record: { phase: "committed", holder: "west" } },
      ...more,
    };
    const state = { self, topology: { dataStores: [dataStore] }, dataStores: { store }, requests: {} };
    const members = new Map([[self, { database: { pageCache, countDeadRows } }]]);
    return startWarming(timedRuntime({ clock }), () => state as unknown as AgentState, { members, peers });
  };
  const standby = { state: "standby", streaming: true, incarnation: "e" };
  const west: Warming = start("west", { state: "primary", incarnation: "w" }, { holderState });
  const east: Warming = start("east", standby);
  const cachedMib = () => cached.size / chunksPerMib;
  const switchOver = async (change = {}) => {
    holderState.change = { request: "r1", to: "east", ...change };
    const prepare = async () => {
      while (!(await west.prepareTarget("west")));
      return { seconds: Math.round(clock.now() / 1000), mib: cachedMib() };
    };
    return (await Promise.all([prepare(), runUntil(30_000)]))[0];
  };
  return { runUntil, cached, cachedMib, counts, east, standby, peers, switchOver };
}

test("a standby loads 32 MB a second, shows that it is cold, and then only takes samples", async () => {
  const { runUntil, cachedMib, counts, east } = pair();
  await runUntil(20_000);
  assert.equal(cachedMib(), 306);
  assert.equal(east.remarksOn("east")[0]?.key, coldCacheKey);
  await runUntil(60_000);
  assert.deepEqual([cachedMib(), counts.loads, east.remarksOn("east")], [400, 450, []]);
});

test("a standby may be cold until its first pass, also while it cannot fetch the list", async () => {
  const { runUntil, east, peers } = pair();
  const { readHotPages } = peers;
  peers.readHotPages = () => Promise.reject(new Error("unreachable"));
  for (const at of [1000, 20_000]) {
    await runUntil(at);
    assert.equal(east.remarksOn("east")[0]?.key, coldCacheKey);
  }
  peers.readHotPages = readHotPages;
  await runUntil(100_000);
  assert.deepEqual(east.remarksOn("east"), []);
  assert.deepEqual(pair({ prewarm: false }).east.remarksOn("east"), []);
});

test("a standby leaves two thirds of a slow disk's time to replay, until it is promoted", async () => {
  const { runUntil, cachedMib, standby } = pair({ readMs: 100 });
  await runUntil(40_000);
  assert.equal(cachedMib(), 100);
  standby.state = "primary";
  await runUntil(70_000);
  assert.equal(cachedMib(), 400);
});

test("evicted pages are loaded again, at most every ten minutes", async () => {
  const { runUntil, cached, cachedMib } = pair();
  for (const [from, until, mib] of [
    [40_000, 100_000, 400],
    [100_000, 600_000, 0],
    [600_000, 750_000, 400],
  ] as const) {
    await runUntil(from);
    cached.clear();
    await runUntil(until);
    assert.ok(Math.abs(cachedMib() - mib) < 40, `${cachedMib()} MiB at ${until}`);
  }
});

test("a standby loads no more than its budget, and nothing with prewarm: false", async () => {
  for (const [options, mib] of [
    [{ budgetMib: 100 }, 100],
    [{ prewarm: false }, 0],
  ] as const) {
    const { runUntil, cachedMib } = pair(options);
    await runUntil(40_000);
    assert.equal(cachedMib(), mib);
  }
});

test("a switchover warms its target at full speed, for at most 20 s", async () => {
  assert.deepEqual(await pair().switchOver(), { seconds: 2, mib: 400 });
  assert.equal((await pair({ readMs: 1000 }).switchOver()).seconds, 20);
});

test("a switchover does not wait if it is urgent, or if the target's agent fails", async () => {
  assert.deepEqual(await pair().switchOver({ isUrgent: true }), { seconds: 0, mib: 0 });
  const { peers, switchOver } = pair();
  peers.topUpCache = () => Promise.reject(new Error("unreachable"));
  assert.deepEqual(await switchOver(), { seconds: 0, mib: 0 });
});

test("dead rows are counted a minute after a promotion, and again only if a table was skipped", async () => {
  for (const [epoch, times] of [
    [1, []],
    [2, [60_000, 660_000]],
  ] as const) {
    const { runUntil, counts } = pair({ epoch, prewarm: false });
    await runUntil(4_400_000);
    assert.deepEqual(counts.analyses, times);
  }
});
