/**
 * `npm run bench -- zones`: commit latency, lost writes and write pauses of a layout, with 70 ms between regions.
 *
 *     npm run bench -- zones [--layout two-regions] [--steps host,host,host] [--json FILE]
 *
 * The hosts are network namespaces, set up by `holdfast init` and `join`. Clients write through the edge of every host, including those
 * that are cut off. Every step begins with the primary on the host west, which also has its region's etcd member.
 *
 * - `latency`: a one-row commit, against plain PostgreSQL. `latency-continuity`: the same with session continuity.
 * - `fit-lease`: the later steps have the lease of a host that has run calmly for an hour, instead of that of a new installation.
 * - `host`, `region`: the primary's host, or its whole region, is powered off. With two regions, `store recover` starts at once.
 * - `neighbours`: the hosts of both local standbys are powered off.
 * - `split`: the primary and one neighbour are cut off from all other hosts.
 * - `split-local`: the primary is cut off from its neighbours only.
 *
 * Exits 1 if two members accepted writes at once, if more was lost than the layout allows, or if a lost host moved the primary to
 * another region although it has neighbours.
 */
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { writeDelays } from "../../src/agent/history/stored-delays.ts";
import { logFileIn } from "../../src/cli/setup/background.ts";
import { layouts } from "../../src/core/config/starter.ts";
import { missingForNetworks } from "../../src/lab/scenarios/requirements.ts";
import { Installation } from "../../test/cli/installation/installation.ts";
import { underWrites } from "../../test/cli/installation/ledger.ts";
import { benchFlags, refuse } from "../shared/flags.ts";
import { writeResults } from "../shared/results.ts";
import { commitLatencies } from "./latency.ts";

const { layout, json, ...flags } = benchFlags(import.meta.url, {
  layout: { type: "string", default: "zones" },
  steps: { type: "string" },
  json: { type: "string" },
});
if (!layouts.some((one) => one === layout)) refuse(`--layout is one of ${layouts.join(", ")}`);
const hasZones = layout !== "synchronous";
const west = hasZones ? ["west", "west-b", "west-c"] : ["west"];
const east = ["east"];
const witnesses = layout === "two-regions" ? [] : ["north"];
const rpoMs = 5000;
const faults: Readonly<Record<string, { off?: string[]; cut?: string[]; from?: string[] }>> = {
  host: { off: ["west"] },
  neighbours: { off: ["west-b", "west-c"] },
  split: { cut: ["west", "west-b"] },
  "split-local": { cut: ["west"], from: west },
  region: { off: west },
};
const survivable = { synchronous: ["region"], "two-regions": ["host", "split-local", "region"] }[layout];
const stepNames = ["latency", "latency-continuity", "fit-lease", ...(survivable ?? Object.keys(faults))];
const steps = flags.steps?.split(",") ?? stepNames;
for (const step of steps)
  if (!stepNames.includes(step)) refuse(`the steps of ${layout} are ${stepNames.join(", ")}`);
for (const missing of missingForNetworks()) refuse(missing);

const reportProgress = (text: string) =>
  console.log(`${(performance.now() / 1000).toFixed(0).padStart(4)} s  ${text}`);
const results: object[] = [];
const problems: string[] = [];
using site = new Installation([...west, ...east, ...witnesses]);
await install();
for (const step of steps) {
  if (step === "fit-lease") {
    await fitLease();
    continue;
  }
  if (step === "latency-continuity") await setContinuity(true);
  if ((await site.untilHealthy("east")).primary?.member !== "pg-west") {
    await site.run("east", "switchover", "--to", "pg-west");
    await site.untilHealthy("west");
  }
  const result = faults[step]
    ? await inject(step)
    : await commitLatencies(site, hasZones ? west.slice(1) : east, hasZones ? east : []);
  if (step === "latency-continuity") await setContinuity(false);
  reportProgress(`${step}: ${JSON.stringify(result)}`);
  results.push({ step, ...result });
}
await site.untilHealthy("east");
for (const problem of problems) console.log(`✗ ${problem}`);
writeResults(json, { layout, results, problems });
site.hasPassed = problems.length === 0;
process.exitCode = site.hasPassed ? 0 : 1;

async function install(): Promise<void> {
  await site.machines.connect(site.home, 70, [west, east]);
  const option = (flag: string, hosts: readonly string[]) =>
    hosts.length === 0 ? [] : [flag, `${hosts[0]}=${hosts.map(site.machines.address).join()}`];
  const regions = [
    ...option("--region", west),
    ...option("--region", east),
    ...option("--witness", witnesses),
  ];
  const { stdout } = await site.run("west", "init", "--name", "shop", "--layout", layout, ...regions);
  console.log(stdout.slice(0, stdout.indexOf("\n\n")));
  await Promise.all([...west.slice(1), ...east, ...witnesses].map((host) => site.join("west", host)));
  reportProgress("all hosts have joined");
}

function setContinuity(sessionContinuity: boolean): Promise<unknown> {
  return site.apply("west", (topology) => topology.set("DataStore", { sessionContinuity }));
}

async function inject(step: string): Promise<object> {
  const { off = [], cut = [], from } = faults[step] ?? {};
  const needsRecovery = layout === "two-regions" && step === "region";
  let leaseMs: number | undefined;
  const urls = [...east, ...west].map((host) => site.databaseUrl(host));
  const result = await underWrites(urls, async () => {
    leaseMs = (await site.untilHealthy("west")).fitted?.leaseMs;
    await site.machines.powerOff(off);
    site.machines.partition(cut, from);
    if (needsRecovery) await site.run("east", "store", "recover", "--confirm-off", west.join());
    // A primary that still reaches the other regions may stay.
    if (from || step === "neighbours") await sleep(12_000);
    else
      await site.until(
        "east",
        "another primary",
        ({ primary }) => (primary?.member ?? "pg-west") !== "pg-west",
      );
    await sleep(3000);
    if (cut.length > 0) site.machines.heal();
  });
  site.machines.heal();
  for (const host of off) site.boot(host);
  if (needsRecovery) for (const host of [...west, ...east]) await site.run(host, "join");
  // A split cuts off two of three zones, which is more than `zone` promises to survive.
  const mayLose = hasZones && (step === "region" || step === "split");
  if (mayLose ? rpoMs < result.lostMs : result.lost > 0)
    problems.push(`${step}: ${result.lost} writes are lost`);
  if (result.primaries[0] !== "pg-west")
    problems.push(`${step}: inconclusive, the primary had already moved`);
  if (result.bySecondWriter > 0) problems.push(`${step}: two writers`);
  if (hasZones && step === "host" && result.primaries.some((member) => member.includes("east")))
    problems.push(`${step}: the primary left its region`);
  return { leaseMs, ...result };
}

/** Restarts the agent of west as if it had run for a calm hour. The delays that it measures after its first ten seconds still count. */
async function fitLease(): Promise<void> {
  await site.untilHealthy("west");
  const log = readFileSync(logFileIn(site.stateDir("west")), "utf8");
  const { pid } = JSON.parse(log.split("\n").findLast((line) => line.includes('"agent-started"')) ?? "");
  await writeDelays(site.stateDir("west"), { hours: [30], longestMs: 0, ranMs: 0 });
  process.kill(pid, "SIGKILL");
  await sleep(15_000);
}
