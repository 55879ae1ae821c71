/**
 * Finds unlogged tables. Standbys have none of their rows, so each change of primary empties them, planned or not.
 *
 * Each unlogged table has an init fork, a file whose name ends in `_init`. Scanning the data directory therefore finds a new
 * one at once, and a cluster without such tables is never queried.
 */

import { opendir, readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { type MemberDiagnostic, unloggedKey } from "../../../../core/model/member-diagnostic.ts";
import { describeNames } from "../../../../core/model/primitives/describe.ts";
import { BackgroundTask } from "../../background-task.ts";
import type { Server } from "../server.ts";

/** A directory with many files takes longer to read. Then it is read less often. */
const everyMs = 1000;
const pauseToScanRatio = 20;
/** A second change within one tick of the filesystem's clock leaves a directory's mtime unchanged. */
const mtimeResolutionMs = 100;
/** The query is repeated because a table's files exist before its creation commits, when other sessions cannot see its name yet. */
const queryEveryMs = 5000;
const namesMax = 10;
const queryTimeoutMs = 2000;

interface DirectoryScan {
  readonly changedAt: number;
  /** The names of the init forks in the directory. */
  readonly files: string;
}

export class UnloggedTables {
  readonly #server: Server;
  readonly #task = new BackgroundTask();
  #directories: ReadonlyMap<string, DirectoryScan> = new Map();
  #queriedFingerprint = "";
  #nextQueryAt = 0;
  /** The WAL position at which there was no such table. Creating one writes WAL, so an idle cluster is not searched again. */
  #emptyScanPosition = "";
  /** Up to ten qualified names, such as `orders.public.carts`. */
  found: readonly string[] = [];

  constructor(server: Server) {
    this.#server = server;
  }

  /** Scans in the background. `position` is the primary's WAL insert position. */
  refresh(position: string): void {
    if (position === this.#emptyScanPosition) return;
    const startedAt = performance.now();
    const pause = () =>
      this.#task.scheduleIn(Math.max(everyMs, pauseToScanRatio * (performance.now() - startedAt)));
    this.#task.run(0, () => this.#scan(position).finally(pause));
  }

  async #scan(position: string): Promise<void> {
    const directories = new Map<string, DirectoryScan>();
    for (const path of await databaseDirectories(this.#server.dataDir))
      directories.set(path, await this.#read(path));
    this.#directories = directories;
    const withInitForks = [...directories].filter(([, { files }]) => files !== "");
    this.#emptyScanPosition = withInitForks.length === 0 ? position : "";
    const fingerprint = JSON.stringify(withInitForks.map(([path, { files }]) => [path, files]));
    if (
      fingerprint === this.#queriedFingerprint &&
      (withInitForks.length === 0 || performance.now() < this.#nextQueryAt)
    )
      return;
    const databaseOids = withInitForks.map(([path]) => path.slice(path.lastIndexOf("/") + 1));
    this.found = databaseOids.length === 0 ? [] : await this.#queryTableNames([...new Set(databaseOids)]);
    this.#queriedFingerprint = fingerprint;
    this.#nextQueryAt = performance.now() + queryEveryMs;
  }

  async #read(path: string): Promise<DirectoryScan> {
    const previous = this.#directories.get(path);
    const { mtimeMs } = await stat(path);
    if (previous?.changedAt === mtimeMs) return previous;
    const files: string[] = [];
    // Read in batches: 100,000 names at once block the agent for 0.1 s, and each table has several files.
    for await (const { name } of await opendir(path, { bufferSize: 1000 }))
      if (name.endsWith("_init")) files.push(name);
    const isMtimeReliable = mtimeMs + mtimeResolutionMs < Date.now();
    return { changedAt: isMtimeReliable ? mtimeMs : Number.NaN, files: files.sort().join(" ") };
  }

  async #queryTableNames(databaseOids: readonly string[]): Promise<readonly string[]> {
    const databases = await this.#server.query<{ name: string }>(
      "select datname as name from pg_database where datallowconn and oid::text = any($1) order by 1",
      [databaseOids],
    );
    const found: string[] = [];
    for (const { name } of databases) {
      if (namesMax <= found.length) break;
      const session = this.#server.openSession("holdfast-unlogged", name);
      try {
        const rows = await session.query<{ name: string }>(
          `select format('%s.%s', relnamespace::regnamespace, relname) as name from pg_class
           where relpersistence = 'u' and relkind in ('r', 'm') order by 1 limit ${namesMax}`,
          [],
          queryTimeoutMs,
        );
        found.push(...rows.map((row) => `${name}.${row.name}`));
      } finally {
        session.close();
      }
    }
    return found.slice(0, namesMax);
  }
}

export function unloggedDiagnostic(tables: readonly string[]): MemberDiagnostic {
  const [noun, pronoun] = tables.length === 1 ? ["table", "it"] : ["tables", "them"];
  const text = `unlogged ${noun} ${describeNames(tables)}: no standby has the rows, and each change of primary empties ${pronoun}, even a planned one; "alter table ... set logged" keeps the rows`;
  return { key: unloggedKey, urgency: "note", text, isLostByChange: true };
}

/** Lists the directories of all databases: one under `base`, and one in each tablespace that the database uses. */
async function databaseDirectories(dataDir: string): Promise<readonly string[]> {
  // Read sequentially, so that a hung disk blocks only one of the agent's few threads.
  const childrenOf = async (directories: readonly string[]) => {
    const found: string[] = [];
    for (const directory of directories)
      for (const name of await readdir(directory)) found.push(join(directory, name));
    return found;
  };
  const versions = await childrenOf(await childrenOf([join(dataDir, "pg_tblspc")]));
  return (await childrenOf([join(dataDir, "base"), ...versions])).filter((path) => /\/\d+$/.test(path));
}
