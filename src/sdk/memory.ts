/**
 * SQL for the idempotency table, which is in the service's database and is written in the handler's
 * transaction.
 */
import { createHash } from "node:crypto";
import type { Reply } from "./answer.ts";
import { hashContent } from "./content.ts";

/** A key and the identity of its request. Hashes are hexadecimal. */
export interface KeyRecord {
  readonly id: string;
  readonly key: string;
  readonly scope: string;
  readonly fingerprint: string;
  /** The canonical fingerprint, which equivalent requests share even if their bytes differ (CONTENT-2). */
  readonly essence: string;
}

/**
 * The canonical fingerprint is stored as a response header. Version 0.2.0 does not know it, and passes it on.
 */
const essenceField = "idempotency-essence";

/** A name, or schema and name, that needs no quotation marks. */
const tableName = /^[a-z_][a-z0-9_]{0,50}(?:\.[a-z_][a-z0-9_]{0,50})?$/;

export function checkTable(table: string): string {
  if (tableName.test(table)) return table;
  throw new RangeError(
    `"${table}" is not a plain table name, such as idempotency_keys or shop.idempotency_keys`,
  );
}

/**
 * Returns idempotent SQL that creates the table. Run it as the owner of the service's tables, before the
 * service starts.
 */
export function idempotencyMigration(table = "idempotency_keys"): string {
  const index = `${checkTable(table).split(".").at(-1)}_expires_at`;
  return `CREATE TABLE IF NOT EXISTS ${table} (
  id bytea PRIMARY KEY,
  scope text NOT NULL,
  key text NOT NULL,
  fingerprint bytea NOT NULL,
  status smallint NOT NULL,
  headers text NOT NULL,
  body bytea NOT NULL,
  created_at timestamptz NOT NULL DEFAULT now(),
  expires_at timestamptz NOT NULL
);
CREATE INDEX IF NOT EXISTS ${index} ON ${table} (expires_at);
`;
}

/** Hashes a key with its scope. The length prefix keeps different pairs distinct. */
export function idOf(scope: string, key: string): string {
  return createHash("sha256").update(`${scope.length}:${scope}${key}`).digest("hex");
}

/** The advisory lock's key: the first 64 bits of the id, as PostgreSQL's signed bigint. */
export function lockOf(id: string): bigint {
  return BigInt.asIntN(64, BigInt(`0x${id.slice(0, 16)}`));
}

/** Hashes a request's method, path and exact body. */
export function fingerprintOf(method: string, path: string, body: unknown): string {
  const hash = createHash("sha256").update(`${method} ${path}\n`);
  hashContent(hash, body);
  return hash.digest("hex");
}

/**
 * Begins the transaction and checks the key in one round trip. It takes the lock first, and then reads the
 * row with a new snapshot, which requires READ COMMITTED. The interpolated values are decimal or hexadecimal.
 *
 * PostgreSQL closes the session after `idleMaxMs`, so that a frozen service cannot keep the key locked.
 */
export function beginSql(table: string, id: string | null, idleMaxMs: number): string {
  const begin = `BEGIN ISOLATION LEVEL READ COMMITTED;
SELECT set_config('idle_in_transaction_session_timeout', '${idleMaxMs}', true),
       set_config('holdfast.idempotency', '${id ?? ""}', true), pg_is_in_recovery() AS standby`;
  if (id === null) return begin;
  return `${begin};
SELECT pg_try_advisory_xact_lock(${lockOf(id)}) AS mine;
SELECT encode(fingerprint, 'hex') AS fingerprint, status, headers, encode(body, 'base64') AS body
  FROM ${table} WHERE id = '\\x${id}' AND now() < expires_at`;
}

/**
 * Returns no row if the handler finished the transaction, because that resets the transaction-local setting.
 */
export function storeSql(table: string): string {
  return `INSERT INTO ${table} AS kept (id, scope, key, fingerprint, status, headers, body, expires_at)
SELECT decode($1, 'hex'), $2, $3, decode($4, 'hex'), $5::int, $6, decode($7, 'base64'),
       now() + $8::float8 * interval '1 millisecond'
 WHERE current_setting('holdfast.idempotency', true) = $1
ON CONFLICT (id) DO UPDATE SET fingerprint = excluded.fingerprint, status = excluded.status,
       headers = excluded.headers, body = excluded.body, created_at = now(), expires_at = excluded.expires_at
 WHERE kept.expires_at <= now()
RETURNING 1`;
}

export function storeValues(keyRecord: KeyRecord, reply: Reply, keepMs: number): unknown[] {
  const { id, scope, key, fingerprint, essence } = keyRecord;
  const extraHeaders = essence === fingerprint ? [] : [[essenceField, essence]];
  const headers = JSON.stringify([...reply.headers, ...extraHeaders]);
  return [id, scope, key, fingerprint, reply.status, headers, reply.body.toString("base64"), keepMs];
}

/**
 * Confirms a stored response with a commit, because only a commit waits for standbys. A plain SELECT could
 * return a row that was never replicated. A WAL message needs no row, so retries do not block each other.
 */
export const confirmSql = "SELECT pg_logical_emit_message(true, 'holdfast.idempotency', ''); COMMIT";

/** Checks whether the key's holder has finished and is waiting for standbys. Runs before a 409 is sent. */
export function isCommittingSql(id: string): string {
  const lock = BigInt.asUintN(64, lockOf(id));
  return `SELECT 1 FROM pg_locks JOIN pg_stat_activity USING (pid)
 WHERE locktype = 'advisory' AND objsubid = 1 AND granted AND wait_event = 'SyncRep'
   AND classid::bigint = ${lock >> 32n} AND objid::bigint = ${lock & 0xffffffffn}`;
}

export function sweepSql(table: string, rowsMax: number): string {
  return `WITH swept AS (
  DELETE FROM ${table} WHERE id IN (
    SELECT id FROM ${table} WHERE expires_at <= now() ORDER BY expires_at LIMIT ${rowsMax} FOR UPDATE SKIP LOCKED)
  RETURNING 1) SELECT count(*)::int AS rows FROM swept`;
}

// biome-ignore lint/suspicious/noExplicitAny: a row of ours, as `beginSql` asks for it.
export function parseStoredResponse(row: any): { readonly essence: string; readonly reply: Reply } {
  const headers: Reply["headers"] = JSON.parse(row.headers);
  const [, essence = row.fingerprint as string] = headers.find(([name]) => name === essenceField) ?? [];
  return {
    essence,
    reply: {
      status: Number(row.status),
      headers: headers.filter(([name]) => name !== essenceField),
      body: Buffer.from(row.body, "base64"),
    },
  };
}
