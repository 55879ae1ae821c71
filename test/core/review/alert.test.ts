/** Alert notifications: one per problem, and another only when it worsens, is acknowledged or resolves. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Diagnostic, diagnostic } from "../../../src/core/model/diagnostic.ts";
import type {
  AlertRecord,
  NotificationMessage,
  Notifier,
  Urgency,
} from "../../../src/core/model/notification.ts";
import type { DataStoreView, StatusView } from "../../../src/core/model/status.ts";
import {
  firstConditionAt,
  impactPeriodOf,
  markedSent,
  nextAlertStep,
  sendWithinMs,
  withAcknowledgement,
} from "../../../src/core/review/alert.ts";
import { alertSummaryOf, headlineOf, mostUrgentCondition } from "../../../src/core/review/alert-text.ts";
import { reviewOf } from "../../../src/core/review/review.ts";
import { impactMsOf } from "../../../src/core/review/trends.ts";
import { expired } from "../../../src/features/alerts/decisions.ts";
import { statusView } from "../../agent/api/fake-handlers.ts";
import { alerting } from "../../diagnostics.ts";
import { led, lost, regions, shop, whole } from "./worlds.ts";

const pager: Notifier = { name: "pager", urgency: "page", to: { kind: "slack", urlFile: "/a" } };
const chat: Notifier = { ...pager, name: "chat", urgency: "look" };

/** Plays the conditions second by second. Every notification arrives immediately, unless `isLost`. */
class World {
  now = 1_000_000;
  record: AlertRecord | null = null;
  readonly sent: NotificationMessage[] = [];
  isLost = false;
  view: StatusView = statusView;
  notifiers: readonly Notifier[] = [pager, chat];
  /** How long a condition must last before it causes a notification. */
  unchangedMs = 0;
  readonly #since = new Map<string, number>();

  /** The region whose loss explains the condition. */
  readonly within: Record<string, string> = {};
  says = "is wrong";

