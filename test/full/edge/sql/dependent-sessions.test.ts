/** Generated sessions that depend on each other's locks, unlogged tables and asynchronous commits. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { hearLog } from "../../../edge/parts/hear-log.ts";
import { Differential } from "../../../edge/sql/differential/differential.ts";
import { generateTeams } from "../../../edge/sql/differential/teams.ts";

hearLog();

test("no session silently continues after a failover or switchover has lost locks or rows that it depends on", async () => {
  await using differential = new Differential();
  await differential.start();
  assert.deepEqual(await differential.runTeams(await generateTeams(1, 20), "failover"), []);
  assert.deepEqual(await differential.runTeams(await generateTeams(2, 20), "switchover"), []);
});
