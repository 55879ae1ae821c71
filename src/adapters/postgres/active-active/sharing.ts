/**
 * One region's database of a data store that every region writes: shares its tables as declared, joins what other regions changed, and says
 * how far it is.
 *
 * - A table is shared only while its rows can end the same everywhere (`core/active-active/table-eligibility.ts`). Otherwise it is an ordinary table
 *   of this region, and `view` says why. One that was shared goes on saying what changes, if it can.
 * - Of the log goes what every other region has on its disk. One that was away for long reads all rows again.
 * - A removal is remembered until every region has it, however long one is away: its row would come back with that region.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Client, ClientConfig, QueryResultRow } from "pg";
import { checkEligibility } from "../../../core/active-active/table-eligibility.ts";
import type { TableRule } from "../../../core/model/database/active-active.ts";
import type { RegionName, StoreName } from "../../../core/model/id.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import { privilegedClient } from "../server/client.ts";
import { verifierOf } from "../server/passwords.ts";
import { quoteBody, quoteText } from "../server/quote.ts";
import { isOwnedBySuperuser } from "../server/schema-owner.ts";
import { destroy, Session } from "../server/session.ts";
import { captureOf, captureSetupSql, releaseOf } from "./capture.ts";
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
  /** Its place in the topology, from 1 on: a new database gets this number, if no other had it before. */
  readonly place: number;
  /** To this region's own database, as the sharing role. */
  readonly way: () => ClientConfig;
  /** The same as a superuser, who prepares tables. */
  readonly admin: () => ClientConfig;
  readonly tables: Readonly<Record<string, TableRule>>;
  /** The other regions. */
  readonly sources: readonly Source[];
}

export interface SharingView {
  readonly tables: readonly {
    readonly name: string;
    /** Why it is not shared, and what helps; empty: it is. */
    readonly because: string;
    /** For how long it has not been shared although it exists in some region; 0: it is shared, or no region has it. */
    readonly stalledMs: number;
    /** Versions that lost, and are kept. */
    readonly lost: number;
  }[];
  readonly from: readonly StreamView[];
  /** Why events wait; empty: they do not. */
  readonly events: string;
  /** Why a function does not decide about versions that lost; empty: it does. */
  readonly decisions: string;
}

interface KnownTable {
  readonly capture: string;
  readonly columns: readonly string[];
}

const notDeclared: TableRule = { row: "last-writer", columns: {} };
const notThere = "there is no such table yet: create it in one region";

const lookEveryMs: SpanMs = 2000;
const countEveryMs: SpanMs = 10_000;
const againAfterMs: SpanMs = 500;
const answerMaxMs: SpanMs = 30_000;
const connectWithinMs: SpanMs = 3000;
/** Users of a table wait while it gets a trigger. */
const changeLockMaxMs: SpanMs = 40;
/** After a schema change, which has to get through on a busy table. Below `deadlock_timeout`, so that it is never a user who fails. */
const alterLockMaxMs: SpanMs = 500;
/** Of each table, so that a look takes no longer where many are kept. */
const lostCountedMax = 100_000;
/** A new database asks the others for its number for so long. */
const askNumberMs: SpanMs = 30_000;

function assertAsKnown(table: SharedTable): string {
  const columns = [...table.key, ...table.columns].map(({ name, type }) => quoteText(`${name} ${type}`));
  const hasColumns = `array[${columns.join(", ")}] <@ array(
    select concat(attname, ' ', format_type(atttypid, atttypmod)) from pg_attribute where attrelid = ${quoteText(table.sql)}::regclass)`;
  return `do ${quoteBody(`begin if not (${hasKnownColumns(table)} and ${hasColumns}) then raise exception 'its columns are being changed'; end if; end`)}`;
}

const openSession = (way: () => ClientConfig, lockMaxMs = changeLockMaxMs) =>
  new Session(() => [
    {
      ...way(),
      options: `${textOptions} -c session_replication_role=replica -c lock_timeout=${lockMaxMs}`,
      application_name: "holdfast-shares",
    },
  ]);

