/**
 * Lists the chunks of files that a primary has pages of in `shared_buffers`. Those pages are a sample of all that clients use, so their
 * chunks also cover most of a working set that lives in the kernel's cache.
 */
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import { chunkBytes, type HotFile } from "../../../ports/page-cache.ts";
import type { Server } from "../server/server.ts";
import type { Session } from "../server/session.ts";

/** Clients read less data than this from any disk within seconds. */
const smallDataBytes = 100e6;
/** The buffers are not listed again until this much was read into them or written, so an idle primary stays idle. */
const turnoverBytes = 8 * 2 ** 20;
/** Listing takes at most 1 % of a core. */
const pausePerListTime = 100;
/** A response between agents has at most 8 MiB. This is enough for 4 TB of files, or 50,000 small ones. */
const listBytesMax = 3 * 2 ** 20;
const queryTimeoutMs: SpanMs = 120_000;

const turnoverQuery = `select pg_postmaster_start_time()::text as start,
  (sum(blks_read) * current_setting('block_size')::int + (pg_current_wal_lsn() - '0/0'))::float8 as bytes from pg_stat_database`;

/** Uses the library of pg_buffercache without the extension, in a transaction that never commits. No event trigger fires. */
const declareBuffersSql = `begin; set local session_replication_role = replica; set local jit = off; set local work_mem = '64MB';
  create function pg_temp.buffers(out id int, out node oid, out space oid, out db oid, out fork int2, out block int8,
    out is_dirty bool, out uses int2, out pins int) returns setof record as '$libdir/pg_buffercache', 'pg_buffercache_pages' language c`;

/** $1: bytes per block. $2: chunks per file. $3: the budget. In a select list, the function's rows need no temporary file. */
const hotFilesQuery = `
  with chunks as (
    select (b).space, (b).db, (b).node, (b).fork, (b).block * $1::int / ${chunkBytes} as chunk, sum((b).uses + 1) as heat,
      max((b).block) * $1 % ${chunkBytes} + $1 as bytes
    from (select pg_temp.buffers() as b) buffers where (b).fork < 3 group by 1, 2, 3, 4, 5),
  ranked as (select *, sum(bytes) over (order by heat::float8 / bytes desc rows unbounded preceding) as total from chunks),
  files as (
    select concat(
        case space when 1663 then 'base/' || db when 1664 then 'global' else format('pg_tblspc/%s/PG_%s_%s/%s', space,
          current_setting('server_version_num')::int / 10000, (select catalog_version_no from pg_control_system()), db) end,
        '/', node, (array['_fsm', '_vm'])[fork], '.' || nullif(chunk / $2::int, 0)) as path,
      translate(encode(rtrim(substr(varbit_send(bit_or((select rpad('1', $2, '0')::varbit) >> (chunk % $2)::int)), 5), '\\x00'), 'base64'), e'\\n', '') as chunks,
      sum(heat) / sum(bytes) as heat
    from ranked where total <= $3::float8 group by space, db, node, fork, chunk / $2)
  select path, chunks from (
    select *, sum(length(path) + length(chunks) + 24) over (order by heat desc, path) as total from files) listed
  where total <= ${listBytesMax} order by total`;

const sizesQuery = `select database_block_size as block, database_block_size::float8 * blocks_per_segment as file from pg_control_init()`;

export class HotPages {
  readonly #server: Server;
  readonly #budgetBytes: number;
  readonly #now: () => InstantMs;
  #files: readonly HotFile[] = [];
  #pending: Promise<void> | null = null;
  #pauseUntil: InstantMs = Number.NEGATIVE_INFINITY;
  /** The server's start time and its turnover at the last listing. */
  #listed = { start: "", bytes: 0 };

  constructor(server: Server, budgetBytes: number, now: () => InstantMs) {
    this.#server = server;
    this.#budgetBytes = budgetBytes;
    this.#now = now;
  }

  /** All standbys share one listing. */
  async list(signal: AbortSignal): Promise<readonly HotFile[]> {
    if (this.#pauseUntil <= this.#now() && !this.#server.isStopping)
      this.#pending ??= this.#server
        .withSession("holdfast-hot-pages", undefined, signal, (session) => this.#refresh(session))
        .finally(() => {
          this.#pending = null;
        });
    await this.#pending;
    return this.#files;
  }

  async #refresh(session: Session): Promise<void> {
    const query = <R extends object>(text: string, ...values: unknown[]) =>
      session.query<R>(text, values, queryTimeoutMs);
    const [current = this.#listed] = await query<{ start: string; bytes: number }>(turnoverQuery);
    if (current.start === this.#listed.start && Math.abs(current.bytes - this.#listed.bytes) < turnoverBytes)
      return;
    const startedAt = this.#now();
    const isLarge = async () =>
      (await query("select from pg_database having sum(pg_database_size(oid)) > $1", smallDataBytes)).length >
      0;
    try {
      if (this.#files.length > 0 || (await isLarge())) {
        const [{ block, file } = { block: 0, file: 0 }] = await query<{ block: number; file: number }>(
          sizesQuery,
        );
        await query(declareBuffersSql);
        this.#files = await query<HotFile>(hotFilesQuery, block, file / chunkBytes, this.#budgetBytes);
      }
    } catch (error) {
      // 58P01: the library is missing.
      if ((error as { code?: unknown }).code !== "58P01") throw error;
      if (current.start !== this.#listed.start)
        this.#server.log(
          `standbys are not kept warm, because the PostgreSQL of ${this.#server.context.conf.member.name} lacks pg_buffercache: install its contrib package`,
        );
    } finally {
      this.#pauseUntil = startedAt + pausePerListTime * (this.#now() - startedAt);
    }
    this.#listed = current;
  }
}
