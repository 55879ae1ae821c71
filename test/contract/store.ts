/** The contract of the `store` port: `storeContract(name, newPlace)` registers the cases. */
import assert from "node:assert/strict";
import { suite, test } from "node:test";
import * as fc from "fast-check";
import {
  type Store,
  type StoreChange,
  StoreError,
  storeLimits,
  type WatchEvent,
} from "../../src/ports/store.ts";
import { revisionOf, StoreModel } from "./store-model.ts";
import { eventually, type StorePlace, startClient } from "./store-place.ts";
import { Reader } from "./store-reader.ts";

/** A generous deadline, so that a busy machine fails only the cases that test timing. */
const PATIENCE_MS = 30_000;

const deadline = (ms = PATIENCE_MS) => AbortSignal.timeout(ms);

export function storeContract(
  name: string,
  newPlace: () => Promise<StorePlace>,
  { hasProcesses = true } = {},
): void {
  void suite(`store contract: ${name}`, () => {
    const inPlace = (fact: string, body: (place: StorePlace) => Promise<void>): void => {
      void test(fact, { timeout: 120_000 }, async () => {
        const place = await newPlace();
        try {
          await body(place);
        } finally {
          await place.remove();
        }
      });
    };
    /** For cases that open the store from other processes. */
    const withProcesses = hasProcesses ? inPlace : () => {};
    const withStore = (fact: string, body: (store: Store, place: StorePlace) => Promise<void>): void =>
      inPlace(fact, async (place) => {
        const store = await place.open();
        try {
          await body(store, place);
        } finally {
          await store.close();
        }
      });

    withStore("a listing of several pages has every record once, in order", async (store) => {
      const keys = Array.from({ length: 420 }, (_, index) => `incident/${1000 + index}`);
      for (let at = 0; at < keys.length; at += 20)
        await Promise.all(keys.slice(at, at + 20).map((key) => swap(store, key, 0, key)));
      await swap(store, "lease/a", 0, "1");
      const { records } = await store.list("incident/", deadline());
      assert.deepEqual(
        records.map(({ key }) => key),
        keys,
      );
    });

    withStore(
      "a record is created only if it does not exist, and a conflict returns the current one",
      async (store) => {
        const first = await swap(store, "lease/a", 0, "1");
        const second = await store.compareAndSwap("lease/a", 0, "2", deadline());
        const standing = { key: "lease/a", value: "1", revision: first };
        assert.deepEqual(second, { kind: "conflict", current: standing });
        assert.deepEqual(await store.get("lease/a", deadline()), standing);
        assert.deepEqual(await store.compareAndSwap("lease/b", first, "2", deadline()), {
          kind: "conflict",
          current: null,
        });
        assert.equal(await store.get("lease/b", deadline()), null);
      },
    );

    withStore(
      "a record is replaced or deleted only at its latest revision, and revisions only increase",
      async (store) => {
        const first = await swap(store, "a", 0, "1");
        const other = await swap(store, "b", 0, "1");
        const second = await swap(store, "a", first, "2");
        assert.ok(0 < first && first < other && other < second, `${first} < ${other} < ${second}`);
        for (const stale of [first, other, second + 1, 0])
          for (const value of ["3", null])
            assert.equal((await store.compareAndSwap("a", stale, value, deadline())).kind, "conflict");
        const deletion = await swap(store, "a", second, null);
        assert.ok(second < deletion);
        assert.equal(await store.get("a", deadline()), null);
        assert.equal((await store.compareAndSwap("a", second, "4", deadline())).kind, "conflict");
        const again = await swap(store, "a", 0, "5");
        assert.ok(deletion < again);
      },
    );

    withStore("a write that supersedes one in flight wins, whichever arrives first", async (store) => {
      for (const order of [0, 1]) {
        const key = `over-${order}`;
        const first = await swap(store, key, 0, "1");
        const renew = () => store.compareAndSwap(key, first, "2", deadline());
        const over = () => store.compareAndSwap(key, first, "3", deadline(), "2");
        const outcomes = await Promise.all(order === 0 ? [renew(), over()] : [over(), renew()]);
        assert.equal(outcomes[1 - order]?.kind, "succeeded", JSON.stringify(outcomes));
        const standing = await store.get(key, deadline());
        assert.equal(standing?.value, "3");
        // A write that matches neither condition must not be overwritten.
        const late = await store.compareAndSwap(key, first, "4", deadline(), "2");
        assert.deepEqual(late, { kind: "conflict", current: standing });
      }
      assert.deepEqual(await store.compareAndSwap("absent", 7, "1", deadline(), "2"), {
        kind: "conflict",
        current: null,
      });
    });

    withStore("deleting a missing record succeeds and changes nothing", async (store) => {
      const first = await swap(store, "a", 0, "1");
      assert.equal(await swap(store, "b", 0, null), first);
      assert.equal((await store.list("", deadline())).revision, first);
    });

    withStore("a listing has the keys with its prefix, in UTF-8 byte order", async (store) => {
      for (const key of hostileKeys) await swap(store, key, 0, JSON.stringify(key));
      const model = new StoreModel();
      for (const key of hostileKeys) model.compareAndSwap(key, 0, JSON.stringify(key));
      for (const prefix of ["", ...hostileKeys, "no such", "leas", "lease/"]) {
        const { records } = await store.list(prefix, deadline());
        assert.deepEqual(
          records.map(({ key, value }) => [key, value]),
          model.list(prefix).map(({ key, value }) => [key, value]),
          JSON.stringify(prefix),
        );
      }
      for (const key of hostileKeys)
        assert.equal((await store.get(key, deadline()))?.value, JSON.stringify(key), JSON.stringify(key));
    });

    withStore("get, list and watch return a value of 256 KiB intact", async (store) => {
      const value = JSON.stringify("é".repeat(storeLimits.valueBytesMax / 2 - 1));
      assert.equal(Buffer.byteLength(value), storeLimits.valueBytesMax);
      using watch = new Reader(store, "", 0);
      const revision = await swap(store, "large", 0, value);
      const record = { key: "large", value, revision };
      assert.deepEqual(await store.get("large", deadline()), record);
      assert.deepEqual((await store.list("l", deadline())).records, [record]);
      await watch.reaches(revision);
      assert.deepEqual(watch.model.get("large"), record);
    });

    withStore("invalid input is rejected, and never written", async (store) => {
      const tooLong = "x".repeat(storeLimits.valueBytesMax + 1);
      for (const [key, value] of [
        ["", "1"],
        ["lone \ud800", "1"],
        ["k".repeat(storeLimits.keyBytesMax + 1), "1"],
        ["a", "lone \udc00"],
        ["a", tooLong],
      ] as const) {
        const outcome = await store.compareAndSwap(key, 0, value, deadline());
        assert.ok(
          outcome.kind === "unknown" && outcome.because.includes("certainly not"),
          JSON.stringify(outcome),
        );
        if (key !== "a") await assert.rejects(store.get(key, deadline()), hasCode("HOLDFAST_STORE_REFUSED"));
      }
      assert.deepEqual((await store.list("", deadline())).records, []);
    });

    inPlace("one client's operations match the model, and every watch reports the same", async (place) => {
      const [one, two] = [await place.open(), await place.open()];
      // From 0 a watch would begin with a snapshot.
      await swap(one, "first", 0, "1");
      let run = 0;
      try {
        await fc.assert(
          fc.property(fc.array(operation, { maxLength: 25 }), async (operations) => {
            run += 1;
            await sameAsModel([one, two], `run-${run}/`, operations);
          }),
          { numRuns: 25 },
        );
      } finally {
        await one.close();
        await two.close();
      }
    });

    withProcesses("four processes increment a counter exactly, although one is killed", async (place) => {
      const times = 60;
      const clients = ["a", "b", "c", "d"].map((name) =>
        startClient(place, { kind: "count", key: "n", name, times }),
      );
      const victim = clients[3]!;
      try {
        await eventually("the fourth counts", () => 10 <= victim.lines.length);
        victim.kill();
        const codes = await Promise.all(clients.map((client) => client.exit));
        assert.deepEqual(codes, [0, 0, 0, null]);
        const store = await place.open();
        const counter = JSON.parse((await store.get("n", deadline()))?.value ?? "null");
        await store.close();
        const { a, b, c, d } = counter.shares;
        assert.deepEqual([a, b, c], [times, times, times]);
        const acknowledged = victim.lines.length;
        assert.ok(
          d === acknowledged || d === acknowledged + 1,
          `${d} after ${acknowledged} acknowledgements`,
        );
        assert.equal(counter.total, 3 * times + d);
      } finally {
        for (const client of clients) await client[Symbol.asyncDispose]();
      }
    });

    if (hasProcesses)
      withStore(
        "no change of three writing processes is missing or doubled in any watch or list",
        async (store, place) => {
          const before = await swap(store, "w/before", 0, "1");
          using fromStart = new Reader(store, "w/", 0);
          using fromRevision = new Reader(store, "w/", before);
          using ofPart = new Reader(store, "w/shared/", before);
          const clients = ["a", "b", "c"].map((name) =>
            startClient(place, { kind: "write", prefix: "w/", name, times: 100 }),
          );
          const lists: Awaited<ReturnType<Store["list"]>>[] = [];
          try {
            let running = true;
            const exits = Promise.all(clients.map((client) => client.exit)).finally(() => {
              running = false;
            });
            while (running) {
              lists.push(await store.list("w/", deadline()));
              await new Promise((resolve) => setTimeout(resolve, 20));
            }
            assert.deepEqual(await exits, [0, 0, 0]);
          } finally {
            for (const client of clients) await client[Symbol.asyncDispose]();
          }
          const written = clients
            .flatMap(({ lines }) => lines as { change: StoreChange }[])
            .map(({ change }) => change)
            .sort((x, y) => revisionOf(x) - revisionOf(y));
          assert.equal(written.length, 300);
          const last = revisionOf(written.at(-1)!);
          for (const reader of [fromStart, fromRevision, ofPart]) await reader.reaches(last);
          assert.deepEqual(fromRevision.model.history, written);
          assert.deepEqual(
            ofPart.model.history,
            written.filter((change) => keyOf(change).startsWith("w/shared/")),
          );
          assert.equal(fromStart.events[0]?.kind, "snapshot");
          const missed = written.length - fromStart.model.history.length;
          assert.deepEqual(fromStart.model.history, written.slice(missed));
          using late = new Reader(store, "w/", revisionOf(written[149]!));
          await late.reaches(last);
          assert.deepEqual(late.model.history, written.slice(150));
          assert.deepEqual((await store.list("w/", deadline())).records, fromStart.model.list("w/"));
          assert.ok(0 < lists.length);
          for (const { records, revision } of lists) {
            const then = new StoreModel();
            then.apply({ kind: "put", record: { key: "w/before", value: "1", revision: before } });
            for (const change of written) if (revisionOf(change) <= revision) then.apply(change);
            assert.deepEqual(records, then.list("w/"), `at revision ${revision}`);
          }
        },
      );

    withStore("a watch from a compacted revision begins with a snapshot", async (store, place) => {
      const first = await swap(store, "a", 0, "1");
      const second = await swap(store, "b", 0, "1");
      await swap(store, "b", second, null);
      await swap(store, "a", first, "2");
      await place.compact();
      using reader = new Reader(store, "", first);
      const last = (await store.list("", deadline())).revision;
      await reader.reaches(last);
      assert.equal(reader.events[0]?.kind, "snapshot");
      assert.deepEqual(reader.model.list(""), (await store.list("", deadline())).records);
      const next = await swap(store, "c", 0, "1");
      await reader.reaches(next);
      assert.equal(reader.model.get("c")?.revision, next);
    });

    withStore("a watch that is not read for a long time misses nothing", async (store) => {
      const first = await swap(store, "a", 0, "0");
      const stop = new AbortController();
      const iterator = store.watch("a", first, stop.signal)[Symbol.asyncIterator]();
      let revision = first;
      for (let value = 1; value <= 300; value += 1)
        revision = await swap(store, "a", revision, String(value));
      const model = new StoreModel();
      while (model.revision < revision) {
        const { value, done } = await iterator.next();
        assert.ok(!done && model.follow(value));
      }
      assert.deepEqual(
        model.history.map((change) => (change.kind === "put" ? Number(change.record.value) : null)),
        Array.from({ length: 300 }, (_, index) => index + 1),
      );
      stop.abort();
    });

    withStore("an idle watch keeps reporting progress", async (store) => {
      using reader = new Reader(store, "", 0);
      await reader.sees("progress", 4);
      assert.ok(reader.events.every(({ kind }) => kind !== "lost"));
    });

    withStore(
      "during an outage, every call stops at its deadline, and none waits for the store",
      async (store, place) => {
        const { over } = await place.lose(2000);
        const calls = Promise.all([
          assert.rejects(store.get("a", deadline(300)), hasCode("HOLDFAST_STORE_TIMEOUT")),
          assert.rejects(store.list("", deadline(300)), hasCode("HOLDFAST_STORE_TIMEOUT")),
          // If each write blocked the event loop until its deadline, they would outlast the outage together.
          ...Array.from({ length: 20 }, async (_, index) => {
            const outcome = await store.compareAndSwap(`b/${index}`, 0, "2", deadline(300));
            assert.equal(outcome.kind, "unknown");
          }),
        ]);
        assert.equal(await Promise.race([calls.then(() => "stopped"), over]), "stopped");
        await over;
        await settled(store);
      },
    );

    withStore("a write that is aborted before it starts is never applied", async (store, place) => {
      const aborted = await store.compareAndSwap("a", 0, "1", AbortSignal.abort());
      assert.equal(aborted.kind, "unknown");
      await assert.rejects(store.get("a", AbortSignal.abort()), hasCode("HOLDFAST_STORE_TIMEOUT"));
      const { over } = await place.lose(600);
      const outcomes = await Promise.all(
        ["b", "c", "d"].map((key) => store.compareAndSwap(key, 0, "1", deadline(200))),
      );
      await over;
      await settled(store);
      assert.equal(await store.get("a", deadline()), null);
      for (const [index, outcome] of outcomes.entries()) {
        assert.equal(outcome.kind, "unknown");
        if (outcome.kind !== "unknown" || !outcome.because.includes("certainly not written")) continue;
        assert.equal(await store.get(["b", "c", "d"][index]!, deadline()), null);
      }
    });

    withStore("a watch reports an outage, and then misses nothing", async (store, place) => {
      const first = await swap(store, "a", 0, "0");
      using reader = new Reader(store, "", first);
      await reader.sees("progress", 1);
      const { over } = await place.lose(2500);
      const report = reader.sees("lost", 1).then(() => "reported");
      assert.equal(await Promise.race([report, over]), "reported", "the outage is reported while it lasts");
      await over;
      await settled(store);
      const outcome = await store.compareAndSwap("a", first, "1", deadline());
      assert.ok(outcome.kind === "succeeded", JSON.stringify(outcome));
      await reader.reaches(outcome.revision);
      assert.deepEqual(reader.model.history, [
        { kind: "put", record: { key: "a", value: "1", revision: outcome.revision } },
      ]);
      assert.equal(reader.events.filter(({ kind }) => kind === "lost").length, 1);
    });

    withStore(
      "a watch stops when its signal aborts, its reader returns or the store closes",
      async (store) => {
        const stop = new AbortController();
        const bySignal = store.watch("", 0, stop.signal)[Symbol.asyncIterator]();
        await bySignal.next();
        const waiting = untilEnd(bySignal);
        stop.abort();
        await waiting;
        for await (const _ of store.watch("", 0, new AbortController().signal)) break;
        for await (const _ of store.watch("", 0, AbortSignal.abort()))
          assert.fail("an ended watch told something");
        const byClose = untilEnd(store.watch("", 0, new AbortController().signal)[Symbol.asyncIterator]());
        await store.close();
        await byClose;
      },
    );

    withStore("after close, which may be called twice, every call is refused", async (store) => {
      await Promise.all([store.close(), store.close()]);
      await assert.rejects(store.get("a", deadline()), hasCode("HOLDFAST_STORE_CLOSED"));
      await assert.rejects(store.list("", deadline()), hasCode("HOLDFAST_STORE_CLOSED"));
      assert.equal((await store.compareAndSwap("a", 0, "1", deadline())).kind, "unknown");
      for await (const _ of store.watch("", 0, deadline())) assert.fail("a closed store told something");
    });

    withProcesses("a process exits by itself once its store is closed", async (place) => {
      await using client = startClient(place, { kind: "open-and-close" });
      assert.equal(await client.exit, 0);
      assert.deepEqual(client.lines, [{ closed: true }]);
    });
  });
}

