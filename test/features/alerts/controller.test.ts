/** Which agent sends alert notifications: one for all regions, and the next one if it dies. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import type { NotificationMessage } from "../../../src/core/model/notification.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import type { Topology } from "../../../src/core/model/topology.ts";
import { type Alerting, startAlerts } from "../../../src/features/alerts/controller.ts";
import type { OpenChannel, SendOutcome } from "../../../src/ports/messenger.ts";
import type { CasOutcome, Store, StoredRecord } from "../../../src/ports/store.ts";
import { statusView } from "../../agent/api/fake-handlers.ts";
import { threeRegions } from "../../agent/three-regions.ts";
import { alerting } from "../../diagnostics.ts";
import { manualRuntime } from "../../runtime/runtimes.ts";

const plan = ["west", "central", "north"];
const topology: Topology = {
  ...threeRegions(),
  notifiers: [
    { name: "on-call", urgency: "page", to: { kind: "slack", urlFile: "/a" } },
    { name: "alerts", urgency: "page", to: { kind: "alertmanager", url: "http://a" } },
  ],
};

/** Three agents that share a store and a clock. */
class Agents {
  now = 1_000_000;
  readonly sent: NotificationMessage[] = [];
  /** Region -> since when it has been silent. */
  readonly silent = new Map<string, number>();
  /** The key of a condition -> its start. */
  readonly outages = new Map<string, number>();
  answer: SendOutcome = { kind: "sent" };
  isStoreLost = false;
  /** Regions that reach neither the store nor other agents. */
  readonly cutOff = new Set<string>();
  /** Regions that reach no receiver. */
  readonly barred = new Set<string>();
  /** Region -> its outdated view from when it was cut off. */
  readonly believes = new Map<string, string>();
  /** The store responds, but is full. */
  isFull = false;
  readonly #timers = new Set<() => void>();
  #record: StoredRecord | null = null;
  readonly #agents = new Map<string, Alerting & Pick<ReturnType<typeof manualRuntime>, "hear" | "look">>();

  constructor() {
    for (const region of plan) {
      const runtime = manualRuntime({
        store: {
          compareAndSwap: async (key: string, expect: number, value: string) =>
            this.#swap(key, expect, value),
        } as unknown as Store,
        clock: {
          ...systemClock,
          now: () => this.now,
          wall: () => this.now,
          after: (_ms, act) => {
            this.#timers.add(act);
            return () => void this.#timers.delete(act);
          },
        },
      });
      const notifying = startAlerts(runtime, {
        topology,
        region,
        view: () => this.#view(region),
        recentHistory: {
          activeConditions: () =>
            [
              ...[...this.silent].map(([name, since]) => [`region-silent/${name}`, since] as const),
              ...this.outages,
              ...[this.believes.get(region) ?? []].flat().map((key) => [key, 0] as const),
            ].map(([key, since]) => ({
              condition: alerting(key, "page", `${key.replace("region-silent/", "")} is silent`),
              since,
            })),
        },
        parts: {
          silence: (name) => (this.cutOff.has(region) || this.silent.has(name) ? 60_000 : 100),
          channels: new Map<string, OpenChannel>([
            [
              "on-call",
              {
                kind: "messenger",
                messenger: {
                  send: async (notice) => {
                    this.sent.push(notice);
                    return this.barred.has(region) ? { kind: "failed", because: "no way out" } : this.answer;
                  },
                },
              },
            ],
            // This receiver never responds, and must delay no other.
            ["alerts", { kind: "alerts", sink: { post: () => new Promise(() => undefined) } }],
          ]),
        },
      });
      this.#agents.set(region, { ...notifying, hear: runtime.hear, look: runtime.look });
    }
  }

  silence(region: string): void {
    this.silent.set(region, this.now);
  }

