/**
 * A new cluster gets the objects that its topology declares, and later additions are created on the running
 * primary.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "pg";
import { DeclaredObjects } from "../../../../../src/adapters/postgres/server/declared-objects.ts";
import type { Server } from "../../../../../src/adapters/postgres/server/server.ts";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { defaultsOf } from "../../../../../src/core/model/database/postgres.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

for (const { name, binDir } of await installations())
  void test(`${name}: databases, roles and extensions are created, and comparisons handle non-ASCII letters`, {
    timeout: 120_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const shop = { name: "shop", owner: "shop", extensions: ["pg_trgm"] };
    const roles = [
      { name: "shop", login: true, memberOf: [] },
      { name: "analyst", login: true, memberOf: ["pg_read_all_data"], connectionsMax: 1 },
      { name: "staff", login: false, memberOf: [] },
    ];
    const rolePasswords = () => ({ shop: "it's", analyst: "a" });
    const billing = { name: "billing", owner: "app", extensions: [] };
    const withOurTable = { name: "postgres", owner: "app", extensions: ["pg_trgm"] };
    const first = await lab.open("pg-a", {
      store: { ...lab.store, databases: [shop, billing, withOurTable], roles },
      rolePasswords,
    });
    ok(await first.initialize({ epoch: 1 }, within(60_000)));
    ok(await first.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
    const login = async (user: string, password: string) => {
      const client = new Client({ ...lab.member("pg-a").address, user, password, database: "shop" });
      client.on("error", () => undefined);
      await client.connect();
      return client;
    };
    const owner = await login("shop", "it's");
    await owner.query("create table cities (name text)");
    await owner.query("insert into cities values ('KÖLN'), ('Århus')");
    await owner.query("create index on cities using gin (name gin_trgm_ops)");
    const { rows } = await owner.query("select name from cities where name ilike 'köln'");
    assert.deepEqual(rows, [{ name: "KÖLN" }]);
    await owner.query("select pg_cancel_backend(1)");
    await assert.rejects(owner.query("select pg_terminate_backend(1)"), /permission denied/);
    await owner.query("create extension hstore");
    assert.deepEqual((await first.requirements?.())?.extensions, ["hstore", "pg_trgm"]);
    await owner.end();
    const analyst = await login("analyst", "a");
    assert.equal((await analyst.query("select count(*)::int as count from cities")).rows[0].count, 2);
    await assert.rejects(analyst.query("insert into cities values ('x')"), /permission denied/);
    await assert.rejects(login("analyst", "a"), /too many connections for role "analyst"/);
    await analyst.end();
    await first.close();

    const extensions = ["pg_trgm", "citext", "no_such_extension"];
    const second = await lab.open("pg-a", {
      store: { ...lab.store, databases: [{ ...shop, owner: "app", extensions }], roles },
      rolePasswords,
    });
    const refused = await until(async () => (await second.inspect(1000)).refused, 100, within(30_000));
    assert.match(refused, /cannot create extension no_such_extension in database shop/);
    const admin = await lab.admin("pg-a", "postgres");
    const owned = await admin.query(
      "select pg_get_userbyid(datdba) as owner, (select count(*)::int from pg_database where datname = 'billing') as others from pg_database where datname = 'shop'",
    );
    assert.deepEqual(owned.rows, [{ owner: "shop", others: 1 }], "what exists is left as it is");
    const placed =
      "select extnamespace::regnamespace::text as schema from pg_extension where extname = 'pg_trgm'";
    assert.deepEqual((await admin.query(placed)).rows, [{ schema: "public" }], "clients find it");
    const { rows: names } = await admin.query(
      "select datname from pg_database where not datistemplate order by 1",
    );
    assert.deepEqual(
      names.map(({ datname }) => datname),
      ["billing", "postgres", "shop"],
    );
    await admin.end();

    // A standby finds Holdfast's table in any database.
    const copy = await lab.open("pg-b", {
      store: { ...lab.store, databases: [{ ...shop, extensions }], roles },
      rolePasswords,
    });
    ok(await copy.rejoin({ upstream: lab.upstream("pg-a", 1), onProgress: () => undefined }, within(60_000)));
    const lacking = await until(async () => (await copy.inspect(1000)).refused, 100, within(30_000));
    assert.match(lacking, /^the host of pg-b lacks the extension no_such_extension, .*install/);
    ok(await copy.seal({ basis: 1 }, within(5000)));
    ok(await second.end(within(5000)));
    ok(await copy.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(5000)));
    const back = { upstream: lab.upstream("pg-b", 2), onProgress: () => undefined };
    ok(await second.rejoin(back, within(60_000)));
    const again = await login("shop", "it's");
    assert.equal((await again.query("select 'a'::citext = 'A' as same")).rows[0].same, true);
    await again.end();
  });

test("the default database and role are only for topologies that name no others", () => {
  const own = { name: "shop", owner: "shop", extensions: [] };
  const role = { name: "shop", login: true, memberOf: [] };
  const both = { hasDatabase: true, hasRole: true };
  assert.deepEqual(defaultsOf({}), both);
  assert.deepEqual(defaultsOf({ roles: [role] }), both);
  assert.deepEqual(defaultsOf({ databases: [own], roles: [role] }), { hasDatabase: false, hasRole: false });
  assert.deepEqual(defaultsOf({ databases: [{ ...own, owner: "app" }], roles: [role] }).hasRole, true);
  assert.deepEqual(defaultsOf({ databases: [{ ...own, name: "orders" }], roles: [role] }).hasDatabase, true);
});

test("a connection error names the failed operation, and is cleared once the member is no longer primary", async () => {
  const noted: string[] = [];
  const server = {
    context: { conf: { store: { roles: [] } } },
    log: (text: string) => noted.push(text),
    openSession: () => {
      throw new Error("write EPIPE");
    },
  } as unknown as Server;
  const declared = new DeclaredObjects(server, () => ({}));
  await declared.reconcile();
  assert.equal(declared.problem, "cannot check the databases and roles of the topology: write EPIPE");
  assert.deepEqual(noted, [declared.problem]);
  declared.reset();
  assert.equal(declared.problem, "");
});
