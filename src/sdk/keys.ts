/**
 * Runs a request once per `Idempotency-Key`, and gives every retry the same response, even after a failover.
 *
 * - A different request with the same key is refused (422), and never runs.
 * - KEY-2. Concurrent retries in one process share one attempt, and therefore one connection.
 * - KEY-3. Requests whose clients have disconnected are skipped. After an outage they make up most of the
 *   queue, and a service that ran them first would never catch up.
 * - KEY-4. A request holds no connection while it waits for another one. After `waitMs` it gets a 409.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { type Answer, markReplayed, type Reply } from "./answer.ts";
import { canonicalBodyOf } from "./content.ts";
import { readKey } from "./idempotency-key.ts";
import { fingerprintOf, idOf, type KeyRecord } from "./memory.ts";
import {
  inFlight,
  malformedKey,
  missingKey,
  reusedKey,
  transactionConflict,
  workTooLong,
  writerChanging,
} from "./problem.ts";
import type { AttemptOutcome } from "./transaction.ts";

/** The parts of a request that matter for idempotency. */
export interface Call {
  readonly method: string;
  /** The path, including the query string. */
  readonly path: string;
  /** The raw `Idempotency-Key` header. */
  readonly key: string | null | undefined;
  /** The raw or parsed body, including uploaded files. It distinguishes requests with the same key. */
  readonly body: unknown;
  /** The `Content-Type` header. Raw forms and JSON are compared in their canonical form. */
  readonly contentType?: string | null | undefined;
  /**
   * The key's owner, such as an account. Two owners may use the same key without seeing each other's
   * responses.
   */
  readonly scope: string;
  /** By default a request without a key gets a 400. If false, it runs in a transaction and is not stored. */
  readonly required?: boolean;
  /** Whether the client is still waiting. Checked once a connection is acquired. Defaults to true. */
  readonly isWanted?: () => boolean;
}

/**
 * The handler that must run once. It receives the transaction's session, and must not commit or roll back.
 */
export type Work<Session> = (session: Session) => Answer | Promise<Answer>;

/** One attempt to run the handler. `keyRecord` is null for a request without a key. */
export type Attempt<Session> = (
  keyRecord: KeyRecord | null,
  isWanted: () => boolean,
  work: Work<Session>,
) => Promise<AttemptOutcome>;

interface Timeouts {
  readonly waitMs: number;
  readonly workWithinMs: number;
}

/** The polling interval for a key that another process has locked. */
const pollMs = { first: 20, last: 100 };

const always = () => true;

interface PendingRequest {
  readonly essence: string;
  /** The `isWanted` checks of the first request and of its waiting retries. */
  readonly waiters: (() => boolean)[];
  readonly outcome: Promise<AttemptOutcome>;
}

/** Rejects only with the handler's error. Nothing is then committed or stored. */
export type Perform<Session> = (call: Call, work: Work<Session>) => Promise<Reply>;

export function createPerformer<Session>(
  runOnce: Attempt<Session>,
  { waitMs, workWithinMs }: Timeouts,
): Perform<Session> {
  const pending = new Map<string, PendingRequest>();

  async function perform(call: Call, work: Work<Session>): Promise<Reply> {
    const parsed = readKey(call.key);
    switch (parsed.kind) {
      case "malformed":
        return malformedKey(parsed.because);
      case "missing":
        if (call.required ?? true) return missingKey;
        return toReply(await runOnce(null, call.isWanted ?? always, work));
      case "key":
        return await performWithKey(call, parsed.key, work);
      default:
        return parsed satisfies never;
    }
  }

  async function performWithKey(call: Call, key: string, work: Work<Session>): Promise<Reply> {
    const { method, path, body, isWanted = always } = call;
    const scope = scopeIn(call);
    const fingerprint = fingerprintOf(method, path, body);
    const canonicalBody = canonicalBodyOf(body, call.contentType);
    const essence = canonicalBody === null ? fingerprint : fingerprintOf(method, path, canonicalBody);
    const keyRecord: KeyRecord = { id: idOf(scope, key), scope, key, fingerprint, essence };
    const deadline = performance.now() + waitMs;
    for (;;) {
      const first = pending.get(keyRecord.id);
      if (first === undefined) return await begin(keyRecord, deadline, isWanted, work);
      if (first.essence === essence) first.waiters.push(isWanted);
      const leftMs = Math.max(0, deadline - performance.now());
      const settled = await settledWithin(first.outcome, leftMs);
      if (settled === null) return inFlight;
      // KEY-2. A different request has finished. Only the table shows whether it consumed the key.
      if (first.essence !== essence) continue;
      const outcome = await settled.value;
      return outcome.kind === "answered" && outcome.kept ? markReplayed(outcome.reply) : toReply(outcome);
    }
  }

  async function begin(
    keyRecord: KeyRecord,
    deadline: number,
    isWanted: () => boolean,
    work: Work<Session>,
  ): Promise<Reply> {
    const wanted = [isWanted];
    const outcome = retryWhileLocked(keyRecord, deadline, () => wanted.some((is) => is()), work);
    pending.set(keyRecord.id, { essence: keyRecord.essence, waiters: wanted, outcome });
    try {
      return toReply(await outcome);
    } finally {
      pending.delete(keyRecord.id);
    }
  }

  /** KEY-4. Polls the key, and releases the connection between attempts. */
  async function retryWhileLocked(
    keyRecord: KeyRecord,
    deadline: number,
    isWanted: () => boolean,
    work: Work<Session>,
  ): Promise<AttemptOutcome> {
    for (let pauseMs = pollMs.first; ; pauseMs = Math.min(2 * pauseMs, pollMs.last)) {
      const outcome = await runOnce(keyRecord, isWanted, work);
      if (outcome.kind !== "in-flight" || deadline <= performance.now() + pauseMs) return outcome;
      await sleep(pauseMs);
    }
  }

  function toReply(outcome: AttemptOutcome): Reply {
    switch (outcome.kind) {
      case "answered":
        return outcome.reply;
      case "reused":
        return reusedKey;
      case "in-flight":
        // The client need not retry: the edge holds the request until a primary can commit again.
        return outcome.committing ? writerChanging("unknown", "the commit waits for its standbys") : inFlight;
      case "unavailable":
        return writerChanging(outcome.applied, outcome.because);
      case "conflict":
        return transactionConflict(outcome.because);
      case "too-long":
        return workTooLong(workWithinMs);
      default:
        return outcome satisfies never;
    }
  }

  return perform;
}

/**
 * Accepts numbers from untyped callers. Rejects a missing scope, because all anonymous users would share
 * their keys.
 */
function scopeIn({ scope }: Call): string {
  const given: unknown = scope;
  if (typeof given === "string" || typeof given === "number" || typeof given === "bigint")
    return String(given);
  throw new TypeError(
    `scopeOf returned ${String(given)}: it must return a string that identifies the key's owner`,
  );
}

/** Returns the settled promise, whether fulfilled or rejected, or null on a timeout. */
async function settledWithin<T>(promise: Promise<T>, ms: number): Promise<{ value: Promise<T> } | null> {
  const stop = new AbortController();
  const settled = promise.then(
    () => ({ value: promise }),
    () => ({ value: promise }),
  );
  const late = sleep(ms, null, { signal: stop.signal }).catch(() => null);
  try {
    return await Promise.race([settled, late]);
  } finally {
    stop.abort();
  }
}
