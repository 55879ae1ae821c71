/** Outcomes by the version of a service, from the totals that edges report. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { recentMs } from "../../../src/core/model/review/outcomes.ts";
import { RecentVersions } from "../../../src/core/review/outcomes/versions.ts";

const counts = (served: number, failed = 0) => ({ served, failed });

test("a version's recent responses are summed over a region's edges and their restarts, and then expire", () => {
  const recent = new RecentVersions();
  const a = { edge: "a", region: "west", boot: "1" };
  const b = { ...a, edge: "b" };
  recent.add({ ...a, uptimeMs: 1, at: 0, totals: { "2.0": counts(1000) } });
  recent.add({ ...b, uptimeMs: 1, at: 0, totals: {} });
  recent.add({ ...a, uptimeMs: 3, at: 1000, totals: { "2.0": counts(1010), "2.1": counts(2, 1) } });
  // An older reading that took a longer path.
  recent.add({ ...a, uptimeMs: 2, at: 1000, totals: { "2.0": counts(1005) } });
  recent.add({ ...a, uptimeMs: 4, at: 1000, totals: { "2.0": counts(1010), "2.1": counts(2, 1) } });
  recent.add({ ...b, uptimeMs: 2, at: 1000, totals: { "2.0": counts(5) } });
  recent.add({ ...b, boot: "2", uptimeMs: 1, at: 2000, totals: { "2.0": counts(3) } });
  assert.deepEqual(recent.view("west", 2000), { versions: { "2.0": counts(18), "2.1": counts(2, 1) } });
  assert.deepEqual(recent.view("east", 2000), {});
  assert.deepEqual(recent.view("west", 1000 + recentMs), { versions: { "2.0": counts(3) } });
});
