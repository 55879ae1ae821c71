/**
 * Agents of running regions restart with another topology file: with settings that need a restart, and with features
 * that the demo omits.
 */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import pg from "pg";
import { holdfast } from "../../cli/run.ts";
import { eventually } from "../../eventually.ts";
import { DemoProcess } from "../../lab/demo-process.ts";

/** Nothing listens there. */
const nowhere = "http://127.0.0.1:9";
const topologyParts = `  tracing: { collector: ${nowhere}, share: 100% }
  metrics: { collector: ${nowhere}, every: 1s }
  failback: { mode: auto, stableFor: 1s }
`;
const serviceParts = `  dependsOn:
    - { name: payments, url: ${nowhere}, every: 1s, timeout: 500ms }
`;
const receivers = [
  `webhook: { url: ${nowhere}/hook }`,
  "slack: { urlFile: slack }",
  `pagerduty: { keyFile: pagerduty, url: ${nowhere} }`,
  `alertmanager: { url: ${nowhere} }`,
  "mail: { server: smtp://127.0.0.1:9, from: holdfast@example.com, recipients: [on-call@example.com] }",
];

let demo: DemoProcess;

before(
  async () => {
    // A restarting agent must not lose its lease, even on a busy machine.
    demo = await DemoProcess.start(["--no-load", "--profile", "cautious"]);
  },
  { timeout: 150_000 },
);
after(async () => demo?.end(), { timeout: 60_000 });

test("one rolling restart raises max_connections on all members, although one standby's agent still has the old topology file", {
  timeout: 300_000,
}, async () => {
  const { topologyFile, members } = demo.state;
  const regions = members.map(({ region }) => region);
  const text = readFileSync(topologyFile, "utf8");
  writeFileSync(
    topologyFile,
    text.replace("    shared_buffers: 32MB\n", "    shared_buffers: 48MB\n    max_connections: 130\n"),
  );
  // The last region's agent keeps the old file.
  for (const region of regions.slice(0, 2)) await startAgentAgain(region);

  const run = await holdfast(["restart", "orders-db", "--rolling", "--state", demo.stateFile], {
    timeoutMs: 200_000,
  });
  assert.equal(run.code, 0, run.stdout + run.stderr);
  await eventually("every member has the new setting", 30_000, async () => {
    const all = await Promise.all(members.map(({ direct }) => settingOf(direct, "max_connections")));
    return all.every((value) => value === "130");
  });
  // A standby's `shared_buffers` need not match its primary's, so it follows its own file.
  const buffers = await Promise.all(members.map(({ direct }) => settingOf(direct, "shared_buffers")));
  assert.deepEqual(buffers, ["48MB", "48MB", "32MB"]);
  assert.deepEqual(
    members.flatMap(({ name, dataDir }) => pausesIn(name, dataDir)),
    [],
  );
});

test("an agent keeps running although its receivers, collector and dependencies are all down", {
  timeout: 120_000,
}, async () => {
  const { topologyFile, members } = demo.state;
  const region = members.at(-1)?.region ?? "";
  const folder = dirname(topologyFile);
  writeFileSync(join(folder, "slack"), `${nowhere}/slack`);
  writeFileSync(join(folder, "pagerduty"), "key");
  const text = readFileSync(topologyFile, "utf8")
    .replace(/^ {2}failback:.*\n(?: {4}.*\n)*/m, "")
    .replace(/(kind: Topology\n[\s\S]*?\nspec:\n)/, `$1${topologyParts}`)
    .replace(/(kind: Service\n[\s\S]*?\nspec:\n)/, `$1${serviceParts}`);
  const notifications = receivers.map(
    (to, at) => `---
apiVersion: holdfast/v1
kind: Notification
metadata: { name: receiver-${at} }
spec: { urgency: note, to: { ${to} } }
`,
  );
  writeFileSync(topologyFile, text + notifications.join(""));
  const valid = await holdfast(["validate", topologyFile], {});
  assert.equal(valid.code, 0, valid.stdout + valid.stderr);

  const started = await startAgentAgain(region);
  // Every loop has run at least once by then.
  await new Promise((done) => setTimeout(done, 8000));
  assert.equal((await holdfast(["status", "--agent", region, "--state", demo.stateFile], {})).code, 0);
  assert.equal(agentOf(region), started, "the agent ended, and was started again");
});

/** Resolves with its process ID once it responds. */
async function startAgentAgain(region: string): Promise<number> {
  const before = agentOf(region);
  assert.ok(before);
  process.kill(before, "SIGKILL");
  await eventually(`the agent of ${region} runs again`, 30_000, async () => {
    const status = await holdfast(["status", "--agent", region, "--state", demo.stateFile], {});
    return agentOf(region) !== before && status.code === 0;
  });
  return agentOf(region) ?? assert.fail("it has ended again");
}

function agentOf(region: string): number | undefined {
  return demo.state.processes.find((one) => one.region === region && one.role === "agent")?.pid;
}

async function settingOf(url: string, name: string): Promise<string> {
  const client = new pg.Client({ connectionString: url, connectionTimeoutMillis: 5000 });
  client.on("error", () => undefined);
  try {
    await client.connect();
    return (await client.query(`show ${name}`)).rows[0][name];
  } catch (error) {
    return (error as Error).message;
  } finally {
    await client.end().catch(() => undefined);
  }
}

/** PostgreSQL's message when a standby has a lower setting than its primary. */
function pausesIn(name: string, dataDir: string): readonly string[] {
  return readFileSync(`${dataDir}.holdfast/postgresql.log`, "utf8")
    .split("\n")
    .filter((line) => /insufficient parameter settings/.test(line))
    .map((line) => `${name}: ${line}`);
}
