/**
 * The audit log of several regions on one control store: one hash chain, with copies that verify each other.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { FileAuditCopy } from "../../../src/adapters/adapters.ts";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import {
  findLaggingCopies,
  lineAfter,
  parseAuditEntry,
  verifyAuditCopies,
} from "../../../src/core/auth/chain.ts";
import { recordKeys } from "../../../src/core/model/record.ts";
import { Audit, type AuditParts } from "../../../src/features/auth/audit.ts";
import type { AuditNote } from "../../../src/ports/audit.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";
import { type OpenRegion, openRegion, openSharedStore } from "./region.ts";

const digest = (text: string) => createHash("sha256").update(text).digest("hex");

const act = (on: string, more: Partial<AuditNote> = {}): AuditNote => ({
  who: "lead",
  how: "token",
  act: "switchover",
  on,
  outcome: "done",
  why: "",
  evidence: {},
  epoch: 7,
  ...more,
});

async function scene(t: TestContext) {
  const root = temporaryDirectory();
  const store = await openSharedStore(root);
  const open: OpenRegion[] = [];
  t.after(async () => {
    for (const region of open) await region.close();
    await store.close();
  });
  const start = async (name: string, at = store) => {
    const region = await openRegion(root, name, at);
    region.others.push(...open.map(({ audit }) => audit));
    open.push(region);
    return region;
  };
  const stop = async (region: OpenRegion) => {
    open.splice(open.indexOf(region), 1);
    await region.close();
  };
  return { root, store, start, stop };
}

async function copyOf(region: OpenRegion, name: string, entries: number) {
  const end = Date.now() + 20_000;
  for (;;) {
    await region.audit.reconcile();
    const lines = await region.audit.read(0, 10_000);
    if (entries <= lines.length || end < Date.now()) return { region: name, lines };
    await new Promise((done) => setTimeout(done, 20));
  }
}

test("concurrent agents build one chain that contains each action once", async (t) => {
  const { start } = await scene(t);
  const [west, central] = [await start("west"), await start("central")];
  // The store keeps only 20 entries here. Batches keep both agents within them; a longer lag has its own tests.
  for (let first = 0; first < 20; first += 5) {
    await Promise.all(
      Array.from({ length: 5 }, (_, at) => first + at).map((n) =>
        Promise.all([
          west.audit.note(act(`west-${n}`)),
          central.audit.note(act(`central-${n}`)),
          // TRAIL-2: both agents observed it.
          west.audit.note(act("both", { id: `seen-${n}` })),
          central.audit.note(act("both", { id: `seen-${n}` })),
        ]),
      ),
    );
    const entries = 3 * (first + 5);
    await Promise.all([copyOf(west, "west", entries), copyOf(central, "central", entries)]);
  }
  const copies = [await copyOf(west, "west", 60), await copyOf(central, "central", 60)];
  assert.deepEqual(copies[0]?.lines, copies[1]?.lines);
  assert.equal(copies[0]?.lines.length, 60);
  assert.deepEqual(verifyAuditCopies(copies, digest), []);
});

test("one changed byte in a region's copy is detected by comparison with another", async (t) => {
  const { start, stop } = await scene(t);
  const [west, central] = [await start("west"), await start("central")];
  for (let n = 1; n <= 5; n++) await west.audit.note(act(`db-${n}`));
  await copyOf(west, "west", 5);
  const good = await copyOf(central, "central", 5);
  await stop(west);
  const file = join(west.folder, "audit.jsonl");
  const text = readFileSync(file, "utf8");
  const changed = async (next: string, entries = 5) => {
    writeFileSync(file, next);
    const again = await start("west");
    const flaws = verifyAuditCopies([await copyOf(again, "west", entries), good], digest);
    await stop(again);
    return flaws.map(({ region, n, kind }) => [region, n, kind]);
  };
  assert.deepEqual(await changed(text.replace("db-3", "db-4")), [["west", 3, "edited"]]);
  assert.deepEqual(await changed(text.replace('"hash":"', '"hash":"x')), [["west", 1, "edited"]]);
  const lines = text.trimEnd().split("\n");
  assert.deepEqual(await changed(`${lines.toSpliced(2, 1).join("\n")}\n`, 4), [["west", 3, "gap"]]);
  assert.deepEqual(await changed(text), []);
});

test("actions are queued on disk during a control store outage, and join the chain afterwards", async (t) => {
  const { store, start, stop } = await scene(t);
  const silent = { ...store, watch: async function* () {} } as unknown as typeof store;
  const west = await start("west", silent);
  await west.audit.note(act("orders-db", { id: "kept" }));
  await west.audit.reconcile();
  assert.deepEqual(await west.audit.read(0, 10), []);
  await stop(west);
  const again = await start("west");
  const { lines } = await copyOf(again, "west", 1);
  assert.equal(parseAuditEntry(lines[0] ?? "")?.id, "kept");
});

test("a region that was down longer than the store's retention fetches missing entries from another", async (t) => {
  const { store, start } = await scene(t);
  const west = await start("west");
  for (let n = 1; n <= 62; n++) await west.audit.note(act(`db-${n}`));
  await copyOf(west, "west", 62);
  const { records } = await store.list("audit/", AbortSignal.timeout(5000));
  assert.ok(records.length <= 21, `${records.length} entries are in the store`);
  const central = await start("central");
  const copies = [await copyOf(west, "west", 62), await copyOf(central, "central", 62)];
  assert.equal(copies[1]?.lines.length, 62);
  assert.deepEqual(verifyAuditCopies(copies, digest), []);
});

test("a gap that no region can fill is logged once", async (t) => {
  const { start } = await scene(t);
  const west = await start("west");
  for (let n = 1; n <= 30; n++) await west.audit.note(act(`db-${n}`));
  await copyOf(west, "west", 30);
  const central = await start("central");
  central.others.length = 0;
  const reported = () =>
    central.log.filter((line) => line.includes("missing from every reachable region")).length;
  const end = Date.now() + 20_000;
  for (let after = 0; after < 5 && Date.now() < end; after += reported()) {
    await central.audit.reconcile();
    await new Promise((done) => setTimeout(done, 10));
  }
  assert.equal(reported(), 1);
});

test("verification detects a truncated log, and a rewritten one with valid hashes", () => {
  const draft = { id: "x", at: 1, region: "west", ...act("orders-db") };
  const chain = (why: string) => {
    const lines: string[] = [];
    for (let n = 1; n <= 4; n++) {
      const last = parseAuditEntry(lines.at(-1) ?? "") ?? { n: 0, hash: "" };
      lines.push(lineAfter(last, { ...draft, why: n === 2 ? why : "" }, digest));
    }
    return lines;
  };
  const lines = chain("true");
  const copies = ["west", "central", "north"].map((region) => ({ region, lines }));
  const kinds = (changed: readonly string[]) =>
    verifyAuditCopies([{ region: "west", lines: changed }, ...copies.slice(1)], digest).map(
      ({ region, n, kind }) => [region, n, kind],
    );
  assert.deepEqual(kinds(lines), []);
  assert.deepEqual(kinds(lines.slice(0, 3)), [["west", 3, "cut"]]);
  assert.deepEqual(kinds([]), [["west", 0, "cut"]]);
  assert.deepEqual(kinds(lines.slice(1)), [["west", 1, "gap"]]);
  assert.deepEqual(kinds(chain("false")), [["west", 2, "differs"]]);
});

test("a lagging copy is not reported as truncated, and one that lost entries is", () => {
  const lines: string[] = [];
  for (const region of ["west", "central", "north", "north"]) {
    const last = parseAuditEntry(lines.at(-1) ?? "") ?? { n: 0, hash: "" };
    lines.push(lineAfter(last, { id: "x", at: 1, region, ...act("orders-db") }, digest));
  }
  const judge = (region: string, count: number, end: number) => {
    const copies = [
      { region: "north", lines, end: 4 },
      { region, lines: lines.slice(0, count), end },
    ];
    return [
      verifyAuditCopies(copies, digest).map(({ kind }) => kind),
      findLaggingCopies(copies).map(({ because }) => because),
    ];
  };
  assert.deepEqual(judge("west", 2, 2), [[], ["lacks entries 3 to 4, which north has"]]);
  // Its agent had them on its disk.
  assert.deepEqual(judge("west", 2, 4), [["cut"], []]);
  // It wrote entry 2 itself.
  assert.deepEqual(judge("central", 1, 1), [["cut"], []]);
});

test("an action that could not be written to disk is saved once the disk is writable", async (t) => {
  const { store, start } = await scene(t);
  const silent = { ...store, watch: async function* () {} } as unknown as typeof store;
  const west = await start("west", silent);
  const file = join(west.folder, "audit-waiting.json");
  // This prevents the file from being replaced.
  mkdirSync(join(file, "full"), { recursive: true });
  await west.audit.note(act("orders-db", { id: "kept" }));
  assert.ok(west.log.some((line) => line.includes("not on disk")));
  rmSync(file, { recursive: true });
  await west.audit.reconcile();
  assert.match(readFileSync(file, "utf8"), /"id":"kept"/);
});

test("of two concurrent actions, one that could not be written to disk is saved later", async (t) => {
  const { store, start } = await scene(t);
  const silent = { ...store, watch: async function* () {} } as unknown as typeof store;
  const west = await start("west", silent);
  const file = join(west.folder, "audit-waiting.json");
  const first = west.audit.note(act("orders-db", { id: "first" }));
  const second = west.audit.note(act("orders-db", { id: "second" }));
  await first;
  rmSync(file);
  mkdirSync(join(file, "full"), { recursive: true });
  await second;
  assert.ok(west.log.some((line) => line.includes("not on disk")));
  rmSync(file, { recursive: true });
  await west.audit.reconcile();
  assert.match(readFileSync(file, "utf8"), /"id":"second"/);
});

test("an agent that missed more than the store retains never reuses a sequence number", async (t) => {
  const { store, start } = await scene(t);
  const [west, central] = [await start("west"), await start("central")];
  await west.audit.note(act("first"));
  await copyOf(west, "west", 1);
  await copyOf(central, "central", 1);
  central.deafen();
  for (let n = 1; n <= 40; n++) await west.audit.note(act(`db-${n}`));
  await copyOf(west, "west", 41);
  await central.audit.note(act("late"));
  const copies = [await copyOf(west, "west", 42), await copyOf(central, "central", 42)];
  assert.deepEqual(verifyAuditCopies(copies, digest), []);
  assert.equal(copies[0]?.lines.filter((line) => line.includes('"on":"late"')).length, 1);
  const { records } = await store.list("audit/", AbortSignal.timeout(5000));
  assert.ok(records.every(({ key }) => 20 < Number(key.split("/")[1])));
});

/** West has written "shared" and 30 later entries, 10 more than its window. No agent watches the store. */
async function laggingScene(t: TestContext) {
  const { root, store } = await scene(t);
  const start = async (region: string, askOthers: AuditParts["fetchFromPeers"]) => {
    const copy = new FileAuditCopy(join(root, region, "audit.jsonl"));
    const log = () => undefined;
    const audit = new Audit({
      region,
      store,
      clock: systemClock,
      copy,
      log,
      fetchFromPeers: askOthers,
      storedMax: 20,
    });
    await audit.open();
    return audit;
  };
  const settle = async (audit: Audit) => {
    for (let round = 0; round < 3; round++) await audit.reconcile();
  };
  const west = await start("west", async () => []);
  west.loaded();
  await west.note(act("first"));
  await west.note(act("shared", { id: "shared" }));
  for (let n = 1; n <= 30; n++) await west.note(act(`db-${n}`));
  await settle(west);
  const stored = async () => (await store.list("audit/", AbortSignal.timeout(5000))).records;
  return {
    settle,
    stored,
    lines: await west.read(0, 100),
    startCentral: (isWestReachable = true) =>
      start("central", async (after) => (isWestReachable ? await west.read(after, 1) : [])),
    /** The subjects of the entries after west's 32. */
    added: async () =>
      (await stored())
        .flatMap(({ value }) => parseAuditEntry(value) ?? [])
        .filter(({ n }) => 32 < n)
        .map(({ on }) => on),
  };
}

