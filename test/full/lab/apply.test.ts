/**
 * Applying a topology to three running regions: a harmful one is rolled back, an interrupted one converges,
 * and a good one fails no request.
 */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Client } from "pg";
import { AgentClient, freePort } from "../../../src/adapters/adapters.ts";
import type { TopologyView } from "../../../src/core/model/rollout.ts";
import { programFile } from "../../../src/host/program-file.ts";
import { startLoad } from "../../../src/lab/load/load.ts";
import { judgeRun } from "../../../src/lab/oracle/oracle.ts";
import { readOrders } from "../../../src/lab/oracle/rows.ts";
import { holdfast } from "../../cli/run.ts";
import { eventually } from "../../eventually.ts";
import { DemoProcess } from "../../lab/demo-process.ts";

const cli = programFile("src/cli/cli.ts");
const folder = mkdtempSync(join(tmpdir(), "holdfast-apply-"));
const file = join(folder, "next.yaml");
/** Lines of the file after which a test inserts its own. */
const [endpoint, dataStore] = ["healthPath: /healthz\n", "  name: orders-db\nspec:\n"];
const settings = "  settings:\n";
let demo: DemoProcess;
let first: string;

before(
  async () => {
    demo = await DemoProcess.start(["--profile", "fast", "--no-load"]);
    first = readFileSync(demo.state.topologyFile, "utf8");
  },
  { timeout: 150_000 },
);
after(
  async () => {
    rmSync(folder, { recursive: true, force: true });
    await demo?.end();
  },
  { timeout: 60_000 },
);

