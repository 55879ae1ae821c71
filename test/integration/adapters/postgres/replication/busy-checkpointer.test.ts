/** Commits do not wait for a checkpointer that reloads no settings. A suspended one stands for one in a long checkpoint. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Client } from "pg";
import { bridgeName } from "../../../../../src/adapters/postgres/server/settings/settings.ts";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

const alone = { acknowledgements: 0, standbys: [] };

async function suspendCheckpointer(admin: Client): Promise<() => void> {
  const [{ pid }] = (
    await admin.query("select pid from pg_stat_activity where backend_type = 'checkpointer'")
  ).rows;
  process.kill(pid, "SIGSTOP");
  return () => process.kill(pid, "SIGCONT");
}

function awaitBackends(admin: Client, count: number, condition: string, withinMs = 20_000) {
  const query = `select from pg_stat_activity where ${condition}`;
  return until(async () => (await admin.query(query)).rowCount === count || undefined, 10, within(withinMs));
}

for (const { name, binDir } of await installations()) {
  test(`${name}: a primary that is promoted during a checkpoint commits, and can be frozen`, {
    timeout: 180_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const [a, b] = await lab.cluster(1);
    assert.ok(a && b);
    const admin = await lab.admin("pg-b");
    const resume = await suspendCheckpointer(admin);
    ok(await a.end(within(5000)));
    ok(await b.seal({ basis: 1 }, within(10_000)));
    ok(await b.promote({ epoch: 2, ...alone }, within(10_000)));
    const writer = await lab.writer("pg-b");
    await writer.write("promoted");
    assert.deepEqual((await b.inspect(5000)).waitsFor, alone);

    await admin.query("select pg_reload_conf(), pg_sleep(0.05)");
    await writer.write("reloaded");

    ok(await b.freeze(within(5000)));
    const frozen = writer.write("thawed");
    await awaitBackends(admin, 0, `application_name = '${bridgeName}'`);
    assert.equal((await b.inspect(5000)).blockedCommit, undefined);
    await awaitBackends(
      admin,
      1,
      "usename = 'app' and wait_event = 'SyncRep' and query_start < now() - interval '0.6 s'",
    );
    ok(await b.thaw(within(5000)));
    await frozen;
    ok(await b.prepareStop(within(5000), true));

    resume();
    await awaitBackends(admin, 0, `application_name = '${bridgeName}'`);
    await writer.write("after the checkpoint");
    assert.equal((await writer.keys()).size, 4);
  });

  test(`${name}: a primary loses and regains its standby during checkpoints, and its agent restarts`, {
    timeout: 180_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const [first, b] = await lab.cluster(1);
    assert.ok(first && b);
    const [admin, writer] = [await lab.admin("pg-a"), await lab.writer("pg-a")];
    const resume = await suspendCheckpointer(admin);
    ok(await b.end(within(5000)));
    const waiting = writer.write("waited for the standby");
    ok(await first.setQuorum({ epoch: 1, ...alone }, within(5000)));
    await waiting;

    await first.close();
    const blocked = writer.write("waited for the agent");
    await awaitBackends(admin, 1, "usename = 'app' and wait_event = 'SyncRep'");
    const a = await lab.open("pg-a");
    assert.ok((await a.inspect(5000)).blockedCommit);
    await until(async () => !(await a.inspect(5000)).blockedCommit || undefined, 50, within(20_000));
    await blocked;
    resume();
    await awaitBackends(admin, 0, `application_name = '${bridgeName}'`);

    // A quorum that cannot take effect yet is not confirmed, and delays no commit.
    await suspendCheckpointer(admin);
    const quorum = { epoch: 1, acknowledgements: 1, standbys: ["pg-b"] };
    assert.equal((await a.setQuorum(quorum, within(500))).kind, "unknown");
    await writer.write("not protected yet");
    resume();
    ok(await a.thaw(within(5000)));
    void writer.write("waits for the standby").catch(() => undefined);
    await awaitBackends(admin, 1, "usename = 'app' and wait_event = 'SyncRep'");
  });

  test(`${name}: the bridge releases clients that all wait already, without a keepalive of PostgreSQL`, {
    timeout: 180_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const [a, b] = await lab.cluster(1);
    assert.ok(a && b);
    const [admin, writer] = [await lab.admin("pg-a"), await lab.writer("pg-a")];
    await admin.query("alter system set wal_sender_timeout = 0");
    await admin.query("select pg_reload_conf(), pg_sleep(0.05)");
    const resume = await suspendCheckpointer(admin);
    ok(await b.end(within(5000)));
    const waiting = writer.write("waited for the standby");
    await awaitBackends(admin, 1, "usename = 'app' and wait_event = 'SyncRep'");
    ok(await a.setQuorum({ epoch: 1, ...alone }, within(5000)));
    // Background WAL wakes the bridge too, but only every 15 s.
    await awaitBackends(admin, 0, "usename = 'app' and wait_event = 'SyncRep'", 5000);
    await waiting;
    resume();
  });
}
