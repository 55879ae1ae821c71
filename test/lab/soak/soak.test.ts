/** The verdicts at the end of `lab chaos --installed`. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { RequestRecord } from "../../../src/lab/load/record.ts";
import { AcknowledgedOrders } from "../../../src/lab/soak/acknowledged-orders.ts";
import { type Growth, judgeGrowth, type Series } from "../../../src/lab/soak/growth.ts";

const mebibyte = 2 ** 20;
const cases: readonly [string, Series["resource"], number, (minute: number) => number, Growth][] = [
  ["a leak of 2 MiB a minute", "memory", 60, (n) => 2 * n * mebibyte, "unbounded"],
  ["a leak under a larger sawtooth", "memory", 60, (n) => (2 * n + 50 * (n % 4)) * mebibyte, "unbounded"],
  ["one leaked descriptor a minute", "descriptors", 60, (n) => n, "unbounded"],
  ["a leak in a short run", "descriptors", 16, (n) => 100 * n, "too-short"],
  ["a single step", "descriptors", 60, (n) => (n < 30 ? 50 : 500), "bounded"],
  ["a store that is compacted", "etcd", 60, (n) => 10 * (n % 5) * mebibyte, "bounded"],
  ["WAL that fills its budget", "wal", 60, (n) => 12 * n * mebibyte, "bounded"],
  ["WAL that passes its budget", "wal", 60, (n) => 32 * n * mebibyte, "unbounded"],
];

for (const [title, resource, minutes, valueAt, growth] of cases)
  test(`${title} is ${growth}`, () => {
    const samples = Array.from({ length: minutes + 1 }, (_, n) => ({ atMs: n * 60_000, value: valueAt(n) }));
    assert.equal(judgeGrowth({ resource, of: "west", samples }), growth);
  });

test("a restored copy must have each order that survived its round, once and with its ID", () => {
  const stored = (...rows: readonly [id: string, item: string][]) => ({
    orders: rows.map(([id, item]) => ({ id, item, key: null, epoch: 1, member: "pg-west" })),
    keys: [],
  });
  const requests = ["a", "b", "c"].map((id, number) => ({ number, receipt: { id } }) as RequestRecord);
  const orders = new AcknowledgedOrders();
  const complete = stored(["a", "r-0"], ["b", "r-1"], ["z", "journey"]);
  orders.add([{ run: "r", requests }], complete);
  assert.deepEqual(orders.compare(complete), { lost: 0, doubled: 0 });
  assert.deepEqual(orders.compare(stored(["a", "r-0"], ["x", "r-0"])), { lost: 1, doubled: 1 });
});
