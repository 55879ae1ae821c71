/** Alert rules, budgets and the dashboard: Prometheus takes them, and each metric in them is one that our processes have. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { fileURLToPath } from "node:url";
import { agentMetrics } from "../../../src/agent/telemetry/metrics.ts";
import { openSlo, prometheusRules } from "../../../src/core/config/slo.ts";
import { initialState } from "../../../src/core/machine/state.ts";
import { threeRegions } from "../../agent/three-regions.ts";

const root = fileURLToPath(new URL("../../..", import.meta.url));
const folder = mkdtempSync(join(tmpdir(), "holdfast-monitoring-"));
after(() => rmSync(folder, { recursive: true, force: true }));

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

test("each metric of the rules and of the dashboard is one that agents or edges have", () => {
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

test("Prometheus takes the rules, the budgets and the metrics, and the rules do what their tests say", () => {
  const budgets = join(folder, "slo.yml");
  writeFileSync(budgets, prometheusRules(topology));
  promtool(["check", "rules", "alerts.yml", budgets]);
  promtool(["test", "rules", "alerts.test.yml"]);
  promtool(["check", "metrics"], ofAgents);
});
