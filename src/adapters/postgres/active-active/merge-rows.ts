/**
 * Merges rows from other regions into the local table, by the rules of `core/active-active`.
 *
 * ABSORB-1. A row is written only if it is unchanged since it was read, so a concurrent user write is never
 *   overwritten.
 * ABSORB-2. Users wait for at most one statement, limited to `statementMaxMs`, and its commit. The merge
 *   gives up on a lock long before deadlock detection runs, so a user's transaction is never the victim. Only
 *   a row that is slow by itself, such as a large one, stays locked for longer.
 * ABSORB-3. A losing version is on disk before the winner is visible, or another region would take the winner
 *   for a deliberate overwrite. Other merges commit asynchronously, and are repeated after a crash.
 * ABSORB-4. No row is written after a schema change that its sender had not applied (`hasKnownColumns`).
 */
import { createHash } from "node:crypto";
import { type Client, DatabaseError } from "pg";
import { type LosingVersion, mergeAllRows, type Row } from "../../../core/active-active/row.ts";
import { withOwnShares } from "../../../core/active-active/write.ts";
import { quoteIdentifier, quoteText } from "../server/quote.ts";
import { type FoundRow, rowOf, type SentRow } from "./changes.ts";
import { enqueueStatement } from "./event-outbox.ts";
import {
  hasKey,
  hasKnownColumns,
  keyOf,
  largeRowBytes,
  type SharedTable,
  schema,
  stateColumn,
  stateOf,
  textSettings,
  valueFrom,
  valuesOf,
} from "./shared-table.ts";

/** ABSORB-2. Below the 50 ms that users are promised. */
const statementMaxMs = 40;
const lockMaxMs = 10;
/** A single-row merge may wait longer, because it holds no other locks meanwhile. */
const singleRowLockMaxMs = 100;
/** Rows per statement. The number adapts to what this host can write in time. */
const batchRows = { first: 250, least: 10, most: 1000 };

/** SQLSTATEs of lock timeouts, statement timeouts and transaction conflicts. */
const transientCodes = /^(55P03|57014|40)/;

/** Throws `error` if the connection is lost. */
function codeOf(error: unknown): string {
  // Codes of sockets, such as EPIPE, can look the same.
  if (!(error instanceof DatabaseError) || /^(08|57P)/.test(error.code ?? "")) throw error;
  return error.code ?? "";
}

const statementTimeout = "57014";

/** Adaptive state that carries over between merges. */
export interface MergeTuning {
  rows: number;
  /** Whether the last batch had only new rows. */
  areNew: boolean;
}
export const newMergeTuning = (): MergeTuning => ({ rows: batchRows.first, areNew: false });

const optionsOf = (settings: readonly string[]) => settings.map((setting) => `-c ${setting}`).join(" ");

const baseSettings = [
  ...Object.entries(textSettings).map(([name, value]) => `${name}=${value}`),
  "lc_monetary=C",
  // Compiling the catalog queries would take seconds.
  "jit=off",
];
export const textOptions = optionsOf(baseSettings);
export const mergeOptions = optionsOf([
  ...baseSettings,
  "session_replication_role=replica",
  "synchronous_commit=off",
  `lock_timeout=${lockMaxMs}`,
  `statement_timeout=${statementMaxMs}`,
]);

interface Task {
  readonly sent: SentRow;
  /** The state of the row and of its tombstone when they were read, as JSON. Null if absent. */
  readonly live: string | null;
  readonly gone: string | null;
  readonly row: Row;
  readonly lost: readonly LosingVersion[];
}

export interface MergeResult {
  /** Rows that stayed locked. The caller retries them. */
  readonly late: readonly SentRow[];
  /** Rows that PostgreSQL rejected. */
  readonly refused: readonly { readonly sent: SentRow; readonly because: string }[];
}

/**
 * `region` is the local region's number. Rejects if the connection is lost. Merging is idempotent, so the
 * caller may then resend all rows.
 */
