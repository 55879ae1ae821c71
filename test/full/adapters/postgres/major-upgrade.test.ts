/** The steps of a major upgrade on real members whose clusters differ from Holdfast's defaults. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  chownSync,
  globSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { retainedDataOf, workspaceOf } from "../../../../src/adapters/postgres/major-upgrade/directories.ts";
import { toolOptions } from "../../../../src/adapters/postgres/server/client.ts";
import { hasSandbox } from "../../../../src/adapters/postgres/server/process/landlock.ts";
import { until } from "../../../../src/adapters/postgres/until.ts";
import type { Database } from "../../../../src/ports/database.ts";
import { Lab } from "../../../adapters/postgres/lab.ts";
import { ok } from "../../../contract/database.ts";
import { programsOf } from "../../../lab/major-upgrade.ts";

const options = {
  timeout: 400_000,
  skip: [15, 17, 18].map(programsOf).includes("") && "needs PostgreSQL 15, 17 and 18 with pg_upgrade",
};
process.env.PATH = `${process.env.PATH}:${programsOf(18)}`;

const stepsOf = (member: Database) => member.majorUpgrade ?? assert.fail();

async function sql(lab: Lab, member: string, ...statements: string[]): Promise<unknown[]> {
  const admin = await lab.admin(member, "orders", toolOptions(15));
  let rows: unknown[][] = [];
  try {
    for (const text of statements) ({ rows } = await admin.query({ text, rowMode: "array" }));
  } finally {
    await admin.end();
  }
  return rows.flat();
}

test(
  "the upgrade check reports each obstacle and risk, and a tablespace created after the scratch copy fails its replay",
  options,
  async ({ signal }) => {
    const context = { signal, onProgress() {} };
    await using lab = await Lab.make(programsOf(15), ["pg-a"]);
    const member = await lab.open("pg-a", {
      settings: { vacuum_defer_cleanup_age: "1", wal_level: "logical" },
    });
    ok(await member.initialize({ epoch: 1 }, signal));
    await sql(
      lab,
      "pg-a",
      "create extension adminpack",
      'create unlogged table odd (handler regproc, name text collate "de-x-icu")',
      "select pg_create_logical_replication_slot('debezium', 'pgoutput')",
    );
    const { dataDir } = lab.member("pg-a");
    const before = readdirSync(dataDir);
    const steps = stepsOf(member);
    const { findings = [] } = await steps.check(18, context);
    assert.deepEqual(
      findings.map(({ kind, code }) => `${kind} ${code}`).sort(),
      [
        ...["obstacle extensions", "obstacle pg_upgrade", "obstacle settings"],
        // conda-forge's build has another ICU than Debian's.
        ...(programsOf(18).startsWith("/opt") ? ["risk collations"] : []),
        ...["risk slots", "risk unlogged"],
      ],
      JSON.stringify(findings),
    );
    assert.match(JSON.stringify(findings), /public\.odd\.handler/);
    assert.deepEqual(readdirSync(dataDir), before);
    assert.equal((await steps.check(15, context)).findings?.[0]?.code, "version");

    await steps.copy(18, context);
    const directory = join(lab.root, "late");
    mkdirSync(directory);
    chownSync(directory, statSync(dataDir).uid, statSync(dataDir).gid);
    await sql(lab, "pg-a", `create tablespace late location '${directory}'`);
    await assert.rejects(
      steps.replay(ok(await member.stopGracefully(signal)).position, context),
      /tablespace/,
    );
    await steps.clean([]);
    assert.equal(readdirSync(directory).length, 1);
  },
);

test(
  "MAJOR-1: an unusual cluster is upgraded, its standby can take over, and the old data is untouched",
  options,
  async ({ signal }) => {
    const context = { signal, onProgress() {} };
    await using lab = await Lab.make(programsOf(15), ["pg-a", "pg-b"]);
    const settings = {
      shared_preload_libraries: "pg_stat_statements",
      max_connections: "40",
      track_commit_timestamp: "on",
    };
    const [a, first] = [await lab.open("pg-a", { settings }), await lab.open("pg-b", { settings })];
    const promote = async (member: Database, epoch: number) => {
      const { position } = ok(await member.startSealed({ basis: epoch }, signal));
      ok(await member.promote({ epoch, acknowledgements: 0, standbys: [] }, signal));
      return position;
    };
    const { incarnation: old } = ok(await a.initialize({ epoch: 1 }, signal));
    ok(await a.stopGracefully(signal));
    // No checksums, the WAL on another disk, and a second timeline.
    const { dataDir } = lab.member("pg-a");
    execFileSync(join(programsOf(15), "pg_checksums"), ["--disable", "--no-sync", dataDir]);
    renameSync(join(dataDir, "pg_wal"), join(lab.root, "wal"));
    symlinkSync(join(lab.root, "wal"), join(dataDir, "pg_wal"));
    await promote(a, 2);
    ok(await first.rejoin({ upstream: lab.upstream("pg-a", 2), ...context }, signal));
    await sql(
      lab,
      "pg-a",
      "create extension pg_stat_statements",
      `create database "old shop" template template0 encoding LATIN1 locale 'C'`,
      "create table items as select generate_series(1, 1000) as n",
      "analyze items",
      "create table events (n int) partition by list (n)",
      "create table other_events partition of events default",
      "insert into events values (1)",
      "alter database orders set default_transaction_read_only = on",
      "alter role all set statement_timeout = 1",
    );
    for (const member of [a, first]) {
      const { findings = [] } = await stepsOf(member).check(18, context);
      assert.deepEqual(
        findings.filter(({ kind }) => kind !== "note"),
        [],
      );
    }
    const { incarnation: newA = "" } = await stepsOf(a).copy(18, context);
    const { incarnation: newB = "" } = await stepsOf(first).copy(18, context);
    // Several segments of WAL, and a new file for the table.
    await sql(lab, "pg-a", "insert into items select generate_series(1001, 200000)", "vacuum full items");
    const [itemsFile] = await sql(lab, "pg-a", "select pg_relation_filepath('items')");
    const stopped = ok(await a.stopGracefully(signal));
    for (const member of [a, first]) await stepsOf(member).replay(stopped.position, context);
    const converted = await stepsOf(a).convert(context);
    const read = async (index: number) => (await stepsOf(a).readPiece(index)) ?? assert.fail();
    // A standby's file may have further empty pages, but must not lack one with rows.
    const copied = join(workspaceOf(lab.member("pg-b").dataDir, newB).oldData, String(itemsFile));
    const pages = readFileSync(copied);
    truncateSync(copied, pages.length - 8192);
    await assert.rejects(stepsOf(first).link(read, context), new RegExp(`${itemsFile} has`));
    writeFileSync(copied, Buffer.concat([pages, Buffer.alloc(8192)]));
    assert.deepEqual(await stepsOf(first).link(read, context), converted);
    ok(await a.switchData({ to: newA }, signal));

    // The standby's agent dies after the first rename of its switch.
    const { incarnation: from } = await first.inspect(5000);
    await first.end(signal);
    await first.close();
    const standbyDir = lab.member("pg-b").dataDir;
    const journal = { from, to: newB, source: workspaceOf(standbyDir, newB).newData, isAside: false };
    writeFileSync(`${standbyDir}.holdfast/switch.json`, JSON.stringify(journal));
    execFileSync("sed", [
      "-i",
      's/"unfinished": ""/"unfinished": "seed"/',
      `${standbyDir}.holdfast/member.json`,
    ]);
    mkdirSync(retainedDataOf(standbyDir, from ?? ""));
    renameSync(join(standbyDir, "PG_VERSION"), join(retainedDataOf(standbyDir, from ?? ""), "PG_VERSION"));
    const b = await lab.open("pg-b", { settings });

    assert.equal(await promote(b, 3), converted.position);
    assert.equal(
      ok(await a.rejoin({ upstream: lab.upstream("pg-b", 3), ...context }, signal)).how,
      "started",
    );
    const facts = `select current_setting('server_version_num')::int / 10000, current_setting('data_checksums'),
    (select count(*)::int from items), (select count(*)::int from pg_stats where tablename = 'items')`;
    for (const name of ["pg-a", "pg-b"])
      assert.deepEqual(await sql(lab, name, facts), [18, "off", 200_000, 1]);
    await stepsOf(b).analyze(context);
    assert.deepEqual(
      await sql(lab, "pg-b", "select count(*)::int from pg_stats where tablename = 'events'"),
      [1],
    );
    await sql(lab, "pg-b", "create subscription feed connection '' publication feed with (connect = false)");
    const rollback = await stepsOf(b).checkRetainedData(from ?? "", context);
    assert.deepEqual(
      rollback.findings?.map(({ code }) => code),
      ["subscriptions"],
    );
    assert.equal(
      String(execFileSync("find", [retainedDataOf(dataDir, old), "-type", "f", "-links", "+1"])),
      "",
    );
    await stepsOf(a).clean([]);

    ok(await a.switchData({ to: old }, signal));
    await stepsOf(a).clean("all");
    assert.equal(await promote(a, 4), stopped.position);
    assert.deepEqual(await sql(lab, "pg-a", facts), [15, "off", 200_000, 1]);
  },
);

test("a rehearsal waits for a scratch copy that starts slowly", { ...options, timeout: 60_000 }, async ({
  signal,
}) => {
  await using lab = await Lab.make(programsOf(17), ["pg-a"]);
  const member = await lab.open("pg-a");
  ok(await member.initialize({ epoch: 1 }, signal));
  const pidFiles = join(workspaceOf(lab.member("pg-a").dataDir, "*").oldData, "postmaster.pid");
  const findPid = () =>
    globSync(pidFiles).map((file) => Number.parseInt(readFileSync(file, "utf8"), 10))[0] || undefined;
  async function delayStart() {
    const pid = await until(findPid, 1, signal);
    process.kill(pid, "SIGSTOP");
    await pause(3000);
    process.kill(pid, "SIGCONT");
  }
  const [{ expectedPauseMs }] = await Promise.all([
    stepsOf(member).rehearse(18, { signal, onProgress() {} }),
    delayStart(),
  ]);
  assert.equal(typeof expectedPauseMs, "number");
  await stepsOf(member).clean([]);
});

test(
  "SQL-3: the upgrade check reports user functions and text search as risks, and accepted functions cannot read host files in the sandbox",
  options,
  async ({ signal }) => {
    const context = { signal, onProgress() {} };
    await using lab = await Lab.make(programsOf(17), ["pg-a"]);
    const member = await lab.open("pg-a");
    ok(await member.initialize({ epoch: 1 }, signal));
    const steps = stepsOf(member);
    const secret = join(lab.root, "secret");
    writeFileSync(secret, "a secret", { mode: 0o644 });
    const uses = {
      generated: "create table t1 (n int, m int generated always as (n * in_generated(1)) stored)",
      check: "create table t2 (n int check (n < in_check(1)))",
      domain: "create domain d as int check (0 < in_domain(value))",
      key: "create table t3 (n int) partition by list (in_key(n))",
      index: "create index on t2 (in_index(n))",
      operator:
        "create operator ### (rightarg = int, function = in_operator); alter table t2 add check (0 < ### n)",
      default: "create table t4 (n int default in_default(1))",
    };
    await sql(
      lab,
      "pg-a",
      "set search_path = public",
      "create extension pg_trgm",
      "set role app",
      ...Object.entries(uses).flatMap(([name, use]) => [
        `create function in_${name}(int) returns int immutable language plpgsql as $$ begin
        raise 'it has read %', pg_read_file('${secret}');
      exception when insufficient_privilege then return 1; end $$`,
        use,
      ]),
      "create domain lucky as float8 check (value < random())",
      "create table places (name text primary key, words tsvector)",
      "create index by_words on places using gin (to_tsvector('simple', name))",
      "create index by_trigrams on places using gin (name gin_trgm_ops)",
      "create index by_lower on places (lower(name))",
    );
    const { findings = [] } = await steps.check(18, context);
    const named = (wanted: string, names: RegExp) =>
      findings
        .filter(({ kind, code }) => kind === "risk" && code === wanted)
        .flatMap(({ text }) => text.match(names) ?? [])
        .sort();
    assert.deepEqual(
      [
        named("user-functions", /\bin_\w+|random/g),
        named("text-search", /by_\w+|places[\w.]+/g),
        named("warnings", /by_\w+/g),
      ],
      [
        ["in_check", "in_domain", "in_generated", "in_index", "in_key", "in_operator", "random"],
        ["by_trigrams", "by_words", "places.words"],
        ["by_lower"],
      ],
      JSON.stringify(findings),
    );
    await assert.rejects(steps.rehearse(18, context), /--accept user-functions/);
    const converting = steps.convert({ ...context, accepted: ["user-functions"] });
    await (hasSandbox() ? converting : assert.rejects(converting, /it has read a secret/));
    await steps.clean([]);
  },
);
