/** An agent follows the logs of its fencer and its PostgreSQL, across rotations and its own restarts. */
import assert from "node:assert/strict";
import { appendFileSync, copyFileSync, existsSync, mkdirSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { LogExport } from "../../../src/agent/process/logs/log-export.ts";
import { fencerSocket, membersIn } from "../../../src/agent/units.ts";
import { createLog, flushLogs } from "../../../src/fencer/log.ts";
import { failoverIds } from "../../../src/host/telemetry/failover-trace.ts";
import { layOut } from "../../../src/lab/layout.ts";
import { folder } from "../../edge/parts/edges.ts";
import { Collector } from "../../host/collector.ts";
import { compile } from "../../lab/world.ts";

const host = "eu-west";

async function setUp() {
  const root = folder();
  const collector = await Collector.start();
  const plain = compile(
    await layOut({ root: root.path, profile: "balanced", witness: true, store: "embedded", rtoMs: 60_000 }),
  );
  const [member] = membersIn(plain, host);
  assert.ok(member);
  mkdirSync(`${member.dataDir}.holdfast`, { recursive: true });
  const postgresLog = join(`${member.dataDir}.holdfast`, "postgresql.log");
  const socket = fencerSocket({ stateDir: root.path }, member.name);
  return {
    collector,
    plain,
    postgresLog,
    fencerFile: join(root.path, `fencer-${member.name}.log`),
    fencerLog: createLog({ member: member.name, region: host, topology: "shop", dataStore: "db", socket }),
    fatal: (text: string) => appendFileSync(postgresLog, `[1] FATAL:  ${text}\n`),
    async startAgent() {
      const agent = new LogExport(host, root.path, () => undefined);
      agent.follow({ ...plain, logs: { collector: collector.url, share: 0 } });
      agent.resumeUnsent();
      await agent.readFiles();
      return agent;
    },
    texts: () => collector.logs.map(({ text }) => text),
    [Symbol.dispose]() {
      collector[Symbol.dispose]();
      root[Symbol.dispose]();
    },
  };
}

async function forward(agent: LogExport): Promise<void> {
  for (let round = 0; round < 3; round++) {
    await agent.readFiles();
    await agent.flush(30_000);
  }
}

test("PostgreSQL's new errors arrive once, also across a rotation and in a line that is written in parts", async () => {
  using site = await setUp();
  site.fatal("before the export began");
  const agent = await site.startAgent();
  appendFileSync(site.postgresLog, "[1] FATAL:  fir");
  await forward(agent);
  appendFileSync(site.postgresLog, "st\n");
  await forward(agent);
  site.fatal("second");
  copyFileSync(site.postgresLog, `${site.postgresLog}.1`);
  truncateSync(site.postgresLog);
  site.fatal("third");
  await forward(agent);
  assert.deepEqual([site.texts(), agent.dropped], [["first", "second", "third"], 0]);
  assert.equal(site.collector.logs[0]?.resource["service.name"], "postgresql");
});

test("text at the end of a very long statement is not parsed as an error, and errors dropped in a flood are counted", async () => {
  using site = await setUp();
  const agent = await site.startAgent();
  appendFileSync(site.postgresLog, `[1] STATEMENT:  select '${"x".repeat(300_000)} FATAL:  hunter2'\n`);
  for (let count = 0; count < 150; count++) site.fatal("flood");
  await forward(agent);
  assert.deepEqual([new Set(site.texts()), site.texts().length + agent.dropped], [new Set(["flood"]), 150]);
});

test("the next agent sends what its predecessor could not, and what the fencer logged without an agent (LOGS-2, LOGS-3)", async () => {
  using site = await setUp();
  const first = await site.startAgent();
  site.fatal("delivered");
  await forward(first);
  site.collector.fault = 503;
  site.fatal("undelivered");
  await forward(first);
  first.push({ level: "error", text: "exiting" });
  first.saveUnsent();
  first.follow(site.plain);
  site.fencerLog("fired", 2);
  await flushLogs(30_000);

  site.collector.fault = null;
  await forward(await site.startAgent());
  assert.deepEqual(site.texts().sort(), ["delivered", "exiting", "fired", "undelivered"]);
  const fired = site.collector.logs.find(({ text }) => text === "fired");
  assert.deepEqual(
    [fired?.traceId, fired?.severityText, fired?.resource["service.name"]],
    [failoverIds("shop", "db", 2).traceId, "ERROR", "holdfast-fencer"],
  );
});

test("without `logs`, the fencer writes no file and nothing is sent (LOGS-1)", async () => {
  using site = await setUp();
  const agent = await site.startAgent();
  assert.equal(existsSync(site.fencerFile), true);
  agent.follow(site.plain);
  await forward(agent);
  site.fencerLog("fired", 2);
  site.fatal("unsent");
  agent.push({ level: "info", text: "unsent" });
  await flushLogs(30_000);
  await forward(agent);
  assert.deepEqual([existsSync(site.fencerFile), site.texts()], [false, []]);
});