export async function mergeRemoteRows(
  client: Client,
  table: SharedTable,
  region: number,
  rows: readonly SentRow[],
  tuning = newMergeTuning(),
): Promise<MergeResult> {
  const late: SentRow[] = [];
  const refused: { sent: SentRow; because: string }[] = [];
  const waiting: (readonly SentRow[])[] = [rows.filter((sent) => !isLarge(sent))];
  const slow = rows.filter(isLarge);
  /** Rows that users were writing concurrently. */
  const contended: SentRow[] = [];
  for (let part = waiting.pop(); part !== undefined; part = waiting.pop()) {
    const batch = part.slice(0, tuning.rows);
    if (batch.length < part.length) waiting.push(part.slice(batch.length));
    if (batch.length === 0) continue;
    try {
      contended.push(...(await mergeBatch(client, table, region, batch, tuning)));
      if (batch.length === tuning.rows) tuning.rows = Math.min(batchRows.most, Math.ceil(1.1 * tuning.rows));
    } catch (error) {
      const code = codeOf(error);
      if (!transientCodes.test(code) && !(await isUnchanged(client, table)))
        return { late: rows, refused: [] };
      const middle = Math.ceil(batch.length / 2);
      if (code === statementTimeout) tuning.rows = Math.max(batchRows.least, middle);
      if (1 < batch.length) waiting.push(batch.slice(middle), batch.slice(0, middle));
      else if (code === statementTimeout) slow.push(...batch);
      else if (transientCodes.test(code)) contended.push(...batch);
      else refused.push(...batch.map((sent) => ({ sent, because: (error as Error).message })));
    }
  }
  if (contended.length > fewRows && !(await isUnchanged(client, table))) return { late: rows, refused: [] };
  for (const [at, sent] of [...contended, ...slow].entries())
    try {
      late.push(
        ...(await (at < contended.length ? mergeWithLock : mergeWithoutTimeout)(client, table, region, [
          sent,
        ])),
      );
    } catch (error) {
      if (transientCodes.test(codeOf(error))) late.push(sent);
      else refused.push({ sent, because: (error as Error).message });
    }
  return { late, refused };
}

const fewRows = 10;

function isLarge({ row }: SentRow): boolean {
  let length = 0;
  for (const value of Object.values(row.values)) length += value?.length ?? 0;
  return largeRowBytes < length;
}

/** ABSORB-4. */
async function isUnchanged(client: Client, table: SharedTable): Promise<boolean> {
  const result = client.query<{ readonly is: boolean }>(`select ${hasKnownColumns(table)} as is`);
  return result.then(
    ({ rows }) => rows[0]?.is === true,
    (error) => codeOf(error) === statementTimeout,
  );
}

/**
 * Merges without a statement timeout. The first attempt holds no lock while it reads and transfers the row.
 */
async function mergeWithoutTimeout(
  client: Client,
  table: SharedTable,
  region: number,
  rows: readonly SentRow[],
) {
  const startedAt = performance.now();
  await client.query("set statement_timeout = 0");
  try {
    const changed = await mergeBatch(client, table, region, rows, newMergeTuning());
    const idleMaxMs = statementMaxMs + Math.ceil(2 * (performance.now() - startedAt));
    return changed.length === 0 ? [] : await mergeWithLock(client, table, region, changed, idleMaxMs);
  } finally {
    await client.query("reset statement_timeout");
  }
}

async function mergeBatch(
  client: Client,
  table: SharedTable,
  region: number,
  all: readonly SentRow[],
  tuning: MergeTuning,
) {
  const rows = tuning.areNew ? await insertNewRows(client, table, all) : all;
  if (rows.length === 0) return [];
  const localRows = await readLocalRows(client, table, rows, "");
  tuning.areNew = localRows.size === 0;
  const tasks = tasksOf(table, region, rows, localRows);
  if (tasks.length === 0) return [];
  const done = await writeTasks(client, table, tasks);
  return tasks.filter(({ sent }) => !done.has(sent.key)).map(({ sent }) => sent);
}

/** Inserts rows without reading first. Returns those that must be merged with existing ones. */
async function insertNewRows(client: Client, table: SharedTable, rows: readonly SentRow[]) {
  const liveRows = rows.filter(({ row }) => !row.isGone);
  if (liveRows.length === 0) return rows;
  const texts = liveRows.map(
    ({ key, row }) => `[${JSON.stringify(key)},${key},${stateText(row)},${JSON.stringify(row.values)}]`,
  );
  const { rows: done } = await client.query<{ readonly count: number }>({
    ...prepared(insertStatement(table)),
    values: [`[${texts.join(",")}]`],
  });
  // Merging a row that was just inserted has no effect.
  return done[0]?.count === liveRows.length ? rows.filter(({ row }) => row.isGone) : rows;
}

