/** Commands that submit requests, against agents that learn of them late or cannot report their outcome. */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import { createApi } from "../../../src/agent/api/api.ts";
import type { ApiHandlers } from "../../../src/agent/api/handlers.ts";
import { exit } from "../../../src/cli/exit.ts";
import { diagnosticsFrom } from "../../../src/core/model/member-diagnostic.ts";
import type { DataStoreView, MemberView } from "../../../src/core/model/status.ts";
import { userName } from "../../../src/host/accounts.ts";
import { problem } from "../../../src/runtime/problem.ts";
import { fakeHandlers, statusView } from "../../agent/api/fake-handlers.ts";
import { holdfast, type Run } from "../../cli/run.ts";
import { folder } from "../../edge/parts/edges.ts";

/** Runs a command that finds these agents, in this order. */
async function ask(
  t: TestContext,
  agents: readonly Partial<ApiHandlers>[],
  ...command: readonly string[]
): Promise<Run> {
  using home = folder();
  const regions = await Promise.all(
    agents.map(async (handlers, index) => {
      const api = createApi({
        clock: systemClock,
        handlers: fakeHandlers(handlers),
        token: "t0",
        logger: () => {},
      });
      t.after(() => api.close());
      const { port } = await api.listen({ host: "127.0.0.1", port: 0 });
      return { name: `region-${index}`, agent: `http://127.0.0.1:${port}` };
    }),
  );
  const tokenFile = join(home.path, "token");
  writeFileSync(tokenFile, "t0");
  const state = join(home.path, "state.json");
  writeFileSync(
    state,
    JSON.stringify({ schema: 1, pid: process.pid, tokenFile, regions, processes: [], members: [] }),
  );
  return await holdfast([...command, "--state", state]);
}

const unknown = problem("HOLDFAST_REQUEST_OUTCOME_UNKNOWN", "the control store has not said");
/** Cut off from the control store. */
const cutOff: Partial<ApiHandlers> = {
  submit: async () => ({ kind: "refused", problem: unknown }),
  degrade: async () => ({ kind: "refused", problem: unknown }),
  request: () => null,
};

function withPrimary(primary: { readonly member: string; readonly region: string } | null) {
  const store = { name: "orders-db", epoch: 8, phase: "committed", primary, members: [] };
  return { ...statusView, dataStores: [store as unknown as DataStoreView] };
}

test("a switchover does not exit with 0 if its target is no longer primary", async (t) => {
  const body = { kind: "switchover", dataStore: "orders-db", toRegion: "eu-central", ifEpoch: 7 } as const;
  const overtaken: Partial<ApiHandlers> = {
    status: () => withPrimary({ member: "pg-west", region: "eu-west" }),
    request: (id) => ({
      schema: 1,
      id,
      ...body,
      by: "operator",
      why: "",
      at: 0,
      status: "succeeded",
      detail: "",
    }),
  };
  const run = await ask(t, [overtaken], "switchover", "orders-db", "--to", "eu-central");
  assert.equal(run.code, exit.unknown, run.stderr);
});

test("the CLI keeps polling an accepted request although the agent first reports it as unknown or fails", async (t) => {
  let asked = 0;
  const slow: Partial<ApiHandlers> = {
    status: () => withPrimary({ member: "pg-central", region: "eu-central" }),
    request(id) {
      asked += 1;
      if (asked === 1) return null;
      if (asked === 2) throw new Error("the agent is being started");
      const body = { kind: "switchover", dataStore: "orders-db", toRegion: null, ifEpoch: 7 } as const;
      return {
        schema: 1,
        id,
        ...body,
        by: "operator",
        why: "",
        at: 0,
        status: "succeeded",
        detail: "epoch 8",
      };
    },
  };
  const run = await ask(t, [cutOff, slow], "switchover", "orders-db", "--if-epoch", "7");
  assert.equal(run.code, exit.ok, run.stderr);
  assert.match(run.stdout, /is done: epoch 8/);
  assert.equal(asked, 3);
});

test("degrade keeps waiting for its level while no agent responds", async (t) => {
  let asked = 0;
  const status: ApiHandlers["status"] = () => {
    asked += 1;
    if (asked === 1) throw new Error("the agent is being started");
    return { ...fakeHandlers().status(), services: [{ name: "orders", level: 1 }] as never };
  };
  const run = await ask(t, [{ status }], "degrade", "orders", "--level", "1");
  assert.equal(run.code, exit.ok, run.stderr);
});