/** Characters that could break quoting, pattern matching, string termination or sorting by UTF-16. */
const hostileKeys = [
  "lease/orders-db",
  "lease/orders-db/",
  "lease",
  "lease0",
  "a",
  "a\0",
  "a\0b",
  "a\n",
  "'; DROP TABLE record; --",
  "%",
  "_",
  "*[a-z]",
  "\\",
  "\u007f",
  "é",
  "e\u0301",
  "\ud7ff",
  "\ue000",
  "\uffff",
  "\u{10000}",
  "🙂",
  "\u{10ffff}",
  "\u{10ffff}\u{10ffff}",
  "../../etc/passwd",
  "k".repeat(storeLimits.keyBytesMax),
];

interface Operation {
  readonly client: 0 | 1;
  readonly key: string;
  readonly expect: "current" | "stale" | "none";
  readonly value: string | null;
  readonly orValue: "none" | "standing" | "other";
}

/** Few keys, so that operations conflict. */
const operation: fc.Arbitrary<Operation> = fc.record({
  client: fc.constantFrom(0 as const, 1 as const),
  key: fc.constantFrom("a", "a/", "a/b", "b", "🙂", "\uffff"),
  expect: fc.constantFrom("current" as const, "current" as const, "stale" as const, "none" as const),
  value: fc.option(fc.json({ maxDepth: 1 }), { freq: 4 }),
  orValue: fc.constantFrom("none" as const, "none" as const, "standing" as const, "other" as const),
});

