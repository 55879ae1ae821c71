/**
 * Finds unlogged tables. Standbys have none of their rows, so each change of primary empties them, planned or not.
 *
 * Each unlogged table has an init fork, a file whose name ends in `_init`. Scanning the data directory therefore finds a new
 * one at once, and a cluster without such tables is never queried.
 */

import { opendir, readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { describeNames } from "../../../../core/model/primitives/describe.ts";
import { type Remark, unloggedKey } from "../../../../core/model/remark.ts";
import { Beside } from "../../beside.ts";
import type { Server } from "../server.ts";

/** A directory with many files takes longer to read. Then it is read less often. */
const everyMs = 1000;
const restTimes = 20;
/** A second change within one tick of the filesystem's clock leaves a directory's mtime unchanged. */
const settledAfterMs = 100;
/** The query is repeated because a table's files exist before its creation commits, when other sessions cannot see its name yet. */
const askEveryMs = 5000;
const namesMax = 10;
const answerWithinMs = 2000;

interface Folder {
  readonly changedAt: number;
  /** The names of the init forks in the directory. */
  readonly files: string;
}

export class UnloggedTables {
  readonly #server: Server;
  readonly #beside = new Beside();
  #folders: ReadonlyMap<string, Folder> = new Map();
  #asked = "";
  #askAt = 0;
  /** The WAL position at which there was no such table. Creating one writes WAL, so an idle cluster is not searched again. */
  #noneAt = "";
  /** Up to ten qualified names, such as `orders.public.carts`. */
  found: readonly string[] = [];

  constructor(server: Server) {
    this.#server = server;
  }

  /** Scans in the background. `position` is the primary's WAL insert position. */
  look(position: string): void {
    if (position === this.#noneAt) return;
    const startedAt = performance.now();
    const rest = () => this.#beside.waitFor(Math.max(everyMs, restTimes * (performance.now() - startedAt)));
    this.#beside.run(0, () => this.#look(position).finally(rest));
  }

  async #look(position: string): Promise<void> {
    const folders = new Map<string, Folder>();
    for (const path of await databaseFolders(this.#server.dataDir)) folders.set(path, await this.#read(path));
    this.#folders = folders;
    const full = [...folders].filter(([, { files }]) => files !== "");
    this.#noneAt = full.length === 0 ? position : "";
    const asked = JSON.stringify(full.map(([path, { files }]) => [path, files]));
    if (asked === this.#asked && (full.length === 0 || performance.now() < this.#askAt)) return;
    const ids = full.map(([path]) => path.slice(path.lastIndexOf("/") + 1));
    this.found = ids.length === 0 ? [] : await this.#names([...new Set(ids)]);
    this.#asked = asked;
    this.#askAt = performance.now() + askEveryMs;
  }

  async #read(path: string): Promise<Folder> {
    const before = this.#folders.get(path);
    const { mtimeMs } = await stat(path);
    if (before?.changedAt === mtimeMs) return before;
    const files: string[] = [];
    // Read in batches: 100,000 names at once block the agent for 0.1 s, and each table has several files.
    for await (const { name } of await opendir(path, { bufferSize: 1000 }))
      if (name.endsWith("_init")) files.push(name);
    const isSettled = mtimeMs + settledAfterMs < Date.now();
    return { changedAt: isSettled ? mtimeMs : Number.NaN, files: files.sort().join(" ") };
  }

  async #names(ids: readonly string[]): Promise<readonly string[]> {
    const databases = await this.#server.query<{ name: string }>(
      "select datname as name from pg_database where datallowconn and oid::text = any($1) order by 1",
      [ids],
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
          answerWithinMs,
        );
        found.push(...rows.map((row) => `${name}.${row.name}`));
      } finally {
        session.close();
      }
    }
    return found.slice(0, namesMax);
  }
}

export function unloggedRemark(tables: readonly string[]): Remark {
  const [has, them] = tables.length === 1 ? ["table", "it"] : ["tables", "them"];
  const text = `unlogged ${has} ${describeNames(tables)}: no standby has the rows, and each change of primary empties ${them}, also a planned one; "alter table ... set logged" keeps the rows`;
  return { key: unloggedKey, urgency: "note", text, isLostByChange: true };
}

/** Lists the directories of all databases: one under `base`, and one in each tablespace that the database uses. */
async function databaseFolders(dataDir: string): Promise<readonly string[]> {
  // Read sequentially, so that a hung disk blocks only one of the agent's few threads.
  const inside = async (folders: readonly string[]) => {
    const found: string[] = [];
    for (const folder of folders) for (const name of await readdir(folder)) found.push(join(folder, name));
    return found;
  };
  const versions = await inside(await inside([join(dataDir, "pg_tblspc")]));
  return (await inside([join(dataDir, "base"), ...versions])).filter((path) => /\/\d+$/.test(path));
}
