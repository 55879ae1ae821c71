/** Identifying a bad link, and distinguishing it from an isolated observer. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  judgeLinks,
  type LinkMeasurements,
  linkName,
  measureLink,
  recordBeacon,
  type Trace,
} from "../../../src/core/observe/links.ts";

const regions = ["west", "central", "north"];

/** `lost`: "west -> north" -> the loss in percent. All other links are healthy. */
function matrix(lost: Readonly<Record<string, number>>, without: readonly string[] = []) {
  const rows = new Map<string, LinkMeasurements>();
  for (const to of regions)
    if (!without.includes(to))
      rows.set(
        to,
        Object.fromEntries(
          regions
            .filter((from) => from !== to)
            .map((from) => [from, { lostPercent: lost[`${from} -> ${to}`] ?? 0, roundTripMs: 1 }]),
        ),
      );
  return rows;
}

const bad = (rows: ReadonlyMap<string, LinkMeasurements>, before?: ReadonlySet<string>) =>
  judgeLinks(rows, before)
    .filter(({ isBad }) => isBad)
    .map(linkName);

test("a one-way link failure is attributed to the link, not to either region", () => {
  assert.deepEqual(bad(matrix({ "west -> north": 100 })), ["west -> north"]);
  assert.deepEqual(bad(matrix({ "west -> north": 30, "north -> west": 25 })), [
    "north -> west",
    "west -> north",
  ]);
});

test("an observer that receives no beacons is isolated, and reports no bad link", () => {
  assert.deepEqual(bad(matrix({ "west -> north": 100, "central -> north": 100 })), []);
});

test("a region that no other region receives is down, and none of its links is reported", () => {
  const lost = { "west -> north": 100, "west -> central": 100 };
  assert.deepEqual(bad(matrix(lost)), []);
  assert.deepEqual(bad(matrix(lost, ["west"])), []);
});

test("a bad link recovers only when its loss is close to zero", () => {
  const before = new Set(["west -> north"]);
  assert.deepEqual(bad(matrix({ "west -> north": 10 })), []);
  assert.deepEqual(bad(matrix({ "west -> north": 10 }), before), ["west -> north"]);
  assert.deepEqual(bad(matrix({ "west -> north": 4 }), before), []);
});

test("no link is reported while all links of a recovering region have similar loss", () => {
  assert.deepEqual(bad(matrix({ "west -> north": 20, "central -> north": 15 })), []);
  assert.deepEqual(bad(matrix({ "north -> west": 25, "north -> central": 15 })), []);
  assert.deepEqual(bad(matrix({ "west -> north": 40, "central -> north": 15 })), ["west -> north"]);
});

function received(numbers: readonly number[], boot = "one"): Trace {
  let trace: Trace | null = null;
  for (const number of numbers)
    trace = recordBeacon(trace, { boot, number, at: number * 500, roundTripMs: number });
  return trace as Trace;
}

test("missing beacons and silence count as loss, and a late sender does not", () => {
  const all = Array.from({ length: 40 }, (_, at) => at);
  const at = 39 * 500;
  assert.equal(measureLink(received(all), at).lostPercent, 0);
  assert.equal(measureLink(received(all.filter((number) => number % 2 === 0)), at).lostPercent, 50);
  assert.equal(measureLink(received(all), at + 900).lostPercent, 0);
  assert.ok(20 <= measureLink(received(all), at + 3000).lostPercent, "after three seconds");
  assert.equal(measureLink(received(all), at + 60_000).lostPercent, 100);
  assert.equal(measureLink(received(all), at).roundTripMs, 30);
});

test("after an outage, its losses leave the window gradually", () => {
  const numbers = Array.from({ length: 60 }, (_, at) => at).filter((number) => number < 30 || 38 <= number);
  const lost = [45, 50, 52, 54, 57].map(
    (last) => measureLink(received(numbers.filter((number) => number <= last)), last * 500).lostPercent,
  );
  assert.deepEqual(lost, [40, 35, 25, 15, 0]);
});

test("two senders that stop together show equal loss, however long each was known", () => {
  const all = Array.from({ length: 20 }, (_, at) => at);
  const at = 19 * 500 + 2500;
  assert.deepEqual(
    measureLink(received(all), at).lostPercent,
    measureLink(received(all.slice(14)), at).lostPercent,
  );
});

test("a restarted sender resets its window, and duplicate or late beacons count once", () => {
  const old = received([0, 1, 2, 3, 4, 5, 6, 7]);
  const anew = recordBeacon(old, { boot: "two", number: 0, at: 9000, roundTripMs: null });
  assert.deepEqual([anew.numbers, measureLink(anew, 9000).lostPercent], [[0], 0]);
  const mixed = received([0, 1, 3, 2, 2, 4, 5]);
  assert.deepEqual(mixed.numbers, [0, 1, 2, 3, 4, 5]);
});
