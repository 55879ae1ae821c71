/** A DBA's everyday tasks. They run unchanged on Debian's own cluster and on a member. */
import assert from "node:assert/strict";
import { execFile, execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { Client } from "pg";
import { findOsUser } from "../../../../../src/adapters/postgres/server/os-user.ts";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { within } from "../../../../contract/database.ts";

export interface Primary {
  /** Unique for each round of tasks, and valid in SQL names. */
  readonly round: string;
  /** A directory for the files of the tasks. */
  readonly root: string;
  readonly binDir: string;
  readonly dataDir: string;
  readonly socketDir: string;
  readonly port: number;
  readonly superuser: string;
  /** The log, unless the logging collector runs. */
  readonly logFile: string;
}

const { uid, gid } = findOsUser(undefined);

async function asPostgres(program: string, ...args: readonly string[]): Promise<string> {
  const options = { uid, gid, cwd: "/", env: { PATH: "/usr/bin:/bin" } };
  return (await promisify(execFile)(program, args, options)).stdout.trim();
}

/** Runs each statement as the superuser, and returns the output. */
export function sql({ binDir, socketDir, port, superuser }: Primary, ...statements: readonly string[]) {
  const login = `host=${socketDir} port=${port} user=${superuser} dbname=postgres`;
  const commands = statements.flatMap((text) => ["-c", text]);
  return asPostgres(join(binDir, "psql"), login, "-XAtq", "-vON_ERROR_STOP=1", ...commands);
}

export async function waitFor(check: () => Promise<boolean> | boolean): Promise<void> {
  await until(async () => (await check()) || undefined, 500, within(150_000));
}

function makeDirectory(root: string, name: string): string {
  execFileSync("install", ["-d", "-m700", `-o${uid}`, join(root, name)]);
  return join(root, name);
}

export const settingsFor = (root: string) => ({
  shared_preload_libraries: "pg_cron, pgaudit",
  "pgaudit.log": "all",
  archive_mode: "on",
  archive_command: `pgbackrest --config=${root}/pgbackrest.conf --stanza=main archive-push %p`,
});

export async function logIn({ port }: Primary, user: string, database: string, password = "secret") {
  const client = new Client({ host: "127.0.0.1", port, user, database, password });
  await client.connect();
  await client.end();
}

const pgBackRest = ({ root }: Primary, ...args: readonly string[]) =>
  asPostgres("pgbackrest", `--config=${root}/pgbackrest.conf`, "--stanza=main", ...args);

/** Each host has its own file. Here the members share one, which names the primary. */
export function configurePgBackRest({ root, dataDir, port, socketDir, superuser }: Primary): void {
  const text = `[global]
repo1-path=${makeDirectory(root, "repository")}
lock-path=${makeDirectory(root, "locks")}
log-level-file=off
log-level-stderr=error
compress-type=lz4
start-fast=y
archive-timeout=150
[main]
pg1-path=${dataDir}
pg1-port=${port}
pg1-socket-path=${socketDir}
pg1-user=${superuser}
`;
  writeFileSync(join(root, "pgbackrest.conf"), text, { mode: 0o644 });
}

/** Runs once for a cluster, so that later rounds show that the job and the backup have survived. */
export async function setUp(primary: Primary): Promise<void> {
  configurePgBackRest(primary);
  await pgBackRest(primary, "stanza-create");
  await sql(
    primary,
    "create schema partman; create extension pg_partman schema partman",
    "create extension pg_cron; create extension pgaudit; create extension postgres_fdw",
    "create table events (id int not null) partition by range (id)",
    "select partman.create_parent('public.events', 'id', 'native', '10')",
    "select cron.schedule('* * * * *', 'call partman.run_maintenance_proc()')",
  );
  await pgBackRest(primary, "--type=full", "backup");
}

export const tasks: Readonly<Record<string, (primary: Primary) => Promise<void>>> = {
  async "a new role logs in to a new database, with its password only"(primary) {
    const { round } = primary;
    await sql(
      primary,
      `create role ${round} login password 'secret'`,
      `create database ${round} owner ${round}`,
    );
    await logIn(primary, round, round);
    await assert.rejects(logIn(primary, round, round, "wrong"), { code: "28P01" });
  },

  async "ALTER SYSTEM takes effect"(primary) {
    await sql(primary, "alter system set work_mem = '7MB'", "select pg_reload_conf()");
    await waitFor(async () => (await sql(primary, "show work_mem")) === "7MB");
  },

  async "server-side COPY fills a table in a new tablespace"(primary) {
    const { root, round } = primary;
    const file = join(makeDirectory(root, "exports"), round);
    const count = await sql(
      primary,
      `create tablespace ${round} location '${makeDirectory(root, round)}'`,
      `create table ${round} (n int) tablespace ${round}`,
      `copy (select generate_series(1, 5)) to '${file}'`,
      `copy ${round} from program 'cat ${file}'`,
      `select count(*) from ${round}`,
    );
    assert.equal(count, "5");
  },

  async "postgres_fdw reads another database of the same server"(primary) {
    const { round, port } = primary;
    const name = await sql(
      primary,
      `create server ${round} foreign data wrapper postgres_fdw options (host '127.0.0.1', port '${port}', dbname '${round}')`,
      `create user mapping for current_user server ${round} options (user '${round}', password 'secret')`,
      `create foreign table ${round}_name (catalog_name text) server ${round}
         options (schema_name 'information_schema', table_name 'information_schema_catalog_name')`,
      `table ${round}_name`,
    );
    assert.equal(name, round);
  },

  async "pg_cron runs the maintenance of pg_partman"(primary) {
    const partitions = () => sql(primary, "select count(*) from partman.show_partitions('public.events')");
    const before = Number(await partitions());
    const since = await sql(
      primary,
      "insert into events select coalesce(max(id), 0) + 20 from events",
      "select now()",
    );
    const outcome = () =>
      sql(
        primary,
        `select status, return_message from cron.job_run_details where end_time is not null and start_time > '${since}'`,
      );
    await waitFor(async () => (await outcome()) !== "");
    assert.match(await outcome(), /^succeeded/);
    assert.ok(before < Number(await partitions()));
  },

  async "pgaudit logs the DBA's statements, and no monitoring"(primary) {
    const collected = await sql(primary, "select pg_current_logfile()");
    const log = readFileSync(collected ? join(primary.dataDir, collected) : primary.logFile, "utf8");
    assert.ok(new RegExp(`AUDIT: .*create table ${primary.round} `).test(log));
    assert.equal(log.match(/pg_file_settings where name is not null/), null);
  },

  async "pgBackRest recovers its first backup up to now, and takes another"(primary) {
    const { root, round, binDir } = primary;
    await pgBackRest(primary, "--type=incr", "backup");
    const [{ backup }] = JSON.parse(await pgBackRest(primary, "--output=json", "info"));
    const copy = makeDirectory(root, `${round}_restored`);
    await pgBackRest(primary, `--pg1-path=${copy}`, `--set=${backup[0].label}`, "restore");
    // Debian's configuration is not in the backup, and a member's names its live socket.
    const senders = primary.superuser === "holdfast" ? "max_wal_senders = 16" : "";
    writeFileSync(
      join(copy, "postgresql.conf"),
      `listen_addresses = ''\nunix_socket_directories = '${copy}'\nfsync = off\n${senders}`,
    );
    writeFileSync(join(copy, "pg_hba.conf"), "local all all trust\n");
    // Replay creates the tablespaces at their original paths, which must not be those of the live server.
    const paths = await sql(primary, "select string_agg(spcname, ' ') from pg_tablespace where oid >= 16384");
    const start = `for name in ${paths}; do mount -t tmpfs -o uid=${uid},mode=700 tmpfs ${root}/$name; done
      setpriv --reuid=${uid} --regid=${gid} --clear-groups ${binDir}/pg_ctl -D ${copy} -l ${copy}/recovery.log start`;
    await promisify(execFile)("unshare", ["-m", "sh", "-ec", start], { cwd: "/" });
    try {
      const restored = { ...primary, socketDir: copy, port: 5432 };
      await waitFor(async () => (await sql(restored, "select pg_is_in_recovery()")) === "f");
      assert.equal(await sql(restored, `select count(*) from ${round}`), "5");
    } finally {
      await asPostgres(join(binDir, "pg_ctl"), "-D", copy, "-m", "immediate", "stop");
    }
  },
};
