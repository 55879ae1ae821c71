/**
 * The control store as one SQLite file: records, one global revision, and a log of the latest changes.
 *
 * SQLITE-1. Each write raises the revision by one, and adds one row to `change` in the same transaction. So the log has no gaps,
 *     and its oldest row shows from where a watch can continue.
 * - Nothing here waits. A call that meets another process's lock throws, and `isBusy` recognises the error.
 *
 * The journal mode is TRUNCATE instead of WAL, for three reasons. (1) An exclusive lock then blocks readers too. So the loss of
 * the store is a real loss for every region, and can be rehearsed; with WAL, readers would continue and see only half of an
 * outage. (2) There is one file without shared memory beside it: after a power cut, the file is all there is. (3) WAL is not
 * needed for speed: a commit takes 0.8 ms at `synchronous=FULL`, measured with 0.2 ms per fsync, and regions renew every 250
 * ms. TRUNCATE is preferred to PERSIST, because an old journal that stays on disk could be misread.
 */
import { type BigIntStats, statSync } from "node:fs";
import { DatabaseSync, type StatementSync } from "node:sqlite";
import type { Revision } from "../../core/model/id.ts";
import type { CasOutcome, StoreChange, StoredRecord } from "../../ports/store.ts";
import { emptied, FileFailure, isBusy, moved, toFailure } from "./failure.ts";

/** "HFST". It distinguishes a control store from the databases of other programs. */
const APPLICATION_ID = 0x48465354;
const SCHEMA = 1;

/** The most bytes of values in the log: 10,000 revisions of 256 KiB would be 2.5 GB. */
const LOG_BYTES_MAX = 64 * 1024 * 1024;
/** The most changes in one answer, so that a watch that is far behind causes no huge message. */
const CHANGES_MAX = 500;
const CHANGES_BYTES_MAX = 4 * 1024 * 1024;

/**
 * How long a commit waits for readers. They hold their locks for microseconds, so waiting is better than starting over. A
 * longer lock means that a reader is stopped or frozen.
 */
const COMMIT_TIMEOUT_MS = 20;

const SCHEMA_SQL = `
  CREATE TABLE store (
    topology TEXT NOT NULL, revision INTEGER NOT NULL, log_bytes INTEGER NOT NULL) STRICT;
  CREATE TABLE record (key TEXT PRIMARY KEY, value TEXT NOT NULL, revision INTEGER NOT NULL) STRICT;
  CREATE TABLE change (
    revision INTEGER PRIMARY KEY, key TEXT NOT NULL, value TEXT, bytes INTEGER NOT NULL) STRICT;
  PRAGMA application_id = ${APPLICATION_ID};
  PRAGMA user_version = ${SCHEMA};`;

export interface FileOptions {
  readonly path: string;
  readonly topology: string;
  /** How many revisions the log keeps. */
  readonly keepRevisions: number;
  readonly mayCreate: boolean;
}

export type ChangesSince =
  | {
      readonly kind: "changes";
      readonly changes: readonly StoreChange[];
      readonly revision: Revision;
      /** There are further changes after `revision`. */
      readonly more: boolean;
    }
  | { readonly kind: "snapshot"; readonly records: readonly StoredRecord[]; readonly revision: Revision };

export class ControlFile implements Disposable {
  readonly #options: FileOptions;
  readonly #database: DatabaseSync;
  /** Device and inode of the file. */
  readonly identity: string;
  readonly #statements = new Map<string, StatementSync>();

  constructor(options: FileOptions) {
    this.#options = options;
    const before = identityOf(options.path);
    if (before === null && !options.mayCreate) throw moved();
    this.#database = new DatabaseSync(options.path);
    try {
      this.#prepare();
      const identity = identityOf(options.path);
      if (identity === null || (before !== null && identity !== before)) throw moved();
      this.identity = identity;
    } catch (error) {
      this.#database.close();
      throw error;
    }
  }

  /** Throws if the path no longer leads to the open file. Further writes would be lost. */
  checkPlace(): void {
    if (identityOf(this.#options.path) !== this.identity) throw moved();
  }

  /** Changes when another connection has written. Costs 3 microseconds. */
  dataVersion(): number {
    return Number(this.#get("PRAGMA data_version")?.data_version);
  }

  get(key: string): StoredRecord | null {
    const row = this.#get("SELECT key, value, revision FROM record WHERE key = ?", key);
    return row === undefined ? null : toRecord(row);
  }

  list(prefix: string): { readonly records: readonly StoredRecord[]; readonly revision: Revision } {
    return this.#inTransaction("BEGIN", () => ({
      records: this.#records(prefix),
      revision: this.#revision(),
    }));
  }

