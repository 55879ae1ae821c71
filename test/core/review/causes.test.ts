/** Conditions are grouped by cause: a lost region is one line, and no condition is dropped. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { alertJson } from "../../../src/core/model/diagnostic-json.ts";
import type { RegionView, ServiceView, StatusView } from "../../../src/core/model/status.ts";
import { causesOf, groupChanges } from "../../../src/core/review/causes.ts";
import { conditionsOf } from "../../../src/core/review/conditions.ts";
import { statusView } from "../../agent/api/fake-handlers.ts";

const region = (name: string, agentAlive = true): RegionView => ({
  name,
  state: "active",
  agentAlive,
  beatMsAgo: agentAlive ? 10 : 9000,
  sees: {},
});
const service = (name: string, downIn: readonly string[], more: Partial<ServiceView> = {}): ServiceView => ({
  name,
  mode: "rw",
  level: 0,
  levelName: "",
  levels: 0,
  order: null,
  targets: ["east"],
  down: downIn.map((one) => ({ region: one, seenBy: ["east"] })),
  ...more,
});
const routing = { generation: 1, epoch: 1, because: "start" };
const view = (change: Partial<StatusView>): StatusView => ({
  ...statusView,
  region: "east",
  routing,
  regions: [region("east"), region("west")],
  ...change,
});

test("200 services of a lost region are one line with 200 effects", () => {
  const services = Array.from({ length: 200 }, (_, n) => service(`s${n}`, ["west"]));
  const regions = [region("east"), region("west", false)];
  const causes = causesOf(conditionsOf(view({ services, regions })));
  assert.deepEqual(
    causes.map(alertJson).map(({ key, text, urgency }) => [key, text, urgency]),
    [["region-silent/west", "west is lost: its agent is silent", "page"]],
  );
  assert.equal(causes[0]?.effects.length, 200);
});

test("an unresponsive agent whose services respond is not reported as a lost region", () => {
  const regions = [region("east"), region("west", false)];
  const [cause] = causesOf(conditionsOf(view({ regions, services: [service("shop", [])] })));
  assert.equal(cause?.text, "the agent of west is silent");
});

test("several failing services in a live region are grouped, and a single one is listed alone", () => {
  const services = [service("a", ["west"]), service("b", ["west"]), service("c", ["east"])];
  const causes = causesOf(conditionsOf(view({ services })));
  assert.deepEqual(
    causes.map(({ text, effects }) => [text, effects.map(({ subject }) => subject.split("/")[0])]),
    [
      ["2 problems in west, although its agent is alive", ["a", "b"]],
      ["c is down in east, reported by east", []],
    ],
  );
});

test("each condition appears in exactly one group, whichever regions are unresponsive", () => {
  const services = [service("a", ["west", "east"]), service("b", ["west"]), service("c", [], { level: 1 })];
  for (const silent of [[], ["west"], ["north", "west"]]) {
    const regions = ["east", "west", "north"].map((name) => region(name, !silent.includes(name)));
    const conditions = conditionsOf(view({ services, regions }));
    const keys = causesOf(conditions).flatMap(({ key, effects }) => [key, ...effects.map((one) => one.key)]);
    const shown = keys.filter((key) => !key.startsWith("region-hurt/"));
    assert.deepEqual(shown.toSorted(), conditions.map(({ key }) => key).toSorted());
  }
});

test("a service without targets is down once a routing table exists", () => {
  const services = [service("shop", [], { targets: [], mode: "off" })];
  const found = conditionsOf(view({ services }));
  assert.deepEqual(
    found.map(alertJson).map(({ key, urgency }) => [key, urgency]),
    [["service-down/shop", "page"]],
  );
  assert.deepEqual(conditionsOf(view({ services, routing: null })), []);
});

test("a service that is down everywhere pages, unless its objectives let it wait", () => {
  const urgenciesOf = (canWait: boolean) =>
    conditionsOf(view({ services: [service("recs", ["east"], { isDown: true, canWait })] })).map(
      (one) => alertJson(one).urgency,
    );
  assert.deepEqual([false, true].map(urgenciesOf), [["page"], ["look"]]);
});

test("services that went down together are grouped into one change, and other changes are kept", () => {
  const change = (at: number, key: string, kind: "began" | "ended" = "began") =>
    ({ at, kind, key, urgency: "look", text: key }) as const;
  const found = groupChanges([
    change(0, "service-down/a/west"),
    change(5, "primary/orders"),
    change(10, "service-down/b/west"),
    change(12, "service-down/c/east"),
    change(9000, "service-down/c/west"),
    change(60_000, "service-down/a/west"),
    change(60_001, "service-down/a/west", "ended"),
    change(60_002, "service-down/orders"),
    change(60_003, "service-down/a/west", "ended"),
  ]);
  assert.deepEqual(
    found.map(({ at, text }) => [at, text]),
    [
      [0, "3 services are down in west, such as a"],
      [5, "primary/orders"],
      [12, "service-down/c/east"],
      [60_000, "service-down/a/west"],
      [60_001, "service-down/a/west"],
      [60_002, "service-down/orders"],
    ],
  );
});
