/**
 * The port's watch, implemented with etcd's. It continues at another endpoint from where it stopped, and reports when the store
 * is lost.
 *
 * ETCDWATCH-1. The cursor follows the delivered events, and never the revision in a header. etcd 3.4 answers a progress request
 *     with a revision whose events may still be on their way (etcd issue 15220), and a watch that resumed after it would miss
 *     them.
 * ETCDWATCH-2. Every stream begins at the cursor, and drops events that are not above it, so that none is missed or repeated.
 *     It does not begin at cursor + 1, for two reasons. Until that revision exists, etcd answers no progress request (since
 *     3.6.2, pull request 20229). And if it is a delete that was just compacted, etcd leaves it out silently (issue 18089).
 * ETCDWATCH-3. The stream covers all of the topology's records, and the prefix is selected here. So the cursor follows every
 *     write of the topology, and compaction does not overtake the watch of a quiet prefix.
 * - Each stream begins with a linearizable read. It detects a restored store (another cluster, or a lower revision),
 *     which has another history. The watch then begins again with a snapshot.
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
 * After this silence, the stream is opened at another endpoint. It is longer than a heartbeat and a round
 * trip, and short enough for a second endpoint to respond before the watch is lost.
 */
const SILENCE_MAX_MS = 700;
/**
 * How long an endpoint that calls have left may report no news before the stream is opened elsewhere. The endpoint may be cut
 * off.
 */
const EMPTY_MAX_MS = 500;
/** Pause between attempts, so that a dead store is asked 20 times a second at most. */
const RETRY_MS = 50;

/** The head call, the list call, and one retry on another endpoint. */
const callsOfAnAttempt = 3;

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
  let inSnapshot = from === 0;
  let lost = false;
  let heardAt = performance.now();
  while (!signal.aborted) {
    let url: string | null = null;
    try {
      // A lost watch can take its time: two responses of distant members may use most of their deadlines,
      // besides one silent endpoint.
      const budgetMs = lost ? callsOfAnAttempt * source.callTimeoutMs : untilLostMs(heardAt);
      const attempt = AbortSignal.any([signal, AbortSignal.timeout(budgetMs)]);
      const head = await source.head(attempt);
      if (head.revision < cursor || (clusterId !== null && head.clusterId !== clusterId)) inSnapshot = true;
      clusterId = head.clusterId;
      if (inSnapshot) {
        const { records, revision } = await source.list(prefix, attempt);
        inSnapshot = false;
        lost = false;
        cursor = revision;
        yield { kind: "snapshot", records, revision };
        heardAt = performance.now();
      }
      using place = await source.endpoints.forStream(attempt);
      url = place.url;
      using stream = new WatchStream(place.clients, place.headers, source.keys.all, cursor, signal);
      let toldUpTo = cursor;
      let toldAt = performance.now();
      while (!inSnapshot) {
        const silenceMs = lost ? SILENCE_MAX_MS : Math.min(SILENCE_MAX_MS, untilLostMs(heardAt));
        const response = await stream.next(silenceMs, signal);
        // Another call may have changed the endpoint since the read.
        if ((response.header?.clusterId || clusterId) !== clusterId)
          throw new Error("the endpoint belongs to another cluster");
        // This response only confirms our request. The next one shows whether the history still exists.
        if (response.created && !response.canceled) {
          heardAt = performance.now();
          continue;
        }
        lost = false;
        if (0n < response.compactRevision) inSnapshot = true;
        else {
          const told = tell(source.keys, prefix, cursor, response);
          cursor = told.revision;
          yield told;
        }
        // A slow reader does not count as silence of the store.
        heardAt = performance.now();
        if (cursor !== toldUpTo) toldAt = heardAt;
        toldUpTo = cursor;
        // Changes the endpoint, and continues from the cursor, if a preferred one responds again, or if calls
        // find this one silent and it reports no news.
        const leftAt = source.endpoints.silentSince(url) ?? Number.POSITIVE_INFINITY;
        if (source.endpoints.isBetter(url) || Math.max(leftAt, toldAt) + EMPTY_MAX_MS < heardAt) break;
      }
    } catch (error) {
      if (signal.aborted) return;
      if (url !== null) source.endpoints.leave(url);
      if (!lost && heardAt + LOST_AFTER_MS <= performance.now() + 1) {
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

function untilLostMs(heardAt: number): number {
  return Math.max(1, Math.ceil(heardAt + LOST_AFTER_MS - performance.now()));
}

/** ETCDWATCH-1, ETCDWATCH-2, ETCDWATCH-3. */
function tell(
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
    const at = change.kind === "put" ? change.record.revision : change.revision;
    if (at <= cursor) continue;
    revision = at;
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
