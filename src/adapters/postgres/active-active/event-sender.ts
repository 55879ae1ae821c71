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
const rowsAtOnce = 500;
const requestsAtOnce = 8;
const answerMaxMs: SpanMs = 10_000;
/** How long the sending region may be unresponsive before the next one takes over. */
const silentMs: SpanMs = 15_000;
const askMaxMs: SpanMs = 1000;
/** The delay before an unresponsive region is queried again. */
const askAgainAfterMs: SpanMs = 10_000;
const lookEveryMs: SpanMs = 100;
/** The polling interval of a region that is not the sender. */
const watchEveryMs: SpanMs = 5000;
const againAfterMs = { first: 1000, most: 30_000 };

export interface EventSenderOptions {
  readonly dataStore: StoreName;
  readonly region: RegionName;
  /** The region's 1-based position in the topology. */
  readonly place: number;
  readonly way: () => ClientConfig;
  /** The other regions, in the order of the topology. */
  readonly sources: readonly Source[];
}

interface Sending {
  /** The number of the last outbox entry that was read. */
  after: string;
  nextAt: number;
  pauseMs: SpanMs;
  /** The current delivery error, or "". */
  because: string;
}

interface Other {
  readonly session: Session;
  /** Whether this peer takes precedence as the sender. */
  readonly isEarlier: boolean;
  silentSince: number | null;
  askAgainAt: number;
}

export class EventSender {
  readonly #wish: EventSenderOptions;
  readonly #tables: () => readonly SharedTable[];
  readonly #own: Session;
  readonly #others: readonly Other[];
  readonly #sendings = new Map<string, Sending>();

