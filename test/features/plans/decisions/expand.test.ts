/** User-defined plans: compilation, validation and step order. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { compileTopology } from "../../../../src/core/config/spec.ts";
import type { StepAction } from "../../../../src/core/model/plan.ts";
import type { Topology } from "../../../../src/core/model/topology.ts";
import { expandPlan, inCase, planNames } from "../../../../src/features/plans/decisions/expand.ts";
import { unmetReason } from "../../../../src/features/plans/decisions/measure.ts";
import { planText } from "../../../../src/features/plans/decisions/page.ts";
import { viewPlan } from "../../../../src/features/plans/decisions/view.ts";
import { composed, sha256 } from "../../../agent/three-regions.ts";
import { seen } from "./seen.ts";

const head = (name: string) =>
  `---\napiVersion: holdfast/v1\nkind: Plan\nmetadata: { name: ${name} }\nspec:\n`;

const loseRegion = `${head("lose-region")}  about: what we do when a region is lost
  steps:
    - { name: stop-import, only: planned, do: { command: { run: stop-import } }, undo: { command: { run: start-import } } }
    - { name: move, do: { leave: {} } }
    - { name: scale, do: { command: { run: scale-out, repeatable: true } }, until: { copies: { dataStore: orders-db } } }
    - { name: tell, together: true, do: { request: { url: "https://pay.example.com/moved", tokenFile: secrets/pay } } }
    - { name: call, do: { person: { text: call the provider } } }
`;

function compile(text: string) {
  return compileTopology({ text: `${composed()}${text}`, file: "test", baseDir: "/etc/holdfast" }, sha256);
}

function topologyWith(text: string): Topology {
  const compiled = compile(text);
  return compiled.kind === "valid"
    ? compiled.topology
    : assert.fail(compiled.problems.map(({ message }) => message).join("\n"));
}

const factsOf = (topology: Topology, dead: readonly string[] = []) => ({
  topology,
  view: seen({ dead }),
  past: {},
  whyNoDrain: () => "",
});

test("a plan without a region is expanded for each region, with the steps of its included plans", () => {
  const topology = topologyWith(loseRegion);
  assert.deepEqual(planNames(topology).slice(-2), ["lose-region west", "lose-region central"]);
  const plan = expandPlan(factsOf(topology), "lose-region west") ?? assert.fail();
  const links = (now: "planned" | "unplanned") =>
    inCase(plan.steps, now).map(({ id, after }) => [id, ...after]);
  assert.deepEqual(links("planned"), [
    ["stop-import"],
    ["move/requests", "stop-import"],
    ["move/orders-db", "move/requests"],
    ["move/served", "move/orders-db"],
    ["scale", "move/served"],
    ["tell", "move/served"],
    ["call", "scale", "tell"],
    ["served", "call"],
  ]);
  assert.deepEqual(links("unplanned").slice(0, 2), [
    ["move/requests"],
    ["move/orders-db-taken-over", "move/requests"],
  ]);
  const view = viewPlan(factsOf(topology), plan);
  const text = planText(
    { region: "west", at: 0, topology: "t", plans: [], places: [], majority: 2 },
    view,
    "planned",
    String,
  );
  assert.match(
    text,
    /what we do when a region is lost[\s\S]*pay\.example\.com[\s\S]*cat \/etc\/holdfast\/secrets\/pay/,
  );
  assert.match(text, /Send POST .* \(together with the step before\)/);
});

test("a step does not depend on steps that the case excludes, including those of a nested plan", () => {
  const person = (name: string, more = "") => `    - { name: ${name}, do: { person: { text: x } }${more} }\n`;
  const topology = topologyWith(
    `${head("outer")}  steps:\n    - { name: inner, only: unplanned, do: { plan: { name: inner } } }\n${person("last")}` +
      `${head("inner")}  steps:\n${person("first")}${person("second", ", only: planned")}`,
  );
  const { steps } = expandPlan(factsOf(topology), "outer") ?? assert.fail();
  const links = (now: "planned" | "unplanned") => inCase(steps, now).map(({ id, after }) => [id, ...after]);
  assert.deepEqual(links("planned"), [["last"], ["served", "last"]]);
  assert.deepEqual(links("unplanned"), [["inner/first"], ["last", "inner/first"], ["served", "last"]]);
});

test("a versioned endpoint gets no traffic until a plan routes a share of requests to it", () => {
  const deploy = `${head("deploy")}  steps:\n    - { name: canary, do: { drain: { service: orders, percent: 10, toVersion: 2.10 } } }\n`;
  const withVersion = composed().replace(
    /^( +)endpoints:\n( +)- region: west\n/m,
    (found, outer, inner) =>
      `${outer}endpoints:\n${inner}- { region: west, url: "http://10.1.0.7:8081", version: 2.10 }\n${found.replace(/^.*\n/, "")}`,
  );
  assert.notEqual(withVersion, composed());
  const compiled = compileTopology({ text: withVersion + deploy, file: "test", baseDir: "/" }, sha256);
  assert.ok(compiled.kind === "valid", JSON.stringify(compiled));
  const [service] = compiled.topology.services;
  const placesOf = (all: readonly { region: string; version?: string }[] = []) =>
    all.map(({ region, version = "" }) => `${region} ${version}`.trim());
  assert.deepEqual(placesOf(service?.endpoints), ["west 2.10", "central"]);
  assert.deepEqual(placesOf(service?.versions), ["west"]);
  const { steps } = expandPlan(factsOf(compiled.topology), "deploy west") ?? assert.fail();
  assert.deepEqual(steps[0]?.act, {
    kind: "drain",
    region: "west",
    service: "orders",
    percent: 10,
    version: "2.10",
  });
  assert.match(
    viewPlan(factsOf(compiled.topology), { name: "deploy west", region: "west", effects: [], steps }).steps[0]
      ?.command ?? "",
    /^holdfast traffic drain west --service orders --percent 10 --to-version 2\.10 --reason 'deploy west'$/,
  );
});

test("a plan can visit regions in sequence, and passes each region to its commands", () => {
  const each = (region: string) =>
    `    - { name: ${region}, do: { plan: { name: deploy, region: ${region} } } }\n`;
  const topology = topologyWith(
    `${head("everywhere")}  steps:\n${each("west")}${each("central")}${head("deploy")}  steps:
    - { name: out, do: { drain: {} } }
    - { name: start, do: { command: { run: start } }, undo: { command: { run: stop } } }
`,
  );
  const { steps } = expandPlan(factsOf(topology), "everywhere") ?? assert.fail();
  const regionOf = (act?: StepAction) =>
    act?.kind === "command" ? act.about : act?.kind === "drain" ? act.region : undefined;
  assert.deepEqual(
    steps.map(({ id, after, act, undo }) => [id, after.join(), regionOf(act), regionOf(undo)]),
    [
      ["west/out", "", "west", undefined],
      ["west/start", "west/out", "west", "west"],
      ["central/out", "west/start", "central", undefined],
      ["central/start", "central/out", "central", "central"],
      ["served", "central/start", undefined, undefined],
    ],
  );
});

test("data checks run at the end of every plan in both cases, and form the verify plan", () => {
  const checks = "  checks: { totals: { query: select count(*) from orders where total < 0, expect: 0 } }\n";
  const only = `${head("half")}  steps:\n    - { name: move, only: planned, do: { leave: {} } }\n`;
  const text = composed().replace(/^ {2}members:\n/m, (found) => checks + found) + loseRegion + only;
  const compiled = compileTopology({ text, file: "test", baseDir: "/" }, sha256);
  assert.ok(compiled.kind === "valid", JSON.stringify(compiled));
  const { topology } = compiled;
  assert.ok(planNames(topology).includes("verify") && !planNames(topologyWith("")).includes("verify"));
  for (const name of planNames(topology))
    for (const now of ["planned", "unplanned"] as const) {
      const steps = inCase(expandPlan(factsOf(topology), name)?.steps ?? [], now);
      const [check, served] = steps.slice(-2);
      assert.deepEqual([check?.id, served?.after], ["orders-db.totals", ["orders-db.totals"]], name);
    }
});

test("a wait for standbys finishes when none exceeds the lag limit", () => {
  const view = seen({});
  const [store = assert.fail()] = view.dataStores;
  const members = store.members.map((one) => ({ ...one, lagBytes: one.region === "east" ? 5000 : 0 }));
  const behind = { ...view, dataStores: [{ ...store, members }] };
  assert.deepEqual(
    [null, 5000, 4999].map((lagBytesMax) =>
      unmetReason({ kind: "copies", dataStore: store.name, lagBytesMax }, behind),
    ),
    ["", "", "pg-east is 5000 bytes behind"],
  );
});

test("a topology without plans has no plans field, and plans change the digest", () => {
  const [before, after] = [topologyWith(""), topologyWith(loseRegion)];
  assert.equal("plans" in before, false);
  assert.notEqual(before.digest, after.digest);
});

const haproxy = `apiVersion: holdfast/v1
kind: Router
metadata: { name: haproxy-west }
spec: { region: west, plane: { haproxy: { http: "127.0.0.1:9999", stateDir: ./haproxy } } }
`;

test("a plan that can never run is rejected with the reason", () => {
  const step = (act: string, more = "") => `  steps:\n    - { name: one, do: { ${act} }${more} }\n`;
  const refusals: readonly (readonly [string, RegExp])[] = [
    [head("leave") + step("person: { text: x }"), /"leave" is the name of a built-in plan/],
    [
      head("a") + step("person: { text: x }", ", together: true"),
      /the first step has no previous step to run with/,
    ],
    [head("a") + step("plan: { name: b }"), /there is no plan "b"/],
    [head("a") + step("plan: { name: b }") + head("b") + step("plan: { name: a }"), /"b" refers back to "a"/],
    [
      head("a") + step("switchover: { dataStore: orders-db, to: north }"),
      /no member in "north" that may become primary/,
    ],
    [head("a") + step("drain: { region: north }"), /"north" only votes/],
    [
      head("a") + step("drain: { service: orders, toVersion: 2 }"),
      /no endpoint of orders has the version "2"/,
    ],
    [head("a") + step("drain: { toVersion: 2 }"), /a version needs the service that it belongs to/],
    [
      `${head("a")}${step("drain: { service: orders, toVersion: 2 }")}---\n${haproxy}`,
      /haproxy-west is an HAProxy, which cannot share requests between two versions of a service/,
    ],
    [head("a") + step("degrade: { service: orders, level: 3 }"), /orders has no level 3/],
    [
      head("a") + step("wait: { for: { journey: { service: orders, name: none } } }"),
      /has no synthetic check "none"/,
    ],
    [
      head("a") + step('wait: { for: { prometheus: { url: "http://p:9090", query: up } } }'),
      /this check would accept any value/,
    ],
    [
      head("a") + step("leave: {}", ", within: 1h"),
      /leave expands to several steps, but within applies to a single step/,
    ],
    [head("a") + step("return: {}", ", until: { served: {} }"), /but until applies to a single step/],
    [head("a") + step("leave: {}", ", otherwise: undo"), /but otherwise applies to a single step/],
    [head("a") + step("command: { run: rm -rf / }"), /found "rm -rf \/"/],
  ];
  for (const [text, expected] of refusals) {
    const compiled = compile(text);
    const messages =
      compiled.kind === "invalid" ? compiled.problems.map(({ message }) => message) : ["it is valid"];
    assert.ok(
      messages.some((message) => expected.test(message)),
      `${expected}: ${messages.join("; ")}`,
    );
  }
});
