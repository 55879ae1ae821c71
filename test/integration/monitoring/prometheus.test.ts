/** A real Prometheus scrapes an agent's and an edge's metrics, evaluates all rules on them, and hands what fires to a real Alertmanager. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { findFreePorts } from "../../../src/adapters/system/free-port.ts";
import { agentMetrics } from "../../../src/agent/telemetry/metrics.ts";
import { prometheusRules } from "../../../src/core/config/slo.ts";
import { initialState } from "../../../src/core/machine/state.ts";
import { threeRegions } from "../../agent/three-regions.ts";
import { edgeConfig, startHere } from "../../edge/parts/edges.ts";
import { startOrigin } from "../../edge/parts/origins.ts";
import { service, signed, table, target } from "../../edge/parts/tables.ts";
import { eventuallyFind } from "../../eventually.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const alerts = fileURLToPath(new URL("../../../monitoring/alerts.yml", import.meta.url));
const topology = threeRegions();

interface Rules {
  readonly data: {
    readonly groups: readonly {
      readonly rules: readonly {
        readonly name: string;
        readonly health: string;
        readonly lastError?: string;
      }[];
    }[];
  };
}

test("Prometheus loads the metrics and rules unchanged, and Alertmanager receives the firing alerts", {
  timeout: 180_000,
}, async (t) => {
  const folder = temporaryDirectory(t);
  const started: ChildProcess[] = [];
  // An agent that sees no other agent, which raises an alert at once if `for` is short.
  const state = initialState({ self: "west", boot: "a", topology, at: 0 });
  const agent = createServer((_request, response) => {
    const text = agentMetrics(state, 1, { transitions: 1, commands: 1 });
    response.setHeader("content-type", "text/plain; version=0.0.4").end(text);
  }).listen(0, "127.0.0.1");
  await once(agent, "listening");
  const agentPort = (agent.address() as AddressInfo).port;
  await using origin = await startOrigin((_request, response) => response.end("ok"));
  await using edge = await startHere(edgeConfig(folder));
  try {
    await edge.apply(signed(table(1, { services: { orders: service([target("west", origin.port)]) } })));
    assert.equal(await (await fetch(edge.http)).text(), "ok");
    const checked = spawnSync("promtool", ["check", "metrics"], {
      input: await edge.metrics(),
      encoding: "utf8",
    });
    assert.equal(checked.status, 0, `${checked.stdout}${checked.stderr}`);
    const [port = 0, managerPort = 0] = await findFreePorts(2);
    const file = (name: string, text: string) => {
      const path = join(folder, name);
      writeFileSync(path, text);
      return path;
    };
    const budgets = file("slo.yml", prometheusRules(topology));
    const soon = {
      alert: "HoldfastHere",
      expr: "holdfast_edge_build_info == 1",
      labels: { severity: "info" },
    };
    const extra = file("extra.yml", JSON.stringify({ groups: [{ name: "extra", rules: [soon] }] }));
    const config = {
      global: { scrape_interval: "500ms", evaluation_interval: "500ms" },
      rule_files: [alerts, budgets, extra],
      alerting: { alertmanagers: [{ static_configs: [{ targets: [`127.0.0.1:${managerPort}`] }] }] },
      scrape_configs: [
        {
          job_name: "holdfast",
          static_configs: [{ targets: [`127.0.0.1:${agentPort}`, new URL(edge.admin).host] }],
        },
      ],
    };
    const run = (program: string, ...options: string[]) =>
      started.push(spawn(program, options, { stdio: "ignore" }));
    run(
      "prometheus-alertmanager",
      `--config.file=${file("manager.yml", "route: {receiver: nobody}\nreceivers: [{name: nobody}]")}`,
      `--storage.path=${join(folder, "manager")}`,
      `--web.listen-address=127.0.0.1:${managerPort}`,
      "--cluster.listen-address=",
    );
    run(
      "prometheus",
      `--config.file=${file("prometheus.yml", JSON.stringify(config))}`,
      `--storage.tsdb.path=${join(folder, "data")}`,
      `--web.listen-address=127.0.0.1:${port}`,
    );
    const ask = async <T>(url: string): Promise<T | null> => {
      const answer = await fetch(url).catch(() => null);
      return answer?.ok ? ((await answer.json()) as T) : null;
    };
    const until = async <T>(look: () => Promise<T | null | false>, what: string): Promise<T> => {
      return await eventuallyFind(what, 90_000, async () => (await look()) || undefined, 200);
    };
    const api = `http://127.0.0.1:${port}/api/v1`;
    for (const name of [
      "holdfast_epoch",
      "holdfast_edge_requests_total",
      "holdfast_edge_request_seconds_bucket",
    ])
      await until(async () => {
        const found = await ask<{ readonly data: { readonly result: readonly object[] } }>(
          `${api}/query?query=${name}`,
        );
        return (found?.data.result.length ?? 0) > 0;
      }, `Prometheus has ${name}`);
    const rules = await until(async () => {
      const found = await ask<Rules>(`${api}/rules`);
      const all = found?.data.groups.flatMap((group) => group.rules) ?? [];
      return all.length > 0 && all.every(({ health }) => health !== "unknown") && all;
    }, "all rules are evaluated");
    assert.deepEqual(
      rules.filter(({ health }) => health !== "ok"),
      [],
    );
    await until(async () => {
      const found = await ask<readonly { readonly labels: Readonly<Record<string, string>> }[]>(
        `http://127.0.0.1:${managerPort}/api/v2/alerts`,
      );
      return found?.some(({ labels }) => labels.alertname === "HoldfastHere") ?? false;
    }, "Alertmanager has the alert");
  } finally {
    for (const each of started) {
      const ended = once(each, "exit");
      if (each.exitCode === null && each.kill("SIGTERM")) await ended;
    }
    agent.close();
    agent.closeAllConnections();
  }
});
