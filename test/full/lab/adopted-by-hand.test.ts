/**
 * CLI-only handovers: an old primary stopped by an operator's command, one that is gone, and a cancelled
 * copy.
 */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { treePathsOf } from "../../../src/adapters/postgres/server/process/postmaster.ts";
import { killTree } from "../../../src/adapters/postgres/server/process/process-tree.ts";
import { exit } from "../../../src/cli/exit.ts";
import { connect, makeOldPrimary, password } from "../../adapters/postgres/adopt/old-primary.ts";
import { CopyingRegions, done } from "../../lab/copying-regions.ts";

async function rowsAt(port: number, user: string): Promise<number> {
  const client = await connect(port, user);
  try {
    await client.query("insert into kept (note) values ('more')");
    return (await client.query("select count(*)::int as rows from kept")).rows[0].rows;
  } finally {
    await client.end();
  }
}

test("--cancel and a failing --stop-command leave the old primary running, and a working one stops it", {
  timeout: 400_000,
}, async () => {
  const { old, from } = await makeOldPrimary();
  await using _old = old;
  await using regions = await CopyingRegions.make(password);
  const url = `postgres://${from.user}@127.0.0.1:${old.port}`;
  done(await regions.adopt("--from", url, "--no-wait"));
  await regions.start();
  done(await regions.adopt("--from", url));
  done(await regions.adopt("--cancel"));
  assert.equal(await rowsAt(old.port, from.user), 101);
  const admin = await old.admin();
  const left = `select slot_name as name from pg_replication_slots
    union all select rolname from pg_roles where rolname like 'holdfast%'`;
  assert.deepEqual((await admin.query(left)).rows, []);
  await admin.end();

  done(await regions.adopt("--from", url));
  const failed = await regions.adopt("--finish", "--stop-command", "echo no such host >&2; exit 3");
  assert.equal(failed.code, exit.failed, failed.stdout + failed.stderr);
  assert.match(failed.stderr, /is still the primary: .* exited with 3/);
  assert.equal(await rowsAt(old.port, from.user), 102);

  // Like ssh when its host shuts down: it fails although it has done its work.
  const stop = join(old.root, "stop.sh");
  writeFileSync(stop, `kill -INT "$(head -n 1 ${join(old.dataDir, "postmaster.pid")})"; sleep 1; exit 255`);
  done(await regions.adopt("--finish", "--stop-command", `sh ${stop}`));
  assert.equal(await rowsAt(regions.port, from.user), 103);
  await assert.rejects(rowsAt(old.port, from.user));
});

test("--old-is-gone is refused while the old primary responds, and otherwise promotes with the received WAL", {
  timeout: 180_000,
}, async () => {
  const { old, from } = await makeOldPrimary();
  await using _old = old;
  await using regions = await CopyingRegions.make(password);
  const url = `postgres://${from.user}@127.0.0.1:${old.port}`;
  done(await regions.adopt("--from", url, "--no-wait"));
  await regions.start();
  done(await regions.adopt("--from", url));
  const early = await regions.adopt("--finish", "--old-is-gone");
  assert.equal(early.code, exit.failed, early.stdout + early.stderr);
  assert.match(early.stderr, /is still running: a server responds at that address/);
  assert.equal(await rowsAt(old.port, from.user), 101);
  await killTree(treePathsOf(old.dataDir), AbortSignal.timeout(5000));
  const output = done(await regions.adopt("--finish", "--old-is-gone"));
  assert.match(output, /if 127\.0\.0\.1:\d+ comes back, it accepts writes/);
  assert.equal(await rowsAt(regions.port, from.user), 102);
});
