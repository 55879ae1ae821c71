/**
 * A separate PostgreSQL server on restored data, isolated from the live system. It accepts connections only on a private socket.
 *
 * - SCRATCH-1. It writes only below its own directory. The data has no links, and the WAL names no outside path (`wal-tablespaces.ts`).
 * - SCRATCH-2. No line of the restored configuration is used: no include, log path, archive command, upstream or preloaded library.
 * - SCRATCH-3. It has no background workers, so no subscription or scheduled job runs.
 * - SCRATCH-4. libpq cannot connect from inside it. That covers postgres_fdw, dblink, and DROP SUBSCRIPTION, which would drop the live slot.
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { HoldfastError } from "../../../core/model/error-code.ts";
import type { DataStore } from "../../../core/model/topology.ts";
import { readPrimaryLimits } from "../server/hot-standby-limits.ts";
import type { OsUser } from "../server/os-user.ts";
import { statusOf } from "../server/process/activity.ts";
import type { Binaries } from "../server/process/binaries.ts";
import { findPostmaster, launch, readLog, readLogTail, treePathsOf } from "../server/process/postmaster.ts";
import { isAlive, killTree } from "../server/process/process-tree.ts";
import { dropSharedMemory } from "../server/process/shared-memory.ts";
import { Session } from "../server/session.ts";
import { quoteSetting } from "../server/settings/settings.ts";
import { makePrivateDirectory, writeDurable } from "../server/storage/durable-file.ts";
import { listDirectory } from "../server/storage/managed-files.ts";
import { until } from "../until.ts";
import { extensionSettings } from "./extension-settings.ts";
import { loginTo, type readerRole } from "./reader.ts";
import { confineWalIn } from "./wal-tablespaces.ts";

export interface ScratchContext {
  /** A directory that is removed with the test. */
  readonly place: string;
  readonly dataDir: string;
  readonly binaries: Binaries;
  readonly account: OsUser;
  /** The data is a member's former data, not a copy: its links lead to its own WAL and tablespaces, which no other server uses. */
  readonly isOwnData?: boolean;
  /** The directory with the tablespaces of such data. */
  readonly tablespaces?: string;
  /** The server preloads the libraries of this data store. */
  readonly store?: DataStore | undefined;
}

/** Only names its socket: the server listens on no port. */
const port = 5432;

/** SCRATCH-4. libpq reads the service file before every connection, and fails if it is missing. Its error message shows this path. */
const noConnections = {
  PGSERVICE: "none",
  PGSERVICEFILE: "/dev/null/a restored copy cannot connect to other servers",
};

export class ScratchServer implements AsyncDisposable {
  readonly #place: ScratchContext;
  /** Where it accepts connections, without a password. */
  readonly socketDir: string;
  readonly port = port;
  readonly preparedTransactionsMax: number;
  readonly #logFile: string;

  private constructor(place: ScratchContext, socketDir: string, preparedTransactionsMax: number) {
    this.preparedTransactionsMax = preparedTransactionsMax;
    this.#place = place;
    this.socketDir = socketDir;
    this.#logFile = join(socketDir, "postgresql.log");
  }

  /** Replaces the member's configuration, which is not meant for a server beside the real ones. */
  static async prepare(
    place: ScratchContext,
    /** Settings of a recovery from an archive. If omitted, it recovers the backup's own WAL. */
    recovery?: Readonly<Record<string, string>>,
  ): Promise<ScratchServer> {
    const { dataDir, account } = place;
    // The path of a socket may have 107 bytes at most, and the data may have a long path.
    const socketDir =
      place.place.length < 70
        ? join(place.place, "socket")
        : await mkdtemp(join(tmpdir(), "holdfast-restore-"));
    await makePrivateDirectory(socketDir, account);
    if (!place.isOwnData) await confine(dataDir);
    // Recovery needs a slot for each prepared transaction.
    const prepared = (await readPrimaryLimits(dataDir))?.max_prepared_transactions ?? 0;
    const settings = {
      ...(place.store && extensionSettings(place.store, place.binaries)),
      listen_addresses: "",
      port: String(port),
      unix_socket_directories: socketDir,
      unix_socket_permissions: "0700",
      max_prepared_transactions: String(prepared),
      // For `hasRefusedData`.
      log_line_prefix: "%m [%p] %b %e ",
      // SCRATCH-3
      max_worker_processes: "0",
      max_logical_replication_workers: "0",
      autovacuum: "off",
      // It is killed in the end: segments in /dev/shm would stay until the host boots, and files go with its
      // directory.
      dynamic_shared_memory_type: "mmap",
      // A backup has its tablespaces in place of their links, which a server accepts only with this setting.
      allow_in_place_tablespaces: "on",
      ...(process.platform === "linux" ? { recovery_init_sync_method: "syncfs" } : {}),
      ...recovery,
    };
    const lines = Object.entries(settings).map(([name, value]) => `${name} = ${quoteSetting(value)}\n`);
    await writeDurable(join(dataDir, "postgresql.conf"), lines.join(""), account);
    await writeDurable(join(dataDir, "postgresql.auto.conf"), "", account);
    await writeDurable(join(dataDir, "pg_hba.conf"), "local all all trust\n", account);
    await writeDurable(join(dataDir, "pg_ident.conf"), "", account);
    // It follows no upstream.
    for (const name of ["standby.signal", "recovery.signal"]) await rm(join(dataDir, name), { force: true });
    if (recovery) await writeDurable(join(dataDir, "recovery.signal"), "", account);
    return new ScratchServer(place, socketDir, prepared);
  }