  /** Only inside `together`. The outcome is certain once that has returned. */
  compareAndSwap(key: string, expect: Revision, value: string | null, orValue?: string): CasOutcome {
    const current = this.get(key);
    const matches =
      (current?.revision ?? 0) === expect || (orValue !== undefined && current?.value === orValue);
    if (!matches) return { kind: "conflict", current };
    if (current === null && value === null) return { kind: "succeeded", revision: this.#revision() };
    return { kind: "succeeded", revision: this.#write(key, value) };
  }

  /** Commits all writes of `work` at once, or none. An error that `isBusy` recognises means that nothing was written. */
  together<T>(work: () => T): T {
    return this.#inTransaction("BEGIN IMMEDIATE", work);
  }

  /** The changes of keys under `prefix` after `from`, or a snapshot if the log does not reach back that far. */
  changesSince(prefix: string, from: Revision): ChangesSince {
    return this.#inTransaction("BEGIN", (): ChangesSince => {
      const revision = this.#revision();
      if (from === 0 || revision < from || from < this.#floor(revision))
        return { kind: "snapshot", records: this.#records(prefix), revision };
      const changes: StoreChange[] = [];
      let bytes = 0;
      let upTo = revision;
      const [low, high] = bounds(prefix);
      const rows = this.#prepared(
        `SELECT revision, key, value, bytes FROM change
         WHERE revision > ? AND key >= ? AND (? IS NULL OR key < ?) ORDER BY revision`,
      ).iterate(from, low, high, high);
      for (const row of rows) {
        changes.push(toChange(row));
        bytes += Number(row.bytes);
        if (changes.length < CHANGES_MAX && bytes < CHANGES_BYTES_MAX) continue;
        upTo = Number(row.revision);
        break;
      }
      return { kind: "changes", changes, revision: upTo, more: upTo < revision };
    });
  }

  [Symbol.dispose](): void {
    this.#database.close();
  }

  /** Creates the tables in an empty file, and refuses a file of another program. */
  #prepare(): void {
    this.#database.exec("PRAGMA trusted_schema = OFF; PRAGMA temp_store = MEMORY; PRAGMA synchronous = FULL");
    // Setting the journal mode writes to the file, so another program's file is refused first.
    const owner = this.#pragma("application_id");
    if (owner !== APPLICATION_ID && (owner !== 0 || !this.#isEmpty()))
      throw new FileFailure(
        "HOLDFAST_STORE_OTHER_SCHEMA",
        false,
        "the file is a database of another program",
        "choose another path for the control store",
      );
    const mode = this.#get("PRAGMA journal_mode = TRUNCATE")?.journal_mode;
    if (mode !== "truncate")
      throw new FileFailure(
        "HOLDFAST_STORE_OTHER_SCHEMA",
        false,
        `the file's journal mode is "${mode}" and cannot be set to "truncate"`,
        "stop the program that holds it open in that mode",
      );
    if (this.#pragma("application_id") === 0 && this.#isEmpty()) {
      if (!this.#options.mayCreate) throw emptied();
      this.#create();
    }
    const schema = this.#pragma("user_version");
    if (schema !== SCHEMA)
      throw new FileFailure(
        "HOLDFAST_STORE_OTHER_SCHEMA",
        false,
        `the file has schema ${schema}, but this version supports only schema ${SCHEMA}`,
        "run the version of Holdfast that wrote it, or choose another path",
      );
    const topology = this.#get("SELECT topology FROM store")?.topology;
    if (topology !== this.#options.topology)
      throw new FileFailure(
        "HOLDFAST_STORE_OTHER_TOPOLOGY",
        false,
        `the file belongs to topology "${topology}", not to "${this.#options.topology}"`,
        "choose another path, or use the topology that it belongs to",
      );
    this.#proveWritable();
  }

  /** Checks at the start that the file is writable, instead of at the first renewal. Leaves the file unchanged. */
  #proveWritable(): void {
    this.#database.exec("BEGIN IMMEDIATE");
    try {
      this.#database.exec("UPDATE store SET topology = topology");
    } catch (error) {
      // A store on a full disk can still be read, and space may be freed.
      if (toFailure(error).code !== "HOLDFAST_STORE_FULL") throw error;
    } finally {
      if (this.#database.isTransaction) this.#database.exec("ROLLBACK");
    }
  }

  #create(): void {
    this.#inTransaction("BEGIN EXCLUSIVE", () => {
      // Another process may have created the tables first.
      if (!this.#isEmpty()) return;
      this.#database.exec(SCHEMA_SQL);
      this.#prepared("INSERT INTO store (topology, revision, log_bytes) VALUES (?, 0, 0)").run(
        this.#options.topology,
      );
    });
  }

  #isEmpty(): boolean {
    return this.#get("SELECT count(*) AS count FROM sqlite_schema")?.count === 0;
  }

