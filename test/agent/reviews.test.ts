/** The evidence of past alerts, and operators' notes, in the control store. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../src/adapters/system/clock.ts";
import { createReviews, type Reviews } from "../../src/agent/history/reviews.ts";
import type { AlertRecord } from "../../src/core/model/notification.ts";
import type { CasOutcome, Store } from "../../src/ports/store.ts";
import { threeRegions } from "./three-regions.ts";

const now = 2_000_000_000_000;
const signal = new AbortController().signal;

function alarmOf(id: string): AlertRecord {
  const told = {};
  return {
    schema: 1,
    id,
    openedAt: now - 9000,
    conditions: {},
    acknowledged: null,
    closedAt: now - 1000,
    told,
  };
}

/** An agent that started observing at `since`, with an in-memory store. */
function agent(records: Map<string, string>, alarm: AlertRecord | null, since = 0): Reviews {
  const read = (key: string) => ({ key, value: records.get(key) ?? "", revision: 1 });
  const store = {
    get: async (key: string) => (records.has(key) ? read(key) : null),
    list: async (prefix: string) => ({
      records: [...records.keys()]
        .filter((key) => key.startsWith(prefix))
        .sort()
        .map(read),
      revision: 1,
    }),
    compareAndSwap: async (key: string, expect: number, value: string | null): Promise<CasOutcome> => {
      if ((expect === 0) === records.has(key)) return { kind: "conflict", current: read(key) };
      if (value === null) records.delete(key);
      else records.set(key, value);
      return { kind: "succeeded", revision: 1 };
    },
  } as unknown as Store;
  const planes = { view: async () => ({ region: "west", wanted: null, tookMs: 1, planes: [] }) };
  return createReviews({
    topology: threeRegions(),
    measure: () => null,
    region: "west",
    parts: {
      store,
      clock: { ...systemClock, now: () => now, wall: () => now },
      planes: planes as unknown as Parameters<typeof createReviews>[0]["parts"]["planes"],
      log: () => undefined,
    },
    recentHistory: { recent: () => ({ since, changes: [], samples: [] }), activeConditions: () => [] },
    alarm: () => alarm,
  });
}

test("a region that was down during the whole alert stores no evidence", async () => {
  const records = new Map<string, string>();
  await agent(records, alarmOf("alarm-1"), now).collect();
  assert.equal(records.size, 0);
});

test("a review record that predates roles is readable, and accepts a role", async () => {
  const old = { schema: 1, notes: [{ at: 1, by: "lead", text: "a" }], actions: [], later: "kept" };
  const records = new Map([["review/alarm-1", JSON.stringify(old)]]);
  const reviews = agent(records, alarmOf("alarm-1"));
  assert.deepEqual((await reviews.review("alarm-1"))?.roles, []);
  assert.equal(await reviews.change("alarm-1", { add: "role", role: "lead" }, "deputy", signal), "");
  const role = { role: "lead", person: "deputy", by: "deputy", at: now };
  assert.deepEqual(JSON.parse(records.get("review/alarm-1") ?? ""), { ...old, roles: [role] });
});

test("notes that this version cannot read are not overwritten", async () => {
  const newer = JSON.stringify({ schema: 2, notes: "elsewhere" });
  const records = new Map([["review/alarm-1", newer]]);
  const refused = await agent(records, null).change("alarm-1", { add: "note", text: "a" }, "lead", signal);
  assert.match(refused, /cannot be read/);
  assert.equal(records.get("review/alarm-1"), newer);
});