for (const lag of ["late", "missed", "all-missed", "fetched", "restarted", "unreachable"] as const) {
  const expected = lag === "unreachable" ? ["shared", "own"] : ["own"];
  test(`an agent that lags by more than its window adds only ${expected.join(" and ")}: ${lag}`, async (t) => {
    const { settle, stored, lines, startCentral, added } = await laggingScene(t);
    let central = await startCentral(lag !== "unreachable");
    await central.note(act("shared", { id: "shared" }));
    await central.note(act("own"));
    const received = lag === "late" ? lines : lag === "all-missed" ? [] : lines.slice(0, 1);
    for (const [at, value] of received.entries())
      central.receive({ key: recordKeys.audit(at + 1), value, revision: at + 1 });
    if (lag === "fetched" || lag === "restarted") {
      for (const record of await stored()) central.receive(record);
      await central.reconcile();
      await central.reconcile();
      assert.equal(central.end, 32);
    }
    if (lag === "restarted") {
      await central.close();
      central = await startCentral();
    }
    central.loaded();
    await settle(central);
    assert.deepEqual(await added(), expected);
  });
}

test("TRAIL-3: large entries leave the control store sooner, and a new region still gets all of them", async (t) => {
  const { store, start } = await scene(t);
  const west = await start("west");
  for (let n = 0; n < 10; n++) await west.audit.note(act(`db-${n}`, { why: "x".repeat(50_000) }));
  const { lines } = await copyOf(west, "west", 10);
  await west.audit.reconcile();
  assert.equal((await store.list("audit/", AbortSignal.timeout(5000))).records.length, 4);
  assert.deepEqual((await copyOf(await start("central"), "central", 10)).lines, lines);
});