  /**
   * Resolves with why the server exited, or with an empty string once it is consistent and accepts
   * connections.
   */
  async start(signal: AbortSignal): Promise<string> {
    const { place, dataDir, binaries, account, tablespaces } = this.#place;
    const { child, logFrom } = launch({
      binaries,
      account,
      dataDir,
      logFile: this.#logFile,
      socketDir: this.socketDir,
      port,
      environment: noConnections,
      access: { writable: tablespaces ? [place, tablespaces] : [place] },
    });
    return until(
      () => {
        if (child.exitCode !== null || child.signalCode !== null || child.pid === undefined)
          return (
            readLogTail(this.#logFile, logFrom) ||
            `it exited (${child.signalCode ?? `exit ${child.exitCode}`})`
          );
        return statusOf(dataDir) === "ready" ? "" : undefined;
      },
      20,
      signal,
    );
  }

  /**
   * Whether the recovery itself ended on corrupt data or a missing file. A process that was killed, a lack of memory or space, a missing
   * library and a `restore_command` that gave up are the host's failures.
   */
  hasRefusedData(): boolean {
    const log = readLog(this.#logFile, (size) => Math.max(0, size - 65_536));
    return /\] startup (XX...|58P01) (FATAL|PANIC): +(?! |could not restore file)/.test(log);
  }

  /** Runs a query in its own session. A query on a user's table needs `readerRole`. */
  async ask<Column extends string>(
    database: string,
    text: string,
    timeoutMs: number,
    signal: AbortSignal,
    user: "holdfast" | typeof readerRole = "holdfast",
  ): Promise<readonly Record<Column, string>[]> {
    using session = this.connect(database, signal, user);
    return await session.ask<Column>(text, timeoutMs);
  }

  /** One session for many queries. */
  connect(database: string, signal: AbortSignal, user: "holdfast" | typeof readerRole = "holdfast") {
    const session = new Session(() => [loginTo(this, database, user, this.#place.binaries.major)]);
    const drop = () => session.drop();
    signal.addEventListener("abort", drop);
    return {
      async ask<Column extends string>(text: string, timeoutMs: number) {
        try {
          signal.throwIfAborted();
          return await session.query<Record<Column, string>>(text, [], timeoutMs);
        } catch (error) {
          signal.throwIfAborted();
          throw error;
        }
      },
      [Symbol.dispose]() {
        signal.removeEventListener("abort", drop);
        session.close();
      },
    };
  }

  /** Shuts down cleanly, so that every page is on disk. */
  async stop(signal: AbortSignal): Promise<void> {
    const postmaster = findPostmaster(this.#place.dataDir);
    if (postmaster === null) return;
    process.kill(postmaster.pid, "SIGINT");
    await until(() => (isAlive(postmaster) ? undefined : true), 10, signal);
  }

  /** Removes everything except the data. */
  async [Symbol.asyncDispose](): Promise<void> {
    await killTree(treePathsOf(this.#place.dataDir), AbortSignal.timeout(10_000));
    await dropSharedMemory(this.#place.dataDir);
    await rm(this.socketDir, { recursive: true, force: true });
  }
}

/** Symbolic links through which PostgreSQL would write outside a data directory. */
export async function findLinks(dataDir: string): Promise<readonly string[]> {
  const entries = [...(await listDirectory(dataDir)), ...(await listDirectory(join(dataDir, "pg_tblspc")))];
  return entries
    .filter((entry) => entry.isSymbolicLink())
    .map(({ parentPath, name }) => join(parentPath, name));
}

/** SCRATCH-1 */
async function confine(dataDir: string): Promise<void> {
  const [link] = await findLinks(dataDir);
  if (link !== undefined)
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `${link} is a symbolic link, so PostgreSQL would write outside the restored copy; remove ${dataDir} and restore again`,
    );
  // PostgreSQL would create links to the paths in this file.
  await rm(join(dataDir, "tablespace_map"), { force: true });
  await confineWalIn(join(dataDir, "pg_wal"));
}