export class Sharing {
  readonly #wish: SharingOptions;
  readonly #streams: readonly Stream[];
  /** For everything but joining, which ends after a moment (ABSORB-2). */
  readonly #session: Session;
  readonly #admin: Session;
  readonly #decider: ConflictResolver;
  #client: Client | null = null;
  #tables: readonly SharedTable[] = [];
  #captured: readonly TableSurvey[] = [];
  /** Table -> since when it has not been shared. */
  readonly #stalled = new Map<string, number>();
  /** Aborts when a table was created or changed for another region. */
  #changed = new AbortController();
  /** Declared, and not there yet. */
  #missing: ReadonlyMap<string, TableRule> = new Map();
  /** As they were shared last. An agent of 0.3.0 needs all columns that they ever had. */
  #known: ReadonlyMap<string, KnownTable> = new Map();
  readonly #maker: SchemaApplier;
  #view: SharingView["tables"] = [];
  readonly #pace = newMergeTuning();
  #settled = "0";
  #countedAt = Number.NEGATIVE_INFINITY;
  /** Table -> versions that lost. */
  #lost: ReadonlyMap<string, number> = new Map();
  /** 1 to 31: no two regions have the same, and one that begins from nothing gets another. */
  #number = 0;
  readonly #begunAt = performance.now();
  /** The database knows from which regions rows come. */
  #isListed = false;
  #turn: Promise<unknown> = Promise.resolve();
  /** null: no table has events. */
  #events: EventSender | null = null;

