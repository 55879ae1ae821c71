/**
 * Compares the responses that clients got with the content of the database. The result is the figures of a run and every broken
 * promise.
 *
 * A pure function of the clients' records and the final rows. It uses no other evidence.
 *
 * - ORACLE-1. Each acknowledged order is stored once, as it was acknowledged (SAFE-1).
 * - ORACLE-2. Each row was requested, and an order that was requested once is stored at most once, with or without a key.
 * - ORACLE-3. Intervals in which two members acknowledged never overlap (SAFE-2), by the time at which a client had the response.
 *   A late response is no overlap only if the rows prove that its write committed before the promotion.
 * - ORACLE-4. From one acknowledgement to the next the epoch never goes down, and each epoch has one member (SAFE-3).
 * - A run that could not have failed proves nothing; `problems` says why.
 */
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { LoadHistory, RequestRecord } from "../load/record.ts";
import type { StoredOrders, Violation } from "./evidence.ts";
import { type CheckedOrders, checkOrders } from "./orders.ts";
import { type CheckedWriters, checkWriters } from "./writers.ts";

/**
 * A fault or a planned change. `until`: end of the time in which its consequences count, which is the recovery, the next event,
 * or the end of the run.
 */
export interface EventWindow {
  readonly name: string;
  readonly at: InstantMs;
  readonly until: InstantMs;
}

export interface Findings {
  readonly orders: CheckedOrders["orders"];
  readonly lost: CheckedOrders["lost"];
  readonly requests: RequestFigures;
  readonly windows: readonly WindowFigures[];
  readonly writers: CheckedWriters["writers"];
  /** Number of violations of each kind. */
  readonly violated: Readonly<Partial<Record<Violation["kind"], number>>>;
  /** The first violations of each kind, at most 20. */
  readonly violations: readonly Violation[];
  /** Why the run proves nothing. Empty if the run is conclusive. */
  readonly problems: readonly string[];
}

export interface RequestFigures {
  readonly total: number;
  /** Failed requests that were safe to retry (GET, or with an Idempotency-Key). */
  readonly safeFailed: number;
  /** Failed orders without a key, which clients could not retry. */
  readonly unsafeFailed: number;
  /** Requests that succeeded after an edge had held them. */
  readonly held: number;
  /** Longest latency of a successful request, from when it was due. */
  readonly longestWaitMs: SpanMs;
  /** Reason -> number of requests. */
  readonly failures: {
    readonly safe: Readonly<Record<string, number>>;
    readonly unsafe: Readonly<Record<string, number>>;
  };
}

export interface WindowFigures {
  readonly name: string;
  /**
   * The longest gap between two consecutive acknowledgements of orders, by the time at which clients received them, among the
   * gaps that touch the window. So the first gap begins with the last acknowledgement before the event. Without a later
   * acknowledgement the gap lasts until the load stopped sending. What lies beyond the window belongs to the next event.
   */
  readonly writeGapMs: SpanMs;
  /** End of that gap, counted from the event, or null if writes did not resume. */
  readonly resumedAfterMs: SpanMs | null;
  /** Failed requests that were in flight in the window. */
  readonly safeFailed: number;
  readonly unsafeFailed: number;
}

export function judgeRun(
  history: LoadHistory,
  stored: StoredOrders,
  events: readonly EventWindow[],
): Findings {
  const acknowledged = history.requests
    .filter((request) => request.receipt !== null)
    .sort((a, b) => a.doneAt - b.doneAt);
  const orders = checkOrders(history, stored);
  const writers = checkWriters(acknowledged, stored.orders);
  const violations = [...orders.violations, ...writers.violations];
  return {
    orders: orders.orders,
    lost: orders.lost,
    requests: countRequests(history.requests),
    windows: events.map((event) => measureWindow(event, history, acknowledged)),
    writers: writers.writers,
    violated: tally(violations.map(({ kind }) => kind)),
    violations: examplesOf(violations),
    problems: [...history.problems, ...whyItProvesNothing(events, acknowledged)],
  };
}

export function isSafe(request: RequestRecord): boolean {
  return request.kind !== "unsafe-order";
}

function countRequests(requests: readonly RequestRecord[]): RequestFigures {
  const failed = requests.filter(({ failure }) => failure !== "");
  const safe = failed.filter(isSafe);
  const unsafe = failed.filter((request) => !isSafe(request));
  return {
    total: requests.length,
    safeFailed: safe.length,
    unsafeFailed: unsafe.length,
    held: requests.filter(({ heldMs, failure }) => heldMs > 0 && failure === "").length,
    longestWaitMs: requests.reduce(
      (longest, { failure, doneAt, dueAt }) => (failure === "" ? Math.max(longest, doneAt - dueAt) : longest),
      0,
    ),
    failures: {
      safe: tally(safe.map(({ failure }) => failure)),
      unsafe: tally(unsafe.map(({ failure }) => failure)),
    },
  };
}

function measureWindow(
  event: EventWindow,
  history: LoadHistory,
  acknowledged: readonly RequestRecord[],
): WindowFigures {
  let writeGapMs = 0;
  let resumedAt: InstantMs | null = null;
  let before = history.startedAt;
  for (const { doneAt } of acknowledged) {
    const gapMs = Math.min(doneAt, event.until) - before;
    if (doneAt >= event.at && gapMs > writeGapMs) {
      writeGapMs = gapMs;
      resumedAt = doneAt;
    }
    before = doneAt;
  }
  const openMs = Math.min(history.stoppedAt, event.until) - before;
  if (openMs > writeGapMs) {
    writeGapMs = openMs;
    resumedAt = null;
  }
  const failed = history.requests.filter(
    ({ failure, dueAt, doneAt }) => failure !== "" && doneAt >= event.at && dueAt <= event.until,
  );
  return {
    name: event.name,
    writeGapMs,
    resumedAfterMs: resumedAt === null ? null : resumedAt - event.at,
    safeFailed: failed.filter(isSafe).length,
    unsafeFailed: failed.filter((request) => !isSafe(request)).length,
  };
}

function whyItProvesNothing(
  events: readonly EventWindow[],
  acknowledged: readonly RequestRecord[],
): readonly string[] {
  const problems: string[] = [];
  if (acknowledged.length === 0) problems.push("no order was acknowledged");
  for (const { name, at } of events)
    if (!acknowledged.some(({ doneAt }) => doneAt < at))
      problems.push(`no order was acknowledged before "${name}"`);
  return problems;
}

const examplesMax = 20;

function examplesOf(violations: readonly Violation[]): readonly Violation[] {
  const seen: Record<string, number> = {};
  return violations.filter(({ kind }) => {
    seen[kind] = (seen[kind] ?? 0) + 1;
    return (seen[kind] ?? 0) <= examplesMax;
  });
}

function tally<Word extends string>(
  words: readonly Word[],
): Partial<Record<Word, number>> & Record<string, number> {
  const counts: Record<string, number> = {};
  for (const word of words) counts[word] = (counts[word] ?? 0) + 1;
  return counts as Partial<Record<Word, number>> & Record<string, number>;
}
