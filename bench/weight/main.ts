/**
 * `npm run bench -- weight`: the CPU time of each program's start and of idle hosts, and the outage of a power cut, beside the last release.
 *
 *     npm run bench -- weight --layout two-regions --only power-cut --beside none
 *
 * Needs root, PostgreSQL and etcd. Each version is packed and installed by npm, and its hosts are network namespaces, set up by
 * `holdfast init` and `join`. A start is a multiple of an empty Node program's CPU time. An idle host's agent, edge and fencer are a
 * multiple of a Node that sends itself ten datagrams a second. The power cut kills every process of the primary's region for 5 s in
 * `two-regions`, and of all hosts in `synchronous`.
 */
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { lastRelease } from "../../scripts/release/stages.ts";
import { Installation } from "../../test/cli/installation/installation.ts";
import { eventually } from "../../test/eventually.ts";
import { startBareNode } from "../shared/bare-node.ts";
import { benchFlags, numberFlag, refuse } from "../shared/flags.ts";
import { median } from "../shared/median.ts";
import { childrenSeconds, eventLoopMs, memoryMb, processorSeconds } from "../shared/processor.ts";
import { writeResults } from "../shared/results.ts";
import { connect } from "../shared/writers.ts";
import { type Checkout, checkOut, thisCheckout } from "../upgrade/checkout.ts";
import { processesOf, restartMs, roles } from "./processes.ts";

const layouts = {
  synchronous: { hosts: ["west", "east", "north"], cut: ["west", "east", "north"] },
  "two-regions": { hosts: ["west", "west-b", "west-c", "east"], cut: ["west", "west-b", "west-c"] },
};
const measures = { idle: measureIdle, "power-cut": measurePowerCut, start: measureStarts };

const values = benchFlags(import.meta.url, {
  layout: { type: "string", default: "synchronous" },
  only: { type: "string", default: Object.keys(measures).join() },
  beside: { type: "string", default: lastRelease },
  seconds: { type: "string", default: "60" },
  json: { type: "string" },
});
const { hosts, cut } = choose("layout", values.layout, layouts);
const chosen = values.only.split(",").map((name) => choose("only", name, measures));
const seconds = numberFlag("seconds", values.seconds);

const figures: Record<string, object> = {};
for (const open of [thisCheckout, ...(values.beside === "none" ? [] : [() => checkOut(values.beside)])]) {
  using checkout = open();
  using site = new Installation(hosts);
  await install(site, checkout);
  const own = {};
  for (const measure of chosen) Object.assign(own, await measure(site));
  figures[checkout.version in figures ? values.beside : checkout.version] = own;
  site.hasPassed = true;
}
console.log(figures);
writeResults(values.json, { layout: values.layout, figures });

async function install(site: Installation, { folder, version }: Checkout): Promise<void> {
  const prefix = join(site.home, "package");
  mkdirSync(prefix);
  const npm = (...args: string[]) => execFileSync("npm", [...args, "--loglevel=error"], { cwd: folder });
  npm("pack", "--pack-destination", prefix);
  npm("install", "--no-audit", "--prefix", prefix, join(prefix, `holdfast-${version}.tgz`));
  for (const host of hosts) site.versions.set(host, join(prefix, "node_modules/holdfast"));
  await site.machines.connect(site.home);
  const { address } = site.machines;
  const regions = [`west=${cut.map(address).join()}`, `east=${address("east")}`].flatMap((one) => [
    "--region",
    one,
  ]);
  if (values.layout === "synchronous") await site.init();
  else await site.run("west", "init", "--name", "shop", "--layout", values.layout, ...regions);
  for (const host of hosts.slice(1)) await site.join("west", host);
  await site.untilHealthy("west");
}

async function measureIdle(site: Installation) {
  using bare = startBareNode();
  await sleep(seconds * 1000);
  const pids = hosts.flatMap((host) => roles.flatMap((role) => processesOf(site.stateDir(host), role)));
  const perHost = (of: (pid: number) => number) => pids.reduce((sum, pid) => sum + of(pid), 0) / hosts.length;
  const [before, bareBeforeMs] = [perHost(processorSeconds), eventLoopMs(Number(bare.pid))];
  await sleep(seconds * 1000);
  const used = perHost(processorSeconds) - before;
  return {
    "idle host, % of a core": round((100 * used) / seconds),
    "idle host, times a bare Node": round((1000 * used) / (eventLoopMs(Number(bare.pid)) - bareBeforeMs)),
    "idle host, MB": Math.round(perHost(memoryMb)),
  };
}

async function measurePowerCut(site: Installation) {
  const write = async () => {
    const client = await connect(site.databaseUrl("west"));
    await client
      .query("create table if not exists ticks (); insert into ticks default values")
      .finally(() => client.end());
    return true;
  };
  await write();
  await site.machines.powerOff(cut);
  const cutAt = performance.now();
  await sleep(5000);
  site.machines.heal();
  for (const host of cut) site.boot(host);
  await eventually("a write", 120_000, () => write().catch(() => false), 200);
  return { "first write after a power cut of 5 s, s": round((performance.now() - cutAt) / 1000) };
}

async function measureStarts(site: Installation) {
  const { primary } = await site.untilHealthy("west");
  const standby = primary?.region === "east" ? "west" : "east";
  const empty = join(site.home, "empty.cjs");
  writeFileSync(empty, "");
  const program = join(site.versions.get(standby) ?? "", "bin/holdfast.mjs");
  const { topology, token } = site.files(standby);
  // The kernel counts in ticks of 10 ms, so a command runs several times.
  const commandMs = (...args: string[]) => {
    const before = childrenSeconds(process.pid);
    for (let run = 0; run < 5; run++) spawnSync(process.execPath, args, { stdio: "ignore" });
    return (1000 * (childrenSeconds(process.pid) - before)) / 5;
  };
  const starts = {
    "empty Node": () => commandMs(empty),
    "--help": () => commandMs(program, "--help"),
    status: () => commandMs(program, "status", "--topology", topology, "--token-file", token),
    ...Object.fromEntries(roles.map((role) => [role, () => restartMs(site.stateDir(standby), role)])),
  };
  const samples = new Map(Object.keys(starts).map((name) => [name, [] as number[]]));
  for (let turn = 0; turn < 3; turn++)
    for (const [name, start] of Object.entries(starts))
      samples.get(name)?.push(await Promise.resolve(start()));
  const emptyMs = median(samples.get("empty Node") ?? []);
  const describe = (ms: number) => `${Math.round(ms)} ms, ${round(ms / emptyMs)} times`;
  return Object.fromEntries([...samples].map(([name, all]) => [`start of ${name}`, describe(median(all))]));
}

function choose<T>(flag: string, name: string, all: Readonly<Record<string, T>>): T {
  return all[name] ?? refuse(`--${flag} takes ${Object.keys(all).join(", ")}, not "${name}"`);
}

function round(value: number): number {
  return Number(value.toFixed(1));
}
