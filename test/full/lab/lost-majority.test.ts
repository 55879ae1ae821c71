/**
 * Five regions with real agents lose three at once. The plan is read from a survivor's disk and followed
 * manually until a majority returns. It is then started from the CLI, with two regions still down.
 */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { killTree } from "../../../src/adapters/postgres/server/process/process-tree.ts";
import { findFreePorts } from "../../../src/adapters/system/free-port.ts";
import type { RunView } from "../../../src/core/model/run.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import { programFile } from "../../../src/host/program-file.ts";
import { holdfast } from "../../cli/run.ts";
import { eventually } from "../../eventually.ts";

const cli = programFile("src/cli/cli.ts");
/** The first two have data, and the others only vote. */
const names = ["west", "central", "north", "east", "south"] as const;
type Region = (typeof names)[number];
const isOfData = (region: Region) => region === "west" || region === "central";

const root = mkdtempSync(join(tmpdir(), "holdfast-five-"));
const running = new Map<Region, readonly ChildProcess[]>();
const stateOf = (region: Region) => join(root, `state-${region}`);
const dataOf = (region: Region) => join(root, `pg-${region}`, "data");

function topology(ports: readonly number[]): string {
  const at = (region: Region, offset: number) => `"127.0.0.1:${ports[names.indexOf(region) * 6 + offset]}"`;
  const document = (kind: string, name: string, spec: string) =>
    `apiVersion: holdfast/v1\nkind: ${kind}\nmetadata: { name: ${name} }\nspec:\n  ${spec}\n`;
  const data = names.filter(isOfData);
  const member = (name: Region) =>
    `    - { name: pg-${name}, region: ${name}, address: ${at(name, 1)}, gate: ${at(name, 2)}, dataDir: "${dataOf(name)}" }`;
  return [
    document("Topology", "five", "{ leaseProfile: balanced, store: { embedded: { path: ./store.db } } }"),
    ...names.map((name) =>
      document(
        "Region",
        name,
        `{ jurisdiction: eu, role: ${isOfData(name) ? "active" : "witness"}, agent: ${at(name, 0)} }`,
      ),
    ),
    document("DataStore", "shop-db", `members:\n${data.map(member).join("\n")}`),
    ...data.map((name) =>
      document(
        "Edge",
        `edge-${name}`,
        `{ region: ${name}, http: ${at(name, 3)}, admin: ${at(name, 4)}, tcp: { shop-db: ${at(name, 5)} }, stateDir: ./edge-${name} }`,
      ),
    ),
    document(
      "Plan",
      "lose-region",
      "steps:\n    - { name: move, do: { leave: {} } }\n    - { name: call, do: { person: { text: call the provider } } }",
    ),
  ].join("---\n");
}

function start(region: Region): void {
  const secrets = ["--secrets-dir", join(root, "secrets")];
  mkdirSync(stateOf(region), { recursive: true });
  const own = ["--topology", "holdfast.yaml", "--region", region, "--state-dir", stateOf(region)];
  // A killed server would leave its segments in /dev/shm.
  const agent = ["agent", ...secrets, "--pg-setting", "dynamic_shared_memory_type=mmap"];
  const all = [...(isOfData(region) ? [["fencer"], ["edge", "run", ...secrets]] : []), agent];
  running.set(
    region,
    all.map((args) => spawn(process.execPath, [cli, ...args, ...own], { cwd: root, stdio: "ignore" })),
  );
}

async function lose(region: Region): Promise<void> {
  for (const child of running.get(region) ?? []) child.kill("SIGKILL");
  running.delete(region);
  const dataDir = dataOf(region);
  if (isOfData(region))
    await killTree({ dataDir, pidFile: join(dataDir, "postmaster.pid") }, AbortSignal.timeout(10_000));
}

const command = (...args: readonly string[]) =>
  holdfast([...args, "--token-file", join(root, "secrets", "token")], { cwd: root, timeoutMs: 120_000 });

async function done(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await command(...args);
  assert.equal(code, 0, `${args.join(" ")}: ${stdout}${stderr}`);
  return stdout;
}

const status = async () => {
  const { code, stdout } = await command("status", "--json", "--agent", "central");
  return code === 0 || stdout.startsWith("{") ? (JSON.parse(stdout) as StatusView) : undefined;
};

before(
  async () => {
    chmodSync(root, 0o755);
    writeFileSync(join(root, "holdfast.yaml"), topology(await findFreePorts(names.length * 6)));
    start("west");
    await eventually("there are secrets", 60_000, () => existsSync(join(root, "secrets", "token")));
    for (const region of names.slice(1)) start(region);
    await eventually("west is primary, and central could take over", 240_000, async () => {
      const [store] = (await status())?.dataStores ?? [];
      return store?.primary?.region === "west" && store.takeover?.region === "central";
    });
    await eventually("central has the plans on its disk", 60_000, () =>
      existsSync(join(stateOf("central"), "plans", "leave-west.md")),
    );
  },
  { timeout: 400_000 },
);

after(
  async () => {
    for (const region of names) await lose(region);
    rmSync(root, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
  },
  { timeout: 60_000 },
);

test("without a majority the offline plan gives the next step, and the plan then runs with two of five regions down", {
  timeout: 400_000,
}, async () => {
  for (const region of ["west", "north", "east"] as const) await lose(region);
  const folder = join(stateOf("central"), "plans");
  const text = await done("plan", "leave", "west", "--unplanned", "--from", folder);
  assert.match(
    text,
    /leave west, if the region does not answer[\s\S]*Wait until another region has taken shop-db over/,
  );
  const page = readFileSync(join(folder, "leave-west.md"), "utf8");
  assert.match(
    page,
    /A failover needs 3 of 5 agents, and the control store\. Start what can be started on each host/,
  );
  assert.match(page, /\*\*north\*\*: agent 127\.0\.0\.1:\d+/);
  await eventually("central sees that west is lost", 60_000, async () => {
    const view = await status();
    return view?.regions.find(({ name }) => name === "west")?.agentAlive === false;
  });
  assert.notEqual((await status())?.dataStores[0]?.primary?.region, "central", "two of five decide nothing");

  // As in the guide.
  start("north");
  const run = JSON.parse(
    await done("plan", "run", "lose-region", "west", "--reason", "fire", "--no-wait", "--json"),
  );
  const { id, now } = run as RunView;
  assert.equal(now, "unplanned");
  let last: RunView | undefined;
  const look = async () => {
    const { code, stdout } = await command("plan", "runs", id, "--json");
    if (code === 0) last = JSON.parse(stdout) as RunView;
    return last;
  };
  await eventually(
    "it waits for an operator",
    120_000,
    async () =>
      (await look())?.steps.some((step) => step.id === "call" && step.answers.includes("done")) ?? false,
  ).catch((error: Error) => assert.fail(`${error.message}: ${JSON.stringify(last, null, 1)}`));
  await done("plan", "answer", id, "done", "--reason", "they know");
  await eventually("customers are served", 60_000, async () => (await look())?.ended != null);
  assert.equal(last?.ended?.how, "done", JSON.stringify(last));
  assert.equal((await status())?.dataStores[0]?.primary?.region, "central");
  assert.match(await done("incident", "list"), /plan lose-region west, begun by/);
  assert.match(await done("audit", "list"), /start the plan lose-region west/);
});