async function sameAsModel(
  stores: readonly [Store, Store],
  base: string,
  operations: readonly Operation[],
): Promise<void> {
  const model = new StoreModel();
  model.revision = (await stores[0].list("", deadline())).revision;
  using watch = new Reader(stores[1], base, model.revision);
  for (const { client, key: name, expect, value, orValue } of operations) {
    const key = base + name;
    const current = model.get(key)?.revision ?? 0;
    const revision = expect === "none" ? 0 : expect === "current" ? current : Math.max(1, current - 1);
    const or = orValue === "none" ? undefined : orValue === "standing" ? model.get(key)?.value : `${value} `;
    const actual = await stores[client].compareAndSwap(key, revision, value, deadline(), or);
    // The model has no leader.
    assert.deepEqual({ ...actual, term: 0 }, { ...model.compareAndSwap(key, revision, value, or), term: 0 });
    assert.deepEqual(await stores[1 - client]!.get(key, deadline()), model.get(key));
  }
  for (const prefix of [base, `${base}a`, `${base}a/`])
    assert.deepEqual(await stores[0].list(prefix, deadline()), {
      records: model.list(prefix),
      revision: model.revision,
    });
  if (0 < model.history.length) await watch.reaches(model.revision);
  assert.deepEqual(watch.model.history, model.history);
}

async function swap(store: Store, key: string, expect: number, value: string | null): Promise<number> {
  const outcome = await store.compareAndSwap(key, expect, value, deadline());
  assert.ok(outcome.kind === "succeeded", `${key}: ${JSON.stringify(outcome)}`);
  return outcome.revision;
}

/** Waits until the store responds again. */
async function settled(store: Store): Promise<void> {
  const endsAt = performance.now() + PATIENCE_MS;
  for (;;) {
    const answered = await store.get("any", deadline(1000)).then(
      () => true,
      () => false,
    );
    if (answered) return;
    assert.ok(performance.now() < endsAt, "the store responds again");
  }
}

async function untilEnd(iterator: AsyncIterator<WatchEvent>): Promise<void> {
  while (!(await iterator.next()).done);
}

function keyOf(change: StoreChange): string {
  return change.kind === "put" ? change.record.key : change.key;
}

function hasCode(code: StoreError["code"]): (error: unknown) => boolean {
  return (error) => error instanceof StoreError && error.code === code;
}
