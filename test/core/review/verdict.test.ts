/** An agent reports "Customers are served" only if it can know that. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { DataStoreView, MemberView, StatusView } from "../../../src/core/model/status.ts";
import { conditionsOf } from "../../../src/core/review/conditions.ts";
import { verdictOf } from "../../../src/core/review/verdict.ts";
import { statusView } from "../../agent/api/fake-handlers.ts";
import { member } from "./worlds.ts";

const store: DataStoreView = {
  name: "orders",
  epoch: 3,
  phase: "committed",
  primary: { member: "pg-west", region: "west" },
  holder: "pg-west",
  leaseLeftMs: 900,
  frozen: false,
  durable: { acknowledgements: 1, standbys: ["pg-east"] },
  members: [],
  takeover: { region: "east", needs: "nothing", text: "east takes over" },
  holding: "",
};
const calm: StatusView = { ...statusView, dataStores: [store] };
const headOf = (view: StatusView) => verdictOf(view, conditionsOf(view)).text;

test("customers are served if writes have a primary and the agent is up to date", () => {
  assert.equal(headOf(calm), "Customers are served");
});

test("an agent without the control store reports that it does not know", () => {
  assert.equal(
    headOf({ ...calm, storeSeenMsAgo: null }),
    "The agent of eu-west does not know yet whether customers are served",
  );
  const lost = { ...calm, isStoreLost: true, dataStores: [{ ...store, primary: null }] };
  assert.match(headOf(lost), /^The agent of eu-west does not know whether writes to orders are served/);
});

test("writes may wait while the primary's region is unresponsive", () => {
  const west = { name: "west", state: "active", agentAlive: true, beatMsAgo: 2000, sees: {} } as const;
  assert.equal(headOf({ ...calm, regions: [west] }), "Customers are served");
  assert.equal(headOf({ ...calm, regions: [{ ...west, isGone: true }] }), "Writes to orders may wait");
});

test("customers are not served while a data store has no primary, or a synthetic check fails", () => {
  const empty = { ...store, primary: null, phase: "none" } as const;
  assert.equal(
    headOf({ ...calm, dataStores: [empty] }),
    "Not every data store has a primary: orders has none yet",
  );
  const journey = {
    service: "shop",
    name: "checkout",
    region: "eu-west",
    failingMs: 1,
    problem: "status 500",
  };
  const checks = [journey, { ...journey, region: "eu-central", failingMs: 0 }];
  assert.equal(
    headOf({ ...calm, outcomes: { subjects: [], checks, unmeasured: [] } }),
    "The synthetic check checkout of shop fails in eu-west",
  );
  const stopped = ["a", "b", "c"].map((name) => ({
    ...store,
    name,
    primary: null,
    holding: "no copy is left",
  }));
  assert.deepEqual(
    [1, 2, 3].map((count) => headOf({ ...calm, dataStores: stopped.slice(0, count) })),
    [
      "Writes to a are not served",
      "Writes to a are not served; writes to b are not served",
      "Writes to a are not served, and 2 more problems",
    ],
  );
});

test("a dependency is reported after two failures, or when its certificate is about to expire", () => {
  const day = 86_400_000;
  const one = {
    service: "shop",
    name: "cards",
    url: "https://cards.example/",
    at: day,
    tookMs: 9,
    problem: "",
  };
  const found = (failed: number, certificateEndsAt: number | null) =>
    conditionsOf({ ...calm, dependencies: [{ ...one, failed, certificateEndsAt }] }).map(({ key }) => key);
  assert.deepEqual(
    [found(0, null), found(1, 90 * day), found(2, 2 * day), found(0, 14 * day)],
    [[], [], ["dependency/shop/cards/eu-west"], ["certificate-ends/shop/cards"]],
  );
});

test("stalled commits or an outdated routing table prevent the verdict that customers are served", () => {
  const stalled = "each commit waits for 1 of pg-east, and none of them is known to stream";
  assert.equal(headOf({ ...calm, dataStores: [{ ...store, stalled }] }), "Writes to orders may wait");
  assert.match(headOf({ ...calm, unpublished: "no space" }), /^Requests may follow outdated routes/);
});

test("a WAL copy's low disk space is reported while it streams", () => {
  const reportOf = (more: Partial<MemberView>) => {
    const walCopy = member("orders-wal", "north", { role: "none", ...more });
    return conditionsOf({ ...calm, dataStores: [{ ...store, walCopy }] }).map(({ key }) => key);
  };
  assert.deepEqual(reportOf({ freePercent: 10 }), []);
  assert.deepEqual(reportOf({ freePercent: 9 }), ["disk/orders-wal"]);
  assert.deepEqual(reportOf({ freePercent: 9, streaming: false }), ["not-streaming/orders-wal"]);
});
