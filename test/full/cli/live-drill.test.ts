/** Live drills on hosts that `init` and `join` have set up: they stop by themselves, and readiness, audit and evidence show them. */
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, get } from "node:http";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { runningIn } from "../../../src/cli/setup/background.ts";
import { starterPorts } from "../../../src/core/config/starter.ts";
import type { DrillRecord } from "../../../src/core/model/review/drill.ts";
import type { FaultOrder } from "../../../src/core/model/review/fault.ts";
import type { ReadinessView } from "../../../src/core/model/review/readiness.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import type { EvidenceItem } from "../../../src/core/review/evidence.ts";
import { findProgram } from "../../../src/host/find-program.ts";
import { programFile } from "../../../src/host/program-file.ts";
import { Hosts, tokensIn } from "../../cli/hosts.ts";
import { holdfast } from "../../cli/run.ts";
import { eventually } from "../../eventually.ts";

const addresses = { west: "127.0.23.1", east: "127.0.23.2", north: "127.0.23.3" } as const;
const servicePort = 7490;
const hosts = new Hosts(addresses);
// One test keeps an agent frozen.
process.env.HOLDFAST_RESTART_HUNG = "false";

const missing = ["etcd", "pg_lsclusters", "ps"].filter((name) => findProgram(name) === null);
const skip = missing.length > 0 && `needs ${missing.join(" and ")}`;
const options = { skip, timeout: 240_000 };

const services = [addresses.west, addresses.east].map((host) =>
  createServer((_, response) => response.end("ok")).listen(servicePort, host),
);

const reach = [
  ...["--topology", join(hosts.configDir("north"), "holdfast.yaml")],
  ...["--token-file", join(hosts.configDir("north"), "secrets", "token")],
];
const command = (...args: readonly string[]) => holdfast([...args, ...reach], { timeoutMs: 120_000 });
const json = async <T>(...args: readonly string[]) =>
  JSON.parse((await command(...args, "--json")).stdout) as T;
const inject = ["drill", "inject", "--reason", "a test", "--yes"];
const drills = () => json<readonly DrillRecord[]>("drill", "history");

/** Requests to the edge of west, and how many got the injected error. */
const users = { injected: 0, servedSince: 0, timer: undefined as NodeJS.Timeout | undefined };

function sendRequests(): void {
  users.timer = setInterval(() => {
    get({ host: addresses.west, port: starterPorts.http }, (response) => {
      const isInjected = response.resume().headers["x-holdfast-drill"] !== undefined;
      users.injected += Number(isInjected);
      users.servedSince = isInjected ? 0 : users.servedSince + Number(response.statusCode === 200);
    }).on("error", () => undefined);
  }, 25);
}