  async tick(seconds = 1): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      this.now += 1000;
      for (const [region, agent] of this.#agents) {
        if (this.silent.has(region)) continue;
        await agent.look();
        // Sent notifications are recorded in later event loop turns.
        for (let turn = 0; turn < 20; turn++) await Promise.resolve();
      }
    }
  }

  /** Skips the backoff before the next attempts to send. */
  async retry(): Promise<void> {
    for (const act of [...this.#timers]) if (this.#timers.delete(act)) act();
    await new Promise(setImmediate);
  }

  agent(region: string) {
    const found = this.#agents.get(region);
    assert.ok(found);
    return found;
  }

  /** A record from another version. */
  put(value: string): void {
    this.#record = { key: "alarm", value, revision: (this.#record?.revision ?? 0) + 1 };
    this.#tell();
  }

  join(region: string): void {
    this.cutOff.delete(region);
    this.#tell();
  }

  #tell(): void {
    for (const [region, agent] of this.#agents)
      if (this.#record && !this.cutOff.has(region)) agent.hear(this.#record);
  }

  #view(region: string): StatusView {
    const regions = plan.map((name) => ({
      name,
      state: "active" as const,
      agentAlive: !this.silent.has(name) && (name === region || !this.cutOff.has(name)),
      beatMsAgo: 10,
      sees: {},
    }));
    const isCutOff = this.cutOff.has(region);
    // The region was lost a moment ago, so half of its packets of the last ten seconds have arrived.
    const received = plan.filter((from) => from !== region && !this.silent.has(from));
    const links = received.map((from) => ({
      from,
      to: region,
      lostPercent: 0,
      roundTripMs: 1,
      isBad: false,
    }));
    return { ...statusView, region, regions, links, isStoreLost: this.isStoreLost || isCutOff };
  }

  #swap(key: string, expect: number, value: string): CasOutcome {
    if (this.isFull) return { kind: "unknown", because: "the store is full" };
    const current = this.#record;
    if ((current?.revision ?? 0) !== expect) return { kind: "conflict", current };
    this.#record = { key, value, revision: expect + 1 };
    this.#tell();
    return { kind: "succeeded", revision: expect + 1 };
  }
}

test("when the sending region dies, the next region sends the notification once", async () => {
  const agents = new Agents();
  await agents.tick(3);
  agents.silence("west");
  await agents.tick(10);
  assert.deepEqual(
    agents.sent.map(({ region, about }) => [region, about]),
    [["central", "opened"]],
  );
  agents.silence("central");
  await agents.tick(70);
  assert.deepEqual(
    agents.sent.map(({ region, about }) => [region, about]),
    [
      ["central", "opened"],
      ["north", "worse"],
    ],
  );
});

test("without the control store, one agent notifies for the regions that it reaches", async () => {
  const agents = new Agents();
  agents.isStoreLost = true;
  agents.silence("north");
  await agents.tick(10);
  assert.deepEqual(
    agents.sent.map(({ region }) => region),
    ["west"],
  );
});

test("an acknowledgement is notified once, and is rejected without an open alert", async () => {
  const agents = new Agents();
  const signal = new AbortController().signal;
  assert.equal(await agents.agent("north").acknowledge("lead", signal), "there is no open alert");
  agents.silence("west");
  await agents.tick(2);
  assert.equal(await agents.agent("north").acknowledge("lead", signal), "");
  await agents.tick(5);
  assert.deepEqual(
    agents.sent.map(({ about }) => about),
    ["opened", "acknowledged"],
  );
  assert.equal(agents.agent("central").alarm()?.acknowledged?.by, "lead");
});

test("ALARM-10: a decision acknowledges the alert that opens just after it, but no later one", async () => {
  for (const [seconds, expected] of [
    [0, "lead"],
    [5, "lead"],
    [30, undefined],
  ] as const) {
    const agents = new Agents();
    agents.agent("north").acknowledgeDecision("lead");
    await agents.tick(seconds);
    agents.silence("west");
    await agents.tick(5);
    assert.equal(agents.sent[0]?.about, "opened");
    assert.equal(agents.agent("central").alarm()?.acknowledged?.by, expected, `${seconds} s`);
  }
});

test("ALARM-10: a decision does not acknowledge an outage that began after it", async () => {
  const agents = new Agents();
  agents.agent("north").acknowledgeDecision("lead");
  await agents.tick();
  agents.outages.set("writes-stopped/orders", agents.now);
  await agents.tick(8);
  assert.equal(agents.agent("central").alarm()?.acknowledged, null);
});

test("a decision's acknowledgement is written again if the control store refused it", async () => {
  const agents = new Agents();
  agents.silence("west");
  await agents.tick(3);
  agents.isFull = true;
  agents.agent("north").acknowledgeDecision("lead");
  await agents.tick();
  agents.isFull = false;
  await agents.tick(2);
  assert.equal(agents.agent("central").alarm()?.acknowledged?.by, "lead");
});

