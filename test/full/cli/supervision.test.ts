/** `holdfast server run` restarts hung processes, and hands over before it stops, while a client writes. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import { runningIn } from "../../../src/cli/setup/background.ts";
import { missingForNetworks } from "../../../src/lab/scenarios/requirements.ts";
import { Installation } from "../../cli/installation/installation.ts";
import { underWrites } from "../../cli/installation/ledger.ts";
import { eventually } from "../../eventually.ts";

const skip = missingForNetworks().join("; ") || false;

test("in mode approve, a primary's host recovers from hung processes, and hands over when it stops", {
  skip,
}, async (t) => {
  using site = new Installation(["west", "east", "north"]);
  await site.machines.connect(site.home);
  await site.init("--mode", "approve");
  for (const host of ["east", "north"]) await site.join("west", host);
  const { epoch } = await site.untilHealthy("east");
  const processes = () => {
    const args = ["--parent", String(runningIn(site.stateDir("west"))), "^holdfast-(agent|edge|fencer)$"];
    return (spawnSync("pgrep", args, { encoding: "utf8" }).stdout.match(/\d+/g) ?? []).map(Number);
  };

  const result = await underWrites([site.databaseUrl("east")], async () => {
    const hung = processes();
    assert.equal(hung.length, 3);
    for (const pid of hung) process.kill(pid, "SIGSTOP");
    await eventually(
      "all three are replaced",
      90_000,
      async () => processes().filter((pid) => !hung.includes(pid)).length === 3,
    );
    await site.until("east", "the fenced primary has a new epoch", (store) => epoch < store.epoch);
    assert.equal((await site.untilHealthy("east")).primary?.region, "west");

    await site.run("west", "run", "--stop");
    await site.until("east", "east is primary", ({ primary }) => primary?.region === "east");
  });
  t.diagnostic(JSON.stringify(result));
  assert.deepEqual([result.lost, result.bySecondWriter], [0, 0]);
  site.hasPassed = true;
});
