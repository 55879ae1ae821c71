/**
 * Finds unlogged tables. Standbys have none of their rows, so each change of primary empties them, planned or not.
 *
 * PostgreSQL keeps a second file for each of them, whose name ends in `_init`. So the folders of the data tell of a new one at once, and
 * a cluster without such tables is never asked for their names.
 */

import { opendir, readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { describeNames } from "../../../../core/model/primitives/describe.ts";
import { type Remark, unloggedKey } from "../../../../core/model/remark.ts";
import { Beside } from "../../beside.ts";
import type { Server } from "../server.ts";

/** A folder with many files takes longer to read. Then it is read less often. */
const everyMs = 1000;
const restTimes = 20;
/** Within one tick of its clock, a file system shows a second change of a folder by no other time. */
const settledAfterMs = 100;
/** The files are there before the table is committed, and until then nobody else sees its name. */
const askEveryMs = 5000;
const namesMax = 10;
const answerWithinMs = 2000;

interface Folder {
  readonly changedAt: number;
  /** Names of such files. */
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
  /** `orders.public.carts`, ten at most. */
  found: readonly string[] = [];

  constructor(server: Server) {
    this.#server = server;
  }

  /** Looks beside its caller. `position`: where the primary inserts WAL. */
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
    // Piece by piece: to take up 100,000 names at once keeps the agent waiting for 0.1 s, and a table has several.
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

/** Of each database one in the data folder, and one in each tablespace that it uses. */
async function databaseFolders(dataDir: string): Promise<readonly string[]> {
  // One by one: a disk that hangs keeps one of the agent's few threads.
  const inside = async (folders: readonly string[]) => {
    const found: string[] = [];
    for (const folder of folders) for (const name of await readdir(folder)) found.push(join(folder, name));
    return found;
  };
  const versions = await inside(await inside([join(dataDir, "pg_tblspc")]));
  return (await inside([join(dataDir, "base"), ...versions])).filter((path) => /\/\d+$/.test(path));
}
