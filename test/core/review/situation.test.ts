/**
 * The summary for the on-call operator: what needs action now, what recovers automatically, and what can wait
 * until morning.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { diagnosticsFrom } from "../../../src/core/model/member-diagnostic.ts";
import type { DataStoreView, MemberView, RegionView, StatusView } from "../../../src/core/model/status.ts";
import { isUnobservable } from "../../../src/core/review/conditions/services.ts";
import {
  operatorActionText,
  operatorActionTexts,
  summarizeSituation,
} from "../../../src/core/review/situation.ts";
import { about, led, lost, member, region, regions, shop, store, unprotected, whole } from "./worlds.ts";

test("a healthy installation needs no action, and computes no loss forecast", () => {
  const account = summarizeSituation(whole, () => assert.fail("asked"));
  assert.deepEqual(account, {
    customers: { tone: "good", text: "Customers are served", served: "yes", basis: "health-checks" },
    writes: ["Writes to orders go to east. If it fails now, north takes over"],
    you: "rest",
    now: [],
    byItself: [],
    byMorning: [],
    whenYouLike: [],
    until: "",
  });
});

test("after a successful failover, the lost host can wait until morning, and the next risk is named", () => {
  const { you, now, byItself, byMorning, until } = about(lost);
  // The lost host explains why no standby could take over.
  assert.deepEqual([you, now, byMorning.length], ["rest", [], 1]);
  assert.deepEqual(byItself, ["west rejoins once its agent runs and is reachable"]);
  assert.match(byMorning[0]?.advice ?? "", /its host, west\.example/);
  assert.equal(until, "if east failed too, writes to orders stop");
});

test("lost protection is attributed to the lost region, unless another standby has failed too", () => {
  const keysOf = (view: StatusView) => about(view).byMorning.map(({ key }) => key);
  assert.deepEqual(keysOf(lost), ["region-silent/west"]);
  const members = led.members.map((one) => (one.name === "pg-north" ? { ...one, streaming: false } : one));
  const dataStores = lost.dataStores.map((one) => ({ ...one, members }));
  assert.deepEqual(keysOf({ ...lost, dataStores }), [
    "unprotected/orders",
    "region-silent/west",
    "not-streaming/pg-north",
  ]);
});

test("a nearly full disk on the primary needs action now, although customers are served", () => {
  const remarks = [{ key: "disk", urgency: "page", text: "its disk has 3 % left" }] as const;
  const members = [member("pg-east", "east", { role: "primary", state: "primary", remarks })];
  const { you, now } = about({ ...whole, dataStores: [{ ...store, members }] });
  assert.deepEqual([you, now.map(({ key }) => key)], ["act", ["disk/pg-east"]]);
});

test("a primary's full disk needs no action while another member can take over", () => {
  const remarks = diagnosticsFrom({ disk: "disk full" }, { disk: "disk-full" });
  const members = led.members.map((one) => (one.name === "pg-east" ? { ...one, remarks } : one));
  const full = { ...led, members, stalled: "the disk of pg-east is full" };
  const { you, now, byMorning } = about({ ...whole, dataStores: [full] });
  assert.deepEqual([you, now, byMorning.map(({ key }) => key)], ["wait", [], ["disk/pg-east"]]);
  assert.equal(about({ ...whole, dataStores: [{ ...full, takeover: unprotected }] }).you, "act");
});

test("a standby's full disk can wait until morning", () => {
  const remarks = [{ key: "disk", urgency: "page", text: "disk full" }] as const;
  const members = led.members.map((one) => (one.name === "pg-north" ? { ...one, remarks } : one));
  const { you, now, byMorning } = about({ ...whole, dataStores: [{ ...led, members }] });
  assert.deepEqual([you, now, byMorning.map(({ key }) => key)], ["rest", [], ["disk/pg-north"]]);
});

test("during a takeover, the operator is told to wait", () => {
  const holding = "waiting for pg-north to report which writes it has";
  const dataStores = [{ ...store, primary: null, holding }];
  const { you, now, byItself } = about({ ...lost, dataStores });
  assert.deepEqual([you, now], ["wait", []]);
  assert.equal(byItself[0], `another region takes over writes to orders if it can: ${holding}`);
});

test("a decision that needs an operator comes first, with the lossless option before the lossy one", () => {
  const withAsk = (asks: DataStoreView["asks"]) => {
    const { you, now } = about({ ...lost, dataStores: [{ ...store, primary: null, ...(asks && { asks }) }] });
    assert.equal(you, "act");
    return now.map(({ text, advice }) => `${text}: ${advice}`);
  };
  assert.deepEqual(withAsk({ kind: "approval", awaits: [] }), [
    "writes to orders wait for your approval: holdfast approve orders",
  ]);
  assert.deepEqual(withAsk({ kind: "loss", awaits: ["west"] }), [
    "writes to orders wait for west, which may have the latest commits: bring back its host, and nothing is lost; if that is impossible: holdfast failover orders --if-epoch 3 --reason TEXT --allow-data-loss",
    "the agent of west is silent: check that its host, west.example, runs and reaches the other regions; on that host, run: systemctl status holdfast-agent",
  ]);
});

test("a required approval is requested before the lease has expired", () => {
  const takeover = { region: "north", needs: "approval", text: "" } as const;
  const silent = {
    ...whole,
    regions: [region("east", { isGone: true })],
    dataStores: [{ ...led, takeover }],
  };
  const { you, now } = about(silent);
  assert.deepEqual([you, now.map(({ advice }) => advice)], ["act", ["holdfast approve orders"]]);
});

test("an agent without the control store never says that action can wait until morning", () => {
  const isolated = { ...whole, isStoreLost: true, dataStores: [{ ...store, primary: null }] };
  assert.equal(about({ ...isolated, storeSeenMsAgo: 30_000 }).you, "act");
  // The store may have lost its leader a moment ago.
  assert.equal(about({ ...isolated, storeSeenMsAgo: 2000 }).you, "wait");
  const silent = { ...whole, regions: [region("east", { isGone: true })] };
  assert.notEqual(about(silent).you, "rest");
  assert.notEqual(about({ ...whole, storeSeenMsAgo: null }).you, "rest");
});

const primaryWith = (more: Partial<MemberView>) => ({
  dataStores: [
    { ...led, members: [member("pg-east", "east", { role: "primary", state: "primary", ...more })] },
  ],
});
const hour = 3_600_000;

test("a problem that would affect customers overnight is not deferred until morning", () => {
  const needs = { service: "shop", name: "bank", region: "east", at: 1, tookMs: 9, failed: 0, problem: "" };
  const archive = {
    dataStore: "orders",
    place: "s3",
    by: "east",
    behindMs: 300_000,
    problem: "no space",
    restoreMs: null,
  };
  const list = (lateMs: number) => ({ revocationLists: [{ authority: "ca", endsAt: 1, lateMs }] });
  const worlds: Readonly<Record<string, Partial<StatusView>>> = {
    "revocation-list/ca": list(3 * hour),
    "certificate-ends/shop/bank": { dependencies: [{ ...needs, certificateEndsAt: 1 + 3 * hour }] as never },
    "archive/orders/s3": { archives: [archive] as never },
    "connections/pg-east": primaryWith({
      connectionsTaken: 100,
      connectionsMax: 100,
      remarks: diagnosticsFrom({ connections: "all 100 connections are taken" }),
    }),
    "table-unpublished": { unpublished: "etcd: database space exceeded" },
    "messages-lost": { unsent: ["messages to on-call are not delivered: 404"], isMute: true },
  };
  for (const [key, world] of Object.entries(worlds)) {
    const { you, now } = about({ ...whole, ...world });
    assert.deepEqual([you, now.map((todo) => todo.key)], ["act", [key]]);
  }
  assert.equal(about({ ...whole, archives: [{ ...archive, behindMs: 9000 }] as never }).you, "wait");
  const refusing = { ...archive, behindMs: 16_000, isPlaceFault: true };
  assert.equal(about({ ...whole, archives: [refusing] as never }).you, "act");
  assert.equal(about({ ...whole, ...list(90 * hour) }).you, "rest");
  assert.equal(about({ ...whole, unsent: ["messages to chat are not delivered: 404"] }).you, "rest");
});

test("a strict data store with stalled writes needs its standby's host restored now", () => {
  const stalled = "each commit waits for 1 of pg-north, and none of them is known to stream";
  const silent = regions.map((one) => (one.name === "north" ? { ...one, agentAlive: false } : one));
  const youWith = (isStrict: boolean) => {
    const { you, now } = about({ ...whole, regions: silent, dataStores: [{ ...led, stalled, isStrict }] });
    return [you, ...now.map(({ key }) => key)];
  };
  assert.deepEqual(youWith(true), ["act", "writes-stalled/orders", "region-silent/north"]);
  assert.deepEqual(youWith(false), ["wait"]);
});

test("if no member can take over, or none has for a minute, the operator is told which hosts to restore", () => {
  const unled = { ...led, primary: null, holding: "1 of 3 regions voted" };
  const gone = (...names: string[]) =>
    regions.map((one) => (names.includes(one.name) ? { ...one, agentAlive: false, beatMsAgo: 9000 } : one));
  const worlds = [
    { regions: gone("west", "east"), dataStores: [unled] },
    { regions: gone("east"), dataStores: [{ ...unled, unledMs: 61_000 }] },
  ];
  for (const world of worlds) {
    const { you, now, byItself, byMorning } = about({ ...whole, ...world });
    assert.deepEqual([you, byMorning, now[0]?.key], ["act", [], "writes-stopped/orders"]);
    assert.match(now[0]?.advice ?? "", /holdfast status --agent REGION/);
    assert.match(now.at(-1)?.advice ?? "", /its host, east\.example/);
    assert.ok(!byItself.some((text) => /takes over writes to orders/.test(text)));
  }
  // A moment ago it was on its way.
  const soon = about({ ...whole, regions: gone("east"), dataStores: [{ ...unled, unledMs: 2000 }] });
  assert.deepEqual([soon.you, soon.now], ["wait", []]);
});

test("a failed or operator-gated recovery is not listed as automatic", () => {
  const because = "rejoin of pg-north failed: the disk of pg-north has failed";
  const members = [
    led.members[0] as MemberView,
    member("pg-north", "north", { streaming: false, because, isFailing: true }),
  ];
  const withHolding = (holding: string, state: MemberView["state"] = "absent") =>
    about({
      ...whole,
      dataStores: [
        { ...led, holding, members: members.map((one, at) => (at === 1 ? { ...one, state } : one)) },
      ],
    });
  assert.deepEqual(withHolding(because).byItself, []);
  assert.deepEqual(withHolding("", "rejoining").byItself, []);
  const remarks = [{ key: "disk", urgency: "page", text: "disk full" }] as const;
  const full = member("pg-north", "north", { state: "rejoining", streaming: false, remarks });
  const waits = about({ ...whole, dataStores: [{ ...led, members: [led.members[0] as MemberView, full] }] });
  assert.deepEqual(waits.byItself, []);
  assert.equal(withHolding("").byMorning[0]?.advice, because);
  const asked = "pg-west gets its role back when an operator requests it: 3 automatic failbacks in 24 hours";
  assert.deepEqual(withHolding(asked).byItself, []);
  const returns = "pg-west gets its role back when nothing has been degraded for 600 s";
  assert.deepEqual(withHolding(returns).byItself, [returns]);
});

test("a region without a majority reports the customer impact as unknown", () => {
  const alone = regions.map((one) => (one.name === "east" ? one : { ...one, agentAlive: false }));
  const unled = { ...led, primary: null };
  const { customers } = about({ ...whole, region: "east", regions: alone, dataStores: [unled] });
  assert.equal(customers.text, "Writes to orders are not served, as far as east can tell");
  assert.equal(customers.served, "unknown");
});

test("advice is actionable, and matches the problem", () => {
  // The lease is renewed, or another region takes over.
  const held = about({ ...whole, dataStores: [{ ...led, frozen: true }] });
  assert.deepEqual([held.you, held.now], ["wait", []]);
  const durable = { acknowledgements: 0, standbys: [] };
  const behind = about({ ...whole, dataStores: [{ ...led, frozen: true, durable, rpo: { state: "held" } }] });
  assert.match(behind.now[0]?.advice ?? "", /^bring back its standbys/);
  const lostStore = { isStoreLost: true, storeSeenMsAgo: 30_000 };
  const away = about({ ...whole, ...lostStore, dataStores: [{ ...led, takeover: unprotected }] });
  assert.deepEqual(
    away.now.map(({ key }) => key),
    ["control-store-silent/eu-west"],
  );
  const loss = { id: "7-pg-west", epoch: 7, member: "pg-west", region: "west", text: "writes may be lost" };
  const { byMorning } = about({ ...whole, dataStores: [{ ...led, losses: [loss] }] });
  assert.match(byMorning[0]?.advice ?? "", /^bring back pg-west; .* for good: holdfast incident settle/);
});

test("an expired process certificate needs action now", () => {
  const ended = { process: "edge edge-west", endsAt: 1, hasEnded: true } as const;
  assert.equal(about({ ...whole, certificates: [ended] }).you, "act");
});

test("a region without the control store qualifies its advice, and names the unreachable regions", () => {
  const hidden = regions.map((one) =>
    one.name === "east" ? one : { ...one, agentAlive: false, isHidden: true },
  );
  const alone = { ...whole, region: "east", regions: hidden, isStoreLost: true, storeSeenMsAgo: 30_000 };
  assert.equal(operatorActionText(alone, "act"), "An operator must act now, as far as east can tell");
  assert.equal(operatorActionText(lost, "rest"), "No action is needed before morning");
  assert.match(
    about(alone).now[0]?.advice ?? "",
    /if none answers, bring back the hosts of west and north;.* store recover --confirm-off west,north$/,
  );
});

test("advice names the standby instead of its host if the host is running", () => {
  const asks = { kind: "loss", awaits: ["west", "east"] } as const;
  const { now } = about({ ...lost, dataStores: [{ ...store, primary: null, asks }] });
  assert.match(
    now[0]?.advice ?? "",
    /^bring back the host of west or the standby in east, and nothing is lost; /,
  );
});

test("manually paused replay needs action now, because reads become increasingly stale", () => {
  const heldBy = (why: string, code?: string) => {
    const remarks = diagnosticsFrom(
      { "replay-held": `replay is blocked by ${why}` },
      { "replay-held": code },
    );
    const members = led.members.map((one) => (one.name === "pg-north" ? { ...one, remarks } : one));
    const { customers, you } = about({ ...whole, dataStores: [{ ...led, members }] });
    return [customers.text, you];
  };
  assert.deepEqual(heldBy("a manual pause", "replay-paused"), [
    "Customers are served, but reads from pg-north are increasingly stale",
    "act",
  ]);
  assert.deepEqual(heldBy("a reader: pid 7"), ["Customers are served", "rest"]);
});

test("a member's problem is separated from its advice, and stale reads are mentioned", () => {
  const todo = (texts: Parameters<typeof diagnosticsFrom>[0]) => {
    const remarks = diagnosticsFrom(texts, { "replay-held": "replay-paused" });
    const members = led.members.map((one) => (one.name === "pg-north" ? { ...one, remarks } : one));
    const { now, byMorning } = about({ ...whole, dataStores: [{ ...led, members }] });
    const [first] = [...now, ...byMorning];
    return [first?.text, first?.advice];
  };
  assert.deepEqual(todo({ "replay-held": "replay is blocked by a manual pause; to end it, run: resume" }), [
    "pg-north: reads from it return old data: replay is blocked by a manual pause",
    'act now if a service reads from this standby; a "conflict with recovery" error from the next command is harmless; to end it, run: resume',
  ]);
  assert.deepEqual(todo({ disk: "disk nearly full: 3 % free; make room on the disk of /srv" }), [
    "pg-north: disk nearly full: 3 % free",
    "make room on the disk of /srv",
  ]);
});

test("a client-facing certificate that has expired, or expires overnight, needs action now", () => {
  const endingIn = (hours: number) => {
    const clientCertificates = [{ edge: "edge-west", file: "/etc/shop.pem", endsAt: hours * 3_600_000 }];
    const { customers, you, byMorning } = about({
      ...whole,
      dataStores: [led],
      saidAt: 0,
      clientCertificates,
    });
    return [customers.served, you, byMorning.length];
  };
  assert.deepEqual([-1, 3, 20, 48].map(endingIn), [
    ["unknown", "act", 0],
    ["yes", "act", 0],
    ["yes", "rest", 1],
    ["yes", "rest", 0],
  ]);
});

test("when the majority has just returned, the takeover gets time before an operator is asked to act", () => {
  const rejoining = led.members.map((one) => ({ ...one, state: "rejoining" as const }));
  const dataStores = [{ ...led, primary: null, unledMs: 100_000, members: rejoining }];
  const [west, east, north] = lost.regions as [RegionView, RegionView, RegionView];
  assert.equal(about({ ...lost, dataStores }).you, "act");
  const { you, byItself } = about({
    ...lost,
    dataStores,
    regions: [west, east, { ...north, isJustBack: true }],
  });
  assert.equal(you, "wait");
  assert.doesNotMatch(byItself.join(), /becomes a standby/);
});

test("losing a primary without standbys needs action now", () => {
  const silent = regions.map((one) => (one.name === "east" ? { ...one, isGone: true } : one));
  const alone = { ...led, durable: { acknowledgements: 0, standbys: [] }, takeover: unprotected };
  assert.equal(about({ ...whole, regions: silent }).you, "wait");
  const { you, now } = about({ ...whole, regions: silent, dataStores: [alone] });
  assert.deepEqual([you, now.map(({ key }) => key)], ["act", ["region-silent/east"]]);
});

test("a primary's failed gate needs no action while another member can take over", () => {
  const remarks = [{ key: "gate", urgency: "page", text: "its gate does not answer" }] as const;
  const members = led.members.map((one) => (one.name === "pg-east" ? { ...one, remarks } : one));
  const shut = { ...led, members, stalled: "the gate of pg-east does not answer" };
  assert.equal(about({ ...whole, dataStores: [shut] }).you, "wait");
  assert.equal(about({ ...whole, dataStores: [{ ...shut, takeover: unprotected }] }).you, "act");
});

test("with two data stores, each statement about writes names its data store", () => {
  const other = { ...led, name: "billing" };
  const writes = (...dataStores: (typeof led)[]) => about({ ...whole, dataStores }).writes ?? [];
  assert.equal(writes({ ...led, primary: null }, other)[0], "No member accepts writes to orders");
  const losing = {
    region: "north",
    needs: "nothing",
    text: "north takes over, and loses at most 5 s",
  } as const;
  assert.match(writes(led, { ...other, takeover: losing })[1] ?? "", /billing .* loses at most/);
});

test("lost protection just after a switchover needs no action, unless another standby is missing too", () => {
  const former = member("pg-west", "west", { state: "stopped", role: "none", streaming: false, epoch: 2 });
  const after = (others: typeof led.members) =>
    about({ ...whole, dataStores: [{ ...led, takeover: unprotected, members: [former, ...others] }] });
  const { byMorning, byItself } = after(led.members);
  assert.deepEqual(byMorning, []);
  assert.match(byItself.join(), /pg-west becomes a standby again.*; meanwhile orders is not protected/);
  const worse = after(led.members.map((one) => ({ ...one, streaming: false })));
  assert.ok(worse.byMorning.some(({ key }) => key === "unprotected/orders"));
});

test("in mode approve, the takeover forecast mentions the approval", () => {
  const dataStores = [{ ...led, primary: null, unledMs: 2000 }];
  assert.match(about({ ...whole, mode: "approve", dataStores }).byItself.join(), /and an operator approves/);
});

test("during a recovery, the status does not ask for the hosts that the recovery has given up", () => {
  const regions = lost.regions.map((one) => ({ ...one, isExcluded: one.name === "west" }));
  const asks = { kind: "loss", awaits: ["west"] } as const;
  const [first] = about({ ...lost, regions, dataStores: [{ ...store, primary: null, asks }] }).now;
  assert.match(first?.advice ?? "", /holdfast server store recover.*--allow-data-loss$/);
});

test("held writes are never described as needing no action", () => {
  const view = { ...whole, dataStores: [{ ...store, frozen: true }] };
  assert.equal(about(view).you, "wait");
  assert.notEqual(operatorActionText(view, "wait"), operatorActionTexts.wait);
});

test("a silent region is recognised although its hosts have other names", () => {
  const silent = region("east", { agentAlive: false });
  const hosts = [{ ...silent, name: "east-a", region: "east", zone: "a" }];
  const view = { ...whole, isStoreLost: true, regions: [{ ...silent, hosts }, region("north")] };
  assert.deepEqual(
    ["east", "north"].map((name) => isUnobservable(view, name)),
    [false, true],
  );
});

test("a primary-only service that is lost with its region is not said to fail in all regions", () => {
  const services = [{ ...shop, targets: ["west"], isDown: true, isPrimaryOnly: true }];
  const [{ text, advice } = assert.fail()] = about({ ...lost, services }).now;
  assert.equal(text, "shop fails its health check beside the primary");
  assert.match(advice, /next primary/);
});

test("the headline names a failing copy beside the primary", () => {
  const text = "the copy of uploads is failing: permission denied";
  const remarks = [{ key: "state-copy-uploads", code: "failing", urgency: "page", text }] as const;
  const members = led.members.map((one) => (one.role === "primary" ? { ...one, remarks } : one));
  const { customers } = about({ ...whole, dataStores: [{ ...led, members }] });
  assert.equal(customers.text, "Customers are served, but the primary's copy of uploads is unhealthy");
});
