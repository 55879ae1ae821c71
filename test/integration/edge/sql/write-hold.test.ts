/** During a hold for the RPO, the gate passes logins and reads, and acknowledges no write (GATE-6). PostgreSQL commits at once here. */
import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { until } from "../../../edge/parts/edges.ts";
import { SqlWorld } from "../../../edge/parts/sql-world.ts";

const world = new SqlWorld();
before(async () => {
  await world.start();
  await world.observer.query(`
    create table t (way text); grant all on t to app;
    create function write(text) returns int language sql as $$ insert into t values ($1) returning 1 $$;
    create function volatile_read() returns int language plpgsql as $$ begin return 1; end $$`);
});
afterEach(() => world.cancel());
after(() => world.end());

for (const isFrozen of [false, true])
  test(`during a write hold, logins and reads succeed ${isFrozen ? "after" : "before"} the gate is told that PostgreSQL blocks commits`, async () => {
    const earlier = await world.connect();
    await earlier.query("insert into t values ('before the hold')");
    await world.holdWrites({ isFrozen });
    for (const client of [earlier, await world.connect()]) {
      for (const sql of [
        "table t",
        "begin",
        "declare c cursor for table t",
        "fetch c",
        "commit",
        "explain table t",
        "copy t to stdout",
      ])
        await client.query(sql);
      assert.equal((await client.query("select $1::int as n", [7])).rows[0].n, 7);
      await client.end();
    }
  });

test("during a write hold, a read that calls a volatile function succeeds once the gate is told that PostgreSQL blocks commits (PROOFSQL-4)", async () => {
  const client = await world.connect();
  await world.holdWrites({ isFrozen: true });
  assert.equal((await client.query({ name: "read", text: "select volatile_read() as n" })).rows[0].n, 1);
  assert.equal((await client.query("select 2 as n")).rows[0].n, 2);
  await client.end();
});

const asynchronous = { options: "-c synchronous_commit=off" };
/** Whether the gate is told of a freeze, the login's options, the statements before the hold, and the one during it. */
const writes: Readonly<Record<string, readonly [boolean, object, readonly string[], string]>> = {
  "an INSERT": [true, {}, [], "insert into t values (WAY)"],
  "the COMMIT of an earlier INSERT": [true, {}, ["begin", "insert into t values (WAY)"], "commit"],
  "the COMMIT of an earlier function": [true, {}, ["begin", "select write(WAY)"], "commit"],
  "a function before the freeze": [false, {}, [], "select write(WAY)"],
  "a WITH before the freeze": [false, {}, [], "with w as (insert into t values (WAY)) select 1"],
  "a COPY TO of an INSERT before the freeze": [
    false,
    {},
    [],
    "copy (insert into t values (WAY) returning 1) to stdout",
  ],
  "an INSERT after a COPY TO": [
    true,
    {},
    ["copy t to stdout"],
    "copy t to stdout; insert into t values (WAY)",
  ],
  "an EXPLAIN ANALYZE before the freeze": [false, {}, [], "explain analyze insert into t values (WAY)"],
  "a function with synchronous_commit off": [true, asynchronous, [], "select write(WAY)"],
  "a function after SET LOCAL": [
    true,
    {},
    [],
    "begin; set local synchronous_commit = off; select write(WAY); commit",
  ],
};

for (const [way, [isFrozen, options, earlier, last]] of Object.entries(writes))
  test(`${way} is acknowledged only after the hold`, async () => {
    const [writer, reader] = [await world.connect(options), await world.connect()];
    const run = (sql: string) => writer.query(sql.replace("WAY", `'${way}'`));
    for (const sql of earlier) await run(sql);
    await world.holdWrites({ isFrozen });
    let isAcknowledged = false;
    const written = run(last).then(() => (isAcknowledged = true));
    const isCommitted = async () =>
      (await reader.query("select from t where way = $1", [way])).rowCount === 1;
    await until(isCommitted, "PostgreSQL has committed the write");
    // The writer's response, and a check by the gate, take fewer round trips than this.
    for (let trips = 0; trips < 20; trips++) await isCommitted();
    assert.equal(isAcknowledged, false);
    await world.cancel();
    await written;
    await Promise.all([writer.end(), reader.end()]);
  });
