/** A region is drained under load, stays drained through failures, enters maintenance, and returns. */

import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { killTree } from "../../../src/adapters/postgres/server/process/process-tree.ts";
import type { RunView } from "../../../src/core/model/run.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import { startLoad } from "../../../src/lab/load/load.ts";
import { judgeRun } from "../../../src/lab/oracle/oracle.ts";
import { readOrders } from "../../../src/lab/oracle/rows.ts";
import { holdfast } from "../../cli/run.ts";
import { eventually } from "../../eventually.ts";
import { DemoProcess } from "../../lab/demo-process.ts";
import { thoroughTest } from "../../thorough.ts";

let demo: DemoProcess;
const records = mkdtempSync(join(tmpdir(), "holdfast-drain-"));

before(
  async () => {
    demo = await DemoProcess.start(["--no-load", "--profile", "balanced"]);
  },
  { timeout: 150_000 },
);

after(
  async () => {
    rmSync(records, { recursive: true, force: true });
    await demo?.end();
  },
  { timeout: 180_000 },
);

const command = (...args: readonly string[]) =>
  holdfast([...args, "--state", demo.stateFile], { timeoutMs: 120_000 });

async function done(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await command(...args);
  assert.equal(code, 0, `${args.join(" ")}: ${stdout}${stderr}`);
  return stdout;
}

/** The status from the first agent that responds. */
async function status(): Promise<StatusView> {
  const { regions, tokenFile } = demo.state;
  const headers = { authorization: `Bearer ${readFileSync(tokenFile, "utf8").trim()}` };
  for (const { agent } of regions) {
    const signal = AbortSignal.timeout(5000);
    const response = await fetch(`${agent}/v1/status`, { headers, signal }).catch(() => null);
    if (response?.ok) return (await response.json()) as StatusView;
  }
  return assert.fail("no agent answers");
}

const leader = async () => (await status()).dataStores[0]?.primary?.region ?? "";

/** The regions that respond through any edge. A killed edge restarts within a moment. */
async function answering(): Promise<ReadonlySet<string>> {
  const seen = new Set<string>();
  for (const { edge } of demo.state.regions)
    for (let times = 0; times < 10; times++) {
      let region: string | null = null;
      await eventually(`${edge} answers`, 60_000, async () => {
        const response = await fetch(`${edge}/healthz`).catch(() => null);
        await response?.text();
        region = response?.headers.get("x-holdfast-region") ?? null;
        return region !== null;
      });
      seen.add(String(region));
    }
  return seen;
}

test("draining, maintaining and returning a region under load loses no write, and fails no idempotent request", {
  timeout: 300_000,
}, async () => {
  const region = await leader();
  const edges = demo.state.regions.map(({ name, edge }) => ({ name, edge }));
  const places = edges.map(({ name, edge }) => ({
    name,
    edges: [edge, ...edges.filter((other) => other.name !== name).map((other) => other.edge)],
  }));
  await using load = startLoad({
    run: "drain",
    places,
    ordersPerSecond: 20,
    readsPerSecond: 40,
    recordFile: join(records, "drain.json"),
  });
  await eventually("orders are acknowledged", 60_000, () => (load.latest()?.totals.acknowledged ?? 0) > 20);
  // The demo does not wait for its services, and a drained region keeps serving while all others are down (DRAIN-1).
  await eventually("the service is healthy in every region", 60_000, async () => {
    const [service] = (await status()).services;
    return service?.targets.length === edges.length && !service.down?.length;
  });

  const output = await done("drain", region, "--reason", "a test");
  assert.match(output, new RegExp(`^${region} is drained, until you run`));
  assert.equal((await answering()).has(region), false, output);
  const drained = (await status()).regions.find(({ name }) => name === region);
  assert.deepEqual([drained?.state, drained?.drains?.[0]?.why], ["drained", "a test"]);
  assert.match(await done("undrain", region), new RegExp(`^${region} gets requests again`));
  assert.equal((await answering()).has(region), true);

  const begun = await done("maintenance", region, "--begin", "--reason", "new memory", "--grace", "1s");
  assert.match(begun, /handing over orders-db[\s\S]*may be switched off/);
  assert.notEqual(await leader(), region);
  const early = await command("undrain", region);
  assert.equal(early.code, 5, early.stderr);
  assert.match(early.stderr, /maintenance .* --end/);
  await done("maintenance", region, "--end");
  assert.equal(await leader(), region);
  // A repeated command reports the outcome of the first, and starts no run.
  await done("maintenance", region, "--end");
  assert.equal((await command("maintenance", "nowhere", "--begin", "--reason", "a typo")).code, 3);
  const runs = JSON.parse(await done("plan", "runs", "--json")) as readonly RunView[];
  assert.deepEqual(
    runs.map(({ plan, ended }) => [plan, ended?.how]),
    [
      [`return ${region} from maintenance`, "done"],
      [`leave ${region} for maintenance`, "done"],
    ],
  );

  const history = await load.stop();
  const direct = demo.state.members.find((member) => member.region === region)?.direct ?? "";
  const { requests, violations, problems } = judgeRun(history, await readOrders(direct, "drain"), []);
  assert.deepEqual(violations, []);
  // Late responses on a machine without a spare core prove nothing.
  if (problems.length === 0) assert.deepEqual(requests.failures.safe, {});
});

thoroughTest(
  "a drained region stays drained through restarts, a failover and a new topology",
  {
    timeout: 300_000,
  },
  async () => {
    const first = await leader();
    const region = demo.state.regions.map(({ name }) => name).find((name) => name !== first) ?? "";
    await done("drain", region, "--reason", "a test");
    const stays = async (after: string) => {
      const { regions } = await status();
      assert.equal(regions.find(({ name }) => name === region)?.state, "drained", after);
      assert.equal((await answering()).has(region), false, after);
    };
    const own = () =>
      demo.state.processes.filter((one) => one.region === region && ["agent", "edge"].includes(one.role));
    const killed = own().map(({ pid }) => pid);
    for (const pid of killed) process.kill(pid, "SIGKILL");
    await eventually("both are back", 60_000, () => {
      const now = own();
      return now.length === killed.length && now.every(({ pid }) => !killed.includes(pid));
    });
    await stays("a restart of its agent and its edge");

    const { epoch = 0 } = (await status()).dataStores[0] ?? {};
    const agent = demo.state.processes.find((one) => one.region === first && one.role === "agent");
    const dataDir = demo.state.members.find((member) => member.region === first)?.dataDir ?? "";
    if (agent) process.kill(agent.pid, "SIGKILL");
    await killTree({ dataDir, pidFile: join(dataDir, "postmaster.pid") }, AbortSignal.timeout(10_000));
    await eventually("another primary", 60_000, async () => {
      const [store] = (await status()).dataStores;
      return store !== undefined && epoch < store.epoch && store.primary !== null;
    });
    await stays("a failover");
    const next = join(records, "next.yaml");
    writeFileSync(
      next,
      readFileSync(demo.state.topologyFile, "utf8").replace(
        "healthPath: /healthz\n",
        "healthPath: /healthz\n      weight: 2\n",
      ),
    );
    await done("apply", next);
    await stays("a new topology");
    await done("undrain", region);
    await eventually("it serves again", 20_000, async () => (await answering()).has(region));
  },
);