test("a topology whose endpoints are all wrong reaches one region, and is rolled back", {
  timeout: 90_000,
}, async () => {
  // They respond, but never with 200.
  const wrong = [0, 1, 2].map(() => createServer((_, response) => response.writeHead(503).end()));
  await Promise.all(wrong.map((server) => once(server.listen(0, "127.0.0.1"), "listening")));
  const ports = wrong.map((server) => (server.address() as AddressInfo).port);
  try {
    const before = await views();
    writeFileSync(
      file,
      first.replace(/(url: http:\/\/[^:]+):\d+/g, (_, host: string) => `${host}:${ports.pop()}`),
    );
    const run = await command("apply", file);
    assert.equal(run.code, 1, run.stdout + run.stderr);
    assert.match(
      run.stderr,
      /was rolled back: \S+ gets no answer from orders in \S+ since eu-\w+ applied the topology/,
    );
    assert.match(run.stderr, /that agent's log has the result of its health check/);
    assert.match(run.stdout, /\(1 of 3\)/);
    assert.doesNotMatch(run.stdout, /\(2 of 3\)/);
    await eventually("all regions run what they ran before", 10_000, async () =>
      (await views()).every(({ digest }, index) => digest === before[index]?.digest),
    );
  } finally {
    for (const server of wrong) server.close();
  }
});

test("all regions converge on one topology after the command and an agent are killed", {
  timeout: 90_000,
}, async () => {
  writeFileSync(file, first.replace(endpoint, `${endpoint}      weight: 2\n`));
  const command = spawn(process.execPath, [cli, "apply", file, "--state", demo.stateFile]);
  let output = "";
  command.stdout.on("data", (chunk: Buffer) => {
    output += String(chunk);
  });
  await eventually("the second region takes it", 30_000, () => output.includes("(2 of 3)"));
  command.kill("SIGKILL");
  const taking = /(eu-\w+) is applying it \(2 of 3\)/.exec(output)?.[1];
  const agent = demo.state.processes.find(({ role, region }) => role === "agent" && region === taking);
  assert.ok(agent);
  process.kill(agent.pid, "SIGKILL");
  await eventually("one topology is in force everywhere", 60_000, async () => {
    const all = await views().catch(() => []);
    const isOver = all.length === 3 && all.every(({ rollout }) => rollout?.ended && rollout.problem === "");
    return isOver && new Set(all.map(({ digest }) => digest)).size === 1;
  });
});

test("another lease profile, a setting, a weight, a service and a SQL port are applied under load, and no request fails", {
  timeout: 300_000,
}, async (context) => {
  const { regions, members } = demo.state;
  const places = regions.map(({ name, edge }) => ({
    name,
    edges: [edge, ...regions.map((other) => other.edge).filter((other) => other !== edge)],
  }));
  const recordFile = join(folder, "load.json");
  await using load = startLoad({
    run: "apply",
    places,
    recordFile,
    // A late request is still judged, and this test asserts no latency.
    lateMaxMs: 10_000,
    ordersPerSecond: 20,
    readsPerSecond: 40,
  });
  const orders = first.split("\n---\n").find((document) => document.includes("kind: Service"));
  assert.ok(orders);
  const readsPort = await freePort();
  writeFileSync(
    file,
    first
      .replace("leaseProfile: fast", "leaseProfile: balanced")
      .replace(endpoint, `${endpoint}      weight: 3\n`)
      .replace(settings, `${settings}    work_mem: 8MB\n`)
      .replace(/^( {2}tcp:\n {4}orders-db: (\S+):\d+\n)/m, `$1  tcpReads:\n    orders-db: $2:${readsPort}\n`)
      .concat(
        `\n---\n${orders.replace("name: orders\n", "name: billing\n").replaceAll("path: /orders", "path: /billing")}\n`,
      ),
  );
  let run = await command("apply", file, "--confirm-within", "60s");
  // On a busy machine a service may be silent for seconds. That may cause a rollback, but must fail no request.
  if (run.code === 1) run = await command("apply", file, "--confirm-within", "60s");
  assert.match(run.stdout, /Confirm it within 60 s/, run.stdout + run.stderr);
  run = await command("apply", "--confirm");
  assert.match(
    run.stdout,
    /is in force: agents, members and endpoints work as before, and \S+ confirmed it/,
    `code ${run.code}: ${run.stderr}`,
  );
  assert.equal(new Set((await views()).map(({ digest }) => digest)).size, 1);
  const status = await command("status");
  assert.match(status.stdout, /billing .*lease balanced/s);
  const database = new URL(regions[0]?.database ?? "");
  database.port = String(readsPort);
  await eventually("the running edge has opened the new port", 10_000, () => answers(database.href));
  const history = await load.stop();
  const stored = await readOrders(members[0]?.direct ?? "", "apply");
  const { requests, violations, problems } = judgeRun(history, stored, []);
  context.diagnostic(JSON.stringify(requests));
  assert.deepEqual({ violations, problems }, { violations: [], problems: [] });
  assert.deepEqual([requests.safeFailed, requests.unsafeFailed], [0, 0], JSON.stringify(requests.failures));
  assert.ok(400 < requests.total, `${requests.total} requests`);
});

test("a topology is applied although a host lacks one of its PostgreSQL extensions, and a warning names the extension", {
  timeout: 180_000,
}, async () => {
  const [now] = await views();
  const databases = "databases: [{ name: orders, owner: app, extensions: [no_such_extension] }]";
  writeFileSync(file, (now?.text ?? "").replace(dataStore, `${dataStore}  ${databases}\n`));
  let run = await command("apply", file);
  // On a busy machine, as above.
  if (run.code === 1) run = await command("apply", file);
  assert.equal(run.code, 0, run.stdout + run.stderr);
  assert.match(run.stdout, /missing on hosts\n {2}the host of pg-west lacks the extension no_such_ext/);
  assert.match(run.stderr, /^warning: the host of pg-\w+ lacks the extension no_such_extension/m);
});

test("the plan reports a new archive's missing directory and key", async () => {
  const archive =
    "archive: { places: [{ name: near, to: { folder: { region: eu-north, path: /no/such/folder } } }], keyFile: /no/key }";
  const [now] = await views();
  writeFileSync(file, (now?.text ?? "").replace(dataStore, `${dataStore}  ${archive}\n`));
  const { stdout } = await command("apply", file, "--dry-run");
  assert.match(stdout, /eu-north cannot write the archive directory \/no\/such\/folder/);
  assert.match(stdout, /eu-west cannot read \/no\/key, which an archive needs: copy the file to that host/);
});

test("a setting that PostgreSQL refuses is in the plan, and reaches no region", async () => {
  const before = await views();
  writeFileSync(file, first.replace(settings, `${settings}    random_page_cost: 5 lions\n`));
  const run = await command("apply", file);
  assert.equal(run.code, 5, run.stdout + run.stderr);
  for (const { name } of demo.state.members)
    assert.match(run.stdout, new RegExp(`setting random_page_cost of ${name} is refused: .*5 lions`));
  assert.deepEqual(
    (await views()).map(({ digest }) => digest),
    before.map(({ digest }) => digest),
  );
});

function command(...args: readonly string[]) {
  return holdfast([...args, "--state", demo.stateFile], { timeoutMs: 100_000 });
}

async function answers(connectionString: string): Promise<boolean> {
  const client = new Client({ connectionString, connectionTimeoutMillis: 5000, query_timeout: 5000 });
  client.on("error", () => undefined);
  try {
    await client.connect();
    return (await client.query("select 1 as one")).rows[0]?.one === 1;
  } catch {
    return false;
  } finally {
    await client.end().catch(() => undefined);
  }
}

async function views(): Promise<readonly TopologyView[]> {
  const token = readFileSync(demo.state.tokenFile, "utf8").trim();
  return Promise.all(
    demo.state.regions.map(({ agent }) => {
      const { hostname, port } = new URL(agent);
      const client = new AgentClient({ address: { host: hostname, port: Number(port) }, token });
      return client.topology().finally(() => void client.close());
    }),
  );
}
