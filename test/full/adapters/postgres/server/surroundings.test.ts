/** Shell variables and user settings affect neither an agent's actions nor a standby's takeover. */
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Client } from "pg";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

/** For psql and services beside the agent. */
const variables = {
  PGHOST: "db.example",
  PGPORT: "1",
  PGUSER: "somebody",
  PGDATABASE: "elsewhere",
  PGSSLMODE: "require",
  PGSSLNEGOTIATION: "direct",
  PGOPTIONS: "-c default_transaction_read_only=on -c statement_timeout=1",
  PGCONNECT_TIMEOUT: "1",
};

/** For users' own sessions. */
const settings = [
  "alter database orders set default_transaction_read_only = on",
  "alter database orders set default_transaction_isolation = serializable",
  "alter database orders set log_statement = 'all'",
  "alter database orders set idle_session_timeout = '50ms'",
  "alter role all set lock_timeout = '1ms'",
  "alter role all set bytea_output = escape",
  "alter role all set datestyle = 'German'",
  "alter role all set session_preload_libraries = 'missing_here'",
  "alter role all set local_preload_libraries = 'missing_here'",
  "alter role all set role = app",
];

/** Their database has another name, and is closed for maintenance. */
const closing = [
  "alter database orders allow_connections false",
  "select pg_terminate_backend(pid, 5000) from pg_stat_activity where datname = 'orders'",
  "alter database orders rename to shop",
];

/** The example from the manual of PostgreSQL 17, without its check for a standby. */
const loginTrigger = `
  set default_transaction_read_only = off;
  create table logins (who text, at timestamptz);
  create function note_login() returns event_trigger language plpgsql security definer as
    $$ begin insert into public.logins values (session_user, now()); end $$;
  create event trigger note_login on login execute function note_login();
  alter event trigger note_login enable always`;

for (const { name, binDir } of await installations())
  void test(`${name}: a standby is promoted regardless of environment variables and database settings`, {
    timeout: 120_000,
  }, async (t) => {
    const before = { ...process.env };
    Object.assign(process.env, variables);
    t.after(() => {
      for (const variable of Object.keys(variables)) delete process.env[variable];
      Object.assign(process.env, before);
    });
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const [a, b] = await lab.cluster(1);
    assert.ok(a && b);
    const { address, dataDir } = lab.member("pg-a");
    const connect = async (database: string) => {
      const client = new Client({
        host: join(`${dataDir}.holdfast`, "socket"),
        port: address.port,
        user: "holdfast",
        database,
        ssl: false,
        sslnegotiation: "postgres",
        options: "-c statement_timeout=0",
      });
      await client.connect();
      return client;
    };
    const [admin, outside] = [await connect("orders"), await connect("postgres")];
    for (const setting of settings) await admin.query(setting);
    const { rows } = await admin.query("select current_setting('server_version_num')::int as version");
    if (rows[0].version >= 170_000) await admin.query(loginTrigger);
    await admin.end();
    for (const statement of closing) await outside.query(statement);
    // New sessions have the new settings.
    await b.end(within(5000));
    const upstream = lab.upstream("pg-a", 1);
    ok(await b.rejoin({ upstream, onProgress: () => undefined }, within(30_000)));
    const seen = await b.inspect(2000);
    assert.deepEqual([seen.state, seen.problem], ["standby", ""]);

    ok(await b.seal({ basis: 1 }, within(10_000)));
    // No other member has this write, as after a failover.
    await outside.query("set synchronous_commit = local");
    await outside.query("create table public.alone (n int)");
    const ended = outside.end().catch(() => undefined);
    await a.end(within(5000));
    await ended;
    ok(await b.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(10_000)));
    // Longer than the idle timeout of its sessions.
    await new Promise((wake) => setTimeout(wake, 200));
    const now = await b.inspect(2000);
    assert.deepEqual([now.state, now.epoch, now.problem], ["primary", 2, ""]);
    const next = lab.upstream("pg-b", 2);
    const back = ok(await a.rejoin({ upstream: next, onProgress: () => undefined }, within(60_000)));
    assert.equal(back.how, existsSync(join(binDir, "pg_rewind")) ? "rewound" : "seeded");
    const log = readFileSync(join(`${lab.member("pg-b").dataDir}.holdfast`, "postgresql.log"), "utf8");
    assert.doesNotMatch(log, /LOG: {2}(statement|execute)/);
  });

