/**
 * Real-world clusters: `holdfast adopt --dry-run` reports what an adoption would break before anything
 * changes.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  appendFileSync,
  chmodSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmdirSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { inspectCluster, markForAdoption } from "../../../../../src/adapters/postgres/adopt/adopt.ts";
import { findClusterObstacles } from "../../../../../src/adapters/postgres/adopt/cluster-obstacles.ts";
import { connectToFormer } from "../../../../../src/adapters/postgres/adopt/original-service.ts";
import { releaseCluster } from "../../../../../src/adapters/postgres/adopt/release.ts";
import { runAsPrefix } from "../../../../../src/adapters/postgres/server/os-user.ts";
import { allInstallations, Lab } from "../../../../adapters/postgres/lab.ts";
import { OldCluster } from "../../../../adapters/postgres/old-cluster.ts";
import { ok, within } from "../../../../contract/database.ts";
import { until } from "../../../../edge/parts/edges.ts";

async function look(old: OldCluster, dataDir = old.dataDir) {
  await using lab = await Lab.make(old.binaries.binDir, ["pg-a"]);
  return await inspectCluster({ member: { ...lab.member("pg-a"), dataDir: old.dataDir }, dataDir });
}

test("leftovers of a restore and of a backup tool are reported with their consequences", {
  timeout: 60_000,
}, async () => {
  const archives = "archive_mode = on\narchive_command = 'pgbackrest --stanza=main archive-push %p'\n";
  await using old = await OldCluster.make(`${archives}cluster_name = 'shop'\nfsync = off\nwork_mem = 12MB\n`);
  await old.run(
    "alter system set restore_command = 'pgbackrest --stanza=main archive-get %f %p'",
    "alter system set recovery_min_apply_delay = '1h'",
    "alter system set recovery_target_time = '2020-01-01'",
    "alter system set huge_pages = on",
    "select pg_create_physical_replication_slot('of_their_standby')",
  );
  const [unsynced, ...more] = (await look(old)).survey.obstacles;
  assert.match(unsynced?.command ?? "", /alter system set fsync = on.* && sync$/);
  assert.deepEqual(more, []);
  await old.run("alter system set fsync = on", "select pg_reload_conf()");
  await until(async () => (await look(old)).survey.obstacles.length === 0, "it has read that");
  const { survey, adoption } = await look(old);
  const replaced = survey.settings.filter(({ because }) => because !== "").map(({ name }) => name);
  for (const name of [
    ...["cluster_name", "fsync", "huge_pages", "recovery_min_apply_delay"],
    ...["recovery_target_time", "restore_command"],
  ]) {
    assert.ok(replaced.includes(name), name);
    assert.equal(adoption.brings.settings[name], undefined);
  }
  assert.equal(adoption.brings.settings.work_mem, "12MB");
  assert.match(adoption.brings.settings.archive_command ?? "", /archive-push/);
  const notes = survey.notes.join("\n");
  assert.match(notes, /pgbackrest continues archiving WAL, .* on the hosts of all members/);
  assert.match(notes, /\(of_their_standby\) .* drop unused ones/);

  const file = adoption.former.kind === "debian" ? adoption.former.configDir : old.dataDir;
  const lines = readFileSync(join(file, "pg_hba.conf"), "utf8").split("\n").length;
  appendFileSync(join(file, "pg_hba.conf"), "host all all 10.0.0.0/8 scram-sha-265\n");
  appendFileSync(join(file, "postgresql.conf"), "wrok_mem = 5MB\n");
  const [broken, misspelt, ...others] = (await look(old)).survey.obstacles;
  assert.match(broken?.what ?? "", new RegExp(`cannot read line ${lines} of .*pg_hba.conf`));
  // PostgreSQL would ignore all other settings too.
  assert.match(misspelt?.what ?? "", /postgresql.conf \(unrecognized configuration parameter\)/);
  assert.deepEqual(others, []);
});

test("settings that would fail silently after an adoption are reported before it", {
  timeout: 120_000,
}, async () => {
  await using old = await OldCluster.make(
    "wal_level = logical\narchive_mode = on\narchive_command = 'false'\n",
  );
  const database = `"Shop's 100%"`;
  await old.run(
    `create role "Web App" login`,
    "create role md5er login password 'md5c2e2a5c4b3b8d9a5f9e4c0c9a1b2c3d4'",
    "create role scram login password 'x'",
    `create database ${database}`,
    "select pg_switch_wal()",
  );
  const inside = await old.admin("Shop's 100%");
  for (const statement of [
    "create unlogged table visits (n int)",
    "create extension postgres_fdw",
    "create server billing foreign data wrapper postgres_fdw",
    "create subscription stock connection 'dbname=none' publication stock with (connect = false, slot_name = none)",
  ])
    await inside.query(statement);
  await inside.end();
  const first = await look(old);
  const { configDir, port, socketDir } = first.adoption.former;
  const psql = `${runAsPrefix(old.account)} psql -h ${socketDir} -p ${port} -d postgres`;
  assert.deepEqual(
    first.survey.obstacles.map(({ command }) => command),
    [
      `${psql} -c '\\connect "Shop'\\''s 100%"' -c 'alter subscription "stock" set (synchronous_commit = on)'`,
    ],
  );
  const [, connect = "", alter = ""] =
    /-c '(.*)' -c '(.*)'$/.exec(first.survey.obstacles[0]?.command ?? "") ?? [];
  const asOwner = old.account.switches ? { uid: old.account.uid, gid: old.account.gid } : {};
  const words = ["-h", socketDir, "-p", String(port), "-d", "postgres"];
  const program = join(old.binaries.binDir, "psql");
  execFileSync(program, [...words, "-c", connect.replace("'\\''", "'"), "-c", alter], {
    cwd: "/",
    ...asOwner,
  });

  appendFileSync(
    join(configDir, "postgresql.conf"),
    "log_destination = 'syslog'\nlc_messages = 'de_DE.UTF-8'\nlog_directory = 'log'\n",
  );
  const ident = "includes /^(.*)@shop$ \\1";
  appendFileSync(join(configDir, "pg_ident.conf"), `${ident}\n`);
  const { survey, adoption } = await look(old);
  assert.deepEqual(survey.obstacles, []);
  const notes = survey.notes.join("\n");
  assert.match(notes, /cannot log in any more \(Web App\)\. .* -c '\\password "Web App"'/);
  assert.match(notes, /need the packages of its extensions \(postgres_fdw\)/);
  assert.match(notes, /unlogged tables \(1 in Shop's 100%\) are empty on each new primary/);
  assert.match(notes, /\(billing, stock\) connect from whichever member is the primary/);
  const { settings, ident: map } = adoption.brings;
  assert.deepEqual(
    [settings.log_destination, settings.lc_messages, settings.log_directory],
    ["syslog", undefined, "log"],
  );
  assert.deepEqual(map, [ident]);

  const isFailing = async () =>
    (await look(old)).survey.notes.some((note) => note.startsWith("archiving fails now"));
  await until(isFailing, "it has tried to archive");

  // Rules that trusted an address now require a password, and an MD5 one is enough.
  appendFileSync(join(configDir, "pg_hba.conf"), "host all md5er 10.0.0.0/8 trust\n");
  const { hba } = (await look(old)).adoption.brings;
  assert.deepEqual(
    hba.filter((rule) => rule.startsWith("host")),
    ["host all all samehost md5", 'host all "md5er" samehost md5'],
  );
});

test("a Debian cluster is still recognized as one if its data directory is a symlink", {
  timeout: 60_000,
}, async (context) => {
  await using old = await OldCluster.make();
  const { name } = old;
  if (name === null) return context.skip("needs Debian's tools, and root");
  const link = join(old.root, "link");
  symlinkSync(old.dataDir, link);
  const conf = join("/etc/postgresql", String(old.binaries.major), name, "postgresql.conf");
  const text = readFileSync(conf, "utf8").replace(/^data_directory = .*$/m, `data_directory = '${link}'`);
  writeFileSync(conf, text);
  await old.crash();
  await using lab = await Lab.make(old.binaries.binDir, ["pg-a"]);
  const member = { ...lab.member("pg-a"), dataDir: link };
  const found = await inspectCluster({ member, dataDir: link });
  const { former } = found.adoption;
  assert.deepEqual([former.kind, former.name, former.dataDir], ["debian", name, old.dataDir]);
  await markForAdoption(member, found);
  const a = await lab.open("pg-a", { member });
  ok(await a.initialize({ epoch: 1 }, within(30_000)));
  const start = () => readFileSync(join(former.configDir, "start.conf"), "utf8");
  assert.match(start(), /^disabled$/m, "its own service would start it at boot, beside Holdfast");
  await releaseCluster(member, async () => undefined);
  assert.match(start(), /^auto$/m);
  await old.run("select 1");
  assert.ok(lstatSync(link).isSymbolicLink());
});

test("pg_hba.conf rules from included files keep their order", { timeout: 60_000 }, async (context) => {
  const embedded = (await allInstallations()).find(({ name }) => name.includes("embedded"));
  await using old = await OldCluster.make("", embedded?.binDir);
  if (old.binaries.major < 16) return context.skip("PostgreSQL 15 has no included rules");
  writeFileSync(join(old.dataDir, "more.conf"), `${"#\n".repeat(9)}host all eve all reject\n`);
  chmodSync(join(old.dataDir, "more.conf"), 0o644);
  writeFileSync(
    join(old.dataDir, "pg_hba.conf"),
    "local all all peer\ninclude more.conf\nhost all all all scram-sha-256\n",
  );
  writeFileSync(join(old.dataDir, "names.conf"), "shop /^(.*)@shop$ \\1\n");
  chmodSync(join(old.dataDir, "names.conf"), 0o644);
  writeFileSync(join(old.dataDir, "pg_ident.conf"), "include names.conf\n");
  const { hba, ident } = (await look(old)).adoption.brings;
  assert.deepEqual(hba, [
    "local all all peer",
    'host all "eve" samehost reject',
    "host all all samehost scram-sha-256",
  ]);
  assert.deepEqual(ident, ['"shop" /^(.*)@shop$ "\\1"']);
});

test("a full disk prevents the adoption, and leaves the cluster unchanged", {
  skip: process.getuid?.() !== 0 && "needs root",
}, async () => {
  const mount = mkdtempSync(join(tmpdir(), "holdfast-full-"));
  execFileSync("mount", ["-t", "tmpfs", "-o", "size=8m,mode=755", "tmpfs", mount]);
  try {
    const dataDir = join(mount, "main");
    mkdirSync(join(dataDir, "pg_wal"), { recursive: true });
    const member = { dataDir, name: "pg-a" } as Parameters<typeof findClusterObstacles>[1];
    const [obstacle] = await findClusterObstacles({ dataDir, configDir: dataDir }, member);
    assert.match(
      obstacle?.what ?? "",
      /the disk of .*pg_wal has free space for 8 MiB, and Holdfast needs 512 MiB/,
    );
  } finally {
    execFileSync("umount", [mount]);
    rmdirSync(mount);
  }
});

test("a cluster whose settings allowed no standby is adopted, and its leftovers do not block a failover", {
  timeout: 120_000,
}, async (t) => {
  await using old = await OldCluster.make(
    "wal_level = minimal\nmax_wal_senders = 0\nrestore_command = 'sleep 60'\nrecovery_target_time = '2020-01-01'\n",
  );
  await using lab = await Lab.make(old.binaries.binDir, ["pg-a", "pg-b"]);
  // As on a host with a data disk: the distribution's directory is a link.
  const link = join(lab.root, "link");
  symlinkSync(old.dataDir, link);
  const member = { ...lab.member("pg-a"), dataDir: link };
  await old.run("create table kept (n int)", "insert into kept values (1)");
  const found = await inspectCluster({ member, dataDir: link });
  assert.deepEqual(found.survey.obstacles, []);
  await markForAdoption(member, found);
  const a = await lab.open("pg-a", { member });
  const b = await lab.open("pg-b");
  ok(await a.initialize({ epoch: 1 }, within(30_000)));
  ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
  const request = { upstream: lab.upstream("pg-a", 1), onProgress: () => undefined };
  // An agent also retries an operation that timed out.
  const follows = async () => (await b.rejoin(request, within(60_000))).kind === "succeeded";
  await until(follows, "the copy follows", 60_000);
  ok(await a.end(within(5000)));
  ok(await b.seal({ basis: 1 }, within(5000)));
  const began = performance.now();
  ok(await b.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(10_000)));
  t.diagnostic(`promoted within ${Math.round(performance.now() - began)} ms`);
  const copy = await lab.admin("pg-b", "postgres");
  assert.deepEqual((await copy.query("select n from kept")).rows, [{ n: 1 }]);
  await copy.end();
});

test("a cluster that is read-only by default and rejects DDL is adopted, and released without Holdfast's objects", {
  timeout: 120_000,
}, async () => {
  const defaults = "default_transaction_read_only = on\ndefault_transaction_isolation = serializable\n";
  await using old = await OldCluster.make(defaults);
  await old.run(
    "create function refuse() returns event_trigger language plpgsql as $$ begin raise 'no DDL here'; end $$",
    "create event trigger refuse on ddl_command_start execute function refuse()",
  );
  await using lab = await Lab.make(old.binaries.binDir, ["pg-a"]);
  const member = { ...lab.member("pg-a"), dataDir: old.dataDir };
  await markForAdoption(member, await inspectCluster({ member, dataDir: old.dataDir }));
  const a = await lab.open("pg-a", { member });
  ok(await a.initialize({ epoch: 1 }, within(30_000)));
  const asHoldfast = `${old.dataDir}.holdfast/socket`;
  for (const [database, statement] of [
    ["postgres", "set session_replication_role = replica; create table public.mine (n int)"],
    ["template1", "create extension pg_trgm schema public"],
    [
      "template1",
      "create subscription stock connection 'dbname=none' publication stock with (connect = false, slot_name = none)",
    ],
  ] as const) {
    const { major } = old.binaries;
    const place = { major, socketDir: asHoldfast, port: member.address.port, superuser: "holdfast" };
    const admin = await connectToFormer(place, old.account, database);
    await admin.query(statement);
    await admin.end();
  }
  const isTold = async () =>
    (await a.inspect(500)).early?.some(({ who }) => who === "subscription stock in database template1") ===
    true;
  await until(isTold, "the status names what a failover would lose", 20_000);
  await releaseCluster(member, async () => undefined);
  const admin = await old.admin();
  const kept = "select tableowner::text as owner from pg_tables where tablename = 'mine'";
  assert.deepEqual((await admin.query(kept)).rows, [{ owner: old.account.name }]);
  const left = `select rolname as name from pg_roles where rolname in ('holdfast', 'replicator')
    union all select nspname from pg_namespace where nspname = 'holdfast'`;
  assert.deepEqual((await admin.query(left)).rows, []);
  await admin.end();
});
