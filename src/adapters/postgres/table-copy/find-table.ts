/**
 * Resolves a table name (`orders`, `billing.orders` or `shop.billing.orders`) across the databases of a
 * restored server.
 */
import { HoldfastError } from "../../../core/model/error-code.ts";
import { maintenanceDatabase } from "../server/storage/adopted-settings.ts";
import { openRestored, type RestoredServer } from "./sessions.ts";

export interface FoundTable {
  readonly oid: number;
  readonly database: string;
  readonly schema: string;
  readonly name: string;
  /** With database and schema, as SQL writes it. */
  readonly title: string;
  readonly owner: string;
  readonly databaseOwner: string;
}

type Relation = FoundTable & { readonly kind: string; readonly foreignPartitions: string | null };

const relations = `
  select c.oid, c.relkind as kind, datname as database, nspname as schema, relname as name,
    format('%I.%I.%I', datname, nspname, relname) as title, pg_get_userbyid(relowner) as owner, pg_get_userbyid(datdba) as "databaseOwner",
    (select string_agg(relid::text, ', ') from pg_partition_tree(c.oid) join pg_foreign_table on ftrelid = relid) as "foreignPartitions"
  from pg_class c join pg_namespace n on n.oid = relnamespace join pg_database on datname = current_database()
  where relname = any ($1) and relkind in ('r', 'p', 'v', 'm', 'f') and relpersistence <> 't'
    and nspname not in ('pg_catalog', 'information_schema') order by nspname`;

const otherKinds: Readonly<Record<string, string>> = {
  v: "a view, which has no rows of its own: copy its tables back. In the restored copy, psql's \\sv shows its definition",
  m: "a materialized view: copy its tables back, and create it again. In the restored copy, psql's \\d+ shows its definition",
  f: "a foreign table, whose rows are on another server",
};

/** If several databases have the table, `preferred` wins. */
export async function findTable(
  server: RestoredServer,
  text: string,
  preferred: string | null,
  signal: AbortSignal,
): Promise<FoundTable> {
  const spellings = spellingsOf(text);
  const databases = await databasesOf(server, signal);
  const all: Relation[] = [];
  for (const database of databases) {
    using client = await openRestored(server, database, signal);
    all.push(...(await client.query<Relation>(relations, [spellings.map((parts) => parts.at(-1))])).rows);
  }
  const matches = spellings
    .map((parts) => all.filter((one) => isNamed(one, parts)))
    .find(({ length }) => 0 < length);
  const inDatabase = preferMatching(matches ?? [], ({ database }) => database === preferred);
  const [found, ...others] = preferMatching(inDatabase, ({ schema }) => schema === "public");
  const titles = (some: readonly Relation[]) => some.map(({ title }) => title).join(", ");
  if (found === undefined)
    throw refusal(
      0 < all.length
        ? `the restored data has no table ${text}; it has ${titles(all)}`
        : `the restored data has no table ${text} in any of its databases (${databases.join(", ")}). If it was dropped before the recovery target, restore to an earlier time`,
    );
  if (0 < others.length)
    throw refusal(`several tables have that name; give --table one of ${titles([found, ...others])}`);
  if (found.kind in otherKinds) throw refusal(`${found.title} is ${otherKinds[found.kind]}`);
  if (found.foreignPartitions !== null)
    throw refusal(
      `${found.title} has foreign partitions (${found.foreignPartitions}), whose rows are on another server: copy its other partitions with --table, or its schema with --schema`,
    );
  return found;
}

const refusal = (because: string) => new HoldfastError("HOLDFAST_RESTORE_IMPOSSIBLE", because);

export async function databasesOf(server: RestoredServer, signal: AbortSignal): Promise<readonly string[]> {
  using client = await openRestored(server, maintenanceDatabase, signal);
  const { rows } = await client.query<{ name: string }>(
    // A limit of -2 marks a database whose removal was interrupted.
    "select datname as name from pg_database where datallowconn and not datistemplate and datconnlimit <> -2 order by 1",
  );
  return rows.map(({ name }) => name);
}

/**
 * Returns the name both case-folded and as typed, because a shell strips the quotes that a mixed-case name
 * needs.
 */
export const spellingsOf = (text: string) => [
  partsOf(text, (part) => part.toLowerCase()),
  partsOf(text, (part) => part),
];

/** Splits a qualified name. `unquoted` transforms the parts without quotes. */
export function partsOf(text: string, unquoted: (part: string) => string): readonly string[] {
  return [...text.matchAll(/"((?:[^"]|"")*)"|[^."]+/g)].map(([whole, quoted]) =>
    quoted === undefined ? unquoted(whole) : quoted.replaceAll('""', '"'),
  );
}

function isNamed({ database, schema, name }: Relation, parts: readonly string[]): boolean {
  return [database, schema, name].slice(-parts.length).join("\0") === parts.join("\0");
}

export function preferMatching<T>(all: readonly T[], isPreferred: (one: T) => boolean): readonly T[] {
  return all.some(isPreferred) ? all.filter(isPreferred) : all;
}
