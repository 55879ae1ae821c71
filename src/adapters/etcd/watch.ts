/**
 * Implements the store's watch on etcd. It resumes at another endpoint after a failure, and reports when the
 * store is lost.
 *
 * ETCDWATCH-1. The cursor follows the delivered events, and never the revision in a header. etcd 3.4 responds
 *     to a progress request with a revision whose events may still be in flight (etcd issue 15220), and a
 *     watch that resumed after it would miss them.
 * ETCDWATCH-2. Every stream begins at the cursor, and drops events that are not above it, so that none is
 *     missed or repeated. It does not begin at cursor + 1, for two reasons. Until that revision exists, etcd
 *     ignores progress requests (since 3.6.2, pull request 20229). And if it is a delete that was just
 *     compacted, etcd omits it silently (issue 18089).
 * ETCDWATCH-3. The stream covers all of the topology's records, and is filtered by prefix here. The cursor
 *     thus follows every write of the topology, and compaction does not overtake the watch of a quiet prefix.
 *
 * Each stream begins with a linearizable read, which detects a restored store (another cluster, or a lower
 * revision). The watch then restarts with a snapshot.
 */
import { setTimeout as pause } from "node:timers/promises";
import type { Revision } from "../../core/model/id.ts";
import type { StoreChange, StoredRecord, WatchEvent } from "../../ports/store.ts";
import type { Endpoints } from "./endpoints.ts";
import { toFailure } from "./failure.ts";
import { type Event, Event_EventType, type WatchResponse } from "./generated/etcd_pb.js";
import { type Keys, toRecord } from "./keys.ts";
import { WatchStream } from "./stream.ts";

/** After this time without a sign of life, the watch reports `lost`. */
const LOST_AFTER_MS = 1000;
/**
 * After this time without a response, the stream moves to another endpoint. It exceeds a heartbeat plus a
 * round trip, and leaves time for a second endpoint to respond before the watch is lost.
 */
const IDLE_TIMEOUT_MS = 700;
/**
 * Once calls have failed at the stream's endpoint, it may be partitioned. The stream moves if its revision
 * does not advance within this time.
 */
const NO_PROGRESS_TIMEOUT_MS = 500;
/** Pause between attempts, so that a dead store is asked 20 times a second at most. */
const RETRY_MS = 50;

/** For the records of a large store from a distant member. A watch waits this long only after it has reported `lost`. */
const snapshotTimeoutMs = 60_000;

/** The head call, the list call, and one retry on another endpoint. */
const callsPerAttempt = 3;

export interface WatchSource {
  readonly endpoints: Endpoints;
  readonly keys: Keys;
  readonly callTimeoutMs: number;
  /** Linearizable. */
  head(signal: AbortSignal): Promise<{ readonly clusterId: bigint; readonly revision: Revision }>;
  list(
    prefix: string,
    signal: AbortSignal,
  ): Promise<{ readonly records: readonly StoredRecord[]; readonly revision: Revision }>;
}

