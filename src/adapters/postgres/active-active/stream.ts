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
  type ChangedRow,
  type Cursor,
  changesFunction,
  changesSince,
  cursorAt,
  type ListedRow,
  pageOf,
  readChanges,
  sentRows,
  splitBySize,
  tombstonesPage,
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
  readonly mismatched: readonly { readonly name: string; readonly because: string }[];
  /** Tables whose definitions differ although no change is pending. */
  readonly differing: PeerTables["differing"];
  /** How many unexplained differences were repaired. */
  readonly repairedRows: number;
  /** Rows that could not be written here, with the last reason. */
  readonly refused: Intake["refused"];
}

const waitMs = 500;
/** Small batches of changes are collected for this long. */
const batchWindowMs = 20;
const fewRows = 200;
const retryAfterMs = 1000;
/**
 * Intervals of the background tasks. `tell` saves progress durably and confirms it. `compare` covers a
 * million rows in a few minutes.
 */
const everyMs = { survey: 3000, save: 1000, tell: 5000, refused: 10_000, compare: 1000 };
const pollEveryMs = 100;
/** Shorter than the comparison's delay before it rechecks a difference. */
const currentMs = 5000;
/** A region that is reachable responds every `waitMs`. */
const silentMs = 3000;
const connectWithinMs = 3000;
const queryTimeoutMs = 30_000;