  constructor(wish: SharingOptions) {
    this.#wish = wish;
    this.#session = openSession(wish.way);
    this.#admin = openSession(wish.admin);
    const admin = <R extends object>(text: string, values: readonly unknown[]) =>
      this.#prepareBy<R>(text, values);
    this.#maker = new SchemaApplier(admin, openSession(wish.way, alterLockMaxMs), (table) =>
      this.#statementsFor(table),
    );
    this.#decider = new ConflictResolver(wish.way, admin);
    const receiver = {
      number: () => this.#number,
      isCurrent: () => this.#streams.every(({ isCurrent }) => isCurrent),
      tables: () => this.#tables,
      missing: () => this.#missing,
      captured: () => this.#captured,
      changed: () => this.#changed.abort(),
      admin,
      maker: this.#maker,
      absorb: (table: SharedTable, rows: readonly SentRow[]) => this.#absorb(table, rows),
      query: <R extends object>(text: string, values: readonly unknown[] = []) =>
        this.#query<R>(text, values),
    };
    this.#streams = wish.sources.map((source) => new Stream(source, wish.region, receiver));
  }

  get view(): SharingView {
    return {
      tables: this.#view,
      from: this.#streams.map(({ view }) => view),
      events: this.#events?.because ?? "",
      decisions: this.#decider.because,
    };
  }

  /** Resolves when the signal aborts, and no statement is under way any more. */
  async run(signal: AbortSignal): Promise<void> {
    if (Object.values(this.#wish.tables).some(({ events }) => events !== undefined)) {
      const { EventSender } = await import("./event-sender.ts");
      this.#events = new EventSender(this.#wish, () => this.#tables);
    }
    const lanes = [...this.#streams, ...(this.#events ? [this.#events] : [])].map((one) => one.run(signal));
    while (!signal.aborted) {
      try {
        this.#changed = new AbortController();
        await this.#look();
        const early = AbortSignal.any([signal, this.#changed.signal]);
        await sleep(lookEveryMs, undefined, { signal: early }).catch(() => undefined);
      } catch (error) {
        if (signal.aborted) break;
        const because = (error as Error).message;
        this.#view = Object.keys(this.#wish.tables).map((name) => this.#viewOf(name, because));
        await sleep(againAfterMs, undefined, { signal }).catch(() => undefined);
      }
    }
    this.#maker.close();
    await Promise.all(lanes);
    await this.#turn.catch(() => undefined);
    if (this.#client) destroy(this.#client);
    this.#session.close();
    this.#admin.close();
    this.#decider.close();
  }

  async #connected(): Promise<Client> {
    if (this.#client) return this.#client;
    const client = privilegedClient({
      ...this.#wish.way(),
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

  /** One after the other. */
  #absorb(table: SharedTable, rows: readonly SentRow[]): Promise<MergeResult> {
    const done = this.#turn.then(async () =>
      mergeRemoteRows(await this.#connected(), table, this.#number, rows, this.#pace),
    );
    this.#turn = done.catch(() => undefined);
    return done;
  }

  #query<R extends object>(text: string, values: readonly unknown[] = []): Promise<readonly R[]> {
    return this.#session.query<R & QueryResultRow>(text, values, answerMaxMs);
  }

  /** As a superuser. Several statements are one transaction. What goes into its statements is read here too, where no code of a user runs. */
  #prepareBy<R extends object>(statements: string, values: readonly unknown[] = []): Promise<readonly R[]> {
    return this.#admin.query<R & QueryResultRow>(statements, values, answerMaxMs);
  }

  #viewOf(name: string, because: string): SharingView["tables"][number] {
    const since = this.#stalled.get(name) ?? performance.now();
    if (because === "" || because === notThere) this.#stalled.delete(name);
    else this.#stalled.set(name, since);
    return { name, because, stalledMs: this.#stalled.has(name) ? performance.now() - since : 0, lost: 0 };
  }

  async #look(): Promise<void> {
    const { tables } = this.#wish;
    this.#known = await this.#prepare();
    const shared: SharedTable[] = [];
    const captured: TableSurvey[] = [];
    const missing = new Map<string, TableRule>();
    const view: SharingView["tables"][number][] = [];
    for (const [name, rule] of Object.entries(tables)) {
      // Such as one that users have locked for long. The others do not wait for it.
      const { table, found, because } = await this.#takeChanges(name, rule).catch((error: Error) => ({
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
    for (const table of shared) await this.#settle(table, this.#settled);
    this.#settled = running?.oldest ?? this.#settled;
    await this.#decider.step(shared);
    if (this.#countedAt + countEveryMs < performance.now()) {
      this.#countedAt = performance.now();
      await pruneHistory(
        (text, values) => this.#query(text, values),
        this.#wish.sources.map(({ region }) => region),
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

  /** `table`: null, if it cannot be shared; undefined: it is not there. `found`: if its changes are captured. */
  async #takeChanges(name: string, rule: TableRule) {
    const found = await surveyTable((text, values) => this.#prepareBy(text, values), name, rule);
    if (found && this.#missing.has(name)) this.#maker.forget(name);
    const unmade = this.#maker.whyUnmade(name);
    if (!found) return { table: undefined, found: undefined, because: unmade ?? notThere };
    const refusals = checkEligibility(name, rule, found.facts, !found.isCaptured && !this.#known.has(name));
    const [why] = refusals.map(({ because, instead }) => `${because}: ${instead}`);
    const capture = captureOf(found.table, this.#number, this.#wish.region);
    const isTakeable = why === undefined || (found.isCaptured && refusals.every((one) => one.isTakeable));
    // Otherwise the triggers stay as they are: a row that is deleted without them would come back.
    const isKeyless = found.isCaptured && found.facts.key.length === 0;
    if (isKeyless) await this.#prepareBy(releaseOf(found.table));
    else if (
      isTakeable &&
      !(found.isCaptured && found.isAlwaysCaptured && this.#known.get(name)?.capture === capture)
    )
      // A user may have changed it since the survey.
      await this.#prepareBy(
        `set local lock_timeout = ${found.isCaptured ? alterLockMaxMs : changeLockMaxMs};
          lock ${found.table.sql}; ${assertAsKnown(found.table)}; ${this.#statementsFor(found)}`,
      );
    return {
      table: why === undefined ? found.table : null,
      found: !isKeyless && (isTakeable || found.isCaptured) ? found : undefined,
      because: why ?? unmade ?? "",
    };
  }

  /** Returns what takes the changes of each table, as it was made. */
  async #prepare(): Promise<ReadonlyMap<string, KnownTable>> {
    const [is] = await this.#prepareBy<{ readonly there: string | null }>(
      `select to_regclass('${schema}.tables') as there where ${isOwnedBySuperuser(schema)}`,
    );
    const isCurrent =
      is?.there &&
      (
        await this.#prepareBy(
          `select from ${schema}.tables where name = '' and capture = ${quoteText(captureSetupSql)}`,
        )
      ).length > 0;
    if (!isCurrent)
      await this.#prepareBy(`${makeRole(await verifierOf(String(this.#wish.way().password)))} ${captureSetupSql};
        insert into ${schema}.tables (name, capture, columns) values ('', ${quoteText(captureSetupSql)}, '[]')
          on conflict (name) do update set capture = excluded.capture`);
    const [own] = await this.#prepareBy<{ readonly number: number }>(`select number from ${schema}.region`);
    this.#number = own?.number ?? (await this.#takeNumber());
    if (!this.#isListed) {
      const regions = [this.#wish.sources.map(({ region }) => region)];
      await this.#query(
        `insert into ${schema}.sources (region) select unnest($1::text[]) on conflict do nothing`,
        regions,
      );
      await this.#query(`delete from ${schema}.sources where region <> all ($1)`, regions);
      this.#isListed = true;
    }
    const rows = await this.#prepareBy<KnownTable & { readonly name: string }>(
      `select * from ${schema}.tables where name <> ''`,
    );
    return new Map(rows.map((row) => [row.name, row]));
  }

  async #takeNumber(): Promise<number> {
    const { place, sources } = this.#wish;
    const number = await chooseNumber(place, sources, performance.now() < this.#begunAt + askNumberMs);
    await this.#query(`insert into ${schema}.region (number) values (${number}) on conflict do nothing`);
    return number;
  }

  /** Takes the changes of a table from now on. */
  #statementsFor({ table, facts }: TableSurvey): string {
    const { name } = table;
    const capture = captureOf(table, this.#number, this.#wish.region);
    const columns = new Set([
      ...(this.#known.get(name)?.columns ?? []),
      ...facts.columns.map((one) => one.name),
    ]);
    const row = [name, capture, JSON.stringify([...columns])].map(quoteText).join(", ");
    return `${capture};
      insert into ${schema}.tables (name, capture, columns) values (${row})
        on conflict (name) do update set capture = excluded.capture, columns = excluded.columns`;
  }

  /** It is no longer declared. */
  async #release(name: string): Promise<void> {
    const found = await surveyTable((text, values) => this.#prepareBy(text, values), name, notDeclared);
    if (found) await this.#prepareBy(releaseOf(found.table));
    await this.#query(`delete from ${schema}.events where tab = $1`, [name]);
    await this.#query(`delete from ${schema}.tables where name = $1`, [name]);
  }

  /**
   * A row that was inserted while its removal arrived stands beside it, and only one of them counts. Neither transaction could see the
   * other one, so this looks at new removals when all transactions of their time are over.
   */
  async #settle(table: SharedTable, since: string): Promise<void> {
    const rows = await this.#query<FoundRow>(
      `select true as is_gone, g.key, g.state, g.row as values from ${schema}.gone g join ${table.sql} r on ${hasKey(table, "r", "g.key::jsonb")}
        where g.tab = $1 and g.xid >= $2::text::xid8 and (${stateOf(table, "r")}->'seen'->>0)::bigint < (g.state->'seen'->>0)::bigint limit 1000`,
      [table.name, since],
    );
    if (rows.length > 0)
      await this.#absorb(
        table,
        rows.map(({ key, state, values }) => ({
          key,
          row: { at: {}, shares: {}, members: {}, ...state, isGone: true, values },
        })),
      );
  }
}
