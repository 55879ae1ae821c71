/** An installation that skips releases: every host is stopped, upgraded and started. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { checkOut } from "../../../bench/upgrade/checkout.ts";
import { runInBackground } from "../../../src/cli/setup/background.ts";
import { findProgram } from "../../../src/host/find-program.ts";
import { Installation, members, rowCount, succeeds } from "../../formats/installation.ts";

const release030 = "0085c23b";

test("an installation last run by 0.3.0 starts with its rows, users, topology and archive, and switches over", {
  skip: findProgram("etcd") === null && "needs etcd",
  timeout: 580_000,
}, async (t) => {
  // The variable may name another commit, or a directory with its packages installed.
  using checkout = checkOut(process.env.HOLDFAST_TEST_FROM ?? release030);
  const site = new Installation(checkout);
  t.after(() => site.remove(members));
  await site.use();
  await site.end();

  site.command = undefined;
  for (const host of ["west", "east", "north"] as const)
    runInBackground({ configDir: site.configDir(host), stateDir: site.stateDir(host) });
  await succeeds(() => site.sql("insert into kept values (0) on conflict do nothing"));
  await succeeds(() => site.run("switchover", "--to", "west"));
  await succeeds(() => site.sql("select"));
  assert.deepEqual(await site.sql("select count(*)::int as n from kept"), [{ n: rowCount + 1 }]);
  assert.match(await site.run("auth", "users", "list"), /on-call/);
  await site.run("security", "audit", "verify");
  const { inForce, mode, archives } = JSON.parse(await site.run("status", "--json"));
  assert.deepEqual([inForce.number, inForce.others, mode], [1, [], "approve"]);
  assert.equal(typeof archives[0].from, "number");
});
