/** Standbys keep replicating after CREATE TABLESPACE in a directory that exists only on the primary's host. */
import assert from "node:assert/strict";
import { chownSync, existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { startStandby } from "../../../../../src/adapters/postgres/changes/new-tablespaces.ts";
import { DatabaseError } from "../../../../../src/adapters/postgres/database-error.ts";
import { findOsUser } from "../../../../../src/adapters/postgres/server/os-user.ts";
import type { Server } from "../../../../../src/adapters/postgres/server/server.ts";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";
import { temporaryDirectory } from "../../../../temporary-directory.ts";

for (const [at, { name, binDir }] of (await installations()).entries()) {
  const isMade = at === 0;
  test(`${name}: a standby replays CREATE TABLESPACE although the directory ${isMade ? "has the wrong owner" : "is missing"} on its host`, {
    timeout: 420_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const [, b] = await lab.cluster(0);
    assert.ok(b);
    ok(await b.end(within(60_000)));
    const { uid, gid } = findOsUser(undefined);
    const folder = join(lab.root, "fast", "disk");
    mkdirSync(folder, { recursive: true });
    chownSync(folder, uid, gid);
    const admin = await lab.admin("pg-a");
    await admin.query(`create tablespace fast location '${folder}'`);
    await admin.query("create table hot (n int) tablespace fast");
    // Both members share this host, so the primary's files would hide that the standby lacks the directory.
    await admin.query("drop table hot");
    await admin.query("drop tablespace fast");
    await admin.query("create table after (n int)");
    rmSync(join(lab.root, "fast"), { recursive: true });
    // An administrator has created the directory, but with the wrong owner.
    if (isMade) mkdirSync(folder, { recursive: true });
    const output: string[] = [];
    const upstream = lab.upstream("pg-a", 1);
    // Rejoins after every exit, as its agent does, even if it had already streamed.
    const hasCaughtUp = async () => {
      const outcome = await b.rejoin({ upstream, onProgress: () => undefined }, within(60_000));
      if (outcome.kind !== "succeeded") return void output.push(outcome.because);
      const copy = await lab.admin("pg-b").catch(() => null);
      const found = await copy?.query("select to_regclass('after') is not null as yes").catch(() => null);
      await copy?.end().catch(() => undefined);
      return found?.rows[0].yes || undefined;
    };
    await until(hasCaughtUp, 100, within(300_000)).catch(() => assert.fail(output.join("\n")));
    assert.ok(existsSync(folder));
    await admin.end();
  });
}

test("a standby whose WAL is gone fails with PostgreSQL's reason", async (t) => {
  const dataDir = temporaryDirectory(t);
  mkdirSync(join(dataDir, "global"));
  writeFileSync(join(dataDir, "global", "pg_control"), Buffer.alloc(8192));
  const refusal = new DatabaseError("HOLDFAST_PG_START", "could not locate a valid checkpoint record");
  const place = { account: findOsUser(undefined), conf: { member: { name: "pg-a" } } };
  const server = { dataDir, context: place, start: () => Promise.reject(refusal) } as unknown as Server;
  await assert.rejects(startStandby(server, within(5000)), refusal);
});
