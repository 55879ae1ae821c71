/**
 * Sends change events of active-active tables to the URLs in the topology.
 *
 * - Only the first reachable region in topology order sends. During a partition or a takeover, an event may
 *   be delivered twice, with the same ID.
 * - Changes to a row are coalesced until they are sent. A row's next event is sent only after the previous
 *   one was accepted.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { ClientConfig, QueryResultRow } from "pg";
import { eventText } from "../../../core/active-active/event.ts";
import { type VersionVector, writtenAt } from "../../../core/active-active/version.ts";
import type { RegionName, StoreName } from "../../../core/model/id.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import { post } from "../../../host/network/post.ts";
import { Session } from "../server/session.ts";
import {
  enqueuedSince,
  nextOutboxEntries,
  type OutboxEntry,
  outboxStatusSql,
  removeOutboxEntries,
  senderName,
} from "./event-outbox.ts";
import { textOptions } from "./merge-rows.ts";
import type { SharedTable } from "./shared-table.ts";
import type { Source } from "./source.ts";

const contentType = "application/cloudevents+json; charset=utf-8";
const batchRows = 500;
const concurrentRequests = 8;
const queryTimeoutMs: SpanMs = 10_000;
/** How long the sending region may be unresponsive before the next one takes over. */
const takeoverAfterMs: SpanMs = 15_000;
const peerTimeoutMs: SpanMs = 1000;
/** The delay before an unresponsive region is queried again. */
const peerRetryMs: SpanMs = 10_000;
const pollEveryMs: SpanMs = 100;
/** The polling interval of a region that is not the sender. */
const watchEveryMs: SpanMs = 5000;
const backoffMs = { first: 1000, most: 30_000 };

export interface EventSenderOptions {
  readonly dataStore: StoreName;
  readonly region: RegionName;
  /** The region's 1-based position in the topology. */
  readonly place: number;
  readonly connection: () => ClientConfig;
  /** The other regions, in the order of the topology. */
  readonly sources: readonly Source[];
}

interface TableProgress {
  /** The number of the last outbox entry that was read. */
  after: string;
  nextAt: number;
  pauseMs: SpanMs;
  /** The current delivery error, or "". */
  because: string;
}

interface Peer {
  readonly session: Session;
  /** Whether this peer takes precedence as the sender. */
  readonly isEarlier: boolean;
  silentSince: number | null;
  retryAt: number;
}

export class EventSender {
  readonly #options: EventSenderOptions;
  readonly #tables: () => readonly SharedTable[];
  readonly #session: Session;
  readonly #peers: readonly Peer[];
  readonly #progressByTable = new Map<string, TableProgress>();

