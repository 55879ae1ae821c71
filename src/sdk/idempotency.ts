/** Requests under an `Idempotency-Key`, remembered in the service's own PostgreSQL, and forgotten after their time. */
import type { Reply } from "./answer.ts";
import { apart } from "./join-work.ts";
import { type Call, performer, type Work } from "./keys.ts";
import { checkTable, sweepText } from "./memory.ts";
import { giveBack, type SqlResult, type SqlSession, take, within } from "./session.ts";
import { type Limits, runOnce } from "./transaction.ts";

export interface IdempotencyOptions<Session extends SqlSession> {
  /** A session of the service's own pool: `() => pool.connect()`. Leads to the writer, wherever it is. */
  readonly connect: () => Promise<Session>;
  /** As in `idempotencyMigration(table)`. Default: `idempotency_keys`. */
  readonly table?: string;
  /**
   * How long an answer is remembered, 1 minute to 31 days. Default: 24 hours. Shorter than clients go on repeating: what
   * they repeat is done again; longer: the table is larger, by requests a second times seconds.
   */
  readonly keepMs?: number;
  /** How long a repeat waits for the first request, 0 to 60 s. Default: 3 s. Shorter: more 409; longer: more that wait. */
  readonly waitMs?: number;
  /** For the work. Default: 10 s. What takes longer is given up and rolled back. */
  readonly workWithinMs?: number;
  /** For a session, and for each statement of ours. Default: 2 s. */
  readonly statementWithinMs?: number;
  /** For the COMMIT. Default: 2 s. Longer than standbys take; one that takes longer is unknown, never cancelled. */
  readonly commitWithinMs?: number;
  /** Of one remembered answer. Default: 1 MiB. */
  readonly answerMaxBytes?: number;
  /** Of one request's body, where we read it. Default: 1 MiB, as much as an edge can send again. */
  readonly requestMaxBytes?: number;
  /** Hears what nobody else does: that forgetting old keys failed. */
  readonly onTrouble?: (error: unknown) => void;
}

export interface Idempotency<Session extends SqlSession> {
  readonly requestMaxBytes: number;
  /** Rejects only with what the work rejects with; then nothing is done and nothing remembered. */
  perform(call: Call, work: Work<Session>): Promise<Reply>;
  /** Forgets keys that are past their time, and says how many. Done by itself once a minute while keys come. */
  sweep(): Promise<number>;
}

const minuteMs = 60_000;
/** 100 times 1,000 rows a minute: more than 1,600 keys a second would come faster than they are forgotten. */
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

  const performOnce = performer<Session>(
    (remembered, isWanted, work) => runOnce(connect, limits, remembered, isWanted, work),
    { waitMs, workWithinMs: limits.workWithinMs },
  );

  async function perform(call: Call, work: Work<Session>): Promise<Reply> {
    try {
      return await performOnce(call, work);
    } finally {
      // Without keys there may be no table.
      if (call.key) sweepNowAndThen();
    }
  }

  function sweepNowAndThen(): void {
    const now = performance.now();
    if (now - sweptAt < minuteMs) return;
    sweptAt = now;
    sweep().catch((error: unknown) => options.onTrouble?.(error));
  }

  async function sweep(): Promise<number> {
    const session = await apart(connect);
    take(session);
    let isSound = false;
    try {
      let swept = 0;
      for (let round = 0; round < sweepRoundsMax; round++) {
        const text = sweepText(limits.table, sweepRowsMax);
        const result = await within(session.query(text), limits.statementWithinMs, "deleting expired keys");
        const rows = Number((result as SqlResult).rows[0]?.rows);
        swept += rows;
        if (rows < sweepRowsMax) break;
      }
      isSound = true;
      return swept;
    } finally {
      giveBack(session, isSound);
    }
  }

  return { requestMaxBytes, perform, sweep };
}

function inRange(name: string, value: number, least: number, most: number): number {
  if (least <= value && value <= most) return value;
  throw new RangeError(`${name}: ${value} is not between ${least} and ${most}`);
}
