/** Scenario files: the built-in ones are valid, and errors in others are reported. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { readScenario } from "../../../src/lab/scenarios/scenario.ts";

const folder = new URL("../../../scenarios/", import.meta.url);
const files = readdirSync(folder).filter((file) => file.endsWith(".yaml"));

const valid = `name: a
about: Something happens to somebody somewhere.
faults: [{ fault: blackhole, at: primary, for: 8s }]
expect: { promotion: required, leaderChangesMax: 1, writeGapMax: 3s }
`;

test("every built-in scenario is valid, and is named after its file", () => {
  assert.ok(files.length >= 20, `${files.length} scenarios`);
  for (const file of files) {
    const read = readScenario(readFileSync(new URL(file, folder), "utf8"), file.replace(/\.yaml$/, ""));
    assert.deepEqual(read.kind === "invalid" ? read.problems : [], [], file);
  }
});

test("new scenarios declare a link delay", () => {
  const near = files.filter((file) => !/^links:.*delay/m.test(readFileSync(new URL(file, folder), "utf8")));
  assert.ok(near.length <= 55, 'add "links: { delay: 40ms }" to the new scenario');
});

test("omitted scenario fields default to perfect links and no tolerated loss", () => {
  const read = readScenario(valid, "a");
  assert.ok(read.kind === "valid");
  const { topology, links, expect, faults } = read.scenario;
  assert.equal(topology.replication, "synchronous");
  assert.deepEqual(links, { delay: 0, jitter: 0, lossPercent: 0, rateMbit: 0 });
  assert.deepEqual([expect.lostMax, expect.safeFailedMax], [0, 0]);
  assert.deepEqual(faults, [{ fault: "blackhole", at: "primary", after: 0, for: 8000 }]);
});

for (const [what, from, to, says] of [
  ["a fault that is not known", "blackhole", "earthquake", /faults\.0\.fault/],
  ["an unknown field", "at: primary", "at: primary, gently: true", /gently/],
  ["a duration without a unit", "for: 8s", "for: 8", /for/],
  [
    "a clock offset without a sign",
    "fault: blackhole, at: primary,",
    "fault: clock-wrong, at: primary, by: 1h,",
    /faults\.0\.by: a difference such as \+1h/,
  ],
  [
    "a slow disk without upTo",
    "fault: blackhole, at: primary,",
    "fault: disk-slow, at: primary,",
    /faults\.0\.upTo/,
  ],
  ["a malformed duration", "for: 8s", "for: soon", /500ms, 8s or 2m/],
  ["a name that differs from the file name", "name: a", "name: b", /but the file is a\.yaml/],
  [
    "a required promotion with leaderChangesMax 0",
    "leaderChangesMax: 1",
    "leaderChangesMax: 0",
    /at least 1/,
  ],
  ["lostMax with synchronous replication", "writeGapMax: 3s", "writeGapMax: 3s, lostMax: 1", /lostMax/],
  [
    "an invalid regular expression in statusSays",
    "writeGapMax: 3s",
    'writeGapMax: 3s, statusSays: "("',
    /statusSays/,
  ],
  [
    "an unknown kind of request",
    "fault: blackhole, at: primary,",
    "fault: request, kind: fail-over, ends: refused,",
    /faults\.0\.kind/,
  ],
  [
    "an invalid regular expression for a request's reason",
    "fault: blackhole, at: primary,",
    'fault: request, kind: failback, ends: refused, because: "(",',
    /faults\.0\.because/,
  ],
  [
    "an unknown kind of backup damage",
    "fault: blackhole, at: primary,",
    "fault: backup, damage: burnt, ends: failed,",
    /faults\.0\.damage/,
  ],
  [
    "a power cut beside another fault of a disk",
    "[{ fault: blackhole, at: primary, for: 8s }]",
    "[{ fault: power-cut, at: primary, for: 8s }, { fault: disk-full, at: standby, for: 8s }]",
    /other disk faults/,
  ],
  ["a fault that never ends", ", for: 8s", "", /for/],
] as const)
  test(`${what} is rejected with its location`, () => {
    assert.ok(valid.includes(from));
    const read = readScenario(valid.replace(from, to), "a");
    assert.ok(read.kind === "invalid", what);
    assert.match(read.problems.join("\n"), says);
  });
