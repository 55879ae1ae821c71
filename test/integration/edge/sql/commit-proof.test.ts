/** A commit whose wait for standbys is cancelled is not acknowledged, whatever the session has set. */
import assert from "node:assert/strict";
import { after, before, type TestContext, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { until } from "../../../edge/parts/edges.ts";
import { SqlWorld, sendCancel } from "../../../edge/parts/sql-world.ts";
import { query } from "../../../edge/parts/wire-server.ts";

const world = new SqlWorld();
before(async () => {
  await world.start();
  // Otherwise the edge would try to recover each closed session until its deadline.
  await world.edge.post("/v1/roles", { dataStore: "orders-db", storedKeys: {}, isSynchronous: false });
  await world.observer.query(`
    create table t (way text); grant all on t to app;
    create function hush() returns void language sql as $$ set client_min_messages = error $$;
    create function write_quietly(text) returns void language plpgsql as $$
      begin perform set_config('client_min_messages', 'error', true); insert into t values ($1); end $$;
    create function write(text) returns int language sql as $$ insert into t values ($1) returning 1 $$;
    create view writing as select write('in a view'); grant select on writing to app;
    create function outer_call(text) returns void language sql begin atomic select write_quietly($1); end;
    create procedure write_twice(text) language plpgsql as $$
      begin insert into t values ($1); commit; insert into t values ($1); end $$`);
});
after(() => world.end());

const waiting = "from pg_stat_activity where wait_event = 'SyncRep'";

const hidden = { options: "-c client_min_messages=error" };
const insert = (way: string) => `insert into t values ('${way}')`;
/** Ways in which a session suppresses the warning, and then writes. */
const sessions: Readonly<Record<string, readonly [more: object, ...does: string[]]>> = {
  "hears warnings": [{}, insert("hears warnings")],
  "by its start-up": [hidden, insert("by its start-up")],
  "by SET": [{}, "set client_min_messages = error", insert("by SET")],
  "by SET in the same string": [
    {},
    `SET Client_Min_Messages TO error; ${insert("by SET in the same string")}`,
  ],
  "by SET LOCAL": [{}, "begin", "set local client_min_messages = error", insert("by SET LOCAL"), "commit"],
  "by SET that is rolled back at once": [
    {},
    `begin; set client_min_messages = error; ${insert("by SET that is rolled back at once")}; commit; reset client_min_messages`,
  ],
  "by a function": [{}, "select hush()", insert("by a function")],
  "by a function, for one transaction": [{}, "select write_quietly('by a function, for one transaction')"],
  "by a function that another one calls": [
    {},
    "select 1",
    "select outer_call('by a function that another one calls')",
  ],
  "by a prepared statement": [
    {},
    "prepare quiet as select set_config('client_min_messages', 'error', true)",
    "begin; execute quiet",
    insert("by a prepared statement"),
    "commit",
  ],
  "by RESET ALL": [hidden, "set client_min_messages = warning", `reset all; ${insert("by RESET ALL")}`],
  "in a SELECT": [hidden, "select 1", "select write('in a SELECT')"],
  "in a WITH": [hidden, "select 1", `with w as (${insert("in a WITH")}) select 1`],
  "in a view": [hidden, "select 1", "table writing"],
  "in a procedure that commits": [hidden, "call write_twice('in a procedure that commits')"],
};

/** The outcome that a client sees while each of its waits for standbys is cancelled. */
async function outcomeOf(write: () => Promise<unknown>, cancel = cancelFromOutside): Promise<string> {
  await world.waitFor("nobody");
  try {
    let outcome = "";
    void write().then(
      () => (outcome = "acknowledged"),
      () => (outcome = "unknown"),
    );
    await until(async () => {
      if ((await world.observer.query(`select ${waiting}`)).rowCount === 1) await cancel();
      return outcome !== "";
    }, "the client has an outcome");
    return outcome;
  } finally {
    await world.waitFor("");
  }
}

async function cancelFromOutside(): Promise<void> {
  await world.observer.query(`select pg_cancel_backend(pid) ${waiting}`);
}

async function revoke(t: TestContext, ...functions: readonly string[]): Promise<void> {
  const { rows } = await world.observer.query(
    "select string_agg(oid::regprocedure::text, ',') as list from pg_proc where proname = any($1)",
    [functions],
  );
  await world.observer.query(`revoke execute on function ${rows[0].list} from public`);
  t.after(() => world.observer.query(`grant execute on function ${rows[0].list} to public`));
}

for (const [way, [more, ...does]] of Object.entries(sessions))
  test(`PROOFSQL-1: a commit that pg_cancel_backend interrupts is not acknowledged: ${way}`, async () => {
    const client = await world.connect({ ...more, query_timeout: 20_000 });
    const last = does.pop() ?? "";
    for (const sql of does) await client.query(sql);
    assert.equal(await outcomeOf(() => client.query(last)), "unknown");
    assert.notEqual((await world.observer.query("select from t where way = $1", [way])).rowCount, 0);
  });

const cancelledByClient: Readonly<Record<string, string>> = {
  "the name of the setting is computed": `select set_config('client_min' || '_messages', 'error', true); ${insert("computed")}`,
  "the next transaction has begun": `begin; set local client_min_messages = error; ${insert("chained")}; commit and chain`,
};
for (const [what, sql] of Object.entries(cancelledByClient))
  test(`a commit that its own client cancels is not acknowledged, even if ${what}`, async () => {
    const client = await world.connect();
    await client.query("select 1");
    assert.equal(
      await outcomeOf(
        () => client.query(sql),
        () => sendCancel(world, client),
      ),
      "unknown",
    );
  });

test("a cancelled commit is not acknowledged if a trigger that hides warnings was created after the session began", async () => {
  const [client, migration] = [await world.connect(), await world.connect()];
  await client.query("create table audited (n int)");
  await migration.query(`
    create function audit() returns trigger language plpgsql as $$ begin set local client_min_messages = error; return new; end $$;
    create trigger audit before insert on audited for each row execute function audit()`);
  try {
    assert.equal(await outcomeOf(() => client.query("insert into audited values (1)")), "unknown");
  } finally {
    await migration.query("drop function audit cascade");
    await migration.end();
  }
});

test("PROOFSQL-2: a pipeline's first cancelled commit is not acknowledged if the role hides warnings by default", async (t) => {
  await world.observer.query("alter role app set client_min_messages = error");
  t.after(() => world.observer.query("alter role app reset client_min_messages"));
  const client = await world.connect();
  const { stream } = client.connection;
  const pipeline = () => {
    stream.cork();
    const first = client.query(insert("in a pipeline"));
    stream.write(query("select pg_sleep(0.2)"));
    stream.uncork();
    return first;
  };
  assert.equal(await outcomeOf(pipeline), "unknown");
});

test("a change of client_min_messages by a reload is detected after a second", async (t) => {
  const client = await world.connect();
  await client.query(insert("before the reload"));
  await world.observer.query("alter system set client_min_messages = error");
  t.after(async () => {
    await world.observer.query("alter system reset client_min_messages");
    await world.waitFor("");
  });
  await pause(1000);
  assert.equal(await outcomeOf(() => client.query(insert("after the reload"))), "unknown");
});

test("reads of a session that hides warnings do not wait for standbys", async (t) => {
  const client = await world.connect(hidden);
  await client.query("select write('before the reads')");
  await world.waitFor("nobody");
  t.after(() => world.waitFor(""));
  for (const sql of ["select count(*) from t", "discard all"]) await client.query(sql);
  await client.end();
});

test("revoking the functions that the gate uses to verify commits fails no statement, and a cancelled commit is still not acknowledged", async (t) => {
  await revoke(t, "current_setting", "set_config", "query_to_xml", "pg_logical_emit_message");
  const proven = await world.connect(hidden);
  assert.equal((await proven.query(insert("proven"))).rowCount, 1);
  assert.equal(await outcomeOf(() => proven.query(insert("cancelled"))), "unknown");
  await revoke(t, "lo_create");
  const [plain, unproven] = [await world.connect(), await world.connect(hidden)];
  await Promise.all(
    [plain, unproven].map((client) => client.query(`${insert("slow")}; select pg_sleep(1.05)`)),
  );
  assert.equal(
    await outcomeOf(
      () => unproven.query(insert("PROOFSQL-3")),
      () => sendCancel(world, unproven),
    ),
    "unknown",
  );
  await plain.end();
});

test("a session that hides warnings and sends late cancel requests gets all responses while standbys confirm commits", async () => {
  await world.sendRoleKeys();
  const client = await world.connect(hidden);
  await client.query("create table numbers (n int)");
  for (let n = 0; n < 20; n++) {
    const written = client.query("insert into numbers values ($1)", [n]);
    if (n % 4 === 0) await sendCancel(world, client);
    await written.catch(({ code }) => assert.equal(code, "57014"));
    assert.equal((await client.query("show client_min_messages")).rows[0].client_min_messages, "error");
  }
  await client.end();
});

test("a replication connection, which accepts no function call, survives a slow command", async () => {
  await world.observer.query("alter role app replication");
  const client = await world.connect({ replication: "database" });
  await client.query("select pg_sleep(1.05)");
  assert.equal((await client.query("IDENTIFY_SYSTEM")).rows.length, 1);
  await client.end();
});

test("a commit that the client of a replication connection cancels is not acknowledged", async () => {
  await world.observer.query("alter role app replication");
  const client = await world.connect({ ...hidden, replication: "database" });
  await world.waitFor("nobody");
  try {
    const refused = assert.rejects(client.query(insert("by replication")));
    await until(async () => (await world.observer.query(`select ${waiting}`)).rowCount === 1, "it waits");
    await sendCancel(world, client);
    await refused;
  } finally {
    await world.waitFor("");
  }
});

test("a session is closed if its backend crashes during the commit proof", async () => {
  const client = await world.connect({ ...hidden, query_timeout: 20_000 });
  await world.waitFor("nobody");
  const answer = client.query(insert("it crashes")).then(
    () => "done",
    ({ message }) => message,
  );
  await until(async () => (await world.observer.query(`select ${waiting}`)).rowCount === 1, "it waits");
  await world.observer.query(`select pg_cancel_backend(pid) ${waiting}`);
  const asked = `select pid ${waiting} and query ~ 'commit proof'`;
  await until(async () => (await world.observer.query(asked)).rowCount === 1, "the gate asks");
  process.kill((await world.observer.query(asked)).rows[0].pid, "SIGKILL");
  assert.match(await answer, /ECONNRESET|terminated/);
});
