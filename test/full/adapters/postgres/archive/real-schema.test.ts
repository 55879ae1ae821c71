/** The fixture schema has the same dump after adoption, a reseed, and every kind of restore. */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Client } from "pg";
import { inspectCluster, markForAdoption } from "../../../../../src/adapters/postgres/adopt/adopt.ts";
import { bootstrapFromRestored } from "../../../../../src/adapters/postgres/archive/bootstrap.ts";
import { prepareDirectory, stageRestore } from "../../../../../src/adapters/postgres/archive/restored.ts";
import { testBackup } from "../../../../../src/adapters/postgres/backup/restore-test.ts";
import { takeBackup } from "../../../../../src/adapters/postgres/backup/take-backup.ts";
import { quoteIdentifier } from "../../../../../src/adapters/postgres/server/quote.ts";
import { copyScope } from "../../../../../src/adapters/postgres/table-copy/dump-copy.ts";
import {
  type FoundScope,
  findDatabase,
  findSchema,
} from "../../../../../src/adapters/postgres/table-copy/find-scope.ts";
import { findTable } from "../../../../../src/adapters/postgres/table-copy/find-table.ts";
import { copyTables } from "../../../../../src/adapters/postgres/table-copy/table-copy.ts";
import type { Member } from "../../../../../src/core/model/topology.ts";
import { clock } from "../../../../adapters/postgres/archive/archived.ts";
import { ArchivedLab } from "../../../../adapters/postgres/archive/archived-lab.ts";
import { installations, Lab, secrets } from "../../../../adapters/postgres/lab.ts";
import { OldCluster } from "../../../../adapters/postgres/old-cluster.ts";
import { ok } from "../../../../contract/database.ts";
import {
  createRealGlobals,
  dumpOf,
  type Login,
  loadRealSchema,
  realSchemas,
} from "../../../../fixtures/real-schema.ts";

const [{ binDir } = { binDir: "" }] = await installations();
const alone = { acknowledgements: 0, standbys: [] };
const onProgress = () => undefined;
const refused = { code: "HOLDFAST_RESTORE_IMPOSSIBLE" };

const loginTo = ({ dataDir, address }: Member, database = "shop"): Login => ({
  host: join(`${dataDir}.holdfast`, "socket"),
  port: address.port,
  user: "holdfast",
  password: secrets.admin,
  database,
});

async function run(login: Login, text: string): Promise<readonly unknown[]> {
  const client = new Client(login);
  await client.connect();
  return (await client.query(text).finally(() => void client.end())).rows;
}

