/**
 * Requests under an `Idempotency-Key`: done once, answered alike however often they are repeated, here or after a failover.
 *
 * - One key, one request: another one under the same key is refused (422) and never done.
 * - KEY-2. Repeats at one process share one try: however many come at once, one session is taken.
 * - KEY-3. Nobody works for those who have gone: after an outage most of a queue is from clients that gave up and ask again, and
 *   who works for them first never catches up.
 * - KEY-4. Nobody holds a session while waiting for another's work; after `waitMs` the request gets a 409.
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

/** A request, as far as keys are concerned. */
export interface Call {
  readonly method: string;
  /** With its query. */
  readonly path: string;
  /** The field `Idempotency-Key` as it came. */
  readonly key: string | null | undefined;
  /** Bytes, or what a parser made of them, and of files that came with it: what makes this request another one. */
  readonly body: unknown;
  /** The field `Content-Type`: bytes that are a form or JSON are compared by what they say. */
  readonly contentType?: string | null | undefined;
  /** Whose key it is, such as the account: two accounts may use the same key, and neither sees the other's answer. */
  readonly scope: string;
  /** false: without a key the work is done, in a transaction, and not remembered. Default: 400. */
  readonly required?: boolean;
  /** Whether somebody still waits for the answer: asked when there is a session. Default: always. */
  readonly isWanted?: () => boolean;
}

/** Everything that must be done once, with the session of the transaction. May not end the transaction. */
export type Work<Session> = (session: Session) => Answer | Promise<Answer>;

/** One try of the work, under a key or (null) without. */
export type Try<Session> = (
  remembered: Remembered | null,
  isWanted: () => boolean,
  work: Work<Session>,
) => Promise<Ended>;

interface Waiting {
  readonly waitMs: number;
  readonly workWithinMs: number;
}

/** Between looks at a key that another process works under. */
const lookMs = { first: 20, last: 100 };

const always = () => true;

interface UnderWay {
  readonly essence: string;
  /** Of the first request and of those that wait for its answer. */
  readonly wanted: (() => boolean)[];
  readonly ended: Promise<Ended>;
}

/** Rejects only with what the work rejects with; then nothing is done and nothing remembered. */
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
      // KEY-2. Of another request we learn only that it ended: whether its key is taken, the table tells.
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

  /** KEY-4. Looks again and again, and gives the session back in between. */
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
        // Not the client's business to come back: the edge holds it until the writer, or the next one, is well.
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

/** Without types, a number is a scope too, and the account of nobody is none: all who are not signed in would share their keys. */
function scopeIn({ scope }: Call): string {
  const given: unknown = scope;
  if (typeof given === "string" || typeof given === "number" || typeof given === "bigint")
    return String(given);
  throw new TypeError(
    `scopeOf returned ${String(given)}: it must return a string that identifies the key's owner`,
  );
}

/** null: it has not ended in time. The value is a promise, kept or broken. */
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
