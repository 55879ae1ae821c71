/** Fits a dump to the schemas, extensions and publications that the primary already has. */
import type { Client } from "pg";

interface Container {
  readonly kind: "SCHEMA" | "EXTENSION" | "PUBLICATION";
  /** Quoted where necessary, as `pg_restore --list` shows it. */
  readonly name: string;
  /** The OIDs of its catalog and of itself. */
  readonly id: string;
  readonly owner: string;
}

const containers = `
  select 'SCHEMA' as kind, quote_ident(nspname) as name, tableoid || ' ' || oid as id, nspowner::regrole::text as owner from pg_namespace
  union all select 'EXTENSION', quote_ident(extname), tableoid || ' ' || oid, '' from pg_extension
  union all select 'PUBLICATION', quote_ident(pubname), tableoid || ' ' || oid, '' from pg_publication`;

const containersIn = async (client: Client) => (await client.query<Container>(containers)).rows;

/** The dump of a database never creates `public`, which DROP SCHEMA may have removed. If the load fails, it stays empty. */
export async function createPublicSchema(source: Client, target: Client): Promise<void> {
  const has = async (client: Client) =>
    (await client.query("select from pg_namespace where nspname = 'public'")).rowCount === 1;
  if ((await has(source)) && !(await has(target)))
    await target.query("create schema public; grant usage on schema public to public").catch(
      // Without the privilege, the load fails with a clear error.
      () => undefined,
    );
}

/** The output of `pg_restore --list` without those objects and their comments. A schema still gets the grants that it had. */
export async function withoutExisting(
  contents: string,
  source: Client,
  target: Client,
): Promise<{ readonly contents: string; readonly remarks: readonly string[] }> {
  const existing = await containersIn(target);
  const remarks: string[] = [];
  let lines = contents.split("\n");
  for (const { kind, name, id, owner } of await containersIn(source)) {
    const present = existing.find((one) => one.kind === kind && one.name === name);
    if (present === undefined) continue;
    // A line is `ID; CATALOG OID KIND SCHEMA NAME OWNER`.
    const starts = (start: string) => (line: string) => `${line} `.startsWith(start, line.indexOf("; ") + 2);
    const [isItself, isComment] = [starts(`${id} ${kind} `), starts(`0 0 COMMENT - ${kind} ${name} `)];
    if (present.owner !== owner && lines.some(isItself))
      remarks.push(
        `The schema ${name} belongs to ${present.owner}, and belonged to ${owner}: check its grants`,
      );
    lines = lines.filter((line) => !isItself(line) && !isComment(line));
  }
  return { contents: lines.join("\n"), remarks };
}

/**
 * Describes an existing object on the primary that would fail the load, or returns null. `schema` is null for
 * a whole database.
 */
export async function findConflict(
  source: Client,
  target: Client,
  schema: string | null,
): Promise<string | null> {
  const extensions = `select quote_ident(extname) as name, quote_ident(nspname) as schema
    from pg_extension join pg_namespace n on n.oid = extnamespace where nspname = coalesce($1, nspname)`;
  type Extension = { readonly name: string; readonly schema: string };
  const { rows: present } = await target.query<Extension>(extensions, [null]);
  for (const was of (await source.query<Extension>(extensions, [schema])).rows) {
    const moved = present.find((one) => one.name === was.name && one.schema !== was.schema);
    if (moved)
      return `the extension ${was.name} is now in the schema ${moved.schema}. As a superuser, create the schema ${was.schema} with its original owner if it is missing, then move the extension back: alter extension ${was.name} set schema ${was.schema}`;
  }
  if (schema !== null) return null;
  const { rows } = await target.query(
    "select array(select oid from pg_largeobject_metadata order by 1 limit 1000) as oids",
  );
  const { rowCount } = await source.query("select from pg_largeobject_metadata where oid = any ($1)", [
    rows[0].oids,
  ]);
  return rowCount === 0
    ? null
    : "the primary still has its large objects. Restore each schema with --schema, or the database under another name with --as";
}
