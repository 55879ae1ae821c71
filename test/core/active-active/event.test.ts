/** Row events: the fields that let receivers detect duplicate and late events (EVENT-1). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { eventText } from "../../../src/core/active-active/event.ts";

const time = "2026-12-23T07:41:12.093Z";
const textOf = (seen: readonly number[], row: string | null) =>
  eventText({ dataStore: "carts", table: "shop.items", key: ["a/b", "tea"], seen, time, row });
const of = (seen: readonly number[], row: string | null = "{}") => JSON.parse(textOf(seen, row));

test("an event has the attributes of CloudEvents 1.0, and the row as PostgreSQL wrote it", () => {
  const seen = [700_000_000_033, 600_000_000_002];
  assert.match(textOf(seen, '{"price":1.50}'), /"data":\{"price":1\.50\}\}$/);
  const { sequence, ...event } = of(seen, null);
  assert.deepEqual(event, {
    specversion: "1.0",
    id: "a%2Fb/tea@700000000033.600000000002",
    source: "/holdfast/carts/shop.items",
    type: "holdfast.row.removed",
    subject: "a%2Fb/tea",
    time,
    datacontenttype: "application/json",
    data: null,
  });
  assert.notEqual(sequence, "");
});

test("a later row state has a greater sequence, even after an older write is merged into it", () => {
  const states = [[33], [65, 33], [6433, 65], [6433, 6402, 65], [1_000_000_000_001, 6433]];
  const sequences = states.map((seen) => of(seen).sequence as string);
  assert.deepEqual(sequences.toSorted(), sequences);
  assert.equal(new Set(sequences).size, states.length);
});
