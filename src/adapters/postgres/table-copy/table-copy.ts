/**
 * Copies tables from a restored server to the primary, in one transaction.
 *
 * RETURN-1. Nothing that the primary has is changed: neither a table, nor a type, nor the next number of a sequence.
 * RETURN-2. Columns and rows come whole, or nothing comes. All else that PostgreSQL had removed with the table is made again, or is named.
 * RETURN-3. Under another name it is a plain table for its owner, tied to nothing: no foreign keys, triggers, grants or sequences of the real one.
 */
import { type Client, DatabaseError } from "pg";
import { HoldfastError } from "../../../core/model/error-code.ts";
import { quoteIdentifier, quoteText } from "../server/quote.ts";
import { type DependentObject, dependentObjectsOf } from "./dependent-objects.ts";
import { type FoundTable, partsOf } from "./find-table.ts";
import { pipeCopy } from "./pipe-copy.ts";
import { type Prerequisite, prerequisitesOf } from "./prerequisites.ts";
import { trackPrivileges } from "./privileges.ts";
import { openPrimary, openRestored, type RestoredServer } from "./sessions.ts";
import { advanceStatement } from "./surviving-sequence.ts";
import { type TableDefinition, tableDefinitionOf } from "./table-definition.ts";

export interface TableCopy {
  readonly server: RestoredServer;
  /** All of one database. */
  readonly tables: readonly FoundTable[];
  /** For a single table: its name on the primary, with or without a schema; null: its own, or with `_restored` where that is taken. */
  readonly as: string | null;
  /** `postgres://…`: ways to the primary, and as whom. The first that works is taken. */
  readonly into: readonly string[];
}

export interface CopiedTable {
  /** With its schema, quoted. */
  readonly table: string;
  readonly rows: number;
  /** How it differs from what it was, and what was made beside it: a sentence each. */
  readonly remarks: readonly string[];
  /** A part of it, such as rows, a foreign key, a policy or a grant, could not be restored. */
  readonly isPartial?: true;
}

/** One copy under way. */
interface Work {
  readonly source: Client;
  readonly target: Client;
  readonly table: FoundTable;
  readonly path: string;
  readonly isOwnName: boolean;
  readonly shape: TableDefinition;
  /** What PostgreSQL had removed with it, and the part of that which is made again. */
  readonly all: readonly DependentObject[];
  readonly own: readonly DependentObject[];
  readonly made: Prerequisite[];
  /** Statements that check its foreign keys after the commit, which lock no other table against writes. */
  readonly unchecked: string[];
  readonly remarks: string[];
  rows: number;
  isPartial?: true;
}

/** Writes to a table wait behind a foreign key that waits for it. */
const lockWithin = "2s";

export async function copyTables(
  { server, tables, as, into }: TableCopy,
  signal: AbortSignal,
): Promise<readonly CopiedTable[]> {
  const [first] = tables;
  if (first === undefined) return [];
  using source = await openRestored(server, first.database, signal);
  using target = await openPrimary(into, signal);
  const copies: Work[] = [];
  let current = first;
  let isCommitting = false;
  try {
    const restorePrivileges = await trackPrivileges(source, target);
    await target.query(`begin read write; set local lock_timeout = '${lockWithin}'`);
    for (const table of await parentsFirst(source, tables)) {
      current = table;
      // A partition has come with its parent.
      const own = (await source.query("select $1::regclass::text as name", [table.oid])).rows[0].name;
      if (namesOf(copies).includes(own)) continue;
      const work = await begin({ source, target, table }, as, tables, copies);
      copies.push(work);
      work.made.push(...(await makeNeeds(work, await prerequisitesOf(source, table.oid, work.own))));
      work.rows = await makeWithRows(work);
      await countOn(work, work.made);
    }
    // Foreign keys, policies and triggers may refer to any of the tables, and to their unique indexes.
    for (const step of [makeIndexes, makeTies, giveAway, tellTheRest])
      for (const work of copies) {
        current = work.table;
        await step(work, copies);
      }
    await restorePrivileges(
      (text) => attemptOrTell(copies.at(-1) as Work, text),
      copies.flatMap(({ isOwnName, path }) => (isOwnName ? [] : path)),
    );
    isCommitting = true;
    await target.query("commit");
    for (const work of copies)
      for (const text of [...work.unchecked, `analyze ${work.path}`])
        await target
          .query(text)
          .catch((error: unknown) => reportFailed(work, `Failed: ${text} (${reasonOf(error)})`));
    return copies.map(({ path, rows, remarks, isPartial }) => ({
      table: path,
      rows,
      remarks,
      ...(isPartial && { isPartial }),
    }));
  } catch (error) {
    signal.throwIfAborted();
    if (error instanceof HoldfastError) throw error;
    const others = tables.length > 1 ? ", like the other tables" : "";
    const outcome = isCommitting ? "may or may not have been copied; check the primary" : "was not copied";
    const advice =
      (error as DatabaseError).code === "42501" ? [`Log in as ${current.owner}, with --into`] : [];
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      [
        `${current.title} ${outcome}${others}: ${reasonOf(error)}`,
        ...advice,
        ...copies.flatMap(({ remarks }) => remarks.filter((one) => one.startsWith(lacks))),
      ].join("\n"),
      error,
    );
  }
}

