/** Stores responses by `Idempotency-Key` in the service's own PostgreSQL, and deletes expired keys. */
import type { Reply } from "./answer.ts";
import { outsideTransaction } from "./join-work.ts";
import { type Call, createPerformer, type Work } from "./keys.ts";
import { checkTable, sweepSql } from "./memory.ts";
import { claimSession, releaseSession, type SqlResult, type SqlSession, within } from "./session.ts";
import { type Limits, runOnce } from "./transaction.ts";

export interface IdempotencyOptions<Session extends SqlSession> {
  /** Acquires a connection to the primary from the service's pool: `() => pool.connect()`. */
  readonly connect: () => Promise<Session>;
  /** As in `idempotencyMigration(table)`. Default: `idempotency_keys`. */
  readonly table?: string;
  /**
   * How long a response is stored, from 1 minute to 31 days. Default: 24 hours. A retry after that runs the
   * handler again. The table grows with the request rate times this duration.
   */
  readonly keepMs?: number;
  /** How long a retry waits for the original request before it gets a 409, from 0 to 60 s. Default: 3 s. */
  readonly waitMs?: number;
  /** The handler's timeout, after which its transaction is rolled back. Default: 10 s. */
  readonly workWithinMs?: number;
  /** The timeout for acquiring a connection, and for each of the SDK's statements. Default: 2 s. */
  readonly statementWithinMs?: number;
  /**
   * The COMMIT timeout, which must exceed the standbys' latency. Default: 2 s. A slower commit is reported as
   * unknown, and never cancelled.
   */
  readonly commitWithinMs?: number;
  /** The maximum size of a stored response. Default: 1 MiB. */
  readonly answerMaxBytes?: number;
  /**
   * The maximum size of a request body that the SDK reads. Default: 1 MiB, the most that an edge can replay.
   */
  readonly requestMaxBytes?: number;
  /** Called when the background deletion of expired keys fails. */
  readonly onTrouble?: (error: unknown) => void;
}

export interface Idempotency<Session extends SqlSession> {
  readonly requestMaxBytes: number;
  /** Rejects only with the handler's error. Nothing is then committed or stored. */
  perform(call: Call, work: Work<Session>): Promise<Reply>;
  /**
   * Deletes expired keys and returns their number. Runs automatically once a minute while keyed requests
   * arrive.
   */
  sweep(): Promise<number>;
}

const minuteMs = 60_000;
/** Deletes up to 100,000 rows a minute, which keeps up with about 1,600 keys a second. */
const sweepRowsMax = 1_000;
const sweepRoundsMax = 100;
export function createIdempotency<Session extends SqlSession>(
  options: IdempotencyOptions<Session>,
): Idempotency<Session> {
  const limits: Limits = {
    table: checkTable(options.table ?? "idempotency_keys"),
    keepMs: inRange("keepMs", options.keepMs ?? 24 * 60 * minuteMs, minuteMs, 31 * 24 * 60 * minuteMs),
    statementWithinMs: inRange("statementWithinMs", options.statementWithinMs ?? 2_000, 1, minuteMs),
    commitWithinMs: inRange("commitWithinMs", options.commitWithinMs ?? 2_000, 1, minuteMs),
    workWithinMs: inRange("workWithinMs", options.workWithinMs ?? 10_000, 1, 10 * minuteMs),
    answerMaxBytes: inRange("answerMaxBytes", options.answerMaxBytes ?? 2 ** 20, 0, 2 ** 26),
  };
  const waitMs = inRange("waitMs", options.waitMs ?? 3_000, 0, minuteMs);
  const requestMaxBytes = inRange("requestMaxBytes", options.requestMaxBytes ?? 2 ** 20, 0, 2 ** 26);
  const { connect } = options;
  let sweptAt = performance.now();

  const performOnce = createPerformer<Session>(
    (keyRecord, isWanted, work) => runOnce(connect, limits, keyRecord, isWanted, work),
    { waitMs, workWithinMs: limits.workWithinMs },
  );

  async function perform(call: Call, work: Work<Session>): Promise<Reply> {
    try {
      return await performOnce(call, work);
    } finally {
      // Without keys there may be no table.
      if (call.key) sweepIfDue();
    }
  }

  function sweepIfDue(): void {
    const now = performance.now();
    if (now - sweptAt < minuteMs) return;
    sweptAt = now;
    sweep().catch((error: unknown) => options.onTrouble?.(error));
  }

  async function sweep(): Promise<number> {
    const session = await outsideTransaction(connect);
    claimSession(session);
    let isReusable = false;
    try {
      let swept = 0;
      for (let round = 0; round < sweepRoundsMax; round++) {
        const text = sweepSql(limits.table, sweepRowsMax);
        const result = await within(session.query(text), limits.statementWithinMs, "deleting expired keys");
        const rows = Number((result as SqlResult).rows[0]?.rows);
        swept += rows;
        if (rows < sweepRowsMax) break;
      }
      isReusable = true;
      return swept;
    } finally {
      releaseSession(session, isReusable);
    }
  }

  return { requestMaxBytes, perform, sweep };
}

function inRange(name: string, value: number, min: number, max: number): number {
  if (min <= value && value <= max) return value;
  throw new RangeError(`${name}: ${value} is not between ${min} and ${max}`);
}
