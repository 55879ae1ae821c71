/**
 * Replicates one remote region's changes into the local database.
 *
 * Changes have their own connection, so that full copies and comparisons never delay them. Definitions are
 * read on a third connection: a statement on a user's table may run user code, which could forge what that
 * session reads afterwards.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Client, QueryResultRow } from "pg";
import type { RegionName } from "../../../core/model/id.ts";
import { privilegedClient } from "../server/client.ts";
import { destroy } from "../server/session.ts";
import {
  bySize,
  type ChangedRow,
  type Cursor,
  changesFunction,
  changesSince,
  cursorAt,
  type ListedRow,
  pageOf,
  readChanges,
  removalsPage,
  sentRows,
} from "./changes.ts";
import { Comparison } from "./compare.ts";
import { ConflictDecisions } from "./conflict-decisions.ts";
import { Intake, type IntakeTarget } from "./intake.ts";
import { textOptions } from "./merge-rows.ts";
import { type LocalTables, PeerTables } from "./peer-tables.ts";
import { confirmProgress, initializeProgress, saveProgress } from "./progress.ts";
import { activeMs, type Query, type SharedTable, schema } from "./shared-table.ts";
import type { Source } from "./source.ts";
import { recordReturning } from "./untracked.ts";

/** The region that gets the rows. */
export interface Receiver extends LocalTables, IntakeTarget {
  /** The local region's number. */
  number(): number;
  /** Whether all regions' writes up to a few seconds ago have been applied. */
  isCurrent(): boolean;
}

export interface StreamView {
  readonly region: RegionName;
  /** Why replication from this region has stopped, or "" if it is running. */
  readonly because: string;
  /**
   * The replication lag, or 0 when caught up. While replication is stopped, the time since the last response.
   */
  readonly behindMs: number;
  /** Tables that are being copied in full. */
  readonly copying: readonly string[];
  /** Tables that are paused, with the reason. */
  readonly apart: readonly { readonly name: string; readonly because: string }[];
  /** Tables whose definitions differ although no change is pending. */
  readonly differing: PeerTables["differing"];
  /** How many unexplained differences were repaired. */
  readonly mended: number;
  /** Rows that could not be written here, with the last reason. */
  readonly refused: Intake["refused"];
}

const waitMs = 500;
/** Small batches of changes are collected for this long. */
const togetherMs = 20;
const fewRows = 200;
const againAfterMs = 1000;
/**
 * Intervals of the background tasks. `tell` saves progress durably and confirms it. `compare` covers a
 * million rows in a few minutes.
 */
const everyMs = { survey: 3000, save: 1000, tell: 5000, refused: 10_000, compare: 1000 };
const lookEveryMs = 100;
/** Shorter than the comparison's delay before it rechecks a difference. */
const currentMs = 5000;
/** A region that is reachable responds every `waitMs`. */
const silentMs = 3000;
const connectWithinMs = 3000;
const answerMaxMs = 30_000;

const askBy =
  (client: Client): Query =>
  async <R extends object>(text: string, values: readonly unknown[]) =>
    (await client.query<R & QueryResultRow>(text, [...values])).rows;

export class Stream {
  readonly #source: Source;
  readonly #own: RegionName;
  readonly #receiver: Receiver;
  readonly #tables: PeerTables;
  readonly #intake: Intake;
  readonly #comparison: Comparison;
  readonly #decisions = new ConflictDecisions();
  #because = "the connection is being established";
  #behindMs = 0;
  #heardAt = performance.now();
  /** Everything that the source committed before this instant has been applied. */
  #wholeAt = Number.NEGATIVE_INFINITY;
  /** Table -> when its last change arrived. */
  readonly #writtenAt = new Map<string, number>();
  /** The source region's number. */
  #number = 0;
  #since = "";
  #cursor = cursorAt("1:1:");
  /** The tables that the remote changes function currently covers. */
  #sought: readonly SharedTable[] | null = null;