test("the fixture schema's dump is unchanged after adoption, a reseed and every kind of restore", {
  timeout: 600_000,
}, async (t) => {
  await using old = await OldCluster.make("", binDir);
  const first = await old.admin();
  await createRealGlobals(first, join(old.root, "fast"));
  await first.query("alter role shop_owner login createdb password 'owner'");
  await first.query("create database shop owner shop_owner");
  await first.end();
  const inside = await old.admin("shop");
  await inside.query(
    "create table public.in_public as select 1 as n; alter table public.in_public owner to shop_owner",
  );
  await loadRealSchema(inside).finally(() => void inside.end());

  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
  const member = { ...lab.member("pg-a"), dataDir: old.dataDir };
  const expected = await dumpOf(
    { host: old.root, port: old.port, user: old.account.name, database: "shop" },
    [],
    old.account,
  );
  const assertEqual = async (login: Login) => assert.deepEqual(await dumpOf(login), expected);
  const live = loginTo(member);

  const found = await inspectCluster({ member, dataDir: old.dataDir });
  assert.deepEqual(found.survey.obstacles, []);
  await markForAdoption(member, found);
  const a = await lab.open("pg-a", { member });
  const b = await lab.open("pg-b");
  const archive = new ArchivedLab(lab, a, binDir);
  const { signal } = archive;
  ok(await a.initialize({ epoch: 1 }, signal));
  ok(await a.promote({ epoch: 1, ...alone }, signal));
  await t.test("the dump is unchanged after adoption", () => assertEqual(live));

  await archive.backUp();
  const mark = await archive.mark();
  await archive.ship();

  await t.test("the dump is unchanged on a seeded and on a reseeded standby", async () => {
    for (const replace of [false, true]) {
      ok(await b.rejoin({ upstream: lab.upstream("pg-a", 1), replace, onProgress }, signal));
      await assertEqual(loginTo(lab.member("pg-b")));
    }
    ok(await b.end(signal));
  });

  await t.test("the trial restore and the restore test of a base backup pass", async () => {
    const proof = await archive.trial(mark);
    assert.deepEqual(proof.damages, []);
    const quiet = { clock, by: "test", reportProgress: onProgress };
    const folder = join(lab.root, "backups");
    const from = {
      folder,
      topology: "lab",
      store: lab.store,
      region: "region-0",
      password: secrets.replicator,
    };
    const backup = await takeBackup({ ...from, ...quiet }, signal);
    const tested = await testBackup({ backup, scratch: folder, binDir, runAs: undefined, ...quiet }, signal);
    assert.deepEqual(tested.damages, []);
    assert.equal(tested.rowsOf["shop.shop.tenant_notes"], 10, "row security hides no row from the test");
    assert.equal(tested.rowsOf["shop.shop.order_lines"], 600);
    assert.equal(proof.rows, tested.rows);
  });

  const { server, folder } = await archive.restore(mark.to);
  await using _ = server;
  await t.test("the dump is unchanged in a restore to a separate server", () =>
    assertEqual({ host: server.socketDir, port: server.port, user: "holdfast", database: "shop" }),
  );

  // As its owner, who is no superuser.
  const urlOf = (database: string) => [
    `postgres://shop_owner:owner@127.0.0.1:${member.address.port}/${database}`,
  ];
  const copy = (scope: FoundScope, database = "shop") =>
    copyScope(
      { server, scope, folder, binDir, onProgress, into: urlOf(database), createFrom: urlOf("postgres") },
      signal,
    );
  const dropSchemas = (names: readonly string[]) =>
    run(live, `drop schema ${names.map(quoteIdentifier)} cascade`);

  await t.test(
    "the tables' dump is unchanged after all of them are dropped and copied back together",
    async () => {
      const names = (await run(
        live,
        `select oid::regclass::text as name from pg_class where relkind in ('r', 'p') and relowner = 'shop_owner'::regrole order by 1 desc`,
      )) as readonly { name: string }[];
      const tables = [];
      for (const { name } of names) tables.push(await findTable(server, name, "shop", signal));
      await run(live, `drop table ${names.map(({ name }) => name)} cascade`);
      const remarks = (await copyTables({ server, tables, as: null, into: urlOf("shop") }, signal)).flatMap(
        (one) => one.remarks,
      );
      const selection = names.map(({ name }) => `--table=${name}`);
      const restored = { host: server.socketDir, port: server.port, user: "holdfast", database: "shop" };
      // Objects that depend on a table change its position in the dump.
      const sorted = async (login: Login) =>
        (await dumpOf(login, [...selection, "--no-tablespaces"])).toSorted();
      assert.deepEqual(await sorted(live), await sorted(restored));
      const placed =
        "select relname from pg_class where reltablespace > 16383 and relname !~ '^pg_toast' order by 1";
      assert.deepEqual(await run(live, placed), await run(restored, placed));
      for (const name of ["shop.open_orders", "shop.totals", "shop.order_count"])
        assert.ok(
          remarks.some((one) => one.includes(name)),
          `${name} went with the tables, and is named`,
        );
    },
  );

  await t.test(
    "restoring into a schema or database that has tables is refused, and changes nothing",
    async () => {
      const before = await dumpOf(live);
      await assert.rejects(copy(await findSchema(server, "shop", null, signal)), refused);
      await assert.rejects(copy(await findDatabase(server, "shop", signal)), refused);
      await assert.rejects(findSchema(server, "holdfast", null, signal), refused);
      assert.deepEqual(await dumpOf(live), before);
    },
  );

  await t.test(
    "restoring a schema before the schema with its types fails cleanly, and restoring in dependency order gives the same dump",
    async () => {
      await dropSchemas(realSchemas);
      await assert.rejects(copy(await findSchema(server, "shop", null, signal)), {
        ...refused,
        message: /shop_ext/,
      });
      assert.deepEqual(await run(live, "select from pg_namespace where nspname = 'shop'"), []);
      for (const name of ["shop_ext", "shop", realSchemas[2]])
        await copy(await findSchema(server, quoteIdentifier(name), null, signal));
      await assertEqual(live);
      assert.deepEqual(readdirSync(folder).sort(), ["data", "restore.json", "socket"]);
    },
  );

  await t.test(
    "a database restored under another name or after DROP DATABASE has the same dump, and can be restored after DROP SCHEMA public",
    async () => {
      const scope = await findDatabase(server, "shop", signal);
      await copy(scope, "shop_before");
      await assertEqual(loginTo(member, "shop_before"));
      await run(loginTo(member, "postgres"), "drop database shop with (force)");
      await copy(scope);
      await assertEqual(live);
      await run(
        live,
        `drop schema public, ${realSchemas.map(quoteIdentifier)} cascade; select lo_unlink(oid) from pg_largeobject_metadata`,
      );
      await copy(scope);
      assert.deepEqual(await run(live, "select count(*)::int as n from public.in_public"), [{ n: 1 }]);
      const [next] = await run(live, "select nextval('shop.invoice_numbers') > 5000 as continues");
      assert.deepEqual(next, { continues: true });
    },
  );

  await t.test(
    "the dump is unchanged on a new installation's restored first member and on its standby",
    async () => {
      await using next = await Lab.make(binDir, ["pg-a", "pg-b"]);
      const restored = await archive.restore(mark.to, await prepareDirectory(next.member("pg-a"), undefined));
      await bootstrapFromRestored({ ...restored, member: next.member("pg-a"), runAs: undefined }, signal);
      const primary = await next.open("pg-a");
      ok(await primary.initialize({ epoch: 1 }, signal));
      ok(await primary.promote({ epoch: 1, ...alone }, signal));
      ok(await (await next.open("pg-b")).rejoin({ upstream: next.upstream("pg-a", 1), onProgress }, signal));
      for (const one of next.store.members) await assertEqual(loginTo(one));
    },
  );

  await t.test(
    "the dump is unchanged on the primary and on a former standby after a restore in place",
    async () => {
      await dropSchemas(["shop"]);
      ok(await b.rejoin({ upstream: lab.upstream("pg-a", 1), onProgress }, signal));
      const from = await archive.plan(mark.to);
      await stageRestore(
        { ...archive.request, member, passwords: secrets, request: "in place", from },
        signal,
      );
      ok(await a.initialize({ epoch: 2, restores: true }, signal));
      ok(await a.promote({ epoch: 2, ...alone }, signal));
      ok(await b.rejoin({ upstream: lab.upstream("pg-a", 2), onProgress }, signal));
      for (const one of [member, lab.member("pg-b")]) await assertEqual(loginTo(one));
    },
  );
});