/** Never rejects; ends when the signal aborts. */
export async function* watchPrefix(
  source: WatchSource,
  prefix: string,
  from: Revision,
  signal: AbortSignal,
): AsyncGenerator<WatchEvent, undefined> {
  let cursor = from;
  let clusterId: bigint | null = null;
  let needsSnapshot = from === 0;
  let lost = false;
  let lastResponseAt = performance.now();
  while (!signal.aborted) {
    let url: string | null = null;
    try {
      // A watch that is already lost gets more time: enough for two slow calls to distant members, and one
      // timeout.
      const budgetMs = lost ? callsPerAttempt * source.callTimeoutMs : untilLostMs(lastResponseAt);
      const within = (ms: number) => AbortSignal.any([signal, AbortSignal.timeout(ms)]);
      let attemptSignal = within(budgetMs);
      const head = await source.head(attemptSignal);
      if (head.revision < cursor || (clusterId !== null && head.clusterId !== clusterId))
        needsSnapshot = true;
      clusterId = head.clusterId;
      if (needsSnapshot) {
        const { records, revision } = await source.list(
          prefix,
          lost ? within(snapshotTimeoutMs) : attemptSignal,
        );
        needsSnapshot = false;
        lost = false;
        cursor = revision;
        yield { kind: "snapshot", records, revision };
        lastResponseAt = performance.now();
        attemptSignal = within(budgetMs);
      }
      using endpoint = await source.endpoints.forStream(attemptSignal);
      url = endpoint.url;
      using stream = new WatchStream(endpoint.clients, endpoint.headers, source.keys.all, cursor, signal);
      let deliveredRevision = cursor;
      let lastProgressAt = performance.now();
      while (!needsSnapshot) {
        const timeoutMs = lost ? IDLE_TIMEOUT_MS : Math.min(IDLE_TIMEOUT_MS, untilLostMs(lastResponseAt));
        const response = await stream.next(timeoutMs, signal);
        // Another call may have changed the endpoint since the read.
        if ((response.header?.clusterId || clusterId) !== clusterId)
          throw new Error("the endpoint belongs to another cluster");
        // This response only confirms our request. The next one shows whether the history still exists.
        if (response.created && !response.canceled) {
          lastResponseAt = performance.now();
          continue;
        }
        lost = false;
        if (0n < response.compactRevision) needsSnapshot = true;
        else {
          const event = toWatchEvent(source.keys, prefix, cursor, response);
          cursor = event.revision;
          yield event;
        }
        // Time spent in a slow consumer does not count against the store.
        lastResponseAt = performance.now();
        if (cursor !== deliveredRevision) lastProgressAt = lastResponseAt;
        deliveredRevision = cursor;
        // Resume at another endpoint if a preferred one has recovered, or if calls to this one fail and it makes
        // no progress.
        const unresponsiveSince = source.endpoints.silentSince(url) ?? Number.POSITIVE_INFINITY;
        if (
          source.endpoints.isBetter(url) ||
          Math.max(unresponsiveSince, lastProgressAt) + NO_PROGRESS_TIMEOUT_MS < lastResponseAt
        )
          break;
      }
    } catch (error) {
      if (signal.aborted) return;
      if (url !== null) source.endpoints.leave(url);
      if (!lost && lastResponseAt + LOST_AFTER_MS <= performance.now() + 1) {
        lost = true;
        const { problem, advice } = toFailure(error);
        yield {
          kind: "lost",
          because: `etcd at ${source.endpoints.names} does not answer: ${problem}; ${advice}`,
        };
      }
      await pause(RETRY_MS, undefined, { signal }).catch(() => {});
    }
  }
}

function untilLostMs(lastResponseAt: number): number {
  return Math.max(1, Math.ceil(lastResponseAt + LOST_AFTER_MS - performance.now()));
}

/** ETCDWATCH-1, ETCDWATCH-2, ETCDWATCH-3. */
function toWatchEvent(
  keys: Keys,
  prefix: string,
  cursor: Revision,
  response: WatchResponse,
): Extract<WatchEvent, { readonly revision: Revision }> {
  if (response.canceled) throw new Error(`etcd ended the watch: ${response.cancelReason}`);
  const changes: StoreChange[] = [];
  let revision = cursor;
  for (const event of response.events) {
    const change = toChange(keys, event);
    const changeRevision = change.kind === "put" ? change.record.revision : change.revision;
    if (changeRevision <= cursor) continue;
    revision = changeRevision;
    const key = change.kind === "put" ? change.record.key : change.key;
    if (key.startsWith(prefix)) changes.push(change);
  }
  return changes.length === 0 ? { kind: "progress", revision } : { kind: "changes", changes, revision };
}

function toChange(keys: Keys, { type, kv }: Event): StoreChange {
  if (kv === undefined) throw new Error("etcd sent an event without a key");
  if (type === Event_EventType.PUT) return { kind: "put", record: toRecord(keys, kv) };
  return { kind: "deleted", key: keys.parse(kv.key), revision: Number(kv.modRevision) };
}