const queryOn =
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
  #respondedAt = performance.now();
  /** Everything that the source committed before this instant has been applied. */
  #completeUpTo = Number.NEGATIVE_INFINITY;
  /** Table -> when its last change arrived. */
  readonly #writtenAt = new Map<string, number>();
  /** The source region's number. */
  #number = 0;
  #since = "";
  #cursor = cursorAt("1:1:");
  /** The tables that the remote changes function currently covers. */
  #queriedTables: readonly SharedTable[] | null = null;

  /** `own` is the receiving region. */
  constructor(source: Source, own: RegionName, receiver: Receiver) {
    this.#source = source;
    this.#own = own;
    this.#receiver = receiver;
    this.#tables = new PeerTables(receiver);
    this.#intake = new Intake(receiver);
    this.#comparison = new Comparison({
      applyRows: (table, rows) => this.#intake.apply(table, rows),
      number: receiver.number,
      isCurrent: receiver.isCurrent,
    });
  }

  get view(): StreamView {
    const quietMs = performance.now() - this.#respondedAt;
    // Where packets vanish, no error comes until a query times out.
    const because =
      this.#because || (silentMs < quietMs ? "the last request for changes is still in progress" : "");
    return {
      region: this.#source.region,
      because,
      behindMs: because === "" ? this.#behindMs : quietMs,
      differing: this.#tables.differing,
      copying: [...this.#tables.copies.keys()],
      mismatched: this.#tables.mismatched,
      repairedRows: this.#comparison.repairedRows,
      refused: this.#intake.refused,
    };
  }

  /** Whether the source's writes up to a few seconds ago have been applied. */
  get isCurrent(): boolean {
    const { isFullyCopied } = this.#tables;
    return (
      isFullyCopied && this.#intake.refused.count === 0 && performance.now() < this.#completeUpTo + currentMs
    );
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
      const untilEnd = (task: Promise<unknown>) =>
        task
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
              untilEnd(this.#maintain(others, ending.signal)),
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
      await sleep(retryAfterMs, undefined, { signal }).catch(() => undefined);
    }
  }

  #newClient(): Client {
    return privilegedClient({
      ...this.#source.connection,
      options: textOptions,
      application_name: `holdfast-shares-${this.#own}`.slice(0, 63),
      connectionTimeoutMillis: connectWithinMs,
      query_timeout: queryTimeoutMs,
      keepAlive: true,
    });
  }

  async #connect([client, other, catalogs]: readonly [Client, Client, Client]): Promise<void> {
    await client.connect();
    await Promise.all([other.connect(), catalogs.connect()]);
    const remote = queryOn(client);
    const { region } = this.#source;
    const initial = await initializeProgress(this.#receiver.query, remote, this.#self, region);
    const { cursor, since, followed, shapes = [], copies, refused } = initial.progress;
    this.#number = initial.number;
    this.#cursor = cursor;
    this.#since = since;
    this.#queriedTables = null;
    this.#tables.begin(followed, shapes, copies);
    this.#intake.begin(refused);
    if (initial.isNew) await this.#save(remote, true);
    await this.#tables.reconcile(queryOn(catalogs));
  }

  get #self() {
    return { region: this.#own, number: this.#receiver.number() };
  }

  /** Reads and applies changes as soon as they are committed. */
  async #follow(client: Client, signal: AbortSignal): Promise<void> {
    let request = this.#requestChanges(client, this.#cursor);
    while (!signal.aborted) {
      const { tables, cursor, askedAt, answer } = request;
      const changes = readChanges(tables, this.#number, (await answer).rows, cursor);
      const isLargeBatch = fewRows <= changes.rows.reduce((sum, { length }) => sum + length, 0);
      // Prefetch the next batch while a large one is applied.
      const next = isLargeBatch ? this.#requestChanges(client, changes.next) : null;
      for (const [at, { name }] of tables.entries())
        if (changes.rows[at]?.length || changes.large[at]?.length)
          this.#writtenAt.set(name, performance.now());
      this.#intake.keepOnly(tables);
      for (const [at, table] of tables.entries()) await this.#intake.apply(table, changes.rows[at] ?? []);
      for (const [at, table] of tables.entries())
        await this.#intake.applyLarge(queryOn(client), table, changes.large[at] ?? [], this.#number);
      this.#cursor = changes.next;
      this.#because = "";
      this.#behindMs = changes.behindMs;
      this.#respondedAt = performance.now();
      if (changes.next.reading === null && !this.#intake.hasDeferredRows) this.#completeUpTo = askedAt;
      // Let changes accumulate, because single ones are expensive to replicate.
      const restMs = batchWindowMs - (performance.now() - askedAt);
      if (!changes.isEmpty && !isLargeBatch && restMs > 0) await sleep(restMs);
      request = next ?? this.#requestChanges(client, this.#cursor);
    }
  }

  #requestChanges(client: Client, cursor: Cursor) {
    const tables = this.#tables.matching;
    const created = tables === this.#queriedTables ? null : client.query(changesFunction(tables));
    this.#queriedTables = tables;
    const query = client.query<ChangedRow>(changesSince(cursor, this.#intake.hasDeferredRows ? 0 : waitMs));
    const response = Promise.all([query, created]).then(([found]) => found);
    // The caller handles a rejection when it awaits the result.
    response.catch(() => undefined);
    return { tables, cursor, askedAt: performance.now(), answer: response };
  }

  /** Follows table definitions and schema changes. */
  async #survey(client: Client, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await sleep(this.#tables.isSettled ? everyMs.survey : retryAfterMs, undefined, { signal });
      await this.#tables.reconcile(queryOn(client));
    }
  }

  /** Runs full copies, retries and comparisons, and saves progress. */
  async #maintain(client: Client, signal: AbortSignal): Promise<void> {
    const remote = queryOn(client);
    const last = { save: 0, tell: 0, refused: 0, compare: 0 };
    const isDue = (task: keyof typeof last) => {
      if (performance.now() < last[task] + everyMs[task]) return false;
      last[task] = performance.now();
      return true;
    };
    while (!signal.aborted) {
      const { copies } = this.#tables;
      // Skip definitions from before the last survey. A query with a stale shape returns no rows, so the copy
      // would finish early.
      const queriedTables = this.#queriedTables === this.#tables.matching ? this.#queriedTables : [];
      const copied = queriedTables.find(({ name }) => copies.has(name));
      if (copied) await this.#copyPage(remote, copied);
      if (isDue("refused")) {
        await this.#intake.retryRefused(remote, queriedTables, this.#number);
        await this.#decisions.pull(this.#receiver.query, remote);
      }
      // Compare only when caught up: rows in transit would differ, and they have priority.
      if (!copied && this.#behindMs === 0 && isDue("compare"))
        await this.#comparison.step(this.#receiver.query, remote, queriedTables, this.#number);
      // PROGRESS-1.
      if (!this.#intake.hasDeferredRows) {
        if (isDue("tell")) await this.#save(remote);
        else if (isDue("save")) await this.#save(null);
      }
      if (!copied) await sleep(pollEveryMs);
    }
  }

  async #copyPage(remote: Query, table: SharedTable): Promise<void> {
    const position = this.#tables.copies.get(table.name);
    if (!position) return;
    const rows = await (position.isGone
      ? remote<ListedRow>(tombstonesPage, [table.name, position.after])
      : remote<ListedRow>(pageOf(table), [position.after]));
    await recordReturning(this.#receiver.query, table, rows);
    const { small, large } = splitBySize(rows);
    await this.#intake.apply(table, sentRows(table.rule, this.#number, small));
    await this.#intake.applyLarge(remote, table, large, this.#number);
    const after = rows.at(-1)?.key;
    // The copy may have been restarted meanwhile.
    if (this.#tables.copies.get(table.name) !== position) return;
    if (after !== undefined) this.#tables.copies.set(table.name, { ...position, after });
    else if (position.isGone) this.#tables.copies.delete(table.name);
    else this.#tables.copies.set(table.name, { isGone: true, after: null });
  }

  /**
   * With `remote`, saves progress durably and confirms it to the source. Otherwise commits asynchronously.
   */
  async #save(remote: Query | null, isNew = false): Promise<void> {
    const { followed, shapes, copies, isFullyCopied } = this.#tables;
    const progress = {
      cursor: this.#cursor,
      since: this.#since,
      followed,
      shapes,
      active: [...this.#writtenAt].flatMap(([name, at]) => (performance.now() < at + activeMs ? [name] : [])),
      copies: [...copies],
      refused: this.#intake.refusedKeys,
    };
    const isAllHere = isFullyCopied && this.#intake.refused.count === 0;
    const wholeMs = isAllHere ? performance.now() - this.#completeUpTo : Number.POSITIVE_INFINITY;
    await saveProgress(this.#receiver.query, this.#source.region, progress, remote !== null);
    if (Number.isFinite(wholeMs))
      await this.#receiver.query(
        `update ${schema}.sources set whole = clock_timestamp() - $2 * interval '1 ms' where region = $1`,
        [this.#source.region, wholeMs],
      );
    if (remote)
      await confirmProgress(remote, this.#self, progress.cursor.read, { isWhole: isFullyCopied, isNew });
  }
}
