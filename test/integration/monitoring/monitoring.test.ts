/**
 * Alert rules, budgets and the dashboard are accepted by Prometheus, and use only metrics that Holdfast
 * exports.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { agentMetrics } from "../../../src/agent/telemetry/metrics.ts";
import { openSlo, prometheusRules } from "../../../src/core/config/slo.ts";
import { initialState } from "../../../src/core/machine/state.ts";
import { threeRegions } from "../../agent/three-regions.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const root = fileURLToPath(new URL("../../..", import.meta.url));
const folder = temporaryDirectory();

const topology = threeRegions();
const ofAgents = agentMetrics(initialState({ self: "west", boot: "a", topology, at: 0 }), 1, {
  transitions: 1,
  commands: 1,
});
const edge = readFileSync(join(root, "src/edge/telemetry/metrics.ts"), "utf8");
const known = new Set(
  [...ofAgents.matchAll(/^# TYPE (\w+)/gm), ...edge.matchAll(/^ {2}(holdfast_edge_\w+):/gm)].map(
    ([, name]) => name,
  ),
);

function promtool(args: readonly string[], input = ""): void {
  const { status, stdout, stderr, error } = spawnSync("promtool", args, {
    cwd: join(root, "monitoring"),
    encoding: "utf8",
    input,
  });
  assert.equal(status, 0, `${error?.message ?? ""}${stdout}${stderr}`);
}

test("every metric in the rules and the dashboard is exported by agents or edges", () => {
  const texts = {
    alerts: readFileSync(join(root, "monitoring/alerts.yml"), "utf8"),
    dashboard: readFileSync(join(root, "monitoring/dashboard.json"), "utf8"),
    budgets: prometheusRules(topology),
    slo: openSlo(topology),
  };
  for (const [file, text] of Object.entries(texts)) {
    const names = [...text.matchAll(/\bholdfast_\w+/g)].map(([name]) => name.replace(/_bucket$/, ""));
    assert.ok(names.length > 0, file);
    assert.deepEqual(
      names.filter((name) => !known.has(name)),
      [],
      file,
    );
  }
});

test("promtool accepts the rules, budgets and metrics, and the rule tests pass", () => {
  const budgets = join(folder, "slo.yml");
  writeFileSync(budgets, prometheusRules(topology));
  promtool(["check", "rules", "alerts.yml", budgets]);
  promtool(["test", "rules", "alerts.test.yml"]);
  promtool(["check", "metrics"], ofAgents);
});
