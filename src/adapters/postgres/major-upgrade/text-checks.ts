/** Finds indexes and stored values that the new version would compute differently, so that queries on text would miss rows. */
import type { Finding } from "../../../core/model/database/major-upgrade.ts";
import { quoteText } from "../server/quote.ts";
import type { Server } from "../server/server.ts";
import type { Session } from "../server/session.ts";
import { findingAbout, obstacle, risk } from "./findings.ts";
import { inEachDatabase, namesIn } from "./member-queries.ts";

/** These versions move parts of text search from libc's LC_CTYPE to the locale provider of the database. */
const textSearchChanges = [18, 19];
const hasOtherProvider = "(select datlocprovider <> 'c' from pg_database where datname = current_database())";

/** The index of a partitioned table stands for those of its partitions. */
const textSearchIndexes = `
  select current_database() || '.' || c.oid::regclass::text as name
  from pg_index i join pg_class c on c.oid = i.indexrelid
  where ${hasOtherProvider} and not c.relispartition and (
    exists (select from pg_opclass o where o.oid = any (i.indclass) and o.opcname ~ 'tsvector|tsquery|trgm|^gist_+ltree')
    or concat(i.indexprs, i.indpred) ~ format(':funcresulttype (%s|%s) ', 'tsvector'::regtype::oid, 'tsquery'::regtype::oid))
  order by 1`;

const textSearchColumns = `
  with recursive types (oid) as (
    values ('tsvector'::regtype::oid), ('tsquery'::regtype::oid)
    union select t.oid from pg_type t join types on types.oid in (t.typbasetype, t.typelem))
  select format('%s.%s.%I', current_database(), c.oid::regclass, a.attname) as name
  from pg_attribute a join pg_class c on c.oid = a.attrelid
  where ${hasOtherProvider} and a.atttypid in (table types) and c.relkind in ('r', 'p', 'm') and not c.relispartition
  order by 1`;

export async function checkTextSearch(server: Server, to: number): Promise<readonly Finding[]> {
  const from = server.context.binaries.major;
  if (!textSearchChanges.some((major) => from < major && major <= to)) return [];
  const cause = `PostgreSQL ${to} processes non-ASCII text differently, so searches may miss rows until you`;
  return [
    ...findingAbout(await namesIn(server, textSearchColumns), (list) =>
      risk("text-search", `${cause} recompute these columns: ${list}`),
    ),
    ...findingAbout(await namesIn(server, textSearchIndexes), (list) =>
      risk("text-search", `${cause} REINDEX these indexes: ${list}`),
    ),
  ];
}

/** The ICU locales of this database, and of the collations that its objects use. The names of the columns differ between versions. */
const usedLocales = `
  select pg_database_collation_actual_version(d.oid) as version,
    coalesce(to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale') as locale
  from pg_database d where datname = current_database() and datlocprovider = 'i'
  union select pg_collation_actual_version(c.oid),
    coalesce(to_jsonb(c) ->> 'colllocale', to_jsonb(c) ->> 'colliculocale')
  from pg_collation c where collprovider = 'i'
    and oid in (select refobjid from pg_depend where refclassid = 'pg_collation'::regclass)`;

/** The new programs may be linked with another ICU, which sorts text differently from the existing indexes. Both use the host's libc. */
export async function checkCollations(server: Server, next: Session): Promise<readonly Finding[]> {
  const used = await inEachDatabase<{ locale: string; version: string | null }>(server, usedLocales);
  const changed: string[] = [];
  const missing: string[] = [];
  for (const [index, { locale, version }] of used.entries()) {
    try {
      await next.query(
        `create collation public.probe${index} (provider = icu, locale = ${quoteText(locale)})`,
        [],
        30_000,
      );
      const [row] = await next.query<{ collversion: string }>(
        "select collversion from pg_collation where collname = $1",
        [`probe${index}`],
        30_000,
      );
      if (row?.collversion !== version) changed.push(`${locale} (${version} to ${row?.collversion})`);
    } catch (error) {
      missing.push(`${locale} (${(error as Error).message})`);
    }
  }
  return [
    ...findingAbout(missing, (list) =>
      obstacle("collations", `the new version lacks these ICU locales: ${list}`),
    ),
    ...findingAbout(changed, (list) =>
      risk(
        "collations",
        `these ICU collations change, so their indexes may return wrong results until you REINDEX them: ${list}`,
      ),
    ),
  ];
}
