/** BUSY-1: an inspection waits for a server that works. A suspended backend stands for one that gets no CPU time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { MemberInspection } from "../../../../src/core/model/inspection.ts";
import { unloggedKey } from "../../../../src/core/model/member-diagnostic.ts";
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
  timeout: 180_000,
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
    assert.equal((await database.inspect(250)).hasResponded, undefined);
    const lastResponse = `select state_change::text from pg_stat_activity where pid = ${watcher} and state = 'idle'`;
    const [before] = (await admin.query(lastResponse)).rows;
    process.kill(watcher, "SIGCONT");
    while (((await admin.query(lastResponse)).rows[0] ?? before).state_change === before.state_change);
    process.kill(watcher, "SIGSTOP");
    assert.equal((await database.inspect(250)).hasResponded, true);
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

test("a primary is not hung while a locked catalog blocks its inspection", { timeout: 180_000 }, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const { database, admin } = await primaryIn(lab);
  await admin.query("begin; lock pg_database");
  for (let round = 0; round < 2; round++) assert.equal((await database.inspect(250)).state, "primary");
  await admin.query("rollback");
});

test("a primary that cannot be queried still reports the writes that bypass its standbys", {
  timeout: 180_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const { database, admin } = await primaryIn(lab);
  await admin.query("create role hasty login; alter role hasty set synchronous_commit = off");
  await admin.query("create unlogged table cache as select 1");
  const hasUnlogged = (seen: MemberInspection) => seen.remarks?.some(({ key }) => key === unloggedKey);
  const { early } = await eventually(database, (seen) => Boolean(seen.early && hasUnlogged(seen)), 40_000);
  await admin.query("begin; lock pg_database");
  const seen = await database.inspect(250);
  assert.deepEqual([seen.waitsFor, seen.early, hasUnlogged(seen)], [null, early, true]);
  await admin.query("rollback");
});
