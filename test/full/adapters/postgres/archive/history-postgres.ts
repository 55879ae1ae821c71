/** A real PostgreSQL for the model of history. A standby that has stopped receiving is a copy of an idle primary's files. */
import { execFile } from "node:child_process";
import { chownSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { Client } from "pg";
import { DirectoryObjects } from "../../../../../src/adapters/objects/directory.ts";
import { PackedObjects } from "../../../../../src/adapters/objects/packed.ts";
import { takeArchivedBase } from "../../../../../src/adapters/postgres/archive/base-backup.ts";
import type { RestorePlan } from "../../../../../src/adapters/postgres/archive/plan-restore.ts";
import { restoreFromArchive } from "../../../../../src/adapters/postgres/archive/restore.ts";
import { findOsUser } from "../../../../../src/adapters/postgres/server/os-user.ts";
import { findBinaries } from "../../../../../src/adapters/postgres/server/process/binaries.ts";
import type { Server } from "../../../../../src/adapters/postgres/server/server.ts";
import { freePort } from "../../../../../src/adapters/system/free-port.ts";
import { parseLsn } from "../../../../../src/core/model/database/lsn.ts";
import type { DataStore } from "../../../../../src/core/model/topology.ts";
import { clock } from "../../../../adapters/postgres/archive/archived.ts";
import type { Database, Engine, Standby } from "../../../../adapters/postgres/archive/history-model.ts";

const segmentBytes = 2 ** 20;

/** `root`: an empty directory that PostgreSQL's user may enter. */
export async function postgresEngine(root: string, signal: AbortSignal): Promise<Engine & AsyncDisposable> {
  const account = findOsUser(undefined);
  const binaries = await findBinaries({ binDir: undefined, account });
  const as = account.switches ? { uid: account.uid, gid: account.gid } : {};
  const run = (program: string, ...args: string[]) => promisify(execFile)(program, args, { ...as, cwd: "/" });
  const pgCtl = (dataDir: string, ...args: string[]) =>
    run(join(binaries.binDir, "pg_ctl"), "-D", dataDir, ...args);
  mkdirSync(join(root, "archive"));
  const place = new PackedObjects(new DirectoryObjects(join(root, "archive"), "orders-db"));
  const running = new Set<Database>();

  const newDirectory = () => {
    const directory = mkdtempSync(join(root, "member-"));
    if (account.switches) chownSync(directory, account.uid, account.gid);
    return directory;
  };

  const copyOf = async (dataDir: string) => {
    const copy = newDirectory();
    await promisify(execFile)("cp", ["-a", `${dataDir}/.`, copy]);
    rmSync(join(copy, "postmaster.pid"), { force: true });
    return copy;
  };

  const standbyOf = (files: string): Standby => ({
    async promote(epoch) {
      const dataDir = await copyOf(files);
      writeFileSync(join(dataDir, "standby.signal"), "");
      // Like a member, it commits more than once when it is promoted.
      const statements = [
        `update holdfast.epoch set epoch = ${epoch}`,
        "update holdfast.epoch set epoch = epoch",
      ];
      return start(dataDir, ["select pg_promote()", ...statements, "checkpoint"]);
    },
  });

  const start = async (dataDir: string, statements: readonly string[]): Promise<Database> => {
    const port = await freePort();
    const settings = `port = ${port}\nlisten_addresses = '127.0.0.1'\nunix_socket_directories = ''\nfsync = off\nautovacuum = off
      shared_buffers = 16MB\nbgwriter_lru_maxpages = 0\ncheckpoint_timeout = 1h\nmax_wal_size = 1GB\nwal_keep_size = 1GB\n`;
    writeFileSync(join(dataDir, "postgresql.conf"), settings);
    writeFileSync(join(dataDir, "postgresql.auto.conf"), "");
    writeFileSync(
      join(dataDir, "pg_hba.conf"),
      "host all all 127.0.0.1/32 trust\nhost replication all 127.0.0.1/32 trust\n",
    );
    await pgCtl(dataDir, "-l", `${dataDir}/log`, "start");
    const client = new Client({ host: "127.0.0.1", port, user: "holdfast", database: "postgres" });
    const conf = { member: { name: "pg" }, store: { name: "orders-db", members: [] } };
    const server = { dataDir, context: { conf, binaries }, files: {} } as unknown as Server;
    const database: Database = {
      async write(row, paddingShare) {
        const padding = Math.floor(paddingShare * segmentBytes);
        await client.query(
          `select pg_logical_emit_message(false, 'padding', repeat('x', ${padding})); insert into acked values (${row})`,
        );
      },
      async inspect() {
        const { rows } = await client.query(
          "select pg_current_wal_flush_lsn()::text as lsn, pg_walfile_name(pg_current_wal_insert_lsn()) as file",
        );
        return {
          server,
          end: parseLsn(rows[0].lsn),
          timeline: Number.parseInt(rows[0].file.slice(0, 8), 16),
        };
      },
      copy: async () => standbyOf(await copyOf(dataDir)),
      async backUp(served, name) {
        // A backup is named after its second.
        await sleep(1000 - (Date.now() % 1000));
        const members = [{ name, region: "here", dataDir, address: { host: "127.0.0.1", port } }];
        const store = { name: "orders-db", members } as unknown as DataStore;
        const request = { place, store, served, region: "here", password: "", walFrom: 0, clock, by: "test" };
        await takeArchivedBase({ ...request, onProgress: () => undefined }, signal);
      },
      async stop() {
        running.delete(database);
        await client.end();
        await pgCtl(dataDir, "-m", "immediate", "stop");
        rmSync(dataDir, { recursive: true });
      },
    };
    running.add(database);
    await client.connect();
    for (const statement of statements) await client.query(statement);
    return database;
  };

  const withRestored = async <T>(
    plan: RestorePlan,
    use: (ask: Ask, stop: () => Promise<string>) => Promise<T>,
  ) => {
    const folder = newDirectory();
    const request = {
      place,
      plan,
      folder,
      binDir: undefined,
      runAs: undefined,
      clock,
      onProgress: () => undefined,
    };
    try {
      await using server = (await restoreFromArchive(request, signal)).server;
      const stop = () => server.stop(signal).then(() => join(folder, "data"));
      return await use((sql) => server.ask<"id">("postgres", sql, 10_000, signal), stop);
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  };

  return {
    place,
    now: () => Date.now(),
    pass: () => sleep(3),
    async create() {
      const dataDir = newDirectory();
      await run(
        binaries.initdb,
        "-D",
        dataDir,
        "-U",
        "holdfast",
        "--no-sync",
        "--wal-segsize=1",
        "--auth=trust",
      );
      const schema = "create schema holdfast; create table holdfast.epoch as select 1::bigint as epoch";
      return start(dataDir, [
        "create role replicator login superuser replication",
        schema,
        "create table public.acked (id int)",
      ]);
    },
    restore: (plan) =>
      withRestored(plan, async (ask, stop) => {
        await ask("alter role replicator password 'new'");
        return standbyOf(await copyOf(await stop()));
      }),
    rowsOf: (plan) =>
      withRestored(plan, async (ask) =>
        (await ask("select id from public.acked order by id")).map(({ id }) => Number(id)),
      ),
    async [Symbol.asyncDispose]() {
      for (const database of running) await database.stop();
    },
  };
}

type Ask = (sql: string) => Promise<readonly { readonly id?: unknown }[]>;
