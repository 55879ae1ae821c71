/**
 * Runs active-active replication for one region's database: captures the configured tables, merges other
 * regions' changes, and reports progress.
 *
 * - A table is replicated only while its rows can converge (`core/active-active/table-eligibility.ts`).
 *   Otherwise it stays local, and `view` says why. A previously replicated table keeps capturing changes if
 *   it can.
 * - The log is pruned once every other region has it on disk. A region that was unreachable for long copies
 *   all rows again.
 * - A tombstone is kept until every region has it, because a returning region would otherwise resurrect the
 *   row.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Client, ClientConfig, QueryResultRow } from "pg";
import { checkEligibility } from "../../../core/active-active/table-eligibility.ts";
import type { TableRule } from "../../../core/model/database/active-active.ts";
import type { RegionName, StoreName } from "../../../core/model/id.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import { TaskQueue } from "../../../host/task-queue.ts";
import { privilegedClient } from "../server/client.ts";
import { verifierOf } from "../server/passwords.ts";
import { quoteBody, quoteText } from "../server/quote.ts";
import { isOwnedBySuperuser } from "../server/schema-owner.ts";
import { destroy, Session } from "../server/session.ts";
import { captureSetupSql, captureSql, stopCaptureSql } from "./capture.ts";
import type { FoundRow, SentRow } from "./changes.ts";
import { ConflictResolver } from "./conflict-resolver.ts";
import type { EventSender } from "./event-sender.ts";
import {
  type MergeResult,
  mergeOptions,
  mergeRemoteRows,
  newMergeTuning,
  textOptions,
} from "./merge-rows.ts";
import { makeRole } from "./privileges.ts";
import { pruneHistory } from "./prune.ts";
import { chooseNumber } from "./region-number.ts";
import { SchemaApplier } from "./schema-applier.ts";
import { hasKey, hasKnownColumns, type SharedTable, schema, stateOf } from "./shared-table.ts";
import type { Source } from "./source.ts";
import { Stream, type StreamView } from "./stream.ts";
import { surveyTable, type TableSurvey } from "./survey.ts";

export interface SharingOptions {
  readonly dataStore: StoreName;
  readonly region: RegionName;
  /**
   * The region's 1-based position in the topology. A new database takes it as its number, unless that was
   * used before.
   */
  readonly place: number;
  /** The connection to the local database, as the replication role. */
  readonly connection: () => ClientConfig;
  /** The superuser's connection, for preparing tables. */
  readonly admin: () => ClientConfig;
  readonly tables: Readonly<Record<string, TableRule>>;
  /** The other regions. */
  readonly sources: readonly Source[];
}

export interface SharingView {
  readonly tables: readonly {
    readonly name: string;
    /** Why the table is not replicated, with the fix. Empty if it is replicated. */
    readonly because: string;
    /** How long the table has not been replicated. 0 if it is replicated, or exists in no region. */
    readonly stalledMs: number;
    /** The number of stored losing versions. */
    readonly lost: number;
  }[];
  readonly from: readonly StreamView[];
  /** The event sender's current error, or "". */
  readonly events: string;
  /** The conflict resolver's current error, or "". */
  readonly decisions: string;
}

interface KnownTable {
  readonly capture: string;
}

const notDeclared: TableRule = { row: "last-writer", columns: {} };
const missingTableMessage = "there is no such table yet: create it in one region";

const reconcileEveryMs: SpanMs = 2000;
const countEveryMs: SpanMs = 10_000;
const retryAfterMs: SpanMs = 500;
const queryTimeoutMs: SpanMs = 30_000;
const connectWithinMs: SpanMs = 3000;
/** Users of a table wait while it gets a trigger. */
const changeLockMaxMs: SpanMs = 40;
/** After a schema change, which has to get through on a busy table. Below `deadlock_timeout`, so that it is never a user who fails. */
const alterLockMaxMs: SpanMs = 500;
/** Caps the count per table, so that counting stays fast. */
const lostCountedMax = 100_000;
/** How long a new database waits for all other regions before it chooses its number. */
const waitForRegionsMs: SpanMs = 30_000;

function assertAsKnown(table: SharedTable): string {
  const columns = [...table.key, ...table.columns].map(({ name, type }) => quoteText(`${name} ${type}`));
  const hasColumns = `array[${columns.join(", ")}] <@ array(
    select concat(attname, ' ', format_type(atttypid, atttypmod)) from pg_attribute where attrelid = ${quoteText(table.sql)}::regclass)`;
  return `do ${quoteBody(`begin if not (${hasKnownColumns(table)} and ${hasColumns}) then raise exception 'its columns are being changed'; end if; end`)}`;
}

