/** Creates a missing database on the primary with the encoding, locale and privileges that it has in a restored copy. */
import type { Client } from "pg";
import { HoldfastError } from "../../../core/model/error-code.ts";
import { readerRole } from "../backup/reader.ts";
import { quoteIdentifier, quoteText } from "../server/quote.ts";
import { grantsOf } from "./catalog.ts";
import { openPrimary } from "./sessions.ts";

/** The column of the locale is `daticulocale` up to PostgreSQL 16. `$1`: the new name, quoted. */
const definition = `
  select concat(format('create database %s template template0 owner %s encoding %L lc_collate %L lc_ctype %L',
      $1::text, datdba::regrole, pg_encoding_to_char(encoding), datcollate, datctype),
    case datlocprovider when 'c' then ' locale_provider libc' when 'i' then ' locale_provider icu icu_locale '
      else ' locale_provider builtin builtin_locale ' end,
    quote_literal(coalesce(columns ->> 'datlocale', columns ->> 'daticulocale')), ' icu_rules ' || quote_literal(columns ->> 'daticurules'),
    (select ' tablespace ' || quote_ident(spcname) from pg_tablespace where oid = dattablespace and spcname <> 'pg_default')) as create,
    case when datacl is not null then array['revoke all on database ' || $1 || ' from public']
      || array(select text from unnest(${grantsOf("datacl", "datdba", "'database ' || $1")}) as text where text !~ $2) else '{}' end as rights
  from pg_database d, to_jsonb(d) as columns where datname = current_database()`;

const dropWithinMs = 60_000;

/**
 * `into` has the URLs of the new database, and `from` those of an existing one. `failure` is the error from
 * opening `into`.
 */
export async function createDatabase(
  source: Client,
  into: readonly string[],
  from: readonly string[],
  failure: unknown,
  signal: AbortSignal,
): Promise<{ drop(): Promise<void> }> {
  const name = decodeURIComponent(new URL(into[0] ?? "").pathname.slice(1));
  const quoted = quoteIdentifier(name);
  const { rows } = await source.query<{ create: string; rights: string[] }>(definition, [
    quoted,
    ` to ${readerRole}$`,
  ]);
  const { create, rights } = rows[0] as (typeof rows)[number];
  const refusal = (error: unknown) =>
    new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `${(error as Error).message}\nIf the primary has no database ${quoted}, add it to spec.databases and apply the topology, which also lets its owner log in. Or name a role with CREATEDB in --into, or run this as a superuser first: ${[create, ...rights].join("; ")}`,
      error,
    );
  using client = await openPrimary(from, signal).catch(() => {
    signal.throwIfAborted();
    throw refusal(failure);
  });
  if ((await client.query(`select from pg_database where datname = ${quoteText(name)}`)).rowCount === 1)
    throw failure;
  await client.query(create).catch((error: unknown) => {
    throw refusal(error);
  });
  const drop = async () => {
    // Also after Ctrl-C. If it fails, an empty database stays, which the next attempt uses.
    using again = await openPrimary(from, AbortSignal.timeout(dropWithinMs)).catch(() => null);
    await again?.query(`drop database ${quoted}`).catch(() => undefined);
  };
  for (const text of rights)
    await client.query(text).catch(async (error: unknown) => {
      await drop();
      throw refusal(error);
    });
  return { drop };
}

/** What belongs to the database of `source` and is not copied with it. */
export async function databaseWarnings(source: Client): Promise<readonly string[]> {
  const { rows } = await source.query<{ text: string }>(
    `select concat('the setting ', unnest(setconfig), ' of the role ' || nullif(setrole, 0)::regrole) as text
      from pg_db_role_setting join pg_database d on d.oid = setdatabase where datname = current_database()
    union all select 'the subscription ' || quote_ident(subname)
      from pg_subscription join pg_database d on d.oid = subdbid where datname = current_database()`,
  );
  return rows.map(({ text }) => `Not copied: ${text}`);
}