test("a server without a free connection does not count as hung, and agents do not need the application database", {
  timeout: 120_000,
}, async () => {
  const [installation] = await installations();
  assert.ok(installation);
  await using lab = await Lab.make(installation.binDir, ["pg-a"]);
  const settings = {
    max_connections: "8",
    superuser_reserved_connections: "2",
  };
  const first = await lab.open("pg-a", { settings });
  ok(await first.initialize({ epoch: 1 }, within(30_000)));
  ok(await first.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
  await first.close();

  // An application that logs in as a superuser, as many do with a cluster that was adopted.
  const clients: Client[] = [];
  const full = async () => {
    for (;;) clients.push(await lab.admin("pg-a"));
  };
  await assert.rejects(full(), { code: "53300" });
  const second = await lab.open("pg-a", { settings });
  const seen = await second.inspect(2000);
  assert.equal(seen.state, "primary", seen.problem);
  assert.match(seen.problem, /rejects the agent's connection: sorry, too many clients already/);
  await second.close();
  await Promise.all(clients.map((client) => client.end()));

  const admin = await lab.admin("pg-a", "postgres");
  await admin.query("alter database orders rename to shop");
  const third = await lab.open("pg-a", { settings });
  const now = await third.inspect(2000);
  assert.deepEqual([now.state, now.problem], ["primary", ""]);
  await admin.end();
});

test("a standby acknowledges commits at once, regardless of wal_receiver_status_interval", async () => {
  const [installation] = await installations();
  assert.ok(installation);
  await using lab = await Lab.make(installation.binDir, ["pg-a", "pg-b"]);
  const settings = { wal_receiver_status_interval: "0" };
  const [a, b] = [await lab.open("pg-a", { settings }), await lab.open("pg-b", { settings })];
  ok(await a.initialize({ epoch: 1 }, within(30_000)));
  ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
  ok(await b.rejoin({ upstream: lab.upstream("pg-a", 1), onProgress: () => undefined }, within(60_000)));
  ok(await a.setQuorum({ epoch: 1, acknowledgements: 1, standbys: ["pg-b"] }, within(5000)));
  const writer = await lab.writer("pg-a");
  for (let n = 0; n < 5; n++) await writer.write(`${n}`);
  writer.close();
  const standby = await lab.admin("pg-b");
  const { rows } = await standby.query("show wal_receiver_status_interval");
  await standby.end();
  assert.notEqual(rows[0].wal_receiver_status_interval, "0", "with 0, a standby sends no acknowledgements");
});

test("a standby is seeded and promoted after the database postgres was dropped", async () => {
  const [installation] = await installations();
  assert.ok(installation);
  await using lab = await Lab.make(installation.binDir, ["pg-a", "pg-b"]);
  const [a, b] = await lab.cluster(1);
  assert.ok(a && b);
  const admin = await lab.admin("pg-a");
  await admin.query("drop database postgres with (force)");
  await admin.end();
  const seen = await a.inspect(2000);
  assert.deepEqual([seen.state, seen.problem], ["primary", ""]);
  // Like the primary's next agent, it writes its row in the databases where it can log in.
  ok(await a.promote({ epoch: 1, acknowledgements: 1, standbys: ["pg-b"] }, within(10_000)));
  const onProgress = () => undefined;
  ok(await b.rejoin({ upstream: lab.upstream("pg-a", 1), replace: true, onProgress }, within(60_000)));
  ok(await a.end(within(5000)));
  ok(await b.seal({ basis: 1 }, within(10_000)));
  ok(await b.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(10_000)));
  ok(await a.rejoin({ upstream: lab.upstream("pg-b", 2), onProgress }, within(60_000)));
});

test("the agent regains its privileges when its role is recreated during a session", {
  timeout: 60_000,
}, async () => {
  const [installation] = await installations();
  assert.ok(installation);
  await using lab = await Lab.make(installation.binDir, ["pg-a"]);
  const [database] = await lab.cluster(0);
  assert.ok(database);
  const admin = await lab.admin("pg-a");
  const makeAnew = (former: string) =>
    admin.query(`create role anew superuser login;
      update pg_authid set rolname = '${former}' where rolname = 'holdfast';
      update pg_authid set rolname = 'holdfast' where rolname = 'anew'`);
  // The first superuser owns the functions, and cannot be dropped as the role of a cancelled adoption can.
  await makeAnew("first");
  await admin.query(
    "select pg_terminate_backend(pid, 5000) from pg_stat_activity where application_name = 'holdfast-watch'",
  );
  await database.inspect(2000);
  await database.inspect(2000);
  await makeAnew("second");
  await admin.query("alter role second nosuperuser");
  await admin.end();
  assert.match((await database.inspect(2000)).problem, /permission denied/);
  assert.equal((await database.inspect(2000)).problem, "");
});
