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
import { type Answer, again, type Reply } from "./answer.ts";
import { essenceOf } from "./content.ts";
import { readKey } from "./idempotency-key.ts";
import { fingerprintOf, idOf, type Remembered } from "./memory.ts";
import {
  inFlight,
  malformedKey,
  missingKey,
  reusedKey,
  transactionConflict,
  workTooLong,
  writerChanging,
} from "./problem.ts";
import type { Ended } from "./transaction.ts";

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
export type Try<Session> = (
  remembered: Remembered | null,
  isWanted: () => boolean,
  work: Work<Session>,
) => Promise<Ended>;

interface Waiting {
  readonly waitMs: number;
  readonly workWithinMs: number;
}

/** The polling interval for a key that another process has locked. */
const lookMs = { first: 20, last: 100 };

const always = () => true;

interface UnderWay {
  readonly essence: string;
  /** The `isWanted` checks of the first request and of its waiting retries. */
  readonly wanted: (() => boolean)[];
  readonly ended: Promise<Ended>;
}

/** Rejects only with the handler's error. Nothing is then committed or stored. */
export type Perform<Session> = (call: Call, work: Work<Session>) => Promise<Reply>;

export function performer<Session>(
  runOnce: Try<Session>,
  { waitMs, workWithinMs }: Waiting,
): Perform<Session> {
  const underWay = new Map<string, UnderWay>();

  async function perform(call: Call, work: Work<Session>): Promise<Reply> {
    const read = readKey(call.key);
    switch (read.kind) {
      case "malformed":
        return malformedKey(read.because);
      case "missing":
        if (call.required ?? true) return missingKey;
        return tell(await runOnce(null, call.isWanted ?? always, work));
      case "key":
        return await underKey(call, read.key, work);
      default:
        return read satisfies never;
    }
  }

  async function underKey(call: Call, key: string, work: Work<Session>): Promise<Reply> {
    const { method, path, body, isWanted = always } = call;
    const scope = scopeIn(call);
    const fingerprint = fingerprintOf(method, path, body);
    const alike = essenceOf(body, call.contentType);
    const essence = alike === null ? fingerprint : fingerprintOf(method, path, alike);
    const remembered: Remembered = { id: idOf(scope, key), scope, key, fingerprint, essence };
    const deadline = performance.now() + waitMs;
    for (;;) {
      const first = underWay.get(remembered.id);
      if (first === undefined) return await begin(remembered, deadline, isWanted, work);
      if (first.essence === essence) first.wanted.push(isWanted);
      const leftMs = Math.max(0, deadline - performance.now());
      const settled = await settledWithin(first.ended, leftMs);
      if (settled === null) return inFlight;
      // KEY-2. A different request has finished. Only the table shows whether it consumed the key.
      if (first.essence !== essence) continue;
      const ended = await settled.value;
      return ended.kind === "answered" && ended.kept ? again(ended.reply) : tell(ended);
    }
  }

  async function begin(
    remembered: Remembered,
    deadline: number,
    isWanted: () => boolean,
    work: Work<Session>,
  ): Promise<Reply> {
    const wanted = [isWanted];
    const ended = once(remembered, deadline, () => wanted.some((is) => is()), work);
    underWay.set(remembered.id, { essence: remembered.essence, wanted, ended });
    try {
      return tell(await ended);
    } finally {
      underWay.delete(remembered.id);
    }
  }

  /** KEY-4. Polls the key, and releases the connection between attempts. */
  async function once(
    remembered: Remembered,
    deadline: number,
    isWanted: () => boolean,
    work: Work<Session>,
  ): Promise<Ended> {
    for (let pauseMs = lookMs.first; ; pauseMs = Math.min(2 * pauseMs, lookMs.last)) {
      const ended = await runOnce(remembered, isWanted, work);
      if (ended.kind !== "in-flight" || deadline <= performance.now() + pauseMs) return ended;
      await sleep(pauseMs);
    }
  }

  function tell(ended: Ended): Reply {
    switch (ended.kind) {
      case "answered":
        return ended.reply;
      case "reused":
        return reusedKey;
      case "in-flight":
        // The client need not retry: the edge holds the request until a primary can commit again.
        return ended.committing ? writerChanging("unknown", "the commit waits for its standbys") : inFlight;
      case "unavailable":
        return writerChanging(ended.applied, ended.because);
      case "conflict":
        return transactionConflict(ended.because);
      case "too-long":
        return workTooLong(workWithinMs);
      default:
        return ended satisfies never;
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