test("a request that one agent may have accepted has an unknown outcome, whatever the next one responds", async (t) => {
  const conflict = problem("HOLDFAST_REQUEST_CONFLICT", "the epoch is 8, not 7");
  const refuses: Partial<ApiHandlers> = {
    submit: async () => ({ kind: "refused", problem: conflict }),
    degrade: async () => ({ kind: "refused", problem: conflict }),
  };
  for (const command of [
    ["switchover", "orders-db"],
    ["degrade", "orders", "--level", "1"],
  ]) {
    const run = await ask(t, [cutOff, refuses], ...command);
    assert.equal(run.code, exit.unknown, run.stderr);
    assert.match(run.stderr, /HOLDFAST_REQUEST_OUTCOME_UNKNOWN: .*\n.*region-0: .*\n.*region-1: /);
  }
});

test("the failover command that status prints names the options that it still needs", async () => {
  const run = await holdfast(["failover", "orders-db", "--allow-data-loss"]);
  assert.equal(run.code, exit.usage, run.stderr);
  assert.match(run.stderr, /--if-epoch with the epoch that "holdfast status" shows, and --reason/);
});

test("0 and an empty string are rejected as --if-epoch, because they would match any epoch", async () => {
  for (const [command, epoch] of [
    ["switchover", ""],
    ["failover", "0"],
  ] as const) {
    const run = await holdfast([command, "orders-db", "--if-epoch", epoch]);
    assert.equal(run.code, exit.usage, run.stderr);
    assert.match(run.stderr, /--if-epoch .* must be a whole number of at least 1/);
  }
});

test("approve rejects --to, because the best candidate is chosen automatically", async () => {
  const run = await holdfast(["approve", "orders-db", "--to", "eu-west"]);
  assert.equal(run.code, exit.usage);
  assert.match(run.stderr, /unknown option '--to'/);
});

test("a user without a name is identified by UID", (t) => {
  if (process.geteuid?.() !== 0) return t.skip("only root can become somebody without a name");
  process.seteuid?.(12345);
  try {
    assert.equal(userName(), "uid 12345");
  } finally {
    process.seteuid?.(0);
  }
});

test("a switchover first lists the logical slots that it leaves behind", async (t) => {
  const member: MemberView = {
    name: "pg-west",
    region: "west",
    state: "primary",
    role: "primary",
    lagBytes: 0,
    position: 1,
    epoch: 7,
    streaming: false,
    sealed: false,
    freePercent: null,
    remarks: diagnosticsFrom({ slots: "logical replication slot cdc: it stays" }),
  };
  const store: DataStoreView = {
    name: "orders-db",
    epoch: 7,
    phase: "committed",
    primary: { member: "pg-west", region: "west" },
    holder: "pg-west",
    leaseLeftMs: 900,
    frozen: false,
    durable: { acknowledgements: 0, standbys: [] },
    members: [member],
    holding: "",
  };
  const agent: Partial<ApiHandlers> = { status: () => ({ ...statusView, dataStores: [store] }) };
  const run = await ask(t, [agent], "switchover", "orders-db", "--no-wait");
  assert.equal(run.stderr, "note: logical replication slot cdc: it stays\n");
  assert.equal((await ask(t, [agent], "approve", "orders-db", "--no-wait")).stderr, "");
});

test("a switchover or restart first lists the unlogged tables that it empties", async (t) => {
  const unlogged = "unlogged table orders.public.carts: each change of primary empties it";
  const primary = { member: "pg-west", region: "west" };
  const remarks = [{ key: "unlogged", urgency: "note", text: unlogged, isLostByChange: true } as const];
  const members = [{ name: "pg-west", region: "west", remarks } as unknown as MemberView];
  const store = { name: "orders-db", primary, members } as unknown as DataStoreView;
  const reported: Partial<ApiHandlers> = {
    status: () => ({ ...fakeHandlers().status(), dataStores: [store] }),
    submit: async () => ({ kind: "refused", problem: unknown }),
  };
  for (const command of [["switchover"], ["failback"], ["restart", "--rolling"]]) {
    const { stderr } = await ask(t, [reported], ...command, "--no-wait");
    assert.match(stderr, /^note: unlogged table orders.public.carts: /, command[0]);
  }
});