/** Each table once. A partition or child comes after its parent, and a table after one whose row type it uses. */
async function parentsFirst(source: Client, tables: readonly FoundTable[]): Promise<readonly FoundTable[]> {
  const { rows } = await source.query<{ oid: number }>(
    `with recursive uses as (
      select inhrelid as relid, inhparent as used from pg_inherits
      union select attrelid, c.oid from pg_attribute join pg_type t on t.oid = atttypid
        join pg_class c on reltype in (t.oid, typelem) and relkind in ('r', 'p') where attrelid = any ($1)),
    walk as (select oid, oid as used, 0 as depth from unnest($1::oid[]) as oid
      union all select oid, uses.used, depth + 1 from walk join uses on relid = walk.used)
    select oid from walk group by oid order by max(depth), array_position($1, oid)`,
    [tables.map(({ oid }) => oid)],
  );
  return rows.map(({ oid }) => tables.find((one) => one.oid === oid) as FoundTable);
}

async function begin(
  { source, target, table }: Pick<Work, "source" | "target" | "table">,
  as: string | null,
  tables: readonly FoundTable[],
  before: readonly Work[],
): Promise<Work> {
  const path = await freePath(target, table, as, tables);
  const isOwnName = path === pathOf(table.schema, table.name);
  // RETURN-1 lets a table inherit only from parents that were copied with it.
  const shape = await tableDefinitionOf(source, table.oid, path, isOwnName ? namesOf(before) : []);
  const all = await dependentObjectsOf(source, table.oid, path);
  const own = all.filter(({ isOwn, isForCopy, isInherited }) =>
    isOwnName ? isOwn && !(isInherited && shape.inherits) : isForCopy,
  );
  return {
    source,
    target,
    table,
    path,
    isOwnName,
    shape,
    all,
    own,
    made: [],
    unchecked: [],
    remarks: [],
    rows: 0,
  };
}

const pathOf = (schema: string, name: string) => `${quoteIdentifier(schema)}.${quoteIdentifier(name)}`;
const lacks = "The primary lacks";

function reasonOf(error: unknown): string {
  const { message, detail } = error as DatabaseError;
  return detail === undefined ? message : `${message}; ${detail}`;
}

async function freePath(
  target: Client,
  { schema, name }: FoundTable,
  as: string | null,
  tables: readonly FoundTable[],
): Promise<string> {
  const parts = as === null ? [] : partsOf(as, (part) => part);
  const paths =
    as === null
      ? [pathOf(schema, name), pathOf(schema, `${name}_restored`)]
      : [pathOf(parts.at(-2) ?? schema, parts.at(-1) ?? "")];
  // Another table of the same copy may be called like this one with `_restored`.
  const wanted = tables.map((one) => pathOf(one.schema, one.name));
  for (const path of paths.filter((one, at) => at === 0 || !wanted.includes(one)))
    if ((await target.query("select where to_regclass($1) is null", [path])).rowCount === 1) return path;
  throw new HoldfastError(
    "HOLDFAST_RESTORE_IMPOSSIBLE",
    `the primary has ${paths.join(" and ")} already: choose another name with --as`,
  );
}

