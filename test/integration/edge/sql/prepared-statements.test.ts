/** PREPARED-1: after a change of primary, a prepared statement behaves as on a direct connection, or its session is closed. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { Client, QueryConfig } from "pg";
import { clientOf } from "../../../edge/parts/postgres.ts";
import { SqlWorld } from "../../../edge/parts/sql-world.ts";

const world = new SqlWorld();
before(() => world.start());
after(() => world.end());

interface Case {
  readonly before?: string;
  /** Runs before `after` and the migration, and again after each change of primary. */
  readonly statement: QueryConfig;
  readonly after?: string;
  readonly closes?: true;
}

const named = (text: string, ...values: string[]): QueryConfig => ({ name: "it", text, values });
const schema = `
  drop schema if exists shop cascade; create schema shop; grant usage on schema shop to app;
  create table shop.items as select 1 as id, 0 as legacy, 100 as price, 5 as code, 'a'::varchar(5) as label;
  grant select on shop.items to app`;
const migration =
  "alter table shop.items drop legacy, add stock int default 7, alter code type numeric, alter label type varchar(9)";
const cases: Readonly<Record<string, Case>> = {
  "other columns": { statement: named("select * from shop.items where id = $1", "1") },
  "another column type": { statement: named("select code from shop.items") },
  "another type modifier": { statement: named("select label from shop.items") },
  "an inferred parameter type": {
    statement: named("select price from shop.items where code = $1 and pg_typeof($1)::text = 'integer'", "5"),
  },
  "a FETCH without its cursor": {
    before: "begin; declare c cursor for select 1",
    statement: named("fetch c"),
    after: "commit",
  },
  "the same columns": { statement: named("select price from shop.items where id = $1", "1") },
  "PREPARE and other columns": {
    before: "prepare it as select * from shop.items where id = $1",
    statement: { text: "execute it(1)" },
  },
  "a setting that does not affect it": {
    statement: named("select 'text'"),
    after: "set time zone 'Asia/Tokyo'",
  },
  "a constant of another time zone": {
    statement: named("select '2026-01-02 03:04'::timestamptz"),
    after: "set time zone 'Asia/Tokyo'",
    closes: true,
  },
  "a constant of a local date style": {
    before: "begin; set local datestyle = dmy",
    statement: named("select '1/2/2026'::date"),
    after: "commit",
    closes: true,
  },
  "a table of another search path": {
    before: "set search_path = shop",
    statement: named("select id from items"),
    after: "reset all",
    closes: true,
  },
  "the empty value that SET LOCAL leaves": {
    before: "begin; set local app.empty = 1",
    statement: named("select current_setting('app.empty')"),
    after: "commit",
  },
};

const resultOf = (client: Client, statement: QueryConfig): Promise<unknown> =>
  client.query(statement).then(
    ({ rows }) => rows,
    ({ code, routine, severity }) => (severity === "ERROR" ? { code, routine } : "closed"),
  );

for (const [kind, change] of Object.entries({
  switchover: () => world.change(),
  failover: () => world.open(),
}))
  test(`prepared statements keep their meaning and their columns in a ${kind}`, async () => {
    await world.observer.query(schema);
    const sessions = [];
    for (const [what, one] of Object.entries(cases)) {
      // Until the gate has reported it, a PREPARE closes its session in a failover.
      if (kind === "failover" && one.statement.name === undefined) continue;
      const [direct, moving] = [clientOf(world.postgres.port, { user: "app" }), await world.connect()];
      await direct.connect();
      for (const client of [direct, moving])
        for (const step of [one.before, one.statement, one.after]) if (step) await client.query(step);
      sessions.push({ ...one, what, direct, moving });
    }
    await world.observer.query(migration);
    for (const round of [1, 2]) {
      await change();
      for (const { what, statement, closes, direct, moving } of sessions)
        assert.deepEqual(
          await resultOf(moving, statement),
          closes ? "closed" : await resultOf(direct, statement),
          `${what}, ${round}`,
        );
    }
    for (const { direct, moving } of sessions) await Promise.all([direct.end(), moving.end()]);
  });

test("SESSION-11: a session whose driver runs a stale statement again is closed", async () => {
  await world.observer.query(schema);
  const client = await world.connect();
  const statement = named("select * from shop.items");
  await client.query(statement);
  await world.observer.query(migration);
  await world.change();
  assert.partialDeepStrictEqual(await resultOf(client, statement), { code: "0A000" });
  assert.equal(await resultOf(client, statement), "closed");
});

test("SESSIONMOVE-3: a restore closes an idle session, and a later session moves again", async () => {
  const older = await world.connect();
  await world.restore();
  const newer = await world.connect();
  await world.change();
  assert.equal(await resultOf(older, named("select")), "closed");
  assert.deepEqual(await resultOf(newer, named("select")), [{}]);
  await newer.end();
});
