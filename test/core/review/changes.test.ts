/**
 * Conditions and the last hour's changes: a lasting condition is recorded once, and a transient one is
 * omitted.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { alertJson } from "../../../src/core/model/diagnostic-json.ts";
import { diagnosticsFrom } from "../../../src/core/model/member-diagnostic.ts";
import type { DataStoreView, MemberView, StatusView } from "../../../src/core/model/status.ts";
import { type Change, isUnmeasured, type Watched, watch } from "../../../src/core/review/changes.ts";
import { conditionsOf } from "../../../src/core/review/conditions.ts";
import { statusView } from "../../agent/api/fake-handlers.ts";
import { led, lost, member, region, regions, shop, whole } from "./worlds.ts";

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
const leaderless = { ...calm, dataStores: [{ ...store, primary: null, holding: "the lease has expired" }] };

/** One view a second. */
function follow(views: readonly StatusView[]): readonly Change[] {
  let watched: Watched | null = null;
  return views.flatMap((view, second) => {
    const { next, changes } = watch(watched, view, second * 1000);
    watched = next;
    return changes;
  });
}

test("a healthy service has no conditions, and stopped writes raise one that pages", () => {
  assert.deepEqual(conditionsOf(calm), []);
  assert.deepEqual(
    conditionsOf(leaderless)
      .map(alertJson)
      .map(({ key, urgency, text }) => [key, urgency, text]),
    [["writes-stopped/orders", "page", "writes to orders are not served: the lease has expired"]],
  );
});

test("break-glass access and a pending data-loss confirmation both page", () => {
  const asked = { id: "3f9a1c", on: {}, by: "lead", why: "west is gone", at: 0, until: 1 };
  const view: StatusView = {
    ...calm,
    breakGlass: [{ id: "g1", by: "root", why: "nobody can log in", until: 1 }],
    proposals: [
      { ...asked, act: "allow-data-loss" },
      { ...asked, id: "3f9a1d", act: "add guest as operator" },
    ],
  };
  assert.deepEqual(
    conditionsOf(view)
      .map(alertJson)
      .map(({ key, urgency }) => [key, urgency]),
    [
      ["emergency-access/g1", "page"],
      ["second-person/3f9a1c", "page"],
      ["second-person/3f9a1d", "look"],
    ],
  );
});

test("a primary that was briefly unobserved is not recorded as new", () => {
  assert.deepEqual(follow([calm, leaderless, leaderless, calm]), []);
});

test("a lasting condition is recorded once with its start time, and again when it resolves", () => {
  const next = { ...calm, dataStores: [{ ...store, epoch: 4 }] };
  const changes = follow([calm, leaderless, leaderless, leaderless, leaderless, leaderless, next]);
  assert.deepEqual(
    changes.map(({ at, kind, key }) => [at, kind, key]),
    [
      [1000, "began", "writes-stopped/orders"],
      [6000, "happened", "primary/orders"],
      [6000, "ended", "writes-stopped/orders"],
    ],
  );
});

test("a quick change of primary records only the new primary", () => {
  const next = { ...store, epoch: 4, primary: { member: "pg-east", region: "east" } };
  const changes = follow([calm, leaderless, { ...calm, dataStores: [next] }]);
  assert.deepEqual(
    changes.map(({ text }) => text),
    ["east has the primary of orders (pg-east, epoch 4)"],
  );
});

test("setting the clock back does not hide a lasting condition", () => {
  let watched: Watched | null = null;
  const changes: Change[] = [];
  for (const at of [3_600_000, 3_601_000, 1000, 2000, 3000, 4000, 5000]) {
    const step = watch(watched, leaderless, at);
    watched = step.next;
    changes.push(...step.changes);
  }
  assert.deepEqual(
    changes.map(({ at, kind, key }) => [at, kind, key]),
    [[1000, "began", "writes-stopped/orders"]],
  );
});

test("planned maintenance and a released cluster do not page", () => {
  const off = { name: "east", state: "drained", agentAlive: false, beatMsAgo: 60_000, sees: {} } as const;
  const order = { number: 1, percent: 100, forMs: 0, by: "lead", why: "new memory", at: 0 };
  const maintenance = { ...order, service: null, staying: [], maintenance: { led: [] } };
  const urgencyOf = (view: StatusView) =>
    conditionsOf(view)
      .map(alertJson)
      .map(({ key, urgency }) => [key, urgency]);
  assert.deepEqual(urgencyOf({ ...calm, regions: [off] }), [["region-silent/east", "page"]]);
  assert.deepEqual(urgencyOf({ ...calm, regions: [{ ...off, drains: [maintenance] }] }), [
    ["region-silent/east", "note"],
  ]);
  const remarks = [
    { key: "from east", urgency: "page", text: "no rows have been replicated from east" },
  ] as const;
  const stalled = { ...calm, dataStores: [{ ...store, members: [member("pg-west", "west", { remarks })] }] };
  const ofRows = (view: StatusView) => urgencyOf(view).find(([key]) => key?.startsWith("from east"))?.[1];
  assert.equal(ofRows({ ...stalled, regions: [off] }), "page");
  assert.equal(ofRows({ ...stalled, regions: [{ ...off, drains: [maintenance] }] }), "note");
  const released = { ...store, primary: null, phase: "released" } as const;
  assert.deepEqual(conditionsOf({ ...calm, dataStores: [released] }), []);
});

