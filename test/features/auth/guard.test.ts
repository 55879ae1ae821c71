/** Guardrails in the API: rejections with a remedy, overrides by a second user, and audit entries. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createGuard } from "../../../src/agent/api/guard.ts";
import {
  type GuardedAction,
  type Guardrail,
  guardedActions,
  type Refusal,
} from "../../../src/core/model/access/guardrail.ts";
import type { Run } from "../../../src/core/model/run.ts";
import { expandMaintenance, expandPlan } from "../../../src/features/plans/decisions/expand.ts";
import { storeName } from "../../../src/sim/shapes.ts";
import { eventually } from "../../eventually.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";
import { seen, topology } from "../plans/decisions/seen.ts";
import { openRegion, openSharedStore } from "./region.ts";

const guardrail: Guardrail = {
  name: "calm",
  about: "the shops are full",
  acts: ["switchover", "failback"],
  regions: [],
  services: [],
  dataStores: [],
  refuse: { kind: "always" },
  liftedBy: "admin",
};
const guarded = { ...topology, guardrails: [guardrail] };
const facts = { topology: guarded, view: seen({}), past: {}, whyNoDrain: () => "" };
const handed = { state: "done", by: "east/1", tries: 1, at: 1, because: "" } as const;
/** The run has switched the primary over, and its last step failed. */
const open: Run = {
  schema: 1,
  id: "west.1",
  request: "a",
  writes: 9,
  plan: "leave west",
  region: "west",
  now: "planned",
  by: "olga",
  why: "",
  at: 1,
  answers: [],
  isBack: false,
  ended: null,
  steps: expandPlan(facts, "leave west")?.steps.filter(({ only }) => only !== "unplanned") ?? [],
  progress: {
    requests: handed,
    [storeName]: handed,
    served: { ...handed, state: "asks", question: "failed" },
  },
};
const options = {
  topology: guarded,
  view: () => facts.view,
  clock: { wall: () => 1 },
  expand: (name: string) => expandPlan(facts, name),
  runs: () => [open],
};

test("a guarded change needs an admin, a plan is checked by its steps, and break-glass access passes", async () => {
  const root = temporaryDirectory();
  const store = await openSharedStore(root);
  const west = await openRegion(root, "west", store, createGuard(options));
  try {
    const [operator, approver, admin] = [
      await west.add("olga", "operator"),
      await west.add("anna", "approver"),
      await west.add("carol", "admin"),
    ];
    const body = { kind: "switchover", dataStore: storeName, by: "x", why: "a test" };
    const asked = await west.ask(operator, "POST", "/v1/requests", body);
    assert.equal(asked.json.code, "HOLDFAST_REQUEST_NEEDS_SECOND");
    assert.match(
      asked.json.detail,
      /guardrail "calm" \(the shops are full\): .* carol can run "holdfast auth confirm \w+"/,
    );
    const id = /auth confirm (\w+)/.exec(asked.json.detail)?.[1];
    const early = await west.ask(approver, "POST", `/v1/proposals/${id}`, {});
    assert.match(early.json.detail, /requires admin, and anna is approver/);
    const confirmed = await west.ask(admin, "POST", `/v1/proposals/${id}`, {});
    assert.equal(confirmed.status, 202, JSON.stringify(confirmed.json));
    const isNoted = (line: string) =>
      line.includes('"lifted":"calm"') && line.includes('"confirmedBy":"carol"');
    await eventually("the audit says who lifted it", 10_000, async () =>
      (await west.audit.read(0, 100)).some(isNoted),
    );

    const run = await west.ask(operator, "POST", "/v1/runs", { plan: "leave west", by: "x", why: "a test" });
    assert.equal(run.json.code, "HOLDFAST_REQUEST_NEEDS_SECOND", "it hands a primary over");
    const other = await west.ask(operator, "POST", "/v1/runs", {
      plan: "leave east",
      by: "x",
      why: "a test",
    });
    assert.equal(
      other.json.code,
      "HOLDFAST_REQUEST_CONFLICT",
      "it hands nothing over, and comes to the agent",
    );
    const answer = (answer: string) =>
      west.ask(operator, "POST", "/v1/runs/west.1", { answer, by: "x", why: "a test" });
    assert.match((await answer("undo")).json.detail, /guardrail "calm"/, "it gives the primary back");
    assert.equal((await answer("again")).status, 404, "it only measures, and comes to the agent");
    const drained = await west.ask(operator, "PUT", "/v1/drains/west", {
      percent: 100,
      by: "x",
      why: "a test",
    });
    assert.equal(drained.status, 200);

    const shared = await west.ask(west.secrets.token, "POST", "/v1/requests", body);
    assert.match(shared.json.detail, /guardrail "calm".*admin may override it.*holdfast auth break-glass/);
    const glass = { by: "x", why: "nobody answers", forMs: 60_000 };
    const opened = await west.ask(west.secrets.token, "POST", "/v1/break-glass", glass);
    assert.equal((await west.ask(opened.json.token, "POST", "/v1/requests", body)).status, 202);
  } finally {
    await west.close();
    await store.close();
  }
});

