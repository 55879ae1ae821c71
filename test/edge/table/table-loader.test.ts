/** A big table is read on a thread: the result is the same, unchanged services keep their objects, and the thread may exit. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { RoutingTable, ServiceRoute } from "../../../src/core/model/routing.ts";
import { digestOf } from "../../../src/core/traffic/accept.ts";
import { sha256 } from "../../../src/edge/table/signature.ts";
import { type LoadedTable, TableLoader } from "../../../src/edge/table/table-loader.ts";
import { isThorough } from "../../thorough.ts";
import { keys, service, signed, table, target } from "../parts/tables.ts";

const names = [
  "__proto__",
  "constructor",
  "10",
  "2",
  ...Array.from({ length: 300 }, (_, n) => `service-${n}`),
];

function thousand(change: Readonly<Record<string, Partial<ServiceRoute>>> = {}): RoutingTable["services"] {
  return Object.fromEntries(
    names.map((name) => [name, service([target("west", 1), target("central", 2)], change[name])]),
  );
}

async function read(reading: TableLoader, text: string): Promise<LoadedTable> {
  const outcome = await reading.read(Buffer.from(text));
  assert.ok(outcome.kind === "parsed", outcome.kind === "malformed" ? outcome.because : "");
  return outcome;
}

/** Unchanged fields of a changed service keep their identity too. */
function assertKeepsFields(route: ServiceRoute, before: ServiceRoute | undefined): void {
  for (const [key, field] of Object.entries(before ?? {}))
    if (JSON.stringify(field) === JSON.stringify(route[key as keyof ServiceRoute]))
      assert.equal(route[key as keyof ServiceRoute], field, key);
}

/** It has applied a large table, and its thread is running. */
async function withThread(): Promise<TableLoader> {
  const reading = new TableLoader(keys);
  (
    await read(reading, JSON.stringify(signed(table(1, { services: thousand({ "10": { mode: "off" } }) }))))
  ).setAsBaseline();
  while (!reading.hasThread) await new Promise((resolve) => setTimeout(resolve, 5));
  return reading;
}

test("the reading thread and the main thread give the same result, whichever tables were adopted before", {
  timeout: 300_000,
}, async () => {
  const there = await withThread();
  const here = new TableLoader(keys);
  let before: RoutingTable["services"] = {};
  let generation = 1;
  await fc.assert(
    fc.property(
      fc.subarray(names, { maxLength: 5 }),
      fc.constantFrom<Partial<ServiceRoute>>(
        { mode: "rw" },
        { mode: "ro" },
        { mode: "off", level: 1 },
        { targets: [target("west", 1)] },
        { traffic: { deadlineMs: 5 } },
      ),
      fc.boolean(),
      async (changed, change, isTaken) => {
        generation++;
        const services = thousand(Object.fromEntries(changed.map((name) => [name, change])));
        const text = JSON.stringify(signed(table(generation, { services })));
        const [one, other] = [await read(there, text), await here.readInline(Buffer.from(text))];
        assert.ok(other.kind === "parsed");
        assert.deepEqual(one.signed, other.signed);
        assert.deepEqual([one.signatureError, one.digest], [other.signatureError, other.digest]);
        assert.equal(one.digest, digestOf(one.signed.table, sha256));
        const now = one.signed.table.services;
        for (const name of names)
          if (JSON.stringify(before[name]) === JSON.stringify(now[name]))
            assert.equal(now[name], before[name]);
          else assertKeepsFields(now[name] as ServiceRoute, before[name]);
        if (!isTaken) return;
        one.setAsBaseline();
        before = now;
      },
    ),
    { numRuns: isThorough ? 40 : 10, endOnFailure: true },
  );
  await there.close();
});

test("a small, a forged and an invalid table do not affect how the next one is read", {
  timeout: 60_000,
}, async () => {
  const reading = await withThread();
  const first = await read(reading, JSON.stringify(signed(table(1, { services: thousand() }))));
  first.setAsBaseline();
  assert.ok(reading.hasThread);
  const small = await read(
    reading,
    JSON.stringify(signed(table(2, { services: { a: service([target("west", 1)]) } }))),
  );
  small.setAsBaseline();
  const big = signed(table(3, { services: thousand({ "service-7": { mode: "ro" } }) }));
  const forged = await read(reading, JSON.stringify({ ...big, table: { ...big.table, generation: 9 } }));
  assert.match(forged.signatureError, /does not match the table/);
  const broken = thousand({ "service-8": { mode: 7 as unknown as "rw" } });
  const malformed = await reading.read(Buffer.from(JSON.stringify(signed(table(4, { services: broken })))));
  assert.equal(malformed.kind, "malformed");
  assert.match(malformed.kind === "malformed" ? malformed.because : "", /service-8\.mode/);
  const next = await read(reading, JSON.stringify(big));
  assert.equal(next.signatureError, "");
  assert.deepEqual(next.signed.table, JSON.parse(JSON.stringify(big.table)));
  assert.equal(next.signed.table.services["service-9"], first.signed.table.services["service-9"]);
  await reading.close();
});

test("a pending read completes when the thread exits", { timeout: 60_000 }, async () => {
  const reading = await withThread();
  const text = JSON.stringify(signed(table(5, { services: thousand() })));
  const pending = read(reading, text);
  await reading.close();
  assert.equal((await pending).signatureError, "");
  assert.equal(reading.hasThread, false);
  (await read(reading, text)).setAsBaseline();
  while (!reading.hasThread) await new Promise((resolve) => setTimeout(resolve, 5));
  await reading.close();
});