test("a failing receiver is reported until it accepts the notification", { timeout: 30_000 }, async () => {
  const agents = new Agents();
  agents.answer = { kind: "failed", because: "it answered 404" };
  agents.silence("west");
  await agents.tick(2);
  assert.deepEqual(agents.agent("central").unsent(), new Map([["on-call", "it answered 404"]]));
  agents.answer = { kind: "sent" };
  await agents.retry();
  assert.deepEqual(agents.agent("central").unsent(), new Map());
  assert.equal(new Set(agents.sent.map(({ id }) => id)).size, 1);
});

test("after a partial delivery, the same region retries for the remaining recipients", {
  timeout: 30_000,
}, async () => {
  const agents = new Agents();
  agents.answer = { kind: "failed", because: "b: greylisted", isPartly: true };
  agents.silence("north");
  await agents.tick(40);
  assert.deepEqual(
    agents.sent.map(({ region }) => region),
    ["west"],
  );
  assert.deepEqual(agents.agent("west").unsent(), new Map([["on-call", "b: greylisted"]]));
  agents.answer = { kind: "sent" };
  await agents.retry();
  assert.deepEqual(agents.agent("west").unsent(), new Map());
  assert.equal(new Set(agents.sent.map(({ id }) => id)).size, 1);
});

test("a test notification is sent once, and not to an unknown notifier", async () => {
  const agents = new Agents();
  const within = new AbortController().signal;
  assert.equal(await agents.agent("west").try("on-call", "lead", within), "");
  assert.equal(await agents.agent("west").try("nobody", "lead", within), null);
  assert.deepEqual(
    agents.sent.map(({ about }) => about),
    ["opened"],
  );
});

test("an unreadable alert record does not block notifications", async () => {
  const agents = new Agents();
  agents.put('{"schema":2}');
  agents.silence("west");
  await agents.tick(5);
  assert.deepEqual(
    agents.sent.map(({ region, about }) => [region, about]),
    [["central", "opened"]],
  );
});

test("a full control store neither blocks nor duplicates notifications", {
  timeout: 30_000,
}, async () => {
  const agents = new Agents();
  agents.isFull = true;
  agents.silence("west");
  await agents.tick();
  assert.equal(agents.sent.length, 0);
  agents.now += 5000;
  await agents.tick();
  agents.isFull = false;
  await agents.tick(60);
  assert.deepEqual(
    agents.sent.map(({ region, about }) => [region, about]),
    [["central", "opened"]],
  );
  assert.equal(agents.agent("north").alarm()?.id, agents.sent[0]?.alarm);
});

test("a region that rejoins resolves the alert that it opened while isolated", async () => {
  const agents = new Agents();
  agents.cutOff.add("west");
  agents.silence("north");
  await agents.tick(70);
  agents.join("west");
  await agents.tick(5);
  assert.deepEqual(
    agents.sent.map(({ region, about }) => [region, about]),
    [
      ["central", "opened"],
      ["west", "opened"],
      ["west", "over"],
    ],
  );
  assert.equal(agents.sent[2]?.alarm, agents.sent[1]?.alarm);
});

test("conditions that a region saw only while isolated are dropped when it rejoins", async () => {
  const agents = new Agents();
  agents.silence("north");
  await agents.tick(5);
  agents.cutOff.add("west");
  agents.believes.set("west", "writes-stopped/orders");
  await agents.tick(45);
  agents.join("west");
  await agents.tick(2);
  agents.believes.clear();
  await agents.tick(20);
  for (const region of plan.slice(0, 2))
    assert.deepEqual(Object.keys(agents.agent(region).alarm()?.conditions ?? {}), ["region-silent/north"]);
});

test("a region that reaches no receiver passes the notification to the next region", {
  timeout: 30_000,
}, async () => {
  const agents = new Agents();
  agents.barred.add("west");
  agents.silence("north");
  await agents.tick(19);
  assert.deepEqual(
    agents.sent.map(({ region }) => region),
    ["west"],
  );
  // West tries again after a second, and gives up.
  await agents.retry();
  await agents.tick(3);
  assert.deepEqual(
    agents.sent.map(({ region }) => region),
    ["west", "west", "central"],
  );
  assert.equal(new Set(agents.sent.map(({ id }) => id)).size, 1);
});