/** Inserts the JSON array $1 of [key text, key, state, values], and counts the new rows. */
function insertStatement(table: SharedTable): string {
  const names = [...table.key, ...table.columns].map(({ name }) => quoteIdentifier(name));
  const values = [
    ...table.key.map(({ type }, at) => `(i.row->1->>${at})::${type}`),
    ...table.columns.map((column) => valueFrom(table, column, "i.row->3")),
  ];
  const enqueue = enqueueStatement(table, "select * from inserted");
  return `with inserted as (
    insert into ${table.sql} as r (${names.join(", ")}, ${stateColumn}) overriding system value
    select ${values.join(", ")}, ${stored("i.row->2")} from jsonb_array_elements($1::jsonb) i (row)
      where ${hasKnownColumns(table)} and not exists (select from ${schema}.gone g where g.tab = ${quoteText(table.name)} and g.key = i.row->>0)
    on conflict do nothing returning ${enqueue === "" ? "1" : `${keyOf(table, "r")}::text as key, r.${stateColumn}->'seen' as seen`}
  )${enqueue === "" ? "" : `, noted as (${enqueue})`} select count(*)::integer as count from inserted`;
}

/** Merges a frequently written row, which it locks between the read and the write. */
async function mergeWithLock(
  client: Client,
  table: SharedTable,
  region: number,
  rows: readonly SentRow[],
  idleMaxMs = statementMaxMs,
) {
  await client.query(
    `begin; set local lock_timeout = ${singleRowLockMaxMs}; set local statement_timeout = 0; set local idle_in_transaction_session_timeout = ${idleMaxMs}`,
  );
  try {
    const tasks = tasksOf(table, region, rows, await readLocalRows(client, table, rows, "for update"));
    const done =
      tasks.length === 0 ? new Set(rows.map(({ key }) => key)) : await writeTasks(client, table, tasks);
    await client.query("commit");
    return rows.filter(({ key }) => !done.has(key));
  } catch (error) {
    await client.query("rollback");
    throw error;
  }
}

/** Names a prepared statement by its hash, so that a changed table gets a new one. */
const prepared = (text: string) => ({
  name: createHash("sha256").update(text).digest("hex").slice(0, 32),
  text,
});

async function readLocalRows(client: Client, table: SharedTable, rows: readonly SentRow[], lock: string) {
  const { rows: found } = await client.query<FoundRow & { readonly text: string }>({
    ...prepared(`select w.key, f.* from unnest($1::text[]) w (key) cross join lateral (
        select false as is_gone, ${stateOf(table, "r")}::text as text, ${stateOf(table, "r")} as state, ${valuesOf(table, "r")} as values
        from ${table.sql} r where ${hasKey(table, "r", "w.key::jsonb")} ${lock}
      ) f union all
      select g.key, true, g.state::text, g.state, g.row from ${schema}.gone g where g.tab = ${quoteText(table.name)} and g.key = any ($1)`),
    values: [rows.map(({ key }) => key)],
  });
  return Map.groupBy(found, ({ key }) => key);
}

/** Computes the necessary writes, skipping rows that are already up to date. */
function tasksOf(
  table: SharedTable,
  region: number,
  rows: readonly SentRow[],
  localRows: ReadonlyMap<string, readonly (FoundRow & { readonly text: string })[]>,
): readonly Task[] {
  return rows.flatMap((sent): readonly Task[] => {
    const found = localRows.get(sent.key) ?? [];
    const [live = null, gone = null] = [false, true].map(
      (isGone) => found.find(({ is_gone }) => is_gone === isGone)?.text ?? null,
    );
    const known = found.map((one) => withOwnShares(table.rule, rowOf(one), region));
    const { row, lost } = mergeAllRows(table.rule, [...known, sent.row]);
    const current = found.find(({ is_gone }) => is_gone === row.isGone);
    const isKnown = current !== undefined && (live === null || !row.isGone) && isSame(rowOf(current), row);
    return isKnown && lost.length === 0 ? [] : [{ sent, live, gone, row, lost }];
  });
}

function isSame(a: Row, b: Row): boolean {
  return (
    a.seen.length === b.seen.length &&
    a.seen.every((version, at) => version === b.seen[at]) &&
    Object.entries(a.values).every(([column, value]) => b.values[column] === value)
  );
}