const output = { by: "x", why: "a test" };
const submitted = (kind: string) =>
  ["POST", "/v1/requests", { ...output, kind, dataStore: storeName, toRegion: "central" }] as const;
/** The request for each guarded action. */
const asked: Readonly<Record<GuardedAction, readonly [method: string, path: string, body: object]>> = {
  switchover: submitted("switchover"),
  failback: submitted("failback"),
  restart: submitted("restart"),
  reseed: submitted("reseed"),
  drain: ["PUT", "/v1/drains/west", { ...output, percent: 100 }],
  degrade: ["PUT", "/v1/levels/orders", { ...output, level: 1 }],
  apply: ["POST", "/v1/topology", { ...output, act: "apply", text: "x", after: "" }],
  "rotate-passwords": ["POST", "/v1/secrets", { by: "x", act: "rotate", name: "app", after: 0 }],
  "upgrade-postgres": [
    "POST",
    "/v1/major-upgrades",
    { id: "one", dataStore: "orders-db", action: "upgrade", to: 18, by: "x", why: "a test" },
  ],
  "inject-fault": [
    "POST",
    "/v1/faults",
    {
      ...output,
      id: "one",
      region: "west",
      forMs: 1000,
      fault: { kind: "primary-crash", dataStore: storeName, epoch: 1 },
    },
  ],
};
/** Actions that resolve an outage, or undo another action. */
const free = [
  submitted("approve"),
  ["POST", "/v1/faults/stop", { by: "x" }],
  ["PUT", "/v1/drains/west", { ...output, percent: 0 }],
  ["PUT", "/v1/levels/orders", { ...output, level: 0 }],
  ["POST", "/v1/topology", { ...output, act: "take-back", number: 1 }],
] as const;
const forbidding: Readonly<Record<string, readonly [Refusal, readonly GuardedAction[]]>> = {
  "second-person": [{ kind: "always" }, guardedActions],
  "frozen-week": [{ kind: "between", from: "1969-12-20", until: "1970-01-02" }, guardedActions],
  "two-left": [{ kind: "fewerRegions", than: 3 }, guardedActions],
  "in-the-eu": [{ kind: "outside", jurisdictions: ["elsewhere"] }, ["switchover", "failback"]],
};

test("the API rejects each forbidden action with the guardrail's name, and allows the others", async () => {
  const root = temporaryDirectory();
  const store = await openSharedStore(root);
  const guardrails: Guardrail[] = [];
  const guard = createGuard({ ...options, topology: { ...topology, guardrails } });
  const west = await openRegion(root, "west", store, guard);
  try {
    const admin = await west.add("carol", "admin");
    const table: Record<string, readonly string[]> = {};
    for (const [name, [refuse]] of Object.entries(forbidding)) {
      guardrails.splice(0, 1, { ...guardrail, name, acts: [], refuse, liftedBy: "nobody" });
      const isRefused = async ([method, path, body]: readonly [string, string, object]) => {
        const { status, json } = await west.ask(admin, method, path, body);
        const isNamed = JSON.stringify(json).includes(`guardrail \\"${name}\\" (the shops are full): `);
        assert.notEqual(status, 422, `${path} ${JSON.stringify(json)}`);
        assert.equal(isNamed, status === 403, `${name} ${path} ${JSON.stringify(json)}`);
        return isNamed;
      };
      const refused: string[] = [];
      for (const act of guardedActions) if (await isRefused(asked[act])) refused.push(act);
      for (const one of free) assert.equal(await isRefused(one), false, `${name} ${JSON.stringify(one)}`);
      table[name] = refused;
    }
    assert.deepEqual(
      table,
      Object.fromEntries(Object.entries(forbidding).map(([name, [, acts]]) => [name, [...acts]])),
    );
  } finally {
    await west.close();
    await store.close();
  }
});