  constructor(wish: EventSenderOptions, tables: () => readonly SharedTable[]) {
    this.#wish = wish;
    this.#tables = tables;
    const open = (way: () => ClientConfig, name: string) =>
      new Session(() => [
        // Commit asynchronously, because writers wait while their row's entry is deleted. A crash only causes
        // a duplicate event.
        { ...way(), options: `${textOptions} -c synchronous_commit=off`, application_name: name },
      ]);
    this.#own = open(wish.way, senderName);
    this.#others = wish.sources.map((source, at) => ({
      session: open(() => source.way, `${senderName}-${wish.region}`.slice(0, 63)),
      ...{ isEarlier: at < wish.place - 1, silentSince: null, askAgainAt: 0 },
    }));
  }

  /** The current delivery errors, or "". */
  get because(): string {
    return [...this.#sendings]
      .flatMap(([name, { because }]) => (because === "" ? [] : [`${name}: ${because}`]))
      .join("; ");
  }

  /** Resolves when the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const tables = this.#tables().filter(({ rule }) => rule.events !== undefined);
      for (const name of this.#sendings.keys())
        if (!tables.some((table) => table.name === name)) this.#sendings.delete(name);
      for (const table of tables) {
        const sending = this.#sendings.get(table.name) ?? { after: "0", nextAt: 0, pauseMs: 0, because: "" };
        this.#sendings.set(table.name, sending);
        if (performance.now() < sending.nextAt) continue;
        const restMs = await this.#step(table, sending, signal).catch((error: Error) => {
          sending.because = error.message;
          return againAfterMs.first;
        });
        sending.nextAt = performance.now() + restMs;
      }
      await sleep(lookEveryMs, undefined, { signal }).catch(() => undefined);
    }
    for (const { session } of [{ session: this.#own }, ...this.#others]) session.close();
  }

  /** Processes one batch, and returns the delay until the next. */
  async #step(table: SharedTable, sending: Sending, signal: AbortSignal): Promise<SpanMs> {
    const rows = await this.#ask<OutboxEntry>(nextOutboxEntries(table), [sending.after, rowsAtOnce]);
    const open = await this.#withoutSent(table, rows);
    const isSender = this.#others.every(
      ({ isEarlier, silentSince }) =>
        !isEarlier || (silentSince !== null && silentSince + silentMs < performance.now()),
    );
    const isWhole = rows.length < rowsAtOnce;
    sending.after = isWhole ? "0" : (rows.at(-1)?.number ?? "0");
    if (!isSender) {
      sending.because = "";
      return isWhole || open.length === rows.length ? watchEveryMs : 0;
    }
    const { because, isStuck } = await this.#send(table, open, signal);
    sending.because = because;
    if (because === "") sending.pauseMs = 0;
    else if (isStuck)
      sending.pauseMs = Math.min(againAfterMs.most, Math.max(againAfterMs.first, 2 * sending.pauseMs));
    else sending.pauseMs = againAfterMs.first;
    return sending.pauseMs;
  }

  /** Drops the entries that another region has already sent (NOTES-1). */
  async #withoutSent(table: SharedTable, rows: readonly OutboxEntry[]): Promise<readonly OutboxEntry[]> {
    if (rows.length === 0) return rows;
    const values = valuesOf(rows);
    const heard = (await Promise.all(this.#others.map((other) => askOther(other, table, values)))).filter(
      (answer) => answer !== null,
    );
    const answers = heard.flat();
    const [waiting, sent] = [true, false].map(
      (waits) => new Set(answers.filter((one) => one.waits === waits).map(({ key }) => key)),
    ) as [Set<string>, Set<string>];
    const [begun] = await this.#ask<{ readonly since: string }>(enqueuedSince(table), []);
    // A state from before the outbox came with a full table copy. If it is unsent, some region has an entry
    // for it.
    const isOld = ({ seen }: OutboxEntry) =>
      heard.length > 0 && Number(JSON.parse(seen)[0]) <= Number(begun?.since ?? 0);
    const isSent = (row: OutboxEntry) => sent.has(row.key) || (isOld(row) && !waiting.has(row.key));
    await this.#forget(table, rows.filter(isSent));
    return rows.filter((row) => !isSent(row));
  }

  /** Returns the last delivery error or "", and `isStuck` if the remaining rows were not attempted. */
  async #send(table: SharedTable, rows: readonly OutboxEntry[], signal: AbortSignal) {
    const url = table.rule.events ?? "";
    let because = "";
    for (let at = 0; at < rows.length && !signal.aborted; at += requestsAtOnce) {
      const some = rows.slice(at, at + requestsAtOnce);
      const answers = await Promise.all(
        some.map(({ key, seen, row }) => {
          const { dataStore } = this.#wish;
          const known = JSON.parse(seen) as VersionVector;
          const time = new Date(writtenAt(known[0] ?? 0)).toISOString();
          const event = { dataStore, table: table.name, key: JSON.parse(key), seen: known, time, row };
          return post(url, eventText(event), { "content-type": contentType }, signal);
        }),
      );
      const accepted = some.filter((_, place) => answers[place]?.kind === "sent");
      await this.#forget(table, accepted);
      for (const answer of answers) if (answer.kind === "failed") because = answer.because;
      // The remaining batches would fail too.
      if (accepted.length === 0) return { because, isStuck: true };
    }
    return { because, isStuck: false };
  }

  async #forget(table: SharedTable, rows: readonly OutboxEntry[]): Promise<void> {
    if (rows.length > 0) await this.#ask(removeOutboxEntries(table), valuesOf(rows));
  }

  #ask<R extends object>(text: string, values: readonly unknown[]): Promise<readonly R[]> {
    return this.#own.query<R & QueryResultRow>(text, values, answerMaxMs);
  }
}

const valuesOf = (rows: readonly OutboxEntry[]) => [rows.map(({ key }) => key), rows.map(({ seen }) => seen)];

type Answer = { readonly key: string; readonly waits: boolean };

/** Returns null if the peer does not respond. */
async function askOther(other: Other, table: SharedTable, values: readonly unknown[]) {
  if (performance.now() < other.askAgainAt) return null;
  try {
    const answer = await other.session.query<Answer>(outboxStatusSql(table), values, askMaxMs);
    const sender = answer.find(({ key }) => key === "");
    if (!sender) throw new Error("a standby may lack the newest change log entries");
    other.silentSince = sender.waits ? null : (other.silentSince ?? performance.now());
    return answer;
  } catch {
    // This includes a table that does not exist there yet. The next query may go to another member.
    other.session.drop();
    other.silentSince ??= performance.now();
    other.askAgainAt = performance.now() + askAgainAfterMs;
    return null;
  }
}