/** Two regions with 60 entries, of which the control store has the last 20. */
async function withHistory(t: TestContext) {
  const { start } = await scene(t);
  const west = await start("west");
  for (let n = 0; n < 60; n++) await west.audit.note(act(`db-${n}`));
  const { lines } = await copyOf(west, "west", 60);
  const central = await start("central");
  await copyOf(central, "central", 60);
  return {
    west,
    central,
    lines,
    /** As the rotation of a full log does. */
    dropOldest: ({ folder }: OpenRegion, count: number) =>
      writeFileSync(join(folder, "audit.jsonl"), `${lines.slice(count).join("\n")}\n`),
    async join() {
      const north = await start("north");
      for (let round = 0; round < 50 && north.audit.end < 60; round++) {
        await north.audit.reconcile();
        await new Promise((done) => setTimeout(done, 20));
      }
      return { lines: await north.audit.read(0, 100), log: north.log };
    },
  };
}

test("TRAIL-4: a new host gets a full log from its oldest entry on, without an alert", async (t) => {
  const { west, central, lines, dropOldest, join } = await withHistory(t);
  for (const region of [west, central]) dropOldest(region, 10);
  assert.deepEqual(await join(), { lines: lines.slice(10), log: [] });
});

test("TRAIL-4: a region that lacks the oldest entries does not hide one that has them", async (t) => {
  const { west, lines, dropOldest, join } = await withHistory(t);
  dropOldest(west, 10);
  assert.deepEqual(await join(), { lines, log: [] });
});
