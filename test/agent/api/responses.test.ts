/** Agent responses match the OpenAPI document, and every field is documented. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { openApi, routes } from "../../../src/agent/api/routes.ts";
import { viewStatus } from "../../../src/agent/status/view.ts";
import { FaultInjector } from "../../../src/sim/fault-injector.ts";
import { seconds } from "../../../src/sim/kernel.ts";
import { planFor } from "../../../src/sim/swarm.ts";
import { World } from "../../../src/sim/world.ts";
import { fakeHandlers } from "./fake-handlers.ts";

interface Schema {
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly items?: Schema;
  readonly anyOf?: readonly Schema[];
}

/** The paths in `value` that the schema does not describe. */
function undescribed(schema: Schema, value: unknown, path: string): readonly string[] {
  if (schema.anyOf) {
    const each = schema.anyOf.map((one) => undescribed(one, value, path));
    return each.toSorted((a, b) => a.length - b.length)[0] ?? [];
  }
  if (Array.isArray(value))
    return value.flatMap((item, at) => undescribed(schema.items ?? {}, item, `${path}[${at}]`));
  if (value === null || typeof value !== "object") return [];
  const { properties = {}, additionalProperties } = schema;
  const rest = typeof additionalProperties === "object" ? additionalProperties : {};
  const isMap = Object.keys(rest).length > 0;
  return Object.entries(value).flatMap(([name, field]) => {
    const known = properties[name] ?? (isMap ? rest : undefined);
    return known ? undescribed(known, field, `${path}.${name}`) : [`${path}.${name}`];
  });
}

const document = await openApi();

function schemaOf(name: keyof typeof routes): Schema {
  const { method, path } = routes[name];
  const { paths } = document as {
    readonly paths: Record<string, Record<string, { responses: Record<string, { content: object }> }>>;
  };
  const content = paths[path.replace(/:(\w+)/g, "{$1}")]?.[method]?.responses[200]?.content;
  return (content as Record<string, { schema: Schema }>)["application/json"]?.schema as Schema;
}

function check(name: keyof typeof routes, given: unknown): void {
  const answer: unknown = JSON.parse(JSON.stringify(given));
  const parsed = routes[name].responseSchema?.safeParse(answer);
  assert.equal(parsed?.success, true, `${name}: ${parsed?.error?.message}`);
  assert.deepEqual(undescribed(schemaOf(name), answer, name), []);
}

test("status and incidents match the OpenAPI document after simulated failures", () => {
  let incidents = 0;
  for (const seed of [3, 8, 15]) {
    const plan = planFor(seed);
    const world = new World(plan.world);
    new FaultInjector(world).plan(plan.faults);
    const { onTransition } = world;
    world.onTransition = (agent, before, event, after, commands) => {
      for (const command of commands)
        if (command.kind === "write" && command.key.startsWith("incident/")) {
          incidents++;
          check("incident", command.record);
        } else if (command.kind === "write" && command.key.startsWith("request/"))
          check("request", command.record);
      onTransition.call(world, agent, before, event, after, commands);
    };
    for (const at of [5, 10, 20]) {
      world.run(seconds(at));
      for (const { agent } of world.siteList)
        if (agent.state) check("status", viewStatus(agent.state, agent.state.startedAt + 1000));
    }
  }
  assert.ok(incidents > 0, "nothing happened: this proves nothing");
});

test("the responses of the other routes match the OpenAPI document", async () => {
  const handlers = fakeHandlers();
  const signal = AbortSignal.timeout(1000);
  const body = { level: 1, forMs: 0, by: "lead", why: "" };
  const ordered = await handlers.degrade("shop", body, signal);
  check("level", ordered.kind === "ordered" && ordered.record);
  check("incidents", await handlers.incidents());
  check("routers", await handlers.routers());
  const client = { address: "10.1.2.3:4711", region: null, backendPid: null, busy: false, forMs: 1 };
  check("sessions", [{ member: "pg-west", sessions: [client], because: "" }]);
  const objective = { label: "RTO", unit: "ms", atMost: 5000, measured: null, met: false };
  const drill = {
    at: 1,
    failure: "region-kill",
    text: "",
    outcome: "missed",
    problems: [],
    version: "0.2.0",
  };
  const figures = { objectives: [objective], detectedMs: null, recoveredMs: 1, events: [] };
  const slots = [{ at: 1, runs: 2, failed: 1, slowestMs: 9 }];
  check("checks", { checks: [{ kind: "journey", service: "shop", name: "buy", slots }] });
  check("drills", [{ schema: 1, id: "drill-1", by: "release-bot", ...drill, ...figures, report: "" }]);
  const spread = { of: 1, medianMs: 1, worstMs: 1 };
  const rest = { count: 1, detected: spread, recovered: null };
  const incidents = { ...rest, acknowledged: null, failedRequests: 0, hurtMs: 1, budget: null };
  check("trends", {
    availability: 0.99,
    months: [{ month: "2026-12", incidents, drills: { ...rest, missed: 1 } }],
  });
  check("peer", { kind: "promised" });
  check("peer", { kind: "refused", because: "the store is seen here" });
  check("live", { live: true });
  check("ready", { ready: true });
});

test("the OpenAPI document describes each request's required inputs and error responses", () => {
  const { paths } = document as {
    readonly paths: Record<string, Record<string, Operation>>;
  };
  const request = paths["/v1/requests"]?.post;
  assert.ok(
    request?.parameters?.some(({ name, in: place }) => name === "Idempotency-Key" && place === "header"),
  );
  const bodies = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).flatMap(([method, operation]) =>
      operation.requestBody ? [{ name: `${method} ${path}`, operation }] : [],
    ),
  );
  assert.deepEqual(
    bodies.filter(({ operation }) => !operation.responses[422]).map(({ name }) => name),
    [],
  );
  // Without a data store the server refuses each kind.
  const text = JSON.stringify(request?.requestBody);
  assert.match(text, /"required":\[[^\]]*"dataStore"/);
});

interface Operation {
  readonly parameters?: readonly { readonly name: string; readonly in: string }[];
  readonly requestBody?: object;
  readonly responses: Readonly<Record<string, object>>;
}
