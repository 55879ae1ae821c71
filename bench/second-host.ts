/**
 * `npm run bench -- second-host`: an installation of an earlier version is upgraded, and a region gets a second host, under writes.
 *
 *     npm run bench -- second-host --from COMMIT [--json FILE]
 *
 * The earlier version runs `init` and `join`. At the end the region's first host is powered off, and the new one must take over.
 * Exits 1 if a write is lost, if two members accepted writes at once, or if mixed versions accepted the new host.
 */
import assert from "node:assert/strict";
import { missingForNetworks } from "../src/lab/scenarios/requirements.ts";
import { Installation } from "../test/cli/installation/installation.ts";
import { underWrites } from "../test/cli/installation/ledger.ts";
import { benchFlags, refuse } from "./parts/flags.ts";
import { writeResults } from "./parts/results.ts";
import { checkOut } from "./upgrade-parts/checkout.ts";

const { from, json } = benchFlags(import.meta.url, { from: { type: "string" }, json: { type: "string" } });
if (from === undefined) refuse("--from names the version to begin with: a commit or a directory");
for (const missing of missingForNetworks()) refuse(missing);

using before = checkOut(from);
using site = new Installation(["west", "east", "north", "west-b"]);
for (const host of ["west", "east", "north"]) site.versions.set(host, before.folder);
await site.machines.connect(site.home);
await site.init();
for (const host of ["east", "north"]) await site.join("west", host);
await site.untilHealthy("west");

const results: object[] = [];
const addHost = () => site.apply("east", (topology) => topology.addHost("west", "west-b"));
await measure(`upgrade from ${before.version}`, async () => {
  await upgrade("north");
  await upgrade("east");
  await assert.rejects(addHost(), /version/);
  await site.run("west", "switchover", "--to", "east");
  await upgrade("west");
  await site.run("west", "switchover", "--to", "west");
});
await measure("second host", async () => {
  await site.until("east", "all processes are known to be upgraded", (_, { version, regions }) =>
    regions.every(
      ({ beside = {}, isWitness }) =>
        Object.values(beside).filter((one) => one === version).length === (isWitness ? 0 : 2),
    ),
  );
  await addHost();
  await site.join("west", "west-b");
  await site.untilHealthy("west-b");
  const replication = { synchronous: { survive: "zone", rpo: "5s" } };
  await site.apply("east", (topology) => topology.set("DataStore", { replication, walCopy: undefined }));
  await site.until(
    "west",
    "commits wait for west-b",
    ({ durable }) => durable.standbys.join() === "pg-west-b",
  );
});
await measure("first host lost", async () => {
  await site.machines.powerOff(["west"]);
  await site.until("east", "west-b is primary", ({ primary }) => primary?.member === "pg-west-b");
});
writeResults(json, { from: before.version, results });
site.hasPassed = true;

async function upgrade(host: string): Promise<void> {
  await site.run(host, "run", "--stop");
  site.versions.delete(host);
  site.boot(host);
  await site.untilHealthy(host);
}

async function measure(step: string, work: () => Promise<void>): Promise<void> {
  const { errors, ...result } = await underWrites([site.databaseUrl("east"), site.databaseUrl("west")], work);
  console.log(`${step}: ${JSON.stringify({ ...result, errors: [...new Set(errors)] })}`);
  results.push({ step, ...result });
  assert.deepEqual([result.lost, result.bySecondWriter], [0, 0]);
}
