/** Starts, seals and fetches of members whose replay is slow, or whose WAL ends within a record. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { AuxiliaryProcess } from "../../../../../src/adapters/postgres/server/process/activity.ts";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { watchProgress } from "../../../../../src/host/stall.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { eventually, ok, within } from "../../../../contract/database.ts";

const [{ binDir } = { binDir: "" }] = await installations();

async function startMembers(lab: Lab) {
  const [a, b, c] = await Promise.all([lab.open("pg-a"), lab.open("pg-b"), lab.open("pg-c")]);
  ok(await a.initialize({ epoch: 1 }, within(60_000)));
  ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(10_000)));
  for (const each of [b, c])
    ok(await each.rejoin({ upstream: lab.upstream("pg-a", 1), onProgress: () => undefined }, within(60_000)));
  return { a, b, c, admin: await lab.admin("pg-a") };
}

test("an interrupted start continues, is not taken for stuck, and is sealed at the end of its WAL", async () => {
  await using lab = await Lab.make(binDir);
  const { a, b, c, admin } = await startMembers(lab);
  ok(await c.end(within(5000)));
  const startupOf = (name: string) => {
    const startup = new AuxiliaryProcess(lab.member(name).dataDir, "startup");
    return until(
      () => (startup.read("cmdline").includes("recovering") ? startup.pid : undefined),
      1,
      within(30_000),
    );
  };
  await admin.query("create table bulk (n int)");
  process.kill(await startupOf("pg-b"), "SIGSTOP");
  await admin.query("insert into bulk select generate_series(1, 1500000)");
  const { inserted: written } = await a.inspect(5000);
  await eventually(b, ({ position }) => written <= position);
  for (const each of [a, b]) ok(await each.end(within(5000)));

  // A new agent knows the end of the WAL only from the files.
  await b.close();
  const reopened = await lab.open("pg-b");
  const { backlog } = await reopened.inspect(5000);
  assert.ok(
    backlog && 50e6 < backlog.end - backlog.replayed && backlog.end <= written,
    JSON.stringify(backlog),
  );
  const interrupted = new AbortController();
  const first = reopened.startSealed({ basis: 7 }, interrupted.signal);
  await startupOf("pg-b");
  interrupted.abort();
  assert.equal((await first).kind, "unknown");
  assert.ok(written <= ok(await reopened.startSealed({ basis: 7 }, within(60_000))).position);

  // The former primary accepts no connection before the end of its WAL.
  const recovery = a.startSealed({ basis: 7 }, within(90_000));
  const pid = await startupOf("pg-a");
  process.kill(pid, "SIGSTOP");
  // Meanwhile: a standby that only retries to read WAL shows no progress.
  assert.ok(reopened.progress);
  using idle = watchProgress(2000, reopened.progress);
  await sleep(12_000);
  process.kill(pid, "SIGCONT");
  assert.ok(written <= ok(await recovery).position);
  await until(() => idle.signal.aborted || undefined, 100, within(60_000));
});

test("a partial last record is no backlog, and a fetch that ends in it is complete", async () => {
  await using lab = await Lab.make(binDir);
  const { a, b, c, admin } = await startMembers(lab);
  const basis = 7;
  ok(await c.seal({ basis }, within(5000)));
  await admin.query("create table notes as select 1 as n");
  const { inserted: committed } = await a.inspect(5000);
  // Without the WAL writer, only full segments are flushed and sent.
  const { rows } = await admin.query("select pid from pg_stat_activity where backend_type = 'walwriter'");
  process.kill(rows[0].pid, "SIGSTOP");
  await admin.query("begin; select pg_logical_emit_message(true, 'test', repeat('x', 20000000))");
  await eventually(b, ({ position }) => committed + 2e6 < position);
  ok(await a.end(within(5000)));
  const { position } = ok(await b.seal({ basis }, within(5000)));
  const { replay } = await eventually(b, ({ backlog }) => backlog?.replayed === backlog?.end);
  assert.ok(2e6 < (replay?.behindBytes ?? 0));

  assert.ok(b.readSealed);
  const fetched = ok(await c.takeWal({ basis, position, read: b.readSealed }, within(20_000)));
  assert.equal(fetched.isComplete, true);
  assert.ok(committed <= fetched.position && fetched.position < position);
  ok(await c.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(20_000)));
  ok(await b.follow({ upstream: lab.upstream("pg-c", 2), promotedAt: null }, within(20_000)));
  assert.equal((await (await lab.admin("pg-c")).query("select from notes")).rowCount, 1);
});