test("a scoped user can start a plan only if permitted to run each of its steps", async () => {
  const root = temporaryDirectory();
  const store = await openSharedStore(root);
  const region = await openRegion(root, "west", store, createGuard(options));
  try {
    const start = async (name: string, regions: readonly string[], plan: string) => {
      const token = await region.add(name, "operator", { regions });
      return (await region.ask(token, "POST", "/v1/runs", { plan, by: "x", why: "a test" })).json;
    };
    const west = await start("wendy", ["west"], "leave west");
    assert.match(
      west.detail,
      /rule "switchover".*wendy is limited to west, and this action names no region \(PEOPLE-3\)/,
    );
    const east = await start("ed", ["east"], "leave east");
    assert.equal(east.code, "HOLDFAST_REQUEST_CONFLICT", "it only drains, and comes to the agent");
  } finally {
    await region.close();
    await store.close();
  }
});

test("every step of a maintenance is checked before it starts, and the strictest guardrail decides who may confirm", async () => {
  const root = temporaryDirectory();
  const store = await openSharedStore(root);
  const guardrails: Guardrail[] = [
    { ...guardrail, name: "drains", acts: ["drain"], regions: ["west"], liftedBy: "approver" },
    guardrail,
  ];
  const expand = (name: string) => expandMaintenance(facts, name, {});
  const west = await openRegion(
    root,
    "west",
    store,
    createGuard({ ...options, topology: { ...topology, guardrails }, expand }),
  );
  try {
    const operator = await west.add("olga", "operator");
    const start = async (token: string, plan: string) =>
      (await west.ask(token, "POST", "/v1/runs", { plan, maintenance: {}, by: "x", why: "a test" })).json;
    assert.equal((await start(operator, "leave west")).code, "HOLDFAST_REQUEST_NEEDS_SECOND");
    assert.deepEqual(
      west.people.record.proposals.map(({ needs }) => needs),
      [["admin"]],
    );
    assert.equal(
      (await start(operator, "leave east")).code,
      "HOLDFAST_REQUEST_CONFLICT",
      "it reaches the handler",
    );
    assert.match((await start(await west.add("vera", "viewer"), "leave east")).detail, /^rule "drain"/);
  } finally {
    await west.close();
    await store.close();
  }
});

test("break-glass access ends a maintenance with its guarded failback, and other users must leave that out", async () => {
  const root = temporaryDirectory();
  const store = await openSharedStore(root);
  const drains = [{ service: null, percent: 100, staying: [], maintenance: { led: [storeName] } }];
  const regions = facts.view.regions.map((one) => (one.name === "central" ? { ...one, drains } : one));
  const view = { ...facts.view, regions } as unknown as typeof facts.view;
  const guard = createGuard({
    ...options,
    view: () => view,
    expand: (name, maintenance = {}) => expandMaintenance({ ...facts, view }, name, maintenance),
  });
  const west = await openRegion(root, "west", store, guard);
  try {
    const end = async (token: string, maintenance: object) =>
      (await west.ask(token, "POST", "/v1/runs", { ...output, plan: "return central", maintenance })).json
        .code;
    const operator = await west.add("olga", "operator");
    const opened = await west.ask(west.secrets.token, "POST", "/v1/break-glass", {
      ...output,
      forMs: 60_000,
    });
    // The handler of this region starts no plan.
    const reachesHandler = "HOLDFAST_REQUEST_CONFLICT";
    assert.equal(await end(operator, {}), "HOLDFAST_REQUEST_FORBIDDEN");
    assert.equal(await end(operator, { keepPrimaries: true }), reachesHandler);
    assert.equal(await end(opened.json.token, {}), reachesHandler);
  } finally {
    await west.close();
    await store.close();
  }
});