  constructor(senderOptions: EventSenderOptions, tables: () => readonly SharedTable[]) {
    this.#options = senderOptions;
    this.#tables = tables;
    const open = (connection: () => ClientConfig, name: string) =>
      new Session(() => [
        // Commit asynchronously, because writers wait while their row's entry is deleted. A crash only causes
        // a duplicate event.
        { ...connection(), options: `${textOptions} -c synchronous_commit=off`, application_name: name },
      ]);
    this.#session = open(senderOptions.connection, senderName);
    this.#peers = senderOptions.sources.map((source, at) => ({
      session: open(() => source.connection, `${senderName}-${senderOptions.region}`.slice(0, 63)),
      isEarlier: at < senderOptions.place - 1,
      silentSince: null,
      retryAt: 0,
    }));
  }

  /** The current delivery errors, or "". */
  get because(): string {
    return [...this.#progressByTable]
      .flatMap(([name, { because }]) => (because === "" ? [] : [`${name}: ${because}`]))
      .join("; ");
  }

  /** Resolves when the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const tables = this.#tables().filter(({ rule }) => rule.events !== undefined);
      for (const name of this.#progressByTable.keys())
        if (!tables.some((table) => table.name === name)) this.#progressByTable.delete(name);
      for (const table of tables) {
        const progress = this.#progressByTable.get(table.name) ?? {
          after: "0",
          nextAt: 0,
          pauseMs: 0,
          because: "",
        };
        this.#progressByTable.set(table.name, progress);
        if (performance.now() < progress.nextAt) continue;
        const delayMs = await this.#step(table, progress, signal).catch((error: Error) => {
          progress.because = error.message;
          return backoffMs.first;
        });
        progress.nextAt = performance.now() + delayMs;
      }
      await sleep(pollEveryMs, undefined, { signal }).catch(() => undefined);
    }
    for (const { session } of [{ session: this.#session }, ...this.#peers]) session.close();
  }

  /** Processes one batch, and returns the delay until the next. */
  async #step(table: SharedTable, progress: TableProgress, signal: AbortSignal): Promise<SpanMs> {
    const rows = await this.#query<OutboxEntry>(nextOutboxEntries(table), [progress.after, batchRows]);
    const open = await this.#withoutSent(table, rows);
    const isSender = this.#peers.every(
      ({ isEarlier, silentSince }) =>
        !isEarlier || (silentSince !== null && silentSince + takeoverAfterMs < performance.now()),
    );
    const isLastPage = rows.length < batchRows;
    progress.after = isLastPage ? "0" : (rows.at(-1)?.number ?? "0");
    if (!isSender) {
      progress.because = "";
      return isLastPage || open.length === rows.length ? watchEveryMs : 0;
    }
    const { because, isStuck } = await this.#send(table, open, signal);
    progress.because = because;
    if (because === "") progress.pauseMs = 0;
    else if (isStuck)
      progress.pauseMs = Math.min(backoffMs.most, Math.max(backoffMs.first, 2 * progress.pauseMs));
    else progress.pauseMs = backoffMs.first;
    return progress.pauseMs;
  }

  /** Drops the entries that another region has already sent (NOTES-1). */
  async #withoutSent(table: SharedTable, rows: readonly OutboxEntry[]): Promise<readonly OutboxEntry[]> {
    if (rows.length === 0) return rows;
    const values = valuesOf(rows);
    const peerResults = (await Promise.all(this.#peers.map((peer) => queryPeer(peer, table, values)))).filter(
      (result) => result !== null,
    );
    const results = peerResults.flat();
    const [waiting, sent] = [true, false].map(
      (waits) => new Set(results.filter((one) => one.waits === waits).map(({ key }) => key)),
    ) as [Set<string>, Set<string>];
    const [begun] = await this.#query<{ readonly since: string }>(enqueuedSince(table), []);
    // A state from before the outbox came with a full table copy. If it is unsent, some region has an entry
    // for it.
    const isOld = ({ seen }: OutboxEntry) =>
      peerResults.length > 0 && Number(JSON.parse(seen)[0]) <= Number(begun?.since ?? 0);
    const isSent = (row: OutboxEntry) => sent.has(row.key) || (isOld(row) && !waiting.has(row.key));
    await this.#dequeue(table, rows.filter(isSent));
    return rows.filter((row) => !isSent(row));
  }

  /** Returns the last delivery error or "", and `isStuck` if the remaining rows were not attempted. */
  async #send(table: SharedTable, rows: readonly OutboxEntry[], signal: AbortSignal) {
    const url = table.rule.events ?? "";
    let because = "";
    for (let at = 0; at < rows.length && !signal.aborted; at += concurrentRequests) {
      const batch = rows.slice(at, at + concurrentRequests);
      const results = await Promise.all(
        batch.map(({ key, seen, row }) => {
          const { dataStore } = this.#options;
          const known = JSON.parse(seen) as VersionVector;
          const time = new Date(writtenAt(known[0] ?? 0)).toISOString();
          const event = { dataStore, table: table.name, key: JSON.parse(key), seen: known, time, row };
          return post(url, eventText(event), { "content-type": contentType }, signal);
        }),
      );
      const accepted = batch.filter((_, place) => results[place]?.kind === "sent");
      await this.#dequeue(table, accepted);
      for (const result of results) if (result.kind === "failed") because = result.because;
      // The remaining batches would fail too.
      if (accepted.length === 0) return { because, isStuck: true };
    }
    return { because, isStuck: false };
  }

  async #dequeue(table: SharedTable, rows: readonly OutboxEntry[]): Promise<void> {
    if (rows.length > 0) await this.#query(removeOutboxEntries(table), valuesOf(rows));
  }

  #query<R extends object>(text: string, values: readonly unknown[]): Promise<readonly R[]> {
    return this.#session.query<R & QueryResultRow>(text, values, queryTimeoutMs);
  }
}

const valuesOf = (rows: readonly OutboxEntry[]) => [rows.map(({ key }) => key), rows.map(({ seen }) => seen)];

type OutboxStatus = { readonly key: string; readonly waits: boolean };

/** Returns null if the peer does not respond. */
async function queryPeer(peer: Peer, table: SharedTable, values: readonly unknown[]) {
  if (performance.now() < peer.retryAt) return null;
  try {
    const result = await peer.session.query<OutboxStatus>(outboxStatusSql(table), values, peerTimeoutMs);
    const sender = result.find(({ key }) => key === "");
    if (!sender) throw new Error("a standby may lack the newest change log entries");
    peer.silentSince = sender.waits ? null : (peer.silentSince ?? performance.now());
    return result;
  } catch {
    // This includes a table that does not exist there yet. The next query may go to another member.
    peer.session.drop();
    peer.silentSince ??= performance.now();
    peer.retryAt = performance.now() + peerRetryMs;
    return null;
  }
}