test("maintenance that leaves no successor does not page, unless something else has failed too", () => {
  const drain = { number: 1, percent: 100, forMs: 0, by: "lead", why: "", at: 0, service: null, staying: [] };
  const worked = region("west", {
    agentAlive: false,
    beatMsAgo: 90_000,
    drains: [{ ...drain, maintenance: { led: [] } }],
  });
  const planned = { ...lost, regions: [worked, ...lost.regions.slice(1)] };
  const urgencyOf = (view: StatusView) =>
    conditionsOf(view)
      .map(alertJson)
      .find(({ key }) => key === "unprotected/orders")?.urgency;
  const broken = planned.dataStores.map((one) => ({
    ...one,
    members: one.members.map((copy) => ({ ...copy, streaming: false })),
  }));
  assert.deepEqual([lost, planned, { ...planned, dataStores: broken }].map(urgencyOf), [
    "page",
    "note",
    "page",
  ]);
});

test("a standby's streaming problem does not resolve while there is no primary", () => {
  const copy = (streaming: boolean) => [member("pg-east", "east", { streaming })];
  const broken = { ...calm, dataStores: [{ ...store, members: copy(false) }] };
  const unled = { ...calm, dataStores: [{ ...store, members: copy(false), primary: null }] };
  const well = { ...calm, dataStores: [{ ...store, members: copy(true) }] };
  let watched: Watched | null = null;
  const reported = [broken, broken, unled, unled, broken, unled, well].flatMap((view, step) => {
    const { next, changes } = watch(watched, view, 5000 * step);
    watched = next;
    return changes.filter(({ key }) => key === "not-streaming/pg-east").map(({ kind }) => `${step} ${kind}`);
  });
  assert.deepEqual(reported, ["1 began", "6 ended"]);
});

test("an unprotected data store does not resolve while the agent lacks the control store", () => {
  const takeover = { region: null, needs: "repair", text: "no member can take over" } as const;
  const bare = { ...calm, dataStores: [{ ...store, takeover }] };
  const blind = { ...bare, isStoreLost: true };
  const reported = follow([bare, bare, bare, bare, blind, blind, calm]).filter(
    ({ key }) => key === "unprotected/orders",
  );
  assert.deepEqual(
    reported.map(({ at, kind }) => [at, kind]),
    [
      [0, "began"],
      [6000, "ended"],
    ],
  );
});

test("a hung standby is reported with the reason", () => {
  const because = "PostgreSQL is frozen";
  const members = [member("pg-east", "east", { state: "hung", role: "none", streaming: false, because })];
  assert.deepEqual(
    conditionsOf({ ...calm, dataStores: [{ ...store, members }] }).map(({ key, advice }) => [key, advice]),
    [["not-streaming/pg-east", because]],
  );
});

const during = (view: StatusView, seconds: number) => Array.from({ length: seconds }, () => view);
const reportOf = (kind: string, views: readonly StatusView[]) =>
  follow(views).flatMap((change) => (change.key.startsWith(kind) ? [change.kind] : []));

test("a possibly isolated region neither opens nor resolves conditions for other regions' services", () => {
  const down = { ...calm, region: "east", regions, services: [shop] };
  const blind = { ...down, isStoreLost: true };
  const key = "service-down/shop/west";
  assert.deepEqual(reportOf(key, during(blind, 5)), []);
  assert.deepEqual(reportOf(key, [...during(down, 5), blind, down]), ["began"]);
  assert.deepEqual(reportOf(key, [...during(down, 5), blind, { ...down, services: [] }]), ["began", "ended"]);
});

test("a regional service outage does not resolve when the service goes down everywhere", () => {
  const down = { ...calm, regions, services: [shop] };
  const everywhere = { ...down, services: [{ ...shop, isDown: true }] };
  assert.deepEqual(reportOf("service-down/shop/west", [...during(down, 5), everywhere]), ["began"]);
});

test("brief disagreement about a recovered region is not reported as a broken link", () => {
  const seeing = [
    region("west", { sees: { "shop/west": "up" } }),
    region("east", { sees: { "shop/west": "down" } }),
  ];
  const apart = { ...calm, regions: seeing, services: [{ ...shop, down: [] }] };
  assert.deepEqual(reportOf("link/", [...during(apart, 7), calm]), []);
  assert.deepEqual(reportOf("link/", during(apart, 20)), ["began"]);
});

test("a full disk is dated from when it became full, not from when it was nearly full", () => {
  const withDisk = (disk: string, code?: string): StatusView => ({
    ...calm,
    dataStores: [
      {
        ...store,
        members: [member("pg-west", "west", { remarks: diagnosticsFrom({ disk }, { disk: code }) })],
      },
    ],
  });
  const [nearly, full] = [
    withDisk("disk nearly full: 3 % free"),
    withDisk("disk full: it cannot write", "disk-full"),
  ];
  const began = follow([...Array(6).fill(nearly), ...Array(6).fill(full)]).filter(({ key }) =>
    key.startsWith("disk/"),
  );
  assert.deepEqual(
    began.map(({ kind, at }) => [kind, at]),
    [
      ["began", 0],
      ["began", 6000],
    ],
  );
});

test("a standby's streaming problem does not resolve while it is stopped", () => {
  const seen = (more: Partial<MemberView>) => {
    const members = led.members.map((one) => (one.name === "pg-north" ? { ...one, ...more } : one));
    return isUnmeasured({ ...whole, dataStores: [{ ...led, members }] }, "not-streaming/pg-north");
  };
  assert.equal(seen({ state: "stopped", role: "none", streaming: false }), true);
  assert.equal(seen({ streaming: true }), false);
});
