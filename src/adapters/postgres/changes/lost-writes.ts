/** Lists the writes that a rejoining member will lose, while its server still runs and can resolve table names. */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import type { LostTransaction } from "../../../ports/database.ts";
import { openWalSource, type TimelineRange } from "../replication/local-timeline.ts";
import {
  type ChangedPage,
  isHoldfastMessage,
  readChangedPage,
  type WalRecord,
  type WalSource,
} from "../replication/wal-reader.ts";
import { asyncCommitsQuery } from "../server/checks/async-commits.ts";
import type { Server } from "../server/server.ts";
import { makePrivateDirectory } from "../server/storage/durable-file.ts";
import { type LostWrites, listCommits } from "./divergence.ts";
import { rowsFileOf, saveLostRows } from "./lost-rows.ts";

interface Table {
  readonly id: number;
  /** The quoted, schema-qualified table name. */
  readonly path: string;
  readonly name: string;
  /** Whether the table is in Holdfast's own schema. */
  readonly isOwn: boolean;
  /** False for a materialized view, which can be refreshed instead. */
  readonly isTable: boolean;
  /** The table's relfilenode. */
  readonly file: number;
}

interface ChangedFile extends Omit<ChangedPage, "page"> {
  readonly pages: Set<number>;
}

const tablesMax = 10;
const queryTimeoutMs = 5000;
/** The longest time by which saving rows may delay the rejoin. */
const saveWithinMs = 60_000;

/** `directory`: where the rows are saved. */
export async function readLostWrites(
  server: Server,
  history: readonly TimelineRange[],
  { from, to, directory }: { readonly from: Lsn; readonly to: Lsn; readonly directory: string },
): Promise<LostWrites> {
  const scan = await scanWal(openWalSource(join(server.dataDir, "pg_wal"), history), from, to);
  const { files, filesByXid } = scan;
  // Records with transaction ID 0 are cleanup, and write no rows.
  const writingXids = [...filesByXid.keys()].filter((xid) => xid !== 0);
  // Table names and rows are a convenience for operators. The WAL is saved even if reading them fails.
  const found = await resolveTablesAndSaveRows(server, [...files.values()], writingXids, directory).catch(
    () => null,
  );
  const tables = found?.tables ?? new Map<string, Table>();
  const asyncCommitSettings = await server.query(asyncCommitsQuery, [], queryTimeoutMs).catch(() => []);
  const names = [...tables.values()].flatMap((table) => (table.isOwn ? [] : table.name));
  return {
    transactions: markInternal(scan, tables),
    tables: names.sort().slice(0, tablesMax),
    rows: found?.rows ?? [],
    hasAsyncCommits: asyncCommitSettings.length > 0,
  };
}

/** Lists the commits in a range of WAL, without a server that could resolve table names. */
export async function listLostCommits(
  source: WalSource,
  from: Lsn,
  to: Lsn,
): Promise<readonly LostTransaction[]> {
  return markInternal(await scanWal(source, from, to), new Map());
}

interface WalScan {
  readonly transactions: readonly LostTransaction[];
  readonly files: ReadonlyMap<string, ChangedFile>;
  /** Transaction ID -> the relation files that it changed. */
  readonly filesByXid: ReadonlyMap<number, ReadonlySet<string>>;
}

async function scanWal(source: WalSource, from: Lsn, to: Lsn): Promise<WalScan> {
  const files = new Map<string, ChangedFile>();
  const filesByXid = new Map<number, Set<string>>();
  const transactions = await listCommits(source, from, to, (record) => {
    const page = readChangedPage(record);
    if (page === null && !isHoldfastMessage(record)) return;
    const found = page === null || isStatistics(record, page) ? null : page;
    const key = found === null ? "" : `${found.database}/${found.file}`;
    if (found !== null) {
      const { page, ...file } = found;
      const known = files.get(key) ?? { ...file, pages: new Set() };
      files.set(key, known);
      known.pages.add(page);
    }
    filesByXid.set(record.xid, (filesByXid.get(record.xid) ?? new Set()).add(key));
  });
  return { transactions, files, filesByXid };
}

function markInternal(
  { transactions, filesByXid }: WalScan,
  tables: ReadonlyMap<string, Table>,
): readonly LostTransaction[] {
  const isInternal = ({ xid }: LostTransaction) =>
    filesByXid.has(xid) &&
    [...(filesByXid.get(xid) ?? [])].every((key) => key === "" || tables.get(key)?.isOwn === true);
  return transactions.map((each) => (isInternal(each) ? { ...each, isOwn: true } : each));
}

/** The file nodes of `pg_statistic`, `pg_statistic_ext_data` and their TOAST tables. */
const statisticsFiles = [2619, 2840, 3429, 3430];
const heapInplaceOp = 0x70;

/** Whether the record comes from ANALYZE, which autovacuum may run at any time. ANALYZE also updates `pg_class` in place. */
function isStatistics({ resourceManager, info }: WalRecord, { file }: ChangedPage): boolean {
  return (
    statisticsFiles.includes(file) || (resourceManager === 10 && (info & heapInplaceOp) === heapInplaceOp)
  );
}

interface ResolvedTables {
  readonly tables: ReadonlyMap<string, Table>;
  /** Paths of the SQL files with the saved rows. */
  readonly rows: readonly string[];
}

async function resolveTablesAndSaveRows(
  server: Server,
  files: readonly ChangedFile[],
  transactions: readonly number[],
  directory: string,
): Promise<ResolvedTables> {
  const until = performance.now() + saveWithinMs;
  const databases = await server.query<{ id: string; name: string }>(
    "select oid::text as id, datname as name from pg_database where datallowconn",
  );
  const tables = new Map<string, Table>();
  const rows: string[] = [];
  for (const { id, name } of databases) {
    const inDatabase = files.filter(({ database }) => database === Number(id));
    if (inDatabase.length === 0) continue;
    const session = server.openSession("holdfast-lost", name);
    try {
      const found = await session.query<Table>(
        `select c.oid::int8::float8 as id, format('%I.%I', (select nspname from pg_namespace as n where n.oid = relnamespace), relname) as path,
           format('%s.%s', relnamespace::regnamespace, relname) as name, file::int8::float8 as file,
           relnamespace::regnamespace::text = 'holdfast' as "isOwn", relkind = 'r' as "isTable"
         from unnest($1::oid[], $2::oid[]) as changed (space, file)
         join pg_class as c on c.oid = pg_filenode_relation(space, file) where relkind in ('r', 'm') and c.oid >= 16384`,
        [inDatabase.map(({ tablespace }) => tablespace), inDatabase.map(({ file }) => file)],
        queryTimeoutMs,
      );
      for (const table of found)
        tables.set(`${id}/${table.file}`, { ...table, name: `${name}.${table.name}` });
      const written = found.flatMap((table) => {
        const pages = inDatabase.find(({ file }) => file === table.file)?.pages;
        return table.isOwn || !table.isTable || !pages ? [] : [{ ...table, pages }];
      });
      if (written.length === 0) continue;
      const { account } = server.context;
      await makePrivateDirectory(directory, account);
      const path = rowsFileOf(directory, name);
      const saved = await saveLostRows(session, written, transactions, { path, account, until }).catch(
        () => 0,
      );
      if (saved > 0) rows.push(path);
      else await rm(path, { force: true });
    } finally {
      session.close();
    }
  }
  return { tables, rows };
}