  /** SQLITE-1. */
  #write(key: string, value: string | null): Revision {
    const bytes = Buffer.byteLength(key) + (value === null ? 0 : Buffer.byteLength(value));
    const { revision, log_bytes } = this.#get(
      "UPDATE store SET revision = revision + 1, log_bytes = log_bytes + ? RETURNING revision, log_bytes",
      bytes,
    ) as { revision: number; log_bytes: number };
    if (value === null) this.#prepared("DELETE FROM record WHERE key = ?").run(key);
    else
      this.#prepared(
        `INSERT INTO record (key, value, revision) VALUES (?, ?, ?)
         ON CONFLICT (key) DO UPDATE SET value = excluded.value, revision = excluded.revision`,
      ).run(key, value, revision);
    this.#prepared("INSERT INTO change (revision, key, value, bytes) VALUES (?, ?, ?, ?)").run(
      revision,
      key,
      value,
      bytes,
    );
    this.#prune(revision, log_bytes);
    return revision;
  }

  /** Normally, each new row removes one old row. */
  #prune(revision: Revision, logBytes: number): void {
    let left = logBytes;
    for (;;) {
      const oldest = this.#get("SELECT revision, bytes FROM change ORDER BY revision LIMIT 1");
      if (oldest === undefined || oldest.revision === revision) break;
      const isRecent = revision - Number(oldest.revision) < this.#options.keepRevisions;
      if (isRecent && left <= LOG_BYTES_MAX) break;
      this.#prepared("DELETE FROM change WHERE revision = ?").run(oldest.revision as number);
      left -= Number(oldest.bytes);
    }
    if (left !== logBytes) this.#prepared("UPDATE store SET log_bytes = ?").run(left);
  }

  #revision(): Revision {
    return Number(this.#get("SELECT revision FROM store")?.revision);
  }

  /** The revision from which a watch can continue. */
  #floor(revision: Revision): Revision {
    const oldest = this.#get("SELECT min(revision) AS oldest FROM change")?.oldest;
    return typeof oldest === "number" ? oldest - 1 : revision;
  }

  #records(prefix: string): readonly StoredRecord[] {
    const [low, high] = bounds(prefix);
    return this.#prepared(
      "SELECT key, value, revision FROM record WHERE key >= ? AND (? IS NULL OR key < ?) ORDER BY key",
    )
      .all(low, high, high)
      .map(toRecord);
  }

  #inTransaction<T>(begin: "BEGIN" | "BEGIN IMMEDIATE" | "BEGIN EXCLUSIVE", work: () => T): T {
    this.#database.exec(begin);
    try {
      const result = work();
      this.#commit();
      return result;
    } catch (error) {
      // After some errors (full disk, failed disk), SQLite has already rolled back.
      if (this.#database.isTransaction) this.#database.exec("ROLLBACK");
      throw error;
    }
  }

  #commit(): void {
    const deadline = performance.now() + COMMIT_TIMEOUT_MS;
    for (;;) {
      try {
        this.#database.exec("COMMIT");
        return;
      } catch (error) {
        if (!isBusy(error) || deadline < performance.now()) throw error;
        // The pending lock is kept meanwhile, so that no new reader starts.
        Atomics.wait(sleepWord, 0, 0, 0.2);
      }
    }
  }

  #pragma(name: "application_id" | "user_version"): number {
    return Number(this.#get(`PRAGMA ${name}`)?.[name]);
  }

  #get(sql: string, ...parameters: (string | number | null)[]): Record<string, unknown> | undefined {
    return this.#prepared(sql).get(...parameters);
  }

  #prepared(sql: string): StatementSync {
    const known = this.#statements.get(sql);
    if (known !== undefined) return known;
    const statement = this.#database.prepare(sql);
    this.#statements.set(sql, statement);
    return statement;
  }
}

const sleepWord = new Int32Array(new SharedArrayBuffer(4));

/** Returns the device and inode at a path, or null if there is no file. */
function identityOf(path: string): string | null {
  const stats: BigIntStats | undefined = statSync(path, { bigint: true, throwIfNoEntry: false });
  return stats === undefined ? null : `${stats.dev}:${stats.ino}`;
}

/**
 * The range of keys that begin with `prefix`: from `prefix` up to, but not including, the next text that does not. SQLite
 * compares text by its UTF-8 bytes, which is the order of code points. null: no upper bound.
 */
function bounds(prefix: string): readonly [low: string, high: string | null] {
  const points = Array.from(prefix, (character) => character.codePointAt(0) as number);
  while (0 < points.length) {
    const last = points.pop() as number;
    if (last === 0x10ffff) continue;
    // UTF-8 has no characters between U+D7FF and U+E000, the range of surrogates.
    points.push(last === 0xd7ff ? 0xe000 : last + 1);
    return [prefix, String.fromCodePoint(...points)];
  }
  return [prefix, null];
}

function toRecord(row: Record<string, unknown>): StoredRecord {
  return { key: row.key as string, value: row.value as string, revision: row.revision as number };
}

function toChange(row: Record<string, unknown>): StoreChange {
  if (row.value === null)
    return { kind: "deleted", key: row.key as string, revision: row.revision as number };
  return { kind: "put", record: toRecord(row) };
}
