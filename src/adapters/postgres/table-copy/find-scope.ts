/** Finds the schema (`billing` or `shop.billing`) or the database that an operator names in a restored server. */
import { HoldfastError } from "../../../core/model/error-code.ts";
import { databasesOf, preferMatching, spellingsOf } from "./find-table.ts";
import { openRestored, type RestoredServer } from "./sessions.ts";

export interface FoundScope {
  readonly database: string;
  /** Null for the whole database. */
  readonly schema: string | null;
  /** Such as `schema shop.billing`. */
  readonly title: string;
  readonly owner: string;
  readonly databaseOwner: string;
}

const schemas = `
  select datname as database, nspname as schema, format('schema %I.%I', datname, nspname) as title,
    pg_get_userbyid(nspowner) as owner, pg_get_userbyid(datdba) as "databaseOwner"
  from pg_namespace, pg_database
  where datname = current_database() and nspname !~ '^pg_' and nspname not in ('information_schema', 'holdfast', 'holdfast_shared')
  order by 2`;

const refusal = (because: string) => new HoldfastError("HOLDFAST_RESTORE_IMPOSSIBLE", because);
const earlier = "If it was dropped before the recovery target, restore to an earlier time";

/** If several databases have the schema, `preferred` wins. */
export async function findSchema(
  server: RestoredServer,
  text: string,
  preferred: string | null,
  signal: AbortSignal,
): Promise<FoundScope> {
  const all: FoundScope[] = [];
  for (const database of await databasesOf(server, signal)) {
    using client = await openRestored(server, database, signal);
    all.push(...(await client.query<FoundScope>(schemas)).rows);
  }
  const matches = spellingsOf(text)
    .map((parts) =>
      all.filter(
        ({ database, schema }) => [database, schema].slice(-parts.length).join("\0") === parts.join("\0"),
      ),
    )
    .find(({ length }) => length > 0);
  const inDatabase = preferMatching(matches ?? [], ({ database }) => database === preferred);
  // Every cluster has `postgres.public`, which is rarely meant.
  const [found, ...others] = preferMatching(inDatabase, ({ database }) => database !== "postgres");
  const titles = (some: readonly FoundScope[]) => some.map(({ title }) => title).join(", ");
  if (found === undefined)
    throw refusal(`the restored data has no schema ${text}; it has ${titles(all)}. ${earlier}`);
  if (others.length > 0)
    throw refusal(`several databases have that schema; name one: ${titles([found, ...others])}`);
  return found;
}

export async function findDatabase(
  server: RestoredServer,
  name: string,
  signal: AbortSignal,
): Promise<FoundScope> {
  const all = await databasesOf(server, signal);
  if (!all.includes(name))
    throw refusal(`the restored data has no database ${name}; it has ${all.join(", ")}. ${earlier}`);
  using client = await openRestored(server, name, signal);
  const { rows } = await client.query<FoundScope>(
    `select datname as database, null as schema, format('database %I', datname) as title, owner, owner as "databaseOwner"
    from pg_database, pg_get_userbyid(datdba) as owner where datname = current_database()`,
  );
  return rows[0] as FoundScope;
}
