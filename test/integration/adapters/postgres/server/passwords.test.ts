/**
 * Rotating passwords region by region locks out no client, and a refused login does not count as a hung
 * server.
 */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Client } from "pg";
import { findPostmaster } from "../../../../../src/adapters/postgres/server/process/postmaster.ts";
import { installations, Lab, secrets } from "../../../../adapters/postgres/lab.ts";
import { eventually, ok, within } from "../../../../contract/database.ts";

const onProgress = () => undefined;
const renewed = { admin: "new admin", replicator: "new:repl\\icator", app: "new app" };

void test("rotating passwords one region at a time locks out no client", {
  timeout: 120_000,
}, async () => {
  const [installation] = await installations();
  assert.ok(installation);
  await using lab = await Lab.make(installation.binDir, ["pg-a", "pg-b"]);
  const [a, b] = await lab.cluster(1);
  assert.ok(a && b);
  const upstream = lab.upstream("pg-a", 1);
  const login = async (name: string, password: string) => {
    const client = new Client({ ...lab.member(name).address, user: "app", password, database: "orders" });
    return client.connect().then(
      () => client.end().then(() => "let in"),
      (error: { code?: string }) => error.code,
    );
  };

  // Like an older server, which gets the password from its agent.
  for (const name of ["pg-a", "pg-b"]) {
    const { dataDir } = lab.member(name);
    const file = join(dataDir, "pg_hba.conf");
    writeFileSync(
      file,
      readFileSync(file, "utf8").replace(/^local all holdfast .*$/m, "local all holdfast scram-sha-256"),
    );
    process.kill(findPostmaster(dataDir)?.pid as number, "SIGHUP");
  }
  await new Promise((wake) => setTimeout(wake, 200));
  await Promise.all([a.close(), b.close()]);

  // The standby's region goes first. It can restart, and streams with the current password.
  const next = { secrets: { ...renewed, digest: "new" } };
  const standby = await lab.open("pg-b", next);
  const seen = await standby.inspect(2000);
  assert.equal(seen.state, "standby", seen.problem);
  assert.equal(seen.passwords, "new");
  await standby.end(within(5000));
  ok(await standby.rejoin({ upstream, onProgress }, within(30_000)));

  const primary = await lab.open("pg-a", next);
  const first = await primary.inspect(2000);
  assert.equal(first.state, "primary", first.problem);
  assert.equal(first.outdated, true);
  assert.equal(await login("pg-a", secrets.app), "let in");
  ok(await primary.renewPasswords(within(5000)));
  assert.equal(await login("pg-a", renewed.app), "let in");
  assert.equal(await login("pg-a", secrets.app), "28P01");
  await eventually(primary, ({ outdated }) => outdated === undefined);

  // A standby that was down during the change detects it. One that was running reads it from its own data.
  await standby.end(within(5000));
  ok(await standby.rejoin({ upstream, onProgress }, within(30_000)));
  assert.match(readFileSync(`${lab.member("pg-b").dataDir}.holdfast/pgpass`, "utf8"), /new\\:repl\\\\icator/);
  await eventually(standby, ({ state, streaming }) => state === "standby" && streaming);

  // The second login shares ownership with the first, and inherits its settings.
  const admin = await lab.admin("pg-a");
  await admin.query(
    `alter role app set search_path = 'my shop', public; alter role app in database orders set work_mem = '5MB'`,
  );
  // Its sessions move with their original credentials (`edge/sql/handover/login.ts`).
  const verifier = "select rolpassword as it from pg_authid where rolname = 'app'";
  const before = (await admin.query(verifier)).rows;
  await primary.close();
  const again = await lab.open("pg-a", { secrets: { ...renewed, app_b: "second", digest: "third" } });
  assert.equal((await again.inspect(2000)).outdated, true);
  ok(await again.renewPasswords(within(5000)));
  assert.deepEqual((await admin.query(verifier)).rows, before);
  await admin.end();
  const second = new Client({
    ...lab.member("pg-a").address,
    user: "app_b",
    password: "second",
    database: "orders",
  });
  second.on("error", () => undefined);
  await second.connect();
  await second.query("create table made_by_second (id int)");
  await second.query("discard all");
  const { rows } =
    await second.query(`select current_user::text as name, current_setting('search_path') as path,
    current_setting('work_mem') as memory, tableowner::text as owner from pg_tables where tablename = 'made_by_second'`);
  assert.deepEqual(rows, [{ name: "app", path: '"my shop", public', memory: "5MB", owner: "app" }]);
  const { isPrimary, isInForce, sessions } = await again.logins(2000);
  assert.deepEqual([isPrimary, isInForce, sessions], [true, true, { app: 0, app_b: 1 }]);
  await second.end();
  assert.equal(await login("pg-a", renewed.app), "let in");
});