/** RETURN-2. Resolves with the refusal of the primary, and the transaction goes on; null: it was done. */
async function attempt(target: Client, text: string): Promise<DatabaseError | null> {
  try {
    await target.query(`savepoint step; ${text}; release step`);
    return null;
  } catch (error) {
    // Classes 53, 57, 58 and XX are troubles of the server, such as a full disk.
    if (!(error instanceof DatabaseError) || /^(5[378]|XX)/.test(error.code ?? "")) throw error;
    await target.query("rollback to step; release step");
    return error;
  }
}

function reportFailed(work: Work, remark: string): void {
  work.remarks.push(remark);
  work.isPartial = true;
}

async function attemptOrTell(work: Work, text: string): Promise<void> {
  const refusal = await attempt(work.target, text);
  if (refusal !== null) reportFailed(work, `Failed: ${text} (${reasonOf(refusal)})`);
}

async function isMissing(target: Client, { address }: Prerequisite | DependentObject): Promise<boolean> {
  const refusal = await attempt(
    target,
    `select pg_get_object_address(type, object_names, object_args)
      from json_to_record(${quoteText(address)}) as a (type text, object_names text[], object_args text[])`,
  );
  // What may not be looked at, or is locked, is there.
  return refusal !== null && !["42501", "55P03"].includes(refusal.code ?? "");
}

/** Resolves with those that it has made. */
async function makeNeeds(
  { target, shape, remarks }: Work,
  needs: readonly Prerequisite[],
): Promise<readonly Prerequisite[]> {
  const made: Prerequisite[] = [];
  for (const need of needs) {
    if (!(await isMissing(target, need))) continue;
    const refusal = need.create === null ? null : await attempt(target, need.create);
    if (need.create === null)
      remarks.push(`${lacks} ${need.title}: create it with its definition from the restored copy`);
    else if (refusal !== null) remarks.push(`${lacks} ${need.title} (${reasonOf(refusal)}): ${need.create}`);
    else made.push(need);
  }
  const others = made.filter(({ sequence }) => !shape.sequences.some(({ name }) => name === sequence));
  if (0 < others.length)
    remarks.push(`Recreated with the table: ${others.map(({ title }) => title).join(", ")}`);
  return made;
}

async function makeWithRows({ source, target, table, path, isOwnName, shape }: Work): Promise<number> {
  await target.query(`${shape.create}${isOwnName ? shape.partitioning : ""}`);
  const columns = shape.columns.join(", ");
  const from = `${shape.children.length === 0 ? "" : "only "}${pathOf(table.schema, table.name)}`;
  const encoding = `(encoding ${quoteText(shape.encoding)})`;
  return pipeCopy(
    { client: source, text: `copy (select ${columns} from ${from}) to stdout ${encoding}` },
    { client: target, text: `copy ${path} ${columns && `(${columns})`} from stdin ${encoding}` },
  );
}

/** Lets new sequences go on where theirs were. RETURN-1: one that the primary still has is left to the operator. */
async function countOn(work: Work, made: readonly Prerequisite[]): Promise<void> {
  const { source, target, path, shape } = work;
  const moveOn = async (name: string, sequence: string) => {
    const { rows } = await source.query({
      text: `select last_value, is_called from ${name}`,
      rowMode: "array",
    });
    // A recovery may leave an unlogged one without its row (PostgreSQL 15.18). It would begin at its start anyway.
    if (rows[0]) await target.query(`select setval(${sequence}, $1::bigint, $2)`, rows[0]);
  };
  for (const { sequence } of made) if (sequence !== null) await moveOn(sequence, quoteText(sequence));
  for (const { name, column, isIdentity } of shape.sequences)
    if (isIdentity) await moveOn(name, `pg_get_serial_sequence(${quoteText(path)}, ${quoteText(column)})`);
    else if (made.some(({ sequence }) => sequence === name))
      await target.query(`alter sequence ${name} owned by ${path}.${quoteIdentifier(column)}`);
    else if (work.isOwnName) {
      work.remarks.push(
        `It uses an existing sequence. Before you drop the old table: alter sequence ${name} owned by ${path}.${quoteIdentifier(column)}`,
      );
      const statement = await advanceStatement(target, name, path, column);
      if (statement !== null)
        reportFailed(work, `New rows would get duplicate sequence values until you run: ${statement}`);
    }
}

