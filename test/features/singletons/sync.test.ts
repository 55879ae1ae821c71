/** The order in which a planned change holds clients and moves following state, and when it is refused. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../src/adapters/adapters.ts";
import { type SyncParts, syncState } from "../../../src/features/singletons/state/sync.ts";
import { parseStatus } from "../../../src/runtime/status-output.ts";

const status = (position: number | undefined, problem = "") =>
  parseStatus(JSON.stringify({ role: "replica", position, problem }));

/** The primary's copies are at position 5. The target's copies and the edge need a few rounds. Time limits expire only on request. */
function newMove(more: (log: string[], expire: () => void) => Partial<SyncParts> = () => ({})) {
  const log: string[] = [];
  const limits: AbortController[] = [];
  const state = { generation: 0, applied: 0, writes: 2, position: 0 };
  const note = (text: string) => void (log.includes(text) || log.push(text));
  const parts: SyncParts = {
    clock: {
      ...systemClock,
      timeout: () => limits[limits.push(new AbortController()) - 1]?.signal ?? assert.fail(),
    },
    to: "pg-east",
    copies: ["uploads", "queue"].map((name) => ({
      spec: { name, maxLagMs: 0, syncTimeoutMs: 0 },
      refresh: async () => status(5),
    })),
    edges: ["edge-west", "edge-dead"],
    services: ["shop"],
    hasRoutes: true,
    acceptsLoss: false,
    timeoutMs: 20_000,
    async refreshTarget() {
      if (log.includes("fence") && ++state.position === 5) note("caught up");
      return status(state.position);
    },
    async readWrites(edge) {
      if (edge === "edge-dead") throw new Error("refused");
      const generation = state.applied;
      state.applied = state.generation;
      if (generation === 1 && state.writes-- === 0) note("requests finished");
      if (generation === 2) note("routes held");
      return { generation, services: generation === 0 || state.writes < 0 ? ["other"] : ["shop"] };
    },
    hold(hold) {
      note(`hold ${hold}`);
      state.generation = hold === "requests" ? 1 : 2;
      return state.generation;
    },
    stopServices: async () => note("stop services"),
    fence: () => note("fence"),
    ...more(log, () => limits.at(-1)?.abort()),
  };
  return { log, done: syncState(parts, new AbortController().signal) };
}

test("each part waits for the one before, and an edge that is down delays nothing", async () => {
  const { log, done } = newMove();
  assert.deepEqual(await done, ["uploads", "queue"]);
  assert.deepEqual(log, [
    "hold requests",
    "requests finished",
    "stop services",
    "hold routes",
    "routes held",
    "fence",
    "caught up",
  ]);
});

const brokenQueue = {
  refreshTarget: async (name: string) => status(5, name === "queue" ? "wrong password" : ""),
};

test("a broken copy refuses the change before any client is held", async () => {
  const { log, done } = newMove(() => brokenQueue);
  await assert.rejects(done, /queue beside pg-east.*wrong password/);
  assert.deepEqual(log, []);
});

test("an accepted loss excludes only the broken state", async () => {
  assert.deepEqual(await newMove(() => ({ ...brokenQueue, acceptsLoss: true })).done, ["uploads"]);
});

test("a request that does not finish refuses the change, and nothing is fenced", async () => {
  const endless = (log: string[], expire: () => void) => ({
    async readWrites() {
      if (log.includes("hold requests")) expire();
      return { generation: 9, services: ["shop"] };
    },
  });
  const { log, done } = newMove(endless);
  await assert.rejects(done, /still had unsafe requests at shop/);
  assert.deepEqual(log, ["hold requests"]);
  assert.deepEqual(
    await newMove((...args) => ({
      ...endless(...args),
      acceptsLoss: true,
      hasRoutes: false,
      refreshTarget: async () => status(5),
    })).done,
    [],
  );
});

test("a target that stays behind refuses the change", async () => {
  const { done } = newMove((log, expire) => ({
    async refreshTarget() {
      if (log.includes("fence")) expire();
      return status(4);
    },
  }));
  await assert.rejects(done, /had not caught up/);
});

test("copies without a position prove nothing", async () => {
  const copies = [
    { spec: { name: "uploads", maxLagMs: 0, syncTimeoutMs: 0 }, refresh: async () => status(undefined) },
  ];
  await assert.rejects(
    newMove(() => ({ copies, refreshTarget: async () => status(undefined) })).done,
    /no position/,
  );
});
