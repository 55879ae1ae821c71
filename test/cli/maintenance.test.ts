/** `holdfast maintenance` under guardrails, against the API of an agent. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { AgentClient } from "../../src/adapters/client.ts";
import { systemClock } from "../../src/adapters/system/clock.ts";
import { createApi } from "../../src/agent/api/api.ts";
import { createGuard } from "../../src/agent/api/guard.ts";
import type { Connection } from "../../src/cli/connect.ts";
import { exit } from "../../src/cli/exit.ts";
import { awaitProtection, endMaintenance } from "../../src/cli/maintenance.ts";
import type { Guardrail } from "../../src/core/model/access/guardrail.ts";
import { HoldfastError } from "../../src/core/model/error-code.ts";
import type { DataStoreView, RequestBody, StatusView } from "../../src/core/model/status.ts";
import { expandMaintenance } from "../../src/features/plans/decisions/expand.ts";
import { storeName } from "../../src/sim/shapes.ts";
import { fakeHandlers } from "../agent/api/fake-handlers.ts";
import { seen, topology } from "../features/plans/decisions/seen.ts";

function inMaintenance(): StatusView {
  const drain = {
    number: 1,
    percent: 100,
    by: "olga",
    why: "a kernel",
    at: 1,
    forMs: 0,
    ended: null,
    service: null,
    staying: [],
    maintenance: { led: [storeName] },
  };
  const healthy = seen({});
  return {
    ...healthy,
    routing: { generation: 1, epoch: 1, because: "" },
    regions: healthy.regions.map((one) => ({
      ...one,
      drains: one.name === "central" ? [drain] : [],
    })),
  };
}

test("GUARD-2: a guardrail against the failback does not keep a region in maintenance", async (t) => {
  const guardrail: Guardrail = {
    name: "freeze",
    about: "a sale",
    acts: [],
    regions: [],
    services: [],
    dataStores: [],
    refuse: { kind: "always" },
    liftedBy: "admin",
  };
  const view = inMaintenance();
  const handlers = fakeHandlers({ status: () => view });
  const run = { id: "r", steps: [] };
  const starts = t.mock.method(handlers, "startRun", async () => ({ kind: "taken", view: run }) as never);
  t.mock.method(handlers, "runs", () => [run] as never);
  const guard = createGuard({
    topology: { ...topology, guardrails: [guardrail] },
    view: () => view,
    clock: systemClock,
    expand: (name, options = {}) =>
      expandMaintenance({ topology, view, past: {}, whyNoDrain: () => "" }, name, options),
    runs: () => [],
  });
  const api = createApi({ clock: systemClock, handlers, guard, token: "t", logger() {} });
  const address = await api.listen({ host: "127.0.0.1", port: 0 });
  t.after(() => api.close());
  const connection = { ask: (question) => AgentClient.ask({ address, token: "t" }, question) } as Connection;
  const asked = { connection, region: "central", why: "", alone: false, timeoutMs: 0, graceMs: 0 };

  await assert.rejects(endMaintenance({ ...asked, checkQuorum: async () => null }, false), {
    code: "HOLDFAST_REQUEST_FORBIDDEN",
  });
  assert.deepEqual(
    starts.mock.calls.map((call) => call.arguments[1]?.maintenance),
    [{ keepPrimaries: true }],
  );
});

test("--end fails while there is no primary or no standby is ready to take over yet, but not because another region is down", async () => {
  const end = (change: Partial<DataStoreView>, dead: readonly string[] = []) => {
    const base = seen({ dead });
    const view = { ...base, dataStores: base.dataStores.map((store) => ({ ...store, ...change })) };
    const connection = { ask: async () => view } as unknown as Connection;
    return awaitProtection({
      connection,
      region: "central",
      why: "",
      alone: false,
      timeoutMs: 0,
      graceMs: 0,
      checkQuorum: async () => null,
    });
  };
  const takeover = { region: null, needs: "repair", text: "no member can take over" } as const;
  const members = seen({ dead: ["east"] }).dataStores[0]?.members ?? [];
  for (const change of [
    { primary: null },
    { takeover, members },
    { takeover, durable: { acknowledgements: 0, standbys: [] } },
  ])
    await assert.rejects(end(change), { exitCode: exit.objectivesNotMet });
  await end({});
  await end({ takeover }, ["east"]);
});

test("--end waits again if the agent finds that the region is no longer ready", async () => {
  const errors = [
    new HoldfastError("HOLDFAST_REQUEST_CONFLICT", "the agent of central is silent"),
    new Error("admitted"),
  ];
  const client = { status: async () => inMaintenance(), startRun: () => Promise.reject(errors.shift()) };
  const connection = { ask: (call) => call(client as unknown as AgentClient) } as Connection;
  const asked = { connection, region: "central", why: "", alone: false, timeoutMs: 0, graceMs: 0 };
  await assert.rejects(endMaintenance({ ...asked, checkQuorum: async () => null }, false), /admitted/);
});

test("of two simultaneous --end, the one that ends the last hold returns the primaries, or fails", async () => {
  const base = inMaintenance();
  const holds = ["olga", "paul"].map((owner) => ({
    owner,
    by: owner,
    why: "",
    at: 1,
    percent: 100,
    forMs: 0,
    isMaintenance: true,
  }));
  const regions = base.regions.map((one) => ({
    ...one,
    drains: (one.drains ?? []).map((drain) => ({ ...drain, holds })),
  }));
  const end = async (status: string, keepPrimaries = false) => {
    const requested: string[] = [];
    const client = {
      status: async () => ({ ...base, regions }),
      // The other hold has ended since the status was read.
      drain: async () => ({ order: { percent: 0, ended: { at: 2, because: "" } } }),
      async submit(body: RequestBody) {
        requested.push(`${body.kind} ${body.toRegion}`);
        return { ...body, status, detail: "" };
      },
    };
    const connection = { ask: (call) => call(client as unknown as AgentClient) } as Connection;
    const asked = { connection, region: "central", why: "", alone: false, timeoutMs: 0, graceMs: 0 };
    await endMaintenance({ ...asked, checkQuorum: async () => null }, keepPrimaries);
    return requested;
  };
  assert.deepEqual(await end("succeeded"), ["failback central"]);
  assert.deepEqual(await end("succeeded", true), []);
  await assert.rejects(end("refused"), { exitCode: exit.failed });
});