const openSession = (connection: () => ClientConfig, lockMaxMs = changeLockMaxMs) =>
  new Session(() => [
    {
      ...connection(),
      options: `${textOptions} -c session_replication_role=replica -c lock_timeout=${lockMaxMs}`,
      application_name: "holdfast-shares",
    },
  ]);

export class Sharing {
  readonly #options: SharingOptions;
  readonly #streams: readonly Stream[];
  /** The session for everything except merges, which have a short statement timeout (ABSORB-2). */
  readonly #session: Session;
  readonly #admin: Session;
  readonly #resolver: ConflictResolver;
  #client: Client | null = null;
  #tables: readonly SharedTable[] = [];
  #captured: readonly TableSurvey[] = [];
  /** Table -> since when it has not been replicated. */
  readonly #stalled = new Map<string, number>();
  /** Aborts when a table was created or changed for another region. */
  #changed = new AbortController();
  /** Configured tables that do not exist yet. */
  #missing: ReadonlyMap<string, TableRule> = new Map();
  /** The tables as they were last captured. */
  #known: ReadonlyMap<string, KnownTable> = new Map();
  readonly #schemaApplier: SchemaApplier;
  #view: SharingView["tables"] = [];
  readonly #tuning = newMergeTuning();
  #settled = "0";
  #countedAt = Number.NEGATIVE_INFINITY;
  /** The number of losing versions by table. */
  #lost: ReadonlyMap<string, number> = new Map();
  /** The region's unique number, from 1 to 31. A database that starts empty gets a new one. */
  #number = 0;
  readonly #begunAt = performance.now();
  /** Whether the `sources` table is up to date. */
  #areSourcesSaved = false;
  readonly #mergeQueue = new TaskQueue();
  /** Null if no table has events. */
  #events: EventSender | null = null;

