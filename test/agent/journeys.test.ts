/**
 * Scheduled synthetic checks: read-only checks run by default, and checks that write need an explicit
 * interval.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { systemClock } from "../../src/adapters/system/clock.ts";
import { startSyntheticChecks } from "../../src/agent/checks/synthetic-checks.ts";
import type { SyntheticCheck, Topology } from "../../src/core/model/topology.ts";
import { timedRuntime } from "../runtime/runtimes.ts";
import { threeRegions } from "./three-regions.ts";

function journey(name: string, method: string, everyMs: number): SyntheticCheck {
  const steps = [{ method, path: "/", headers: {}, body: null, expectStatus: 200 }];
  return { name, everyMs, timeoutMs: 100, steps };
}

test("a synthetic check that writes runs only at its configured interval, and its failures are counted", async () => {
  const all = threeRegions();
  const [service] = all.services;
  assert.ok(service);
  const journeys = [
    journey("read", "GET", 60),
    journey("buy", "POST", 5000),
    journey("buy-often", "POST", 60),
  ];
  const topology: Topology = { ...all, services: [{ ...service, journeys }] };
  const asked: string[] = [];
  const stop = new AbortController();
  const clock = { ...systemClock, now: () => 1, wall: () => 2 };
  const running = startSyntheticChecks(timedRuntime({ clock }, stop.signal), topology, "west", {
    http: () => assert.fail("no health is probed"),
    dependency: () => assert.fail("no service needs anything"),
    close: async () => undefined,
    journey: async (base, steps) => {
      asked.push(`${steps[0]?.method} ${base}`);
      return { ok: steps[0]?.method === "GET", tookMs: 3, problem: "status 500" };
    },
  });
  while (asked.filter((one) => one.startsWith("POST")).length < 2) await pause(20);
  await pause(10);
  stop.abort();
  const view = running.view();
  assert.deepEqual(view.map(({ name }) => name).sort(), ["buy-often", "read"]);
  assert.ok((view.find(({ name }) => name === "buy-often")?.failed ?? 0) >= 2);
  assert.equal(view.find(({ name }) => name === "read")?.failed, 0);
  const history = running.history().find(({ name }) => name === "buy-often");
  assert.equal(history?.slots[0]?.runs, history?.slots[0]?.failed);
  assert.match(asked[0] ?? "", /^\w+ http:\/\/127\.0\.0\.1:1400$/);
});