/** Starts a drill as soon as the agents accept it, and kills the command. */
async function injectAndKill(...args: readonly string[]): Promise<void> {
  const cli = programFile("src/cli/cli.ts");
  await eventually("the drill is accepted", 90_000, async () => {
    const child = spawn(process.execPath, [cli, ...inject, ...args, ...reach], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    child.stdout.once("data", () => child.kill("SIGKILL"));
    const [code, signal] = await once(child, "close");
    assert.ok(signal === "SIGKILL" || code === 5, `exit code ${code}`);
    return signal === "SIGKILL";
  });
}

async function untilFiled(count: number): Promise<DrillRecord> {
  await eventually("the drill is filed", 120_000, async () => (await drills()).length === count);
  return (await drills())[0] as DrillRecord;
}

before(
  async () => {
    if (skip) return;
    const first = await hosts.on(
      ...([
        "west" as const,
        "init",
        "--name",
        "shop",
        "--here",
        "west",
        "--service",
        String(servicePort),
      ] as const),
      ...["--region", `west=${addresses.west}`, "--region", `east=${addresses.east}`],
      ...["--witness", `north=${addresses.north}`],
    );
    assert.equal(first.code, 0, first.stderr);
    for (const host of ["east", "north"] as const) {
      const joined = await hosts.on(host, "join", tokensIn(first).get(host) ?? "");
      assert.equal(joined.code, 0, joined.stderr);
    }
    sendRequests();
  },
  { timeout: 400_000 },
);

after(async () => {
  clearInterval(users.timer);
  await hosts.remove(["pg-west", "pg-east"]);
  for (const service of services) service.close().closeAllConnections();
});

test(
  "a drill is refused without confirmation or for an unknown region, and drill stop is refused if none is running",
  options,
  async () => {
    const [unconfirmed, unknown, nothing] = await Promise.all([
      command("drill", "inject", "primary-crash", "--reason", "a test"),
      command(...inject, "region-errors", "--region", "north"),
      command("drill", "stop"),
    ]);
    assert.deepEqual([unconfirmed.code, unknown.code, nothing.code], [2, 3, 5]);
    assert.deepEqual(await drills(), []);
  },
);

test(
  "a primary-crash drill fails over even if the command that started it is killed, and readiness shows the drill",
  options,
  async () => {
    const lacks = ({ findings }: ReadinessView) => findings.some(({ key }) => key === "rehearse/database");
    assert.ok(lacks(await json("readiness")));
    await injectAndKill("primary-crash");
    const drill = await untilFiled(1);
    assert.deepEqual([drill.failure, drill.isSimulated], ["primary-crash", false]);
    assert.notEqual(drill.recoveredMs, null, JSON.stringify(drill));
    const [status, readiness] = await Promise.all([
      json<StatusView>("status"),
      json<ReadinessView>("readiness"),
    ]);
    assert.equal(status.drill, undefined);
    assert.ok(1 < (status.dataStores[0]?.epoch ?? 0));
    const crash = readiness.forecasts.find(({ key }) => key === "crash/shop-db");
    assert.deepEqual(crash?.drill, { id: drill.id, at: drill.at, isSimulated: false });
    assert.equal(lacks(readiness), drill.outcome === "missed");
  },
);

test(
  "a fault injected into an edge expires even if the command is killed and the region's agent is frozen",
  options,
  async () => {
    const agent = execFileSync("ps", [
      "-o",
      "pid=,args=",
      "--ppid",
      String(runningIn(hosts.stateDir("west"))),
    ])
      .toString()
      .split("\n")
      .find((line) => / agent /.test(line));
    const pid = Number.parseInt(agent ?? "", 10);
    assert.ok(pid > 0, "the agent of west is a child of its supervisor");
    await injectAndKill("region-errors", "--region", "west", "--for", "30m");
    await eventually("requests fail", 30_000, async () => users.injected > 0);
    // Frozen instead of killed, because a restarted agent would take part again.
    process.kill(pid, "SIGSTOP");
    try {
      await eventually("requests succeed again", 60_000, async () => users.servedSince > 80);
      assert.equal((await untilFiled(2)).outcome, "unproven");
      const alone = await command(...inject, "region-errors", "--region", "east");
      assert.equal(alone.code, 5, alone.stderr);
    } finally {
      process.kill(pid, "SIGKILL");
    }
  },
);

test("an operator stops a drill", options, async () => {
  await injectAndKill("region-slow", "--region", "east");
  const stopped = await json<FaultOrder>("drill", "stop");
  assert.equal(stopped.result?.code, "operator");
  await untilFiled(3);
});

test("traffic leaves a region whose edge fails requests, which stops the drill", options, async () => {
  await eventually("the drill is accepted", 90_000, async () => {
    const { code, stdout, stderr } = await command(...inject, "region-errors", "--region", "west", "--json");
    if (code === 5) return false;
    assert.equal((JSON.parse(stdout) as FaultOrder).result?.code, "evacuated", stdout + stderr);
    return true;
  });
  const drill = await untilFiled(4);
  const { forecasts } = await json<ReadinessView>("readiness");
  assert.notEqual(forecasts.find(({ key }) => key === "region/east")?.grade, "down");
  assert.equal(forecasts.find(({ key }) => key === "gray-failure")?.drill?.id, drill.id);
});

test(
  "the audit log records the injection and the stop of drills, and the evidence export lists the drills as not simulated",
  options,
  async () => {
    const { stdout } = await command("audit", "list", "--json", "--last", "200");
    for (const rule of ["inject-fault", "stop-drill"]) assert.ok(stdout.includes(`"rule":"${rule}"`), rule);
    let attempt = 0;
    await eventually("the evidence has every drill", 60_000, async () => {
      const folder = join(hosts.home, `evidence-${attempt++}`);
      const made = await command("evidence", folder);
      assert.equal(made.code, 0, made.stderr);
      const { items } = JSON.parse(readFileSync(join(folder, "evidence.json"), "utf8")) as {
        readonly items: readonly EvidenceItem[];
      };
      return items.filter(({ kind, isSimulated }) => kind === "drill" && isSimulated === false).length === 4;
    });
  },
);
