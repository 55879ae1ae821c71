/** How checksum failures of a member are recorded, and when the record is cleared. */
import assert from "node:assert/strict";
import { closeSync, openSync, readFileSync, readSync, writeSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

/** Corrupts the middle of the first two pages on this member. A backup counts no failure if a file has only one. */
function damage(lab: Lab, name: string, file: string): void {
  const path = openSync(join(lab.member(name).dataDir, file), "r+");
  const bytes = Buffer.alloc(8);
  for (const at of [4096, 12_288]) {
    assert.equal(readSync(path, bytes, 0, 8, at), 8);
    for (const [index, byte] of bytes.entries()) bytes[index] = byte ^ 0xff;
    writeSync(path, bytes, 0, 8, at);
  }
  closeSync(path);
}

/** A primary and its standby, with a table of several pages that both have flushed and will not write again. */
async function fill(lab: Lab, primary: Database, standby: Database): Promise<string> {
  const client = await lab.client("pg-a");
  await client.query(
    "create table written as select i, repeat('x', 100) as t from generate_series(1, 1000) i",
  );
  await client.query("vacuum (freeze) written");
  const file = (await client.query("select pg_relation_filepath('written') as file")).rows[0].file;
  await client.end();
  ok(await primary.prepareStop(within(10_000)));
  // A standby writes its pages only for a checkpoint that it has replayed, not merely received.
  const [onPrimary, onStandby] = [await lab.admin("pg-a"), await lab.admin("pg-b")];
  const [{ lsn }] = (await onPrimary.query("select checkpoint_lsn::text as lsn from pg_control_checkpoint()"))
    .rows;
  const hasReplayed = async () => {
    const { rows } = await onStandby.query("select $1 < pg_last_wal_replay_lsn() as yes", [lsn]);
    return rows[0].yes || undefined;
  };
  await until(hasReplayed, 10, within(20_000));
  await Promise.all([onPrimary.end(), onStandby.end()]);
  ok(await standby.prepareStop(within(10_000)));
  return file;
}

async function read(lab: Lab, name: string): Promise<string> {
  const client = await lab.client(name);
  try {
    return (await client.query("select count(t) as n from written")).rows[0].n;
  } catch (error) {
    return (error as { code: string }).code;
  } finally {
    await client.end();
  }
}

for (const { name, binDir } of await installations()) {
  void test(`${name}: a standby's corruption record survives PostgreSQL and agent restarts, and a reseed clears it`, {
    timeout: 120_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const [primary, standby] = await lab.cluster(0);
    assert.ok(primary && standby);
    const upstream = lab.upstream("pg-a", 1);
    const again = { upstream, onProgress: () => undefined };
    const file = await fill(lab, primary, standby);
    assert.equal((await standby.inspect(5000)).damaged, undefined);

    damage(lab, "pg-b", file);
    ok(await standby.end(within(5000)));
    ok(await standby.rejoin(again, within(30_000)));
    assert.equal(await read(lab, "pg-b"), "XX001");
    const { damaged, incarnation } = await standby.inspect(5000);
    assert.ok(damaged && damaged.failures >= 1 && Math.abs(Date.now() - damaged.since) < 60_000);

    const remembered = `${lab.member("pg-b").dataDir}.holdfast/member.json`;
    await until(
      async () => (readFileSync(remembered, "utf8").includes('"damage"') ? true : undefined),
      5,
      within(5000),
    );

    // A restart resets PostgreSQL's counter, and the agent's memory.
    ok(await standby.end(within(5000)));
    const { damaged: stopped } = await standby.inspect(5000);
    assert.deepEqual(stopped, damaged);
    await standby.close();
    const next = await lab.open("pg-b");
    assert.deepEqual((await next.inspect(5000)).damaged, damaged);
    ok(await next.rejoin(again, within(30_000)));
    assert.deepEqual((await next.inspect(5000)).damaged, damaged);

    const { how } = ok(await next.rejoin({ ...again, replace: true }, within(60_000)));
    assert.equal(how, "seeded");
    const whole = await next.inspect(5000);
    assert.equal(whole.damaged, undefined);
    assert.notEqual(whole.incarnation, incarnation);
    assert.equal(await read(lab, "pg-b"), "1000");
    assert.equal((await primary.inspect(5000)).damaged, undefined);
  });

  void test(`${name}: a base backup detects a corrupt page on its upstream, and the standby keeps its old data`, {
    timeout: 120_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const [primary, standby] = await lab.cluster(0);
    assert.ok(primary && standby);
    const file = await fill(lab, primary, standby);
    const { incarnation } = await standby.inspect(5000);
    damage(lab, "pg-a", file);
    const request = { upstream: lab.upstream("pg-a", 1), replace: true, onProgress: () => undefined };
    const reported = await standby.rejoin(request, within(60_000));
    assert.equal(reported.kind, "failed");
    assert.match(
      reported.kind === "failed" ? reported.because : "",
      /pages of the upstream are damaged: move the primary/,
    );
    assert.ok((await primary.inspect(5000)).damaged);
    const kept = await standby.inspect(5000);
    assert.deepEqual([kept.state, kept.streaming, kept.incarnation], ["standby", true, incarnation]);
    assert.equal(await read(lab, "pg-b"), "1000");
  });
}
