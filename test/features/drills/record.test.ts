/** Recording drills: deduplication, pruning, and converting reports into API requests. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import { drillBodySchema } from "../../../src/agent/api/schema.ts";
import { drillsIn } from "../../../src/cli/drill/drill-file.ts";
import type { DrillBody } from "../../../src/core/model/review/drill.ts";
import { createDrillRecords } from "../../../src/features/drills/record.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";
import { openSharedStore } from "../auth/region.ts";

const report = {
  schema: 1,
  version: "0.2.0",
  createdAt: "2026-12-01T10:00:00.000Z",
  fault: "region-kill",
  faultText: "kills every process in the region",
  objectivesMet: true,
  objectives: [
    {
      id: "rto",
      label: "Longest time without writes",
      unit: "ms",
      atMost: 5000,
      measured: 1600.4,
      met: true,
    },
  ],
  chronicle: { t0: 0, t1: 900.7 },
  events: [{ atMs: 12.5, who: "drill", what: `<b>${"x".repeat(400)}` }],
  writeGapMs: 1600.4,
  problems: [],
};
const verdict = {
  met: false,
  checks: report.objectives,
  figures: { writeGapMs: 9000 },
  problems: [] as string[],
};

function only(found: readonly DrillBody[] | string): DrillBody {
  assert.ok(typeof found !== "string" && found.length === 1, JSON.stringify(found));
  return found[0] as DrillBody;
}

function refusalOf(text: string): string {
  const found = drillsIn(text);
  assert.ok(typeof found === "string", JSON.stringify(found));
  return found;
}

test("a lab report and a verdict convert to drills that the API accepts", () => {
  const played = { name: "etcd-down", at: 5, about: "etcd is gone", verdict };
  const skipped = { name: "disk-slow", verdict: null, because: "no root" };
  const drills = [
    only(drillsIn(JSON.stringify(report))),
    only(drillsIn(JSON.stringify({ schema: 1, played: [played, skipped] }))),
  ];
  assert.deepEqual(
    drills.map(({ failure, outcome, recoveredMs }) => [failure, outcome, recoveredMs]),
    [
      ["region-kill", "met", 1600],
      ["etcd-down", "missed", 9000],
    ],
  );
  for (const drill of drills) {
    const { by, ...taken } = drillBodySchema.parse({ ...drill, by: "release-bot" });
    assert.deepEqual([by, taken], ["release-bot", { ...drill, isSimulated: true }]);
  }
  assert.equal(
    drillBodySchema.safeParse({ ...drills[0], by: "x", report: "javascript:alert(1)" }).success,
    false,
  );
});

test("a file without a drill is rejected with the reason", () => {
  assert.match(refusalOf("{"), /not JSON/);
  assert.match(refusalOf("[]"), /neither a report/);
  const old = { schema: 1, played: [{ name: "etcd-down", verdict }] };
  assert.match(refusalOf(JSON.stringify(old)), /does not record when/);
  const none = { schema: 1, played: [{ name: "etcd-down", verdict: null }] };
  assert.match(refusalOf(JSON.stringify(none)), /none of its scenarios/);
});

test("records of earlier versions are simulated, except their scheduled switchovers", async (t) => {
  const root = temporaryDirectory(t);
  const store = await openSharedStore(root);
  t.after(() => store.close());
  const body = only(drillsIn(JSON.stringify(report)));
  const stored = [
    { id: "demo", at: 3 },
    { id: "demo-switchover", at: 2, failure: "switchover", text: "eu-west: breaks nothing" },
    {
      id: "scheduled",
      at: 1,
      failure: "switchover",
      text: "every primary went to another region and back, as ada requested",
    },
  ];
  for (const one of stored) {
    const value = JSON.stringify({ schema: 1, by: "ada", ...body, ...one });
    await store.compareAndSwap(`drill/${one.id}`, 0, value, AbortSignal.timeout(20_000));
  }
  const all = await createDrillRecords({ store, clock: systemClock }).all();
  assert.deepEqual(
    all.map(({ isSimulated }) => isSimulated),
    [true, true, false],
  );
});

test("a drill is recorded once, and the oldest are pruned except the last of each kind", async (t) => {
  const root = temporaryDirectory(t);
  const store = await openSharedStore(root);
  t.after(() => store.close());
  const rehearsals = createDrillRecords({ store, clock: systemClock });
  const signal = AbortSignal.timeout(20_000);
  const body = only(drillsIn(JSON.stringify(report)));
  const file = (change: Partial<DrillBody>) => rehearsals.file({ ...body, ...change }, "release-bot", signal);
  assert.equal(await file({ at: 1000, failure: "etcd-down" }), "");
  assert.equal(await file({ at: 2000 }), "");
  for (let n = 3; n < 105; n++) assert.equal(await file({ at: n * 1000 }), "");
  assert.equal(await file({ at: 104_000 }), "");
  const all = await rehearsals.all();
  assert.equal(all.length, 101);
  assert.deepEqual([all[0]?.at, all.at(-2)?.at, all.at(-1)?.failure], [104_000, 5000, "etcd-down"]);
});
