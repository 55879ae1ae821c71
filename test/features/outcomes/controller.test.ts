/** Three agents collect the counters of three edges, while parts fail and restart. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import { noOutcomes } from "../../../src/core/model/review/outcomes.ts";
import { outcomeConditions } from "../../../src/core/review/conditions/outcomes.ts";
import { syntheticCheckConditions } from "../../../src/core/review/conditions/services.ts";
import { verdictOf } from "../../../src/core/review/verdict.ts";
import { type Outcomes, startOutcomes } from "../../../src/features/outcomes/controller.ts";
import { threeRegions } from "../../agent/three-regions.ts";
import { manualRuntime } from "../../runtime/runtimes.ts";
import { seen } from "../plans/decisions/seen.ts";

const topology = threeRegions();
const service = topology.services[0]?.name ?? "";
const check = topology.services[0]?.journeys[0]?.name ?? "";

function deployment() {
  let now = 1e9;
  const clock = {
    ...systemClock,
    now: () => now,
    wall: () => now,
    timeout: () => new AbortController().signal,
  };
  /** Only the edge of central has requests. */
  const edge = { startedAt: now, served: 0, failed: 0 };
  /** `TARGET`, or `FROM>TARGET`. */
  const cut = new Set<string>();
  const failedChecks = new Map<string, number>();
  const agents = new Map<string, { outcomes: Outcomes; look(): Promise<void> }>();
  const start = (region: string) => {
    const reach = (target: string) => assert.ok(!cut.has(target) && !cut.has(`${region}>${target}`));
    const sources = {
      async readEdge(name: string) {
        reach(name);
        const counters =
          name === "edge-central"
            ? [
                {
                  kind: "http",
                  name: service,
                  ...noOutcomes,
                  ...edge,
                  waiting: 0,
                  oneClientErrors: 0,
                  slowerThan: [],
                },
              ]
            : [];
        return { edge: name, boot: String(edge.startedAt), uptimeMs: now - edge.startedAt, counters };
      },
      readWrites: () => Promise.reject(new Error("not used")),
      async readAgent(host: string, edges: readonly string[]) {
        reach(host);
        return agents.get(host)?.outcomes.report(edges);
      },
      async close() {},
    };
    const savedLedger = (id: string) =>
      structuredClone(agents.get(region)?.outcomes.trackers.get(id)?.ledger ?? null);
    const runtime = manualRuntime({ clock });
    const checks = () => [
      { service, name: check, at: now, tookMs: 1, failed: failedChecks.get(region) ?? 0, problem: "" },
    ];
    const outcomes = startOutcomes(runtime, {
      topology,
      region,
      parts: { outcomes: { sources, savedLedger } },
      dataStores: () => [],
      checks,
    });
    agents.set(region, { outcomes, look: () => runtime.look() });
  };
  for (const region of ["central", "north", "west"]) start(region);
  const west = () => agents.get("west")?.outcomes;
  return {
    cut,
    start,
    failedChecks,
    restartEdge: () => Object.assign(edge, { startedAt: now, served: 0, failed: 0 }),
    async run(seconds: number, outcome: "served" | "failed") {
      for (let left = seconds; 0 < left; left -= 2) {
        now += 2000;
        edge[outcome] += 20;
        for (const [name, agent] of agents) if (!cut.has(name)) await agent.look();
      }
    },
    failed: (from = 1e9) => west()?.impact({ from, to: now })?.http.failed,
    status() {
      const view = { ...seen({}), ...west()?.status() };
      const conditions = [...outcomeConditions(view), ...syntheticCheckConditions(view)];
      return [
        verdictOf(view, conditions).served,
        ...conditions.map(({ code, severity }) => `${code} ${severity}`),
      ];
    },
  };
}

test("an agent reports another region's failures through that region's agent, its edge or a third agent", async () => {
  for (const targets of [["west>edge-central"], ["central"], ["west>central", "west>edge-central"]]) {
    const { cut, run, status, failed } = deployment();
    for (const target of targets) cut.add(target);
    await run(10, "served");
    assert.deepEqual(status(), ["yes"]);
    await run(2, "failed");
    assert.deepEqual(status(), ["unknown", "service-errors warning"]);
    await run(10, "failed");
    assert.deepEqual(status(), ["no", "service-failing warning"]);
    await run(28, "failed");
    assert.deepEqual(status(), ["no", "service-failing error"]);
    await run(16, "served");
    assert.deepEqual([status(), failed()], [["yes"], 400]);
  }
});

test("without an edge's counters, it is unknown whether users are served", async () => {
  const { cut, run, status } = deployment();
  assert.deepEqual(status(), ["unknown"]);
  await run(10, "served");
  cut.add("edge-central");
  await run(8, "served");
  assert.deepEqual(status(), ["unknown", "outcomes-unknown warning"]);
});

test("each failure counts once across restarts of the agent and the edge, and old failures raise no alert", async () => {
  const { cut, run, start, restartEdge, status, failed } = deployment();
  await run(4, "failed");
  restartEdge();
  await run(4, "failed");
  cut.add("west");
  await run(30, "failed");
  await run(30, "served");
  cut.clear();
  start("west");
  await run(2, "served");
  assert.deepEqual([status(), failed()], [["yes"], 380]);
});

test("an agent that was down during an incident counts its failures afterwards", async () => {
  const { cut, run, start, failed } = deployment();
  await run(4, "served");
  cut.add("west");
  await run(150, "served");
  await run(4, "failed");
  cut.clear();
  start("west");
  await run(2, "served");
  assert.equal(failed(1e9 + 150_000), 40);
});

test("a synthetic check pages once it fails in every region", async () => {
  const { run, status, failedChecks } = deployment();
  failedChecks.set("central", 100);
  await run(2, "served");
  assert.deepEqual(status(), ["no", "journey warning"]);
  failedChecks.set("west", 100).set("north", 100);
  await run(2, "served");
  assert.deepEqual(status(), ["no", "journey error"]);
});