  constructor(options: SharingOptions) {
    this.#options = options;
    this.#session = openSession(options.connection);
    this.#admin = openSession(options.admin);
    const admin = <R extends object>(text: string, values: readonly unknown[]) =>
      this.#adminQuery<R>(text, values);
    this.#schemaApplier = new SchemaApplier(admin, openSession(options.connection, alterLockMaxMs), (table) =>
      this.#statementsFor(table),
    );
    this.#resolver = new ConflictResolver(options.connection, admin);
    const receiver = {
      number: () => this.#number,
      isCurrent: () => this.#streams.every(({ isCurrent }) => isCurrent),
      tables: () => this.#tables,
      missing: () => this.#missing,
      captured: () => this.#captured,
      changed: () => this.#changed.abort(),
      admin,
      schemaApplier: this.#schemaApplier,
      merge: (table: SharedTable, rows: readonly SentRow[]) => this.#merge(table, rows),
      query: <R extends object>(text: string, values: readonly unknown[] = []) =>
        this.#query<R>(text, values),
    };
    this.#streams = options.sources.map((source) => new Stream(source, options.region, receiver));
  }

  get view(): SharingView {
    return {
      tables: this.#view,
      from: this.#streams.map(({ view }) => view),
      events: this.#events?.because ?? "",
      decisions: this.#resolver.because,
    };
  }

  /** Resolves when the signal aborts, and no statement is under way any more. */
  async run(signal: AbortSignal): Promise<void> {
    if (Object.values(this.#options.tables).some(({ events }) => events !== undefined)) {
      const { EventSender } = await import("./event-sender.ts");
      this.#events = new EventSender(this.#options, () => this.#tables);
    }
    const tasks = [...this.#streams, ...(this.#events ? [this.#events] : [])].map((one) => one.run(signal));
    while (!signal.aborted) {
      try {
        this.#changed = new AbortController();
        await this.#reconcile();
        const early = AbortSignal.any([signal, this.#changed.signal]);
        await sleep(reconcileEveryMs, undefined, { signal: early }).catch(() => undefined);
      } catch (error) {
        if (signal.aborted) break;
        const because = (error as Error).message;
        this.#view = Object.keys(this.#options.tables).map((name) => this.#viewOf(name, because));
        await sleep(retryAfterMs, undefined, { signal }).catch(() => undefined);
      }
    }
    this.#schemaApplier.close();
    await Promise.all(tasks);
    await this.#mergeQueue.idle;
    if (this.#client) destroy(this.#client);
    this.#session.close();
    this.#admin.close();
    this.#resolver.close();
  }

  async #connected(): Promise<Client> {
    if (this.#client) return this.#client;
    const client = privilegedClient({
      ...this.#options.connection(),
      options: mergeOptions,
      application_name: "holdfast-joins",
      connectionTimeoutMillis: connectWithinMs,
      query_timeout: 30_000,
    });
    const forget = () => {
      if (this.#client === client) this.#client = null;
    };
    client.on("error", forget);
    client.on("end", forget);
    await client.connect();
    this.#client = client;
    return client;
  }

  /** Runs merges sequentially. */
  #merge(table: SharedTable, rows: readonly SentRow[]): Promise<MergeResult> {
    return this.#mergeQueue.run(async () =>
      mergeRemoteRows(await this.#connected(), table, this.#number, rows, this.#tuning),
    );
  }

  #query<R extends object>(text: string, values: readonly unknown[] = []): Promise<readonly R[]> {
    return this.#session.query<R & QueryResultRow>(text, values, queryTimeoutMs);
  }

  /**
   * Runs statements as the superuser, in one transaction. Their inputs are read in this session too, because
   * no user code runs in it.
   */
  #adminQuery<R extends object>(statements: string, values: readonly unknown[] = []): Promise<readonly R[]> {
    return this.#admin.query<R & QueryResultRow>(statements, values, queryTimeoutMs);
  }

  #viewOf(name: string, because: string): SharingView["tables"][number] {
    const since = this.#stalled.get(name) ?? performance.now();
    if (because === "" || because === missingTableMessage) this.#stalled.delete(name);
    else this.#stalled.set(name, since);
    return { name, because, stalledMs: this.#stalled.has(name) ? performance.now() - since : 0, lost: 0 };
  }

  async #reconcile(): Promise<void> {
    const { tables } = this.#options;
    this.#known = await this.#prepare();
    const shared: SharedTable[] = [];
    const captured: TableSurvey[] = [];
    const missing = new Map<string, TableRule>();
    const view: SharingView["tables"][number][] = [];
    for (const [name, rule] of Object.entries(tables)) {
      // One table's failure, such as a lock timeout, must not delay the others.
      const { table, found, because } = await this.#ensureCapture(name, rule).catch((error: Error) => ({
        table: this.#tables.find((one) => one.name === name) ?? null,
        found: this.#captured.find((one) => one.table.name === name),
        because: `the table could not be prepared for replication: ${error.message}`,
      }));
      if (table === undefined) missing.set(name, rule);
      if (table) shared.push(table);
      if (found) captured.push(found);
      view.push(this.#viewOf(name, because));
    }
    for (const name of this.#known.keys()) if (!Object.hasOwn(tables, name)) await this.#release(name);
    this.#tables = shared;
    this.#captured = captured;
    this.#missing = missing;
    const [running] = await this.#query<{ readonly oldest: string }>(
      "select pg_snapshot_xmin(pg_current_snapshot())::text as oldest",
    );
    for (const table of shared) await this.#mergeRacingTombstones(table, this.#settled);
    this.#settled = running?.oldest ?? this.#settled;
    await this.#resolver.step(shared);
    if (this.#countedAt + countEveryMs < performance.now()) {
      this.#countedAt = performance.now();
      await pruneHistory(
        (text, values) => this.#query(text, values),
        this.#options.sources.map(({ region }) => region),
      );
      const lost = await this.#query<{ readonly tab: string; readonly count: string }>(
        `select tab, (select count(*) from (
            select distinct key, part, version from ${schema}.lost where tab = each.tab order by key, part, version limit ${lostCountedMax}
          ) found) as count from unnest($1::text[]) each (tab)`,
        [Object.keys(tables)],
      );
      this.#lost = new Map(lost.map(({ tab, count }) => [tab, Number(count)]));
    }
    this.#view = view.map((one) => ({ ...one, lost: this.#lost.get(one.name) ?? 0 }));
  }

  /**
   * `table` is null if the table cannot be replicated, and undefined if it does not exist. `found` is set if
   * its changes are captured.
   */
  async #ensureCapture(name: string, rule: TableRule) {
    const found = await surveyTable((text, values) => this.#adminQuery(text, values), name, rule);
    if (found && this.#missing.has(name)) this.#schemaApplier.clearError(name);
    const schemaError = this.#schemaApplier.lastError(name);
    if (!found) return { table: undefined, found: undefined, because: schemaError ?? missingTableMessage };
    const refusals = checkEligibility(name, rule, found.facts, !found.isCaptured && !this.#known.has(name));
    const [why] = refusals.map(({ because, instead }) => `${because}: ${instead}`);
    const capture = captureSql(found.table, this.#number, this.#options.region);
    const canCapture = why === undefined || (found.isCaptured && refusals.every((one) => one.canCapture));
    // Otherwise the triggers stay as they are: a row that is deleted without them would come back.
    const isKeyless = found.isCaptured && found.facts.key.length === 0;
    if (isKeyless) await this.#adminQuery(stopCaptureSql(found.table));
    else if (
      canCapture &&
      !(found.isCaptured && found.isAlwaysCaptured && this.#known.get(name)?.capture === capture)
    )
      // A user may have changed it since the survey.
      await this.#adminQuery(
        `set local lock_timeout = ${found.isCaptured ? alterLockMaxMs : changeLockMaxMs};
          lock ${found.table.sql}; ${assertAsKnown(found.table)}; ${this.#statementsFor(found)}`,
      );
    return {
      table: why === undefined ? found.table : null,
      found: !isKeyless && (canCapture || found.isCaptured) ? found : undefined,
      because: why ?? schemaError ?? "",
    };
  }

  /** Sets up the schema, and returns the capture SQL that is installed for each table. */
  async #prepare(): Promise<ReadonlyMap<string, KnownTable>> {
    const [setup] = await this.#adminQuery<{ readonly there: string | null }>(
      `select to_regclass('${schema}.tables') as there where ${isOwnedBySuperuser(schema)}`,
    );
    const isCurrent =
      setup?.there &&
      (
        await this.#adminQuery(
          `select from ${schema}.tables where name = '' and capture = ${quoteText(captureSetupSql)}`,
        )
      ).length > 0;
    if (!isCurrent)
      await this.#adminQuery(`${makeRole(await verifierOf(String(this.#options.connection().password)))} ${captureSetupSql};
        insert into ${schema}.tables (name, capture, columns) values ('', ${quoteText(captureSetupSql)}, '[]')
          on conflict (name) do update set capture = excluded.capture`);
    const [own] = await this.#adminQuery<{ readonly number: number }>(`select number from ${schema}.region`);
    this.#number = own?.number ?? (await this.#assignNumber());
    if (!this.#areSourcesSaved) {
      const regions = [this.#options.sources.map(({ region }) => region)];
      await this.#query(
        `insert into ${schema}.sources (region) select unnest($1::text[]) on conflict do nothing`,
        regions,
      );
      await this.#query(`delete from ${schema}.sources where region <> all ($1)`, regions);
      this.#areSourcesSaved = true;
    }
    const rows = await this.#adminQuery<KnownTable & { readonly name: string }>(
      `select * from ${schema}.tables where name <> ''`,
    );
    return new Map(rows.map((row) => [row.name, row]));
  }

  async #assignNumber(): Promise<number> {
    const { place, sources } = this.#options;
    const number = await chooseNumber(place, sources, performance.now() < this.#begunAt + waitForRegionsMs);
    await this.#query(`insert into ${schema}.region (number) values (${number}) on conflict do nothing`);
    return number;
  }

  /** Returns the SQL that starts capturing a table. */
  #statementsFor({ table, facts }: TableSurvey): string {
    const { name } = table;
    const capture = captureSql(table, this.#number, this.#options.region);
    const row = [name, capture, JSON.stringify(facts.columns.map((one) => one.name))]
      .map(quoteText)
      .join(", ");
    return `${capture};
      insert into ${schema}.tables (name, capture, columns) values (${row})
        on conflict (name) do update set capture = excluded.capture, columns = excluded.columns`;
  }

  /** Stops capturing a table that was removed from the topology. */
  async #release(name: string): Promise<void> {
    const found = await surveyTable((text, values) => this.#adminQuery(text, values), name, notDeclared);
    if (found) await this.#adminQuery(stopCaptureSql(found.table));
    await this.#query(`delete from ${schema}.events where tab = $1`, [name]);
    await this.#query(`delete from ${schema}.tables where name = $1`, [name]);
  }

  /**
   * Resolves rows that were inserted while their tombstone arrived. Neither transaction could see the other,
   * so new tombstones are checked once all concurrent transactions have finished.
   */
  async #mergeRacingTombstones(table: SharedTable, since: string): Promise<void> {
    const rows = await this.#query<FoundRow>(
      `select true as is_gone, g.key, g.state, g.row as values from ${schema}.gone g join ${table.sql} r on ${hasKey(table, "r", "g.key::jsonb")}
        where g.tab = $1 and g.xid >= $2::text::xid8 and (${stateOf(table, "r")}->'seen'->>0)::bigint < (g.state->'seen'->>0)::bigint limit 1000`,
      [table.name, since],
    );
    if (rows.length > 0)
      await this.#merge(
        table,
        rows.map(({ key, state, values }) => ({
          key,
          row: { at: {}, shares: {}, members: {}, ...state, isGone: true, values },
        })),
      );
  }
}
