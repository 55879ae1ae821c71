/** Seeded changes that incremental backups have missed in the past, and a digest of every table to compare a restore with its source. */
import { pipeline } from "node:stream/promises";
import { Client, type ClientConfig } from "pg";
import { from as copyFrom } from "pg-copy-streams";
import type { ScratchServer } from "../../../../src/adapters/postgres/backup/scratch-server.ts";

export type Ask = (database: string, sql: string) => Promise<readonly Record<string, unknown>[]>;

/** Runs each statement in a session of its own, so that no session keeps a database from being copied or dropped. */
export function askerFor(config: () => ClientConfig): Ask {
  return async (database, sql) => {
    const client = new Client({ ...config(), database });
    await client.connect();
    try {
      return (await client.query(sql)).rows;
    } finally {
      await client.end();
    }
  };
}

export type Copy = (database: string, table: string, lines: readonly string[]) => Promise<void>;

/** Loads rows with `COPY`, which extends a table by many pages at once. */
export function copierFor(config: () => ClientConfig): Copy {
  return async (database, table, lines) => {
    const client = new Client({ ...config(), database });
    await client.connect();
    await pipeline([`${lines.join("\n")}\n`], client.query(copyFrom(`copy ${table} from stdin`))).finally(
      () => client.end(),
    );
  };
}

export const askerOn =
  (server: ScratchServer, signal: AbortSignal): Ask =>
  (database, sql) =>
    server.ask(database, sql, 30_000, signal);

/** `database.table` -> its rows, and what an index-only scan finds, which depends on the visibility map. */
export async function digestOf(ask: Ask): Promise<Record<string, unknown>> {
  const digest: Record<string, unknown> = {};
  const query = (text: string) => `query_to_xml(format($$${text}$$, tablename), false, true, '')::text`;
  const rows = query("select count(*), sum(hashtext(t::text)) from public.%I t");
  const index = query("select count(*), sum(id) from public.%I where 0 < id");
  for (const { datname } of await ask(
    "postgres",
    "select datname from pg_database where datname like 'seeded%'",
  ))
    for (const { tablename, ...found } of await ask(
      String(datname),
      `select tablename, set_config('enable_seqscan', 'off', false), set_config('enable_bitmapscan', 'off', false),
       ${rows} as rows, ${index} as index from pg_tables where schemaname = 'public'`,
    ))
      digest[`${datname}.${tablename}`] = found;
  return digest;
}

const tables = ["a", "b", "c", "d"];

export class SeededChanges {
  readonly #ask: Ask;
  #state: number;
  #serial = 0;

  constructor(ask: Ask, seed = Number(process.env.HOLDFAST_TEST_SEED ?? 1)) {
    this.#ask = ask;
    this.#state = seed;
  }

  async begin(): Promise<void> {
    await this.#ask("postgres", "create database seeded");
    for (const table of tables) await this.#run(...this.#create(table));
    // Most pages never change, so that no backup is full for its size.
    await this.#run(
      "create table still as select id, repeat('x', 1000) as text from generate_series(1, 50000) id",
      "vacuum freeze",
    );
  }

  /** What makes incremental backups of PostgreSQL up to 17.12 and 18.7 restore deleted rows. */
  async truncateAndCopy(copy: Copy): Promise<void> {
    const table = tables[this.#below(tables.length)] as string;
    await this.#run(
      `delete from ${table} where (ctid::text::point)[0] > pg_relation_size('${table}') / 8192 * 0.${3 + this.#below(4)}`,
      `vacuum ${table}`,
    );
    await copy(
      "seeded",
      table,
      Array.from({ length: 500 + this.#below(1500) }, () => `${++this.#serial}\t${"y".repeat(128)}`),
    );
  }

  /** Every kind of change once, in a seeded order and on seeded tables. */
  async round(): Promise<void> {
    const changes = this.#changes().map((change) => ({ change, rank: this.#below(1000) }));
    for (const { change } of changes.sort((a, b) => a.rank - b.rank)) {
      await change(tables[this.#below(tables.length)] as string);
      // Each checkpoint begins a WAL summary, and their order matters.
      if (this.#below(2) === 0) await this.#run("checkpoint");
    }
  }

  #changes(): readonly ((table: string) => Promise<unknown>)[] {
    const some = () => `id % ${20 + this.#below(200)} = ${this.#below(20)}`;
    const copy = (strategy: string) => async () => {
      const name = `seeded_${strategy}`;
      await this.#ask("postgres", `drop database if exists ${name}`);
      await this.#ask("postgres", `create database ${name} template template1 strategy ${strategy}`);
      for (const sql of this.#create("copied")) await this.#ask(name, sql);
    };
    return [
      (table) => this.#run(`update ${table} set text = md5(text) || id where ${some()}`),
      (table) => this.#run(`vacuum ${table}`, "checkpoint", `delete from ${table} where ${some()}`),
      (table) => this.#run(this.#insert(table)),
      // VACUUM cuts off the file's end, which then grows again.
      (table) =>
        this.#run(
          `delete from ${table} where (ctid::text::point)[0] > pg_relation_size('${table}') / 8192 * 0.8`,
          `vacuum ${table}`,
          "checkpoint",
          this.#insert(table),
        ),
      (table) =>
        this.#run(
          ...([
            [`truncate ${table}`, this.#insert(table)],
            [`vacuum full ${table}`],
            [`drop table ${table}`, ...this.#create(table)],
          ][this.#below(3)] as string[]),
        ),
      copy(this.#below(2) === 0 ? "file_copy" : "wal_log"),
    ];
  }

  #create(table: string): readonly string[] {
    return [
      `create table ${table} (id int primary key, text text) with (autovacuum_enabled = off)`,
      this.#insert(table, 5000),
    ];
  }

  #insert(table: string, rows = 500 + this.#below(1000)): string {
    this.#serial += rows;
    return `insert into ${table} select id, repeat(md5(id::text), 4) from generate_series(${this.#serial - rows + 1}, ${this.#serial}) id`;
  }

  async #run(...statements: readonly string[]): Promise<void> {
    for (const sql of statements) await this.#ask("seeded", sql);
  }

  /** The minimal standard generator of Park and Miller. */
  #below(limit: number): number {
    this.#state = ((this.#state || 1) * 48_271) % 2_147_483_647;
    return this.#state % limit;
  }
}
