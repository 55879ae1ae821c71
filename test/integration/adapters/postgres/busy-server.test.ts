/** BUSY-1: an inspection waits for a server that works. A suspended backend stands for one that gets no CPU time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { installations, Lab } from "../../../adapters/postgres/lab.ts";
import { eventually } from "../../../contract/database.ts";

const binDir = (await installations())[0]?.binDir ?? "";

async function primaryIn(lab: Lab) {
  const [database] = await lab.cluster(0);
  assert.ok(database);
  await eventually(database, (seen) => seen.state === "primary");
  const admin = await lab.admin("pg-a");
  const watchers = async (): Promise<number[]> =>
    (
      await admin.query("select pid from pg_stat_activity where application_name = 'holdfast-watch'")
    ).rows.map(({ pid }) => pid);
  return { database, admin, watchers };
}

test("a primary that uses its CPU is reported as busy and keeps its session, and an idle one as hung", {
  timeout: 60_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const { database, admin, watchers } = await primaryIn(lab);
  const [watcher = 0] = await watchers();
  const worker = await lab.admin("pg-a");
  const [{ pid }] = (await worker.query("select pg_backend_pid() as pid")).rows;
  const scan = worker.query("do $$ begin loop end loop; end $$").catch(() => undefined);
  process.kill(watcher, "SIGSTOP");
  try {
    const { state, isBusy, waitsFor } = await database.inspect(250);
    assert.deepEqual([state, isBusy, waitsFor], ["primary", true, null]);
    const late = database.inspect(250);
    process.kill(watcher, "SIGCONT");
    assert.notEqual((await late).waitsFor, null);
    assert.deepEqual(await watchers(), [watcher]);

    await admin.query("select pg_cancel_backend($1)", [pid]);
    await scan;
    process.kill(watcher, "SIGSTOP");
    assert.equal((await database.inspect(250)).state, "hung");
  } finally {
    process.kill(watcher, "SIGCONT");
  }
});

test("a primary is not hung while a locked catalog blocks its inspection", { timeout: 60_000 }, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const { database, admin } = await primaryIn(lab);
  await admin.query("begin; lock pg_database");
  for (let round = 0; round < 2; round++) assert.equal((await database.inspect(250)).state, "primary");
  await admin.query("rollback");
});
