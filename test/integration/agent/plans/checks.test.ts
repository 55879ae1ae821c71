/** Daily checks of what plan steps need, against a real Prometheus and real files, shared with all agents. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { systemClock } from "../../../../src/adapters/adapters.ts";
import { freePort } from "../../../../src/adapters/system/free-port.ts";
import { openHostCommands } from "../../../../src/adapters/system/host-commands.ts";
import type { Condition, UserAction } from "../../../../src/core/model/plan.ts";
import type { Topology } from "../../../../src/core/model/topology.ts";
import { checkPlans } from "../../../../src/features/plans/checks.ts";
import { expandPlan } from "../../../../src/features/plans/decisions/expand.ts";
import { startDailyChecks } from "../../../../src/features/plans/diagnostics.ts";
import { createMeasurements } from "../../../../src/features/plans/measurements.ts";
import { eventually } from "../../../eventually.ts";
import { openSharedStore } from "../../../features/auth/region.ts";
import { topology as plain, seen } from "../../../features/plans/decisions/seen.ts";
import { manualRuntime } from "../../../runtime/runtimes.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const root = temporaryDirectory();

const view = () => seen({});
const commandsOf = (region: string) => join(root, `${region}.yaml`);

function withSteps(acts: Readonly<Record<string, UserAction>>): Topology {
  const steps = Object.entries(acts).map(([name, act]) => ({ name, together: false, do: act }));
  return { ...plain, plans: [{ name: "own", about: "", steps }] };
}

function hostOf(topology: Topology, region: string) {
  const [parts, commands] = [{ clock: systemClock }, openHostCommands(commandsOf(region))];
  const measurements = createMeasurements({ topology, region, view, parts } as unknown as Parameters<
    typeof createMeasurements
  >[0]);
  const facts = () => ({ topology, view: view(), past: {}, whyNoDrain: () => "" });
  const plans = { facts, expand: (name: string) => expandPlan(facts(), name) };
  const options = { topology, region, commands, plans, measurements } as unknown as Parameters<
    typeof checkPlans
  >[0];
  return { measurements, check: () => checkPlans(options) };
}

test("the daily check fails for a Prometheus query that is invalid or does not return exactly one value, but not for a value out of bounds", {
  timeout: 120_000,
}, async (t) => {
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  writeFileSync(join(root, "prometheus.yml"), "{}");
  const flags = [`--web.listen-address=127.0.0.1:${port}`, "--config.file=prometheus.yml"];
  const server = spawn("prometheus", [...flags, "--storage.tsdb.path=data"], { cwd: root, stdio: "ignore" });
  t.after(async () => {
    if (server.kill("SIGKILL")) await once(server, "exit");
  });
  await eventually("it is ready", 90_000, () =>
    fetch(`${url}/-/ready`).then(
      ({ ok }) => ok,
      () => false,
    ),
  );
  const table = {
    enough: ["vector(12)", /^$/],
    scalar: ["6 + 6", /^$/],
    few: ["vector(3)", /^vector\(3\) is 3$/],
    several: ['vector(12) or label_replace(vector(0), "job", "b", "", "")', /has 2 values/],
    empty: ["no_such_metric", /has no value/],
    wrong: ["sum(", /refuses sum\(: .*parse error/],
  } as const;
  const asking = (query: string): Condition => ({
    kind: "prometheus",
    url,
    query,
    atLeast: 12,
    atMost: null,
  });
  const acts = Object.entries(table).map(([name, [query]]) => [name, { kind: "wait", for: asking(query) }]);
  const { measurements, check } = hostOf(withSteps(Object.fromEntries(acts)), "west");
  for (const [query, expected] of Object.values(table))
    await eventually(`${query} gives ${expected}`, 30_000, () =>
      expected.test(measurements.whyNot(asking(query)) ?? "not yet"),
    );
  const failing = (await check()).flatMap(({ step, because }) => (because === "" ? [] : [step]));
  assert.deepEqual(failing, ["several", "empty", "wrong"]);
});

test("the daily check reports to other agents that a plan's command is missing from a host's allow list", async (t) => {
  const store = await openSharedStore(root);
  t.after(() => store.close());
  const command = (run: string, region: string | null): UserAction => ({
    kind: "command",
    run,
    region,
    repeatable: false,
  });
  const topology = withSteps({ anywhere: command("scale", null), there: command("stop", "east") });
  const allow = (region: string, ...names: readonly string[]) => {
    const as = process.getuid?.() === 0 ? ", as: nobody" : "";
    const lines = names.map((name) => `${name}: { run: [/bin/true]${as} }\n`);
    writeFileSync(commandsOf(region), lines.join(""), { mode: 0o644 });
  };
  let now = 0;
  const parts = { store, clock: { ...systemClock, now: () => now }, log: () => assert.fail("a warning") };
  const agents = ["west", "central", "east"].map((region) => {
    const runtime = manualRuntime(parts);
    const troubles = startDailyChecks(runtime, {
      topology,
      region,
      view,
      check: hostOf(topology, region).check,
    });
    return { troubles, look: runtime.look };
  });
  /** As seen by west, which is involved in neither step. */
  const troublesAfter = async (minutes: number) => {
    now += minutes * 60_000;
    for (const agent of [...agents, ...agents]) await agent.look();
    return agents[0]?.troubles().map(({ step, because }) => `${step}: ${because}`);
  };
  allow("central", "scale");
  allow("east", "stop");
  assert.deepEqual(await troublesAfter(5), []);
  allow("central", "other");
  allow("east", "other");
  assert.deepEqual(await troublesAfter(23 * 60), [], "it is not time yet");
  const [anywhere = "", there = ""] = ((await troublesAfter(60)) ?? []).toSorted();
  assert.match(anywhere, /^anywhere: .*central\.yaml has no command scale \(central\)/);
  assert.match(there, /^there: .*east\.yaml has no command stop \(east\)$/);
  allow("east", "stop", "scale");
  assert.deepEqual(await troublesAfter(5), [], "the next check notices the repair");
});
