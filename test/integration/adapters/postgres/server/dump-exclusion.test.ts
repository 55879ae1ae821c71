/** The application's role restores a plain dump of its database. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { includeInDumpsSql } from "../../../../../src/adapters/postgres/server/dump-exclusion.ts";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

for (const { name, binDir } of (await installations()).filter(({ binDir }) =>
  existsSync(join(binDir, "pg_dump")),
))
  void test(`${name}: app restores a plain pg_dump, also of a database from an earlier release`, {
    timeout: 120_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a"]);
    const databases = ["orders", "billing"].map((name) => ({ name, owner: "app", extensions: [] }));
    const member = await lab.open("pg-a", { store: { ...lab.store, databases } });
    ok(await member.initialize({ epoch: 1 }, within(60_000)));
    ok(await member.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
    const app = await lab.client("pg-a");
    await app.query("create table mine as select 1 as n");
    const env = { PGHOST: app.host, PGPORT: String(app.port), PGUSER: "app", PGPASSWORD: app.password };
    const run = (program: string, ...args: string[]) =>
      promisify(execFile)(join(binDir, program), args, { env });
    const file = join(lab.root, "dump");
    const dumpAndRestore = async (database: string) => {
      await run("pg_dump", "-Fc", "-f", file, database);
      await run("pg_restore", "--clean", "--if-exists", "--single-transaction", "-d", database, file);
      return true;
    };
    for (const database of ["orders", "billing"]) await dumpAndRestore(database);

    for (const database of ["orders", "billing"]) {
      const admin = await lab.admin("pg-a", database);
      await admin.query(includeInDumpsSql).finally(() => admin.end());
      await assert.rejects(dumpAndRestore(database), /permission denied|must be owner/);
    }
    const isRepaired = async () => {
      await member.inspect(5000);
      return await dumpAndRestore("billing").catch(() => undefined);
    };
    await until(isRepaired, 200, within(30_000));
    await dumpAndRestore("orders");
    assert.deepEqual((await app.query("select n, epoch from mine, holdfast.epoch")).rows, [
      { n: 1, epoch: "1" },
    ]);
    await assert.rejects(app.query("select pg_terminate_backend(1)"), /permission denied/);
    await app.end();
  });