/** RETURN-3 */
async function makeIndexes(work: Work): Promise<void> {
  const { target, path, isOwnName, shape } = work;
  const { rows: defaults } = await target.query<{ text: string }>(
    `select distinct format('revoke all on %s from %s', oid::regclass, case grantee when 0 then 'public' else grantee::regrole::text end) as text
      from pg_class, aclexplode(relacl) where oid = any ($1::regclass[]) and grantee <> relowner`,
    [tablesOf(work)],
  );
  // Default privileges may give a new table more readers than it had.
  for (const { text } of defaults) await target.query(text);
  const asCopy = [
    `comment on table ${path} is 'copied from the archive by Holdfast'`,
    ...(shape.hasRowSecurity ? [`alter table ${path} enable row level security`] : []),
  ];
  for (const text of isOwnName ? shape.settings : asCopy) await attemptOrTell(work, text);
  for (const one of work.own) if (!one.canReferenceTables) await makeBelonging(work, one);
}

const tablesOf = ({ isOwnName, shape, path }: Work) => (isOwnName ? shape.tables : [path]);

async function makeTies(work: Work): Promise<void> {
  const { isOwnName, shape } = work;
  for (const one of work.own) if (one.canReferenceTables) await makeBelonging(work, one);
  if (isOwnName) for (const text of shape.lastSettings) await attemptOrTell(work, text);
}

/** Of the tables and partitions that were made under their own names. */
const namesOf = (copies: readonly Work[]) =>
  copies.flatMap(({ isOwnName, shape }) => (isOwnName ? shape.tables : []));

async function makeBelonging(
  work: Work,
  { title, create, unnamed, validate, comment }: DependentObject,
): Promise<void> {
  const { target, isOwnName } = work;
  const text = (isOwnName ? create : unnamed) ?? "";
  const refusal = await attempt(target, text);
  if (refusal === null && isOwnName && comment !== null) await attemptOrTell(work, comment);
  if (refusal === null && validate !== null) work.unchecked.push(validate);
  // A table that was renamed has kept the names of its indexes.
  if (refusal?.code === "42P07" && unnamed !== null) await attemptOrTell(work, unnamed);
  else if (refusal !== null) reportFailed(work, `It lacks ${title} (${reasonOf(refusal)}): ${text}`);
}

async function giveAway(work: Work): Promise<void> {
  for (const one of tablesOf(work))
    await attemptOrTell(work, `alter table ${one} owner to ${quoteIdentifier(work.table.owner)}`);
  for (const text of work.made.flatMap(({ rights }) => rights)) await attemptOrTell(work, text);
}

/** RETURN-1: what would change other objects is left to the operator. */
async function tellTheRest(work: Work, copies: readonly Work[]): Promise<void> {
  const { target, isOwnName, shape, all, remarks } = work;
  if (shape.isUnlogged) reportFailed(work, "It is unlogged, so no archive has its rows");
  for (const name of shape.unloggedPartitions)
    reportFailed(work, `Its partition ${name} is unlogged, so no archive has its rows`);
  const children = shape.children.filter((name) => !namesOf(copies).includes(name));
  if (children.length > 0)
    reportFailed(
      work,
      `Only the table's own rows were copied. Copy the tables that inherit from it one by one: ${children.join(", ")}`,
    );
  if (!isOwnName) {
    remarks.push(
      "It is a plain table for comparing and merging rows, without partitions, foreign keys, triggers, policies and grants",
    );
    return;
  }
  if (shape.attach !== null && !shape.inherits)
    remarks.push(`To make its rows visible in the parent table, run: ${shape.attach}`);
  const { rows } = await target.query("select $1::regclass::oid as oid", [work.path]);
  const attached = await dependentObjectsOf(target, rows[0].oid, work.path);
  for (const one of all.filter(({ isOwn }) => !isOwn)) {
    if (attached.some(({ title }) => title === one.title)) continue;
    const statement = [one.create, one.validate].filter(Boolean).join("; ");
    if (await isMissing(target, one))
      remarks.push(
        `${lacks} ${one.title}, which used it: ${statement || "create it with its definition from the restored copy"}`,
      );
    else remarks.push(`The ${one.title} used it, and now uses another table: recreate it`);
  }
}