  /** `own` is the receiving region. */
  constructor(source: Source, own: RegionName, receiver: Receiver) {
    this.#source = source;
    this.#own = own;
    this.#receiver = receiver;
    this.#tables = new PeerTables(receiver);
    this.#intake = new Intake(receiver);
    this.#comparison = new Comparison({
      take: (table, rows) => this.#intake.take(table, rows),
      number: receiver.number,
      isCurrent: receiver.isCurrent,
    });
  }

  get view(): StreamView {
    const quietMs = performance.now() - this.#heardAt;
    // Where packets vanish, no error comes until a query times out.
    const because =
      this.#because || (silentMs < quietMs ? "the last request for changes is still in progress" : "");
    return {
      region: this.#source.region,
      because,
      behindMs: because === "" ? this.#behindMs : quietMs,
      differing: this.#tables.differing,
      copying: [...this.#tables.copies.keys()],
      apart: this.#tables.apart,
      mended: this.#comparison.mended,
      refused: this.#intake.refused,
    };
  }

  /** Whether the source's writes up to a few seconds ago have been applied. */
  get isCurrent(): boolean {
    const { isWhole } = this.#tables;
    return isWhole && this.#intake.refused.count === 0 && performance.now() < this.#wholeAt + currentMs;
  }

  /** Resolves when the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const ending = new AbortController();
      const clients = [this.#newClient(), this.#newClient(), this.#newClient()] as const;
      const stop = () => {
        ending.abort();
        clients.forEach(destroy);
      };
      signal.addEventListener("abort", stop);
      let because = "";
      // When one task stops, stop the others too.
      const untilEnd = (lane: Promise<unknown>) =>
        lane
          .catch((error: Error) => {
            because ||= error.message;
          })
          .finally(stop);
      const [changes, others, catalogs] = clients;
      await untilEnd(
        this.#connect(clients).then(
          () =>
            Promise.all([
              untilEnd(this.#follow(changes, ending.signal)),
              untilEnd(this.#tend(others, ending.signal)),
              untilEnd(this.#survey(catalogs, ending.signal)),
            ]),
          (error) => {
            this.#source.tryNext();
            throw error;
          },
        ),
      );
      this.#because = because;
      signal.removeEventListener("abort", stop);
      await sleep(againAfterMs, undefined, { signal }).catch(() => undefined);
    }
  }

  #newClient(): Client {
    return privilegedClient({
      ...this.#source.way,
      options: textOptions,
      application_name: `holdfast-shares-${this.#own}`.slice(0, 63),
      connectionTimeoutMillis: connectWithinMs,
      query_timeout: answerMaxMs,
      keepAlive: true,
    });
  }

  async #connect([client, other, catalogs]: readonly [Client, Client, Client]): Promise<void> {
    await client.connect();
    await Promise.all([other.connect(), catalogs.connect()]);
    const there = askBy(client);
    const { region } = this.#source;
    const begun = await initializeProgress(this.#receiver.query, there, this.#self, region);
    const { cursor, since, followed, shapes = [], copies, refused } = begun.progress;
    this.#number = begun.number;
    this.#cursor = cursor;
    this.#since = since;
    this.#sought = null;
    this.#tables.begin(followed, shapes, copies);
    this.#intake.begin(refused);
    if (begun.isNew) await this.#save(there, true);
    await this.#tables.look(askBy(catalogs));
  }

  get #self() {
    return { region: this.#own, number: this.#receiver.number() };
  }

  /** Reads and applies changes as soon as they are committed. */
  async #follow(client: Client, signal: AbortSignal): Promise<void> {
    let question = this.#ask(client, this.#cursor);
    while (!signal.aborted) {
      const { tables, cursor, askedAt, answer } = question;
      const changes = readChanges(tables, this.#number, (await answer).rows, cursor);
      const isMuch = fewRows <= changes.rows.reduce((sum, { length }) => sum + length, 0);
      // Prefetch the next batch while a large one is applied.
      const next = isMuch ? this.#ask(client, changes.next) : null;
      for (const [at, { name }] of tables.entries())
        if (changes.rows[at]?.length || changes.large[at]?.length)
          this.#writtenAt.set(name, performance.now());
      this.#intake.keepOnly(tables);
      for (const [at, table] of tables.entries()) await this.#intake.take(table, changes.rows[at] ?? []);
      for (const [at, table] of tables.entries())
        await this.#intake.takeLarge(askBy(client), table, changes.large[at] ?? [], this.#number);
      this.#cursor = changes.next;
      this.#because = "";
      this.#behindMs = changes.behindMs;
      this.#heardAt = performance.now();
      if (changes.next.reading === null && !this.#intake.isLate) this.#wholeAt = askedAt;
      // Let changes accumulate, because single ones are expensive to replicate.
      const restMs = togetherMs - (performance.now() - askedAt);
      if (!changes.isEmpty && !isMuch && restMs > 0) await sleep(restMs);
      question = next ?? this.#ask(client, this.#cursor);
    }
  }

  #ask(client: Client, cursor: Cursor) {
    const tables = this.#tables.alike;
    const made = tables === this.#sought ? null : client.query(changesFunction(tables));
    this.#sought = tables;
    const asked = client.query<ChangedRow>(changesSince(cursor, this.#intake.isLate ? 0 : waitMs));
    const answer = Promise.all([asked, made]).then(([found]) => found);
    // The caller handles a rejection when it awaits the result.
    answer.catch(() => undefined);
    return { tables, cursor, askedAt: performance.now(), answer };
  }

  /** Follows table definitions and schema changes. */
  async #survey(client: Client, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await sleep(this.#tables.isSettled ? everyMs.survey : againAfterMs, undefined, { signal });
      await this.#tables.look(askBy(client));
    }
  }

  /** Runs full copies, retries and comparisons, and saves progress. */
  async #tend(client: Client, signal: AbortSignal): Promise<void> {
    const there = askBy(client);
    const last = { save: 0, tell: 0, refused: 0, compare: 0 };
    const isDue = (what: keyof typeof last) => {
      if (performance.now() < last[what] + everyMs[what]) return false;
      last[what] = performance.now();
      return true;
    };
    while (!signal.aborted) {
      const { copies } = this.#tables;
      // Skip definitions from before the last survey. A query with a stale shape returns no rows, so the copy
      // would finish early.
      const sought = this.#sought === this.#tables.alike ? this.#sought : [];
      const copied = sought.find(({ name }) => copies.has(name));
      if (copied) await this.#copyPage(there, copied);
      if (isDue("refused")) {
        await this.#intake.tryRefused(there, sought, this.#number);
        await this.#decisions.take(this.#receiver.query, there);
      }
      // Compare only when caught up: rows in transit would differ, and they have priority.
      if (!copied && this.#behindMs === 0 && isDue("compare"))
        await this.#comparison.step(this.#receiver.query, there, sought, this.#number);
      // PROGRESS-1.
      if (!this.#intake.isLate) {
        if (isDue("tell")) await this.#save(there);
        else if (isDue("save")) await this.#save(null);
      }
      if (!copied) await sleep(lookEveryMs);
    }
  }

  async #copyPage(there: Query, table: SharedTable): Promise<void> {
    const mark = this.#tables.copies.get(table.name);
    if (!mark) return;
    const rows = await (mark.isGone
      ? there<ListedRow>(removalsPage, [table.name, mark.after])
      : there<ListedRow>(pageOf(table), [mark.after]));
    await recordReturning(this.#receiver.query, table, rows);
    const { small, large } = bySize(rows);
    await this.#intake.take(table, sentRows(table.rule, this.#number, small));
    await this.#intake.takeLarge(there, table, large, this.#number);
    const after = rows.at(-1)?.key;
    // The copy may have been restarted meanwhile.
    if (this.#tables.copies.get(table.name) !== mark) return;
    if (after !== undefined) this.#tables.copies.set(table.name, { ...mark, after });
    else if (mark.isGone) this.#tables.copies.delete(table.name);
    else this.#tables.copies.set(table.name, { isGone: true, after: null });
  }

  /**
   * With `remote`, saves progress durably and confirms it to the source. Otherwise commits asynchronously.
   */
  async #save(there: Query | null, isNew = false): Promise<void> {
    const { followed, shapes, copies, isWhole } = this.#tables;
    const progress = {
      cursor: this.#cursor,
      since: this.#since,
      followed,
      shapes,
      active: [...this.#writtenAt].flatMap(([name, at]) => (performance.now() < at + activeMs ? [name] : [])),
      copies: [...copies],
      refused: this.#intake.refusedKeys,
    };
    const isAllHere = isWhole && this.#intake.refused.count === 0;
    const wholeMs = isAllHere ? performance.now() - this.#wholeAt : Number.POSITIVE_INFINITY;
    await saveProgress(this.#receiver.query, this.#source.region, progress, there !== null);
    if (Number.isFinite(wholeMs))
      await this.#receiver.query(
        `update ${schema}.sources set whole = clock_timestamp() - $2 * interval '1 ms' where region = $1`,
        [this.#source.region, wholeMs],
      );
    if (there) await confirmProgress(there, this.#self, progress.cursor.read, { isWhole, isNew });
  }
}