  tick(standing: Readonly<Record<string, Urgency>>, seconds = 1): void {
    for (let second = 0; second < seconds; second++) {
      this.now += 1000;
      // When it reached its current urgency.
      const known = (key: string) => `${key} ${standing[key]}`;
      for (const key of this.#since.keys())
        if (!Object.keys(standing).some((one) => known(one) === key)) this.#since.delete(key);
      const conditions = Object.entries(standing).map(([key, urgency]) => {
        const since = this.#since.get(known(key)) ?? this.now - this.unchangedMs;
        this.#since.set(known(key), since);
        return { condition: alerting(key, urgency, `${key} ${this.says}`, this.within[key]), since };
      });
      const { record, due } = nextAlertStep(this.record, {
        now: this.now,
        self: "west",
        activeConditions: conditions,
        view: this.view,
        notifiers: this.notifiers,
        link: "",
      });
      this.record = record ?? this.record;
      for (const { notifier, notice } of due) {
        this.sent.push(notice);
        const number = this.record?.told[notifier.name]?.number ?? 0;
        if (!this.isLost && this.record) this.record = markedSent(this.record, notifier.name, number);
      }
    }
  }

  to(name: string): readonly string[] {
    return this.sent.filter(({ id }) => id.includes(`-${name}-`)).map(({ about }) => about);
  }
}

test("twenty flaps in a minute send one notification, and one more after two quiet minutes", () => {
  const world = new World();
  for (let flap = 0; flap < 20; flap++) {
    world.tick({ "region-silent/west": "page" }, 2);
    world.tick({}, 1);
  }
  assert.deepEqual(world.to("pager"), ["opened"]);
  world.tick({}, 130);
  assert.deepEqual(world.to("pager"), ["opened", "over"]);
  assert.notEqual(world.record?.closedAt, null);
  world.tick({ "region-silent/west": "page" });
  assert.deepEqual(world.to("pager"), ["opened", "over", "opened"]);
  assert.equal(new Set(world.sent.map(({ id }) => id)).size, world.sent.length);
});

test("a second fault in an open alert notifies only the receivers of its urgency, at most once a minute", () => {
  const world = new World();
  world.tick({ "region-silent/west": "page" }, 5);
  world.tick({ "region-silent/west": "page", "disk/pg-east": "look" }, 70);
  assert.deepEqual(world.to("pager"), ["opened"]);
  assert.deepEqual(world.to("chat"), ["opened", "worse"]);
  world.tick({ "region-silent/west": "page", "region-silent/east": "page" }, 5);
  assert.deepEqual(world.to("pager"), ["opened", "worse"]);
});

test("a notification that is not marked as sent is retried with the same ID", () => {
  const world = new World();
  world.isLost = true;
  world.tick({ "writes-stopped/orders": "page" }, sendWithinMs / 1000 + 2);
  const ids = world.sent.filter(({ id }) => id.includes("-pager-")).map(({ id }) => id);
  assert.equal(ids.length, 2);
  assert.equal(new Set(ids).size, 1);
});

test("notified receivers are told who acknowledged the alert", () => {
  const world = new World();
  world.tick({ "writes-stopped/orders": "page" }, 3);
  assert.ok(world.record);
  world.record = { ...world.record, acknowledged: { by: "lead", at: world.now + 500 } };
  world.tick({ "writes-stopped/orders": "page" }, 100);
  assert.deepEqual(world.to("pager"), ["opened", "acknowledged"]);
  assert.match(world.sent.at(-1)?.title ?? "", /acknowledged by lead/);
});

test("a notification states the customer impact, and does not count an unresponsive region as serving", () => {
  const noticeWith = (isGone: boolean, ...others: readonly Diagnostic[]) => {
    const region = {
      name: "east",
      state: "active",
      agentAlive: true,
      beatMsAgo: 1,
      sees: {},
      isGone,
    } as const;
    const store = {
      name: "orders",
      primary: { member: "pg-east", region: "east" },
      members: [],
      holding: "",
    };
    const view = {
      ...statusView,
      servedBy: "writes to orders are served by east",
      regions: [region],
      dataStores: [store as unknown as DataStoreView],
    };
    const silent = diagnostic("region-silent", "east", "error", "east is silent", "look");
    const facts = {
      now: 9,
      self: "west",
      activeConditions: [silent, ...others].map((condition) => ({ condition, since: 1 })),
      notifiers: [pager],
      link: "",
    };
    const notice = nextAlertStep(null, { ...facts, view }).due[0]?.notice;
    return [notice?.title, ...(notice?.lines ?? [])];
  };
  assert.deepEqual(noticeWith(true), [
    "shop: east is silent; writes to orders may wait",
    "writes to orders went to east, which is silent",
    "No action is needed yet: check again in a minute",
    "east is silent: look",
    "What to do: docs/guide/pages.md#region-silent",
  ]);
  assert.deepEqual(noticeWith(false), [
    "shop: east is silent; customers are served",
    "writes to orders are served by east",
    "No action is needed before morning",
    "east is silent: look",
    "What to do: docs/guide/pages.md#region-silent",
  ]);
  const text = "writes to bills are not served";
  const stopped = alerting("writes-stopped/bills", "page", text);
  assert.ok(noticeWith(true, stopped).includes(text));
});

test("a notification of stopped writes links to their entry, although its first line already says so", () => {
  const conditions = [
    alerting("writes-stopped/orders", "page", "writes to orders are not served"),
    alerting("region-silent/east", "page", "east is silent"),
  ];
  const notice = nextAlertStep(null, {
    now: 9,
    self: "west",
    notifiers: [pager],
    link: "",
    view: { ...statusView, servedBy: "writes to orders wait for an approval" },
    activeConditions: conditions.map((condition) => ({ condition, since: 1 })),
  }).due[0]?.notice;
  assert.equal(notice?.lines.at(-1), "What to do: docs/guide/pages.md#writes-stopped, #region-silent");
});

test("an acknowledgement covers existing conditions, but not later ones", () => {
  const world = new World();
  const disk = { "disk/pg-west": "page" } as const;
  const acknowledge = () => {
    assert.ok(world.record);
    world.record = { ...world.record, acknowledged: { by: "lead", at: world.now } };
  };
  world.tick(disk, 30);
  acknowledge();
  world.tick({ ...disk, "link/a/b": "look" }, 100);
  assert.equal(world.record?.acknowledged?.by, "lead");
  world.tick({ ...disk, "region-silent/east": "page" }, 5);
  assert.deepEqual(world.to("pager"), ["opened", "acknowledged", "worse"]);
  assert.deepEqual([world.record?.acknowledged, world.record?.lapsed?.by], [null, "lead"]);
  const alerts = world.sent.filter(({ id }) => id.includes("-pager-")).map(({ alert }) => alert);
  assert.deepEqual(alerts, [undefined, undefined, 2]);

  // This comes seconds after the acknowledgement, but it affects users.
  acknowledge();
  world.tick({ ...disk, "region-silent/east": "page" });
  world.tick({ ...disk, "region-silent/east": "page", "writes-stopped/orders": "page" }, 5);
  assert.deepEqual(world.to("pager").slice(3), ["acknowledged", "worse"]);
  assert.equal(world.record?.acknowledged, null);
  world.tick({}, 125);
  assert.deepEqual([world.sent.at(-1)?.about, world.sent.at(-1)?.alert], ["over", 3]);
});

test("an active condition pages when its urgency rises", () => {
  const world = new World();
  world.tick({ "region-silent/west": "note", "disk/pg-east": "page" }, 100);
  world.tick({ "region-silent/west": "page", "disk/pg-east": "page" }, 100);
  assert.deepEqual(world.to("pager"), ["opened", "worse"]);
  assert.match(world.sent.at(-1)?.title ?? "", /region-silent\/west is wrong/);
  assert.equal(world.sent.at(-1)?.alert, 2);
});

test("a condition added before an acknowledgement is still notified afterwards", () => {
  const world = new World();
  world.tick({ "writes-stopped/carts": "page" }, 5);
  world.tick({ "writes-stopped/carts": "page", "writes-stopped/orders": "page" }, 10);
  assert.ok(world.record);
  world.record = { ...world.record, acknowledged: { by: "lead", at: world.now } };
  world.tick({ "writes-stopped/carts": "page", "writes-stopped/orders": "page" }, 10);
  assert.deepEqual(world.to("pager"), ["opened", "acknowledged", "worse"]);
  assert.equal(world.sent.at(-1)?.alert, 2);
});

test("a consequence of a lost region sends no second notification", () => {
  const world = new World();
  world.within["unprotected/orders"] = "west";
  world.tick({ "region-silent/west": "page" }, 61);
  world.tick({ "region-silent/west": "page", "unprotected/orders": "page" }, 70);
  assert.deepEqual(world.to("pager"), ["opened"]);
  // It persists after the region has returned, and then counts as a separate problem.
  delete world.within["unprotected/orders"];
  world.tick({ "unprotected/orders": "page" }, 70);
  world.tick({ "unprotected/orders": "page", "unprotected/users": "page" }, 70);
  assert.deepEqual(world.to("pager"), ["opened", "worse"]);
});

test("a notification lists the writes lost in a failover, whatever the receiver's urgency", () => {
  const loss = { id: "4-pg-west", epoch: 4, member: "pg-west", region: "west", text: "writes may be lost" };
  const store = { name: "orders", members: [], losses: [loss], phase: "committed", holding: "" };
  const primary = { member: "pg-east", region: "east" };
  const condition = alerting("region-silent/west", "page", "west is silent");
  const { due } = nextAlertStep(null, {
    now: 9,
    self: "east",
    activeConditions: [{ condition, since: 1 }],
    notifiers: [pager],
    link: "",
    view: { ...statusView, dataStores: [{ ...store, primary } as unknown as DataStoreView] },
  });
  assert.match(due[0]?.notice.lines.join("\n") ?? "", /^writes may be lost: bring back pg-west/m);
});

test("a consequence of a lost region does not reopen an acknowledged alert", () => {
  const world = new World();
  world.tick({ "region-silent/west": "page" }, 5);
  assert.ok(world.record);
  world.record = { ...world.record, acknowledged: { by: "lead", at: world.now } };
  world.unchangedMs = 5_000;
  world.tick({ "region-silent/west": "page", "unprotected/orders": "page" }, 70);
  assert.equal(world.record?.acknowledged?.by, "lead");
  assert.equal(world.sent.at(-1)?.alert, undefined);
  // This status has no conditions, so users are served.
  assert.match(world.sent.at(-1)?.title ?? "", /^shop: customers are served: unprotected\/orders is wrong/);
});

test("an alert is repeated until it is acknowledged", () => {
  const world = new World();
  const hours = (count: number, activeConditions: Parameters<World["tick"]>[0]) =>
    world.tick(activeConditions, 3600 * count);
  hours(5, { "disk/pg-west": "page" });
  assert.deepEqual(world.to("pager"), ["opened", "opened"]);
  assert.match(world.sent.at(-1)?.title ?? "", /^shop: not acknowledged: disk\/pg-west is wrong/);
  assert.equal(new Set(world.sent.map(({ id }) => id)).size, world.sent.length);
  assert.ok(world.record);
  world.record = { ...world.record, acknowledged: { by: "lead", at: world.now } };
  hours(5, { "disk/pg-west": "page" });
  assert.deepEqual(world.to("pager"), ["opened", "opened", "acknowledged"]);
  const hurt = new World();
  hurt.tick({ "writes-stopped/orders": "page" }, 3700);
  assert.deepEqual(hurt.to("pager"), ["opened", "opened"]);
});

test("a lost region with forty services is reported in one line", () => {
  const down = Array.from({ length: 40 }, (_, at) =>
    alerting(`service-down/s${at}/east`, "look", `s${at} is down in east`, "east"),
  );
  const silent = diagnostic("region-silent", "east", "error", "silent", "look");
  const linesFor = (conditions: readonly Diagnostic[]) =>
    nextAlertStep(null, {
      now: 9,
      self: "west",
      notifiers: [chat],
      link: "",
      view: statusView,
      activeConditions: conditions.map((condition) => ({ condition, since: 1 })),
    }).due[0]?.notice.lines.slice(2);
  assert.deepEqual(linesFor([silent, ...down]), [
    "east is lost: its agent is silent: look (40 more problems result from it)",
    "What to do: docs/guide/pages.md#region-silent",
  ]);
  assert.deepEqual(linesFor(down), [
    "40 problems in east, although its agent is alive: s0 is down in east, and 39 more",
  ]);
  const apart = down.map((one, at) => alerting(`link/${at}`, "look", one.text));
  assert.equal(linesFor(apart)?.length, 10);
});

test("a condition below every receiver's urgency opens no alert", () => {
  const world = new World();
  world.tick({ "pending/pg-west": "note" }, 5);
  assert.deepEqual([world.record, world.sent], [null, []]);
});

test("a customer-facing problem opens and closes an alert even without notifiers", () => {
  const world = new World();
  world.notifiers = [];
  const stateAfter = (standing: Parameters<World["tick"]>[0], seconds: number) => {
    world.tick(standing, seconds);
    return world.record === null ? "none" : world.record.closedAt === null ? "open" : "over";
  };
  assert.equal(stateAfter({ "degraded/orders": "look" }, 5), "none");
  assert.equal(stateAfter({ "writes-stopped/orders": "page" }, 5), "open");
  assert.equal(stateAfter({}, 130), "over");
  assert.deepEqual(world.sent, []);
});

test("a condition that predates the first notification is notified once it has lasted long enough", () => {
  const world = new World();
  world.tick({ "region-silent/west": "page" });
  world.unchangedMs = 3000;
  world.tick({ "region-silent/west": "page", "writes-stopped/orders": "page" }, 70);
  assert.deepEqual(world.to("pager"), ["opened", "worse"]);
  assert.match(world.sent.at(-1)?.title ?? "", /writes-stopped\/orders is wrong/);
});

test("a resolution notification is retried until it is delivered", () => {
  const world = new World();
  world.tick({ "region-silent/west": "page" }, 5);
  world.isLost = true;
  world.tick({}, 125);
  world.isLost = false;
  world.tick({}, 60);
  assert.deepEqual(world.to("pager"), ["opened", "over", "over"]);
  assert.equal(new Set(world.sent.map(({ id }) => id)).size, 4);
});

test("a recurring fault pages again, although a less urgent condition kept the alert open", () => {
  const world = new World();
  const link = { "link/west/east": "look" } as const;
  world.tick({ ...link, "region-silent/west": "page" }, 5);
  world.tick(link, 130);
  assert.deepEqual(world.to("pager"), ["opened", "over"]);
  world.tick({ ...link, "region-silent/west": "page" }, 5);
  assert.deepEqual(world.to("pager"), ["opened", "over", "opened"]);
  assert.deepEqual(world.to("chat"), ["opened", "worse"]);
});

test("setting the clock back by an hour delays no notification", () => {
  const world = new World();
  world.now += 3_600_000;
  world.tick({ "region-silent/west": "page" });
  world.now -= 3_600_000;
  world.tick({ "region-silent/west": "page", "region-silent/east": "page" }, 70);
  assert.deepEqual(world.to("pager"), ["opened", "worse"]);
  world.tick({}, 130);
  assert.deepEqual(world.to("pager"), ["opened", "worse", "over"]);
});

test("an acknowledgement with a skewed clock covers active conditions, but not later ones", () => {
  const standing = { "writes-stopped/orders": "page" } as const;
  for (const aheadMs of [-600_000, 0, 600_000]) {
    const world = new World();
    world.tick(standing, 5);
    world.record = withAcknowledgement(world.record as AlertRecord, "lead", world.now + aheadMs);
    world.tick(standing, 5);
    assert.equal(world.record?.acknowledged?.by, "lead", `${aheadMs}`);
    world.tick({ ...standing, "writes-stopped/users": "page" }, 5);
    assert.equal(world.record?.acknowledged, null, `${aheadMs}`);
    assert.deepEqual(world.to("pager"), ["opened", "acknowledged", "worse"], `${aheadMs}`);
  }
});

test("an alert is named after its active condition, and after its worst one once resolved", () => {
  const world = new World();
  const headline = () => headlineOf(world.record as AlertRecord);
  world.tick({ "link/a/b": "look" });
  world.tick({ "writes-stopped/orders": "page", "link/a/b": "look" });
  assert.equal(headline(), "writes-stopped/orders is wrong");
  assert.equal(mostUrgentCondition(world.record as AlertRecord)?.since, world.now);
  world.tick({ "link/a/b": "look" });
  assert.equal(headline(), "link/a/b is wrong");
  world.tick({}, 200);
  assert.equal(headline(), "writes-stopped/orders is wrong");
});

test("writes that stop again after an acknowledgement page immediately", () => {
  const world = new World();
  world.tick({ "region-silent/west": "page", "writes-stopped/orders": "page" }, 5);
  world.record = withAcknowledgement(world.record as AlertRecord, "on-call", world.now);
  world.tick({ "region-silent/west": "page" }, 5);
  world.tick({ "region-silent/west": "page", "disk/pg-east": "page" }, 5);
  assert.deepEqual(world.to("pager"), ["opened", "acknowledged", "worse"]);
  world.tick({ "region-silent/west": "page", "writes-stopped/orders": "page" });
  assert.equal(world.record?.acknowledged, null);
  assert.deepEqual(world.to("pager"), ["opened", "acknowledged", "worse", "worse"]);
  assert.equal(world.sent.findLast(({ id }) => id.includes("-pager-"))?.alert, 2);
});

test("the first notification names the approval that writes will wait for", () => {
  const world = new World();
  world.view = {
    ...whole,
    regions: regions.map((one) =>
      one.name === "east" ? { ...one, agentAlive: false, beatMsAgo: 4000 } : one,
    ),
    dataStores: [{ ...led, takeover: { region: "north", needs: "approval", text: "north, once approved" } }],
  };
  world.tick({ "region-silent/east": "page" });
  assert.deepEqual(world.sent[0]?.lines.slice(1, 3), [
    "An operator must act now",
    "unless east responds again, writes to orders will wait for your approval: holdfast approve orders",
  ]);
});

test("the resolution of a replaced alert says if customers are still not served", () => {
  const world = new World();
  world.view = { ...whole, dataStores: [{ ...led, primary: null }] };
  world.tick({ "control-store-silent/west": "page" });
  world.record = expired(world.record!);
  world.tick({});
  assert.match(world.sent.at(-1)?.title ?? "", /: over: .*; writes to orders are not served$/);
});

test("the summary updates when a nearly full disk becomes full, without paging again", () => {
  const world = new World();
  world.tick({ "disk/pg-west": "page" });
  world.says = "is full";
  world.tick({ "disk/pg-west": "page" }, 70);
  assert.equal(world.record && alertSummaryOf(world.record).text, "disk/pg-west is full");
  // An acknowledgement from PagerDuty names the alert by its first title.
  assert.equal(world.record?.conditions["disk/pg-west"]?.text, "disk/pg-west is wrong");
  assert.deepEqual(world.to("pager"), ["opened"]);
});

test("a delayed notification's title has the current text and the original text that PagerDuty knows", () => {
  const world = new World();
  world.tick({ "region-silent/east": "page" });
  world.tick({ "disk/pg-west": "page" }, 20);
  world.says = "is full";
  world.tick({ "disk/pg-west": "page" }, 50);
  assert.match(world.sent.at(-1)?.title ?? "", /: disk\/pg-west is full \(before: disk\/pg-west is wrong\)/);
});

test("a condition that has worsened is not reported as resolved", () => {
  const world = new World();
  world.tick({ "service-down/shop/west": "look", "writes-lost/4-pg-west": "look" }, 70);
  const loss = { id: "3-2026", epoch: 3, member: "pg-west", region: "west", text: "2 transactions lost" };
  world.view = { ...whole, dataStores: [{ ...led, losses: [loss] }], services: [{ ...shop, isDown: true }] };
  world.tick({ "service-down/shop": "page", "writes-lost/3-2026": "look" });
  assert.deepEqual(world.to("chat"), ["opened", "worse"]);
  assert.deepEqual(
    world.sent.flatMap(({ lines }) => lines.filter((line) => line.startsWith("over: "))),
    [],
  );
});

test("an agent without the control store reports no condition as resolved", () => {
  const world = new World();
  world.tick({ "region-silent/east": "page" }, 70);
  world.view = { ...whole, isStoreLost: true };
  world.tick({ "control-store-silent/west": "page" });
  assert.deepEqual(world.to("pager"), ["opened", "worse"]);
  assert.doesNotMatch(world.sent.flatMap(({ lines }) => lines).join("\n"), /^over: /m);
});

test("ALARM-3: the start of customer impact is notified immediately, despite the rate limit", () => {
  const world = new World();
  const silent = { "region-silent/north": "page" } as const;
  world.tick(silent, 20);
  world.tick({ ...silent, "writes-stopped/orders": "page" }, 2);
  assert.deepEqual(world.to("pager"), ["opened", "worse"]);
  world.tick({ ...silent, "writes-stopped/orders": "page", "writes-stopped/carts": "page" }, 20);
  assert.deepEqual(world.to("pager"), ["opened", "worse"]);
});

test("ALARM-5: acknowledging a minor problem does not acknowledge a major one that follows", () => {
  const world = new World();
  world.tick({ "replay-held/pg-east": "look" }, 5);
  world.record = withAcknowledgement(world.record as AlertRecord, "ana", world.now);
  world.tick({ "replay-held/pg-east": "look" }, 5);
  world.tick({ "replay-held/pg-east": "look", "region-silent/north": "page" }, 2);
  assert.equal(world.record?.acknowledged, null);
});

test("a resolution omits the command that the problem called for", () => {
  const world = new World();
  world.says = "stands; to accept the loss of writes, run: holdfast failover orders --allow-data-loss";
  world.tick({ "writes-stopped/orders": "page" }, 2);
  world.tick({}, 130);
  assert.equal(world.sent.at(-1)?.about, "over");
  assert.doesNotMatch(JSON.stringify(world.sent.at(-1)), /allow-data-loss/);
});

test("a notification offers --allow-data-loss only after the lossless option", () => {
  const world = new World();
  const order = "to accept the loss of writes, run: holdfast failover orders --allow-data-loss";
  const asks = { kind: "loss", awaits: ["west"] } as const;
  world.says = `stands; ${order}`;
  world.view = { ...whole, servedBy: `nobody; ${order}`, dataStores: [{ ...led, primary: null, asks }] };
  world.tick({ [`writes-stopped/${led.name}`]: "page" }, 2);
  const { title = "", lines = [] } = world.sent[0] ?? {};
  const offers = [title, ...lines].filter((line) => line.includes("--allow-data-loss"));
  assert.equal(offers.length, 1);
  assert.match(offers[0] ?? "", /, and nothing is lost; if that is impossible: holdfast failover/);
});

test("ALARM-7: receivers told of customer impact are told once of the recovery and the remaining problems", () => {
  const world = new World();
  const silent = { "region-silent/west": "page" } as const;
  const unled = { ...whole, dataStores: [{ ...led, primary: null }] };
  for (let flap = 0; flap < 3; flap++) {
    world.view = unled;
    world.tick({ ...silent, "writes-stopped/orders": "page" }, 5);
    world.view = whole;
    world.tick(silent, 70);
  }
  assert.deepEqual(world.to("pager"), ["opened", "worse"]);
  const { title, alert } = world.sent.at(-1) as NotificationMessage;
  assert.match(title, /: customers are served: region-silent\/west/);
  assert.equal(alert, undefined);
});

test("a condition that has just recurred is not reported as resolved", () => {
  const world = new World();
  const unprotected = { [`unprotected/${led.name}`]: "page" } as const;
  world.view = whole;
  world.tick(unprotected, 70);
  world.tick({}, 5);
  world.view = lost;
  world.tick({ "region-silent/west": "page" }, 2);
  assert.equal(world.sent.at(-1)?.about, "worse");
  assert.doesNotMatch(JSON.stringify(world.sent.at(-1)), /over: unprotected/);
});

test("an alert's headline lists each unresponsive region in order", () => {
  const world = new World();
  world.tick({ "region-silent/west": "page" }, 5);
  world.tick({}, 10);
  world.tick({ "region-silent/east": "page" }, 5);
  const both = "region-silent/west is wrong; then region-silent/east is wrong";
  assert.equal(headlineOf(world.record as AlertRecord), both);
  world.tick({}, 200);
  assert.equal(headlineOf(world.record as AlertRecord), both);
});

test("an alert's headline does not present a later problem as the first", () => {
  const world = new World();
  world.says = "nearly full";
  world.tick({ "disk/pg-east": "page" }, 5);
  world.tick({}, 40);
  world.says = "full";
  world.tick({ "disk/pg-east": "page" }, 5);
  assert.equal(headlineOf(world.record as AlertRecord), "disk/pg-east nearly full");
  world.tick({ "region-silent/west": "page" }, 5);
  assert.match(headlineOf(world.record as AlertRecord), /^after other problems: region-silent/);
});

test("ALARM-5: an acknowledgement covers an earlier write outage that joins the alert later", () => {
  const world = new World();
  const silent = { "region-silent/west": "page" } as const;
  world.tick(silent, 5);
  world.record = withAcknowledgement(world.record as AlertRecord, "ana", world.now);
  world.unchangedMs = 3000;
  world.tick({ ...silent, "writes-stopped/orders": "page" }, 2);
  assert.equal(world.record?.acknowledged?.by, "ana");
});

test("an alert's impact adds up both outages, and excludes the healthy time between them", () => {
  for (const calmS of [60, 300]) {
    const world = new World();
    const silent = { "region-silent/west": "page" } as const;
    for (const seconds of [20, 10]) {
      world.tick({ ...silent, "writes-stopped/orders": "page" }, seconds);
      world.tick(silent, calmS);
    }
    const alarm = world.record as AlertRecord;
    assert.equal(impactMsOf(alarm, [], world.now), 30_000);
    const evidence = [{ schema: 1, region: "west", alarm, changes: [], requests: null }] as const;
    const review = reviewOf({ id: "a", evidence, incidents: [], record: null, regions: [], now: world.now });
    assert.equal(review?.summary?.[0], "Writes stopped 2 times, for about 20 s at the longest.");
  }
});

test("the last surviving region's page includes the store recovery command", () => {
  const world = new World();
  world.notifiers = [pager];
  world.view = { ...lost, region: "east", isStoreLost: true };
  world.tick({ "writes-stopped/shop-db": "page" });
  assert.match(world.sent[0]?.lines.join("\n") ?? "", /store recover --confirm-off west,north/);
});

test("an alert keeps its start when its first condition returns much later, or becomes more urgent", () => {
  for (const meanwhile of [{ other: "look" }, { burn: "look" }] as const) {
    const world = new World();
    world.unchangedMs = 60_000;
    world.tick({ burn: "look" });
    const beganAt = world.now - 60_000;
    world.tick(meanwhile, 200);
    world.tick({ burn: "page" });
    assert.ok(world.record);
    assert.equal(firstConditionAt(world.record), beganAt);
  }
});

test("an alert's start and impact period never precede the close of the previous alert, even if its conditions are older", () => {
  const world = new World();
  world.tick({ "region-silent/west": "page" });
  assert.ok(world.record);
  assert.deepEqual(impactPeriodOf(world.record, world.now), { from: world.now - 20_000, to: world.now });
  world.tick({}, 200);
  const { closedAt } = world.record;
  world.unchangedMs = 3_600_000;
  world.tick({ burn: "page" }, 2);
  assert.equal(firstConditionAt(world.record), closedAt);
  assert.deepEqual(impactPeriodOf(world.record, world.now), { from: closedAt, to: world.now });
});

test("ALARM-9: an alert is not resolved while writes are down, even if the agent has only just seen that", () => {
  const world = new World();
  world.tick({ "region-silent/west": "page" }, 5);
  world.tick({}, 119);
  world.view = { ...lost, dataStores: lost.dataStores.map((store) => ({ ...store, primary: null })) };
  world.tick({}, 3);
  assert.deepEqual([world.to("pager"), world.record?.closedAt], [["opened"], null]);
  world.view = whole;
  world.tick({});
  assert.deepEqual(world.to("pager"), ["opened", "over"]);
});