/** A row that was there before its table was replicated has no state in any region. */
const stored = (state: string) => `nullif(${state}, '{"seen": []}')`;
const ifAny = (part: object) => (Object.keys(part).length > 0 ? part : undefined);
const stateText = ({ seen, at, shares, members }: Row) =>
  JSON.stringify({ seen, at: ifAny(at), shares: ifAny(shares), members: ifAny(members) });

/**
 * Writes in one statement to keep locks short. Returns the keys of the rows that were unchanged since the
 * read.
 */
async function writeTasks(
  client: Client,
  table: SharedTable,
  tasks: readonly Task[],
): Promise<ReadonlySet<string>> {
  const lost = tasks.flatMap(({ sent, lost }) =>
    lost.map((one) => ({ key: sent.key, ...one, row: one.values })),
  );
  const { rows } = await client.query<{ readonly key: string }>({
    ...prepared(writeStatement(table)),
    values: [
      tasks.map(({ sent }) => sent.key),
      tasks.map(({ live }) => live),
      tasks.map(({ gone }) => gone),
      tasks.map(({ row }) => row.isGone),
      tasks.map(({ row }) => stateText(row)),
      tasks.map(({ row }) => JSON.stringify(row.values)),
      JSON.stringify(lost),
      // ABSORB-3.
      lost.length > 0 ? "on" : "off",
    ],
  });
  return new Set(rows.map(({ key }) => key));
}

function writeStatement(table: SharedTable): string {
  const names = table.columns.map(({ name }) => quoteIdentifier(name));
  const values = table.columns.map((column) => valueFrom(table, column, "i.values"));
  const keys = table.key.map(({ name, type }, at) => ({
    name: quoteIdentifier(name),
    value: `(i.k->>${at})::${type}`,
  }));
  const tab = quoteText(table.name);
  const enqueue = enqueueStatement(
    table,
    "select key, state->'seen' as seen from i where key in (select key from done)",
  );
  // ABSORB-1.
  const isUnmodified = `${hasKey(table, "r", "i.k")} and ${stateOf(table, "r")} = i.live`;
  return `with i as materialized (
    select x.key, x.key::jsonb as k, x.live::jsonb, x.gone::jsonb, x.is_gone, x.state::jsonb, x.values::jsonb
    from unnest($1::text[], $2::text[], $3::text[], $4::boolean[], $5::text[], $6::text[]) x (key, live, gone, is_gone, state, values)
    where ${hasKnownColumns(table)}
  ), updated as (
    update ${table.sql} r set ${[...names.map((name, at) => `${name} = ${values[at]}`), `${stateColumn} = i.state`].join(", ")}
    from i where not i.is_gone and i.live is not null and ${isUnmodified} returning i.key
  ), inserted as (
    insert into ${table.sql} as r (${[...keys.map(({ name }) => name), ...names, stateColumn].join(", ")}) overriding system value
    select ${[...keys.map(({ value }) => value), ...values, stored("i.state")].join(", ")} from i where not i.is_gone and i.live is null
      and not exists (select from ${schema}.gone g where g.tab = ${tab} and g.key = i.key and g.state is distinct from i.gone)
    on conflict do nothing returning ${keyOf(table, "r")}::text as key
  ), deleted as (
    delete from ${table.sql} r using i where i.is_gone and i.live is not null and ${isUnmodified} returning i.key
  ), buries as (
    select i.* from i where i.is_gone and (i.live is null or i.key in (select key from deleted))
  ), buried as (
    insert into ${schema}.gone (tab, key, state, row) select ${tab}, key, state, values from buries where gone is null
    on conflict do nothing returning key
  ), joined as (
    update ${schema}.gone g set state = b.state, row = b.values, xid = pg_current_xact_id() from buries b
    where b.gone is not null and g.tab = ${tab} and g.key = b.key and g.state = b.gone returning g.key
  ), done as (
    select key from updated union all select key from inserted union all select key from buried union all select key from joined
  ), lost as (
    insert into ${schema}.lost (tab, key, part, version, winner, row, instead, rule)
    select ${tab}, l.key, l.part, l.version, l.winner, l.row, l.instead, ${quoteText(table.rule.row)}
    from json_to_recordset($7::json) l (key text, part text, version bigint, winner bigint, row json, instead json)
    where l.key in (select key from done) on conflict do nothing
  )${enqueue === "" ? "" : `, noted as (${enqueue})`} select key from done, (select set_config('synchronous_commit', $8, true)) durable`;
}
