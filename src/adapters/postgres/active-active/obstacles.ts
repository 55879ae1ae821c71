/**
 * What would keep a table from converging, as SQL over the catalogs. The DDL guard refuses a statement that adds one of these.
 *
 * `core/active-active/table-eligibility.ts` judges a table before it is replicated. It takes unique indexes and hazards from here.
 */
import { quoteText } from "../server/quote.ts";
import { schema, stateColumn } from "./shared-table.ts";

/** Names of unique and exclusion indexes that rows with different keys can violate: those that do not compare every column of the key as the key does. */
export const conflictingIndexes = (table: string) => `
  select i.indexrelid::regclass::text as name from pg_index i left join pg_index k on k.indrelid = i.indrelid and k.indisprimary
  where i.indrelid = ${table} and not i.indisprimary and (i.indisexclusion or i.indisunique and (k.indrelid is null or not i.indimmediate or exists (
    select k.indkey[n], k.indclass[n], k.indcollation[n] from generate_series(0, k.indnkeyatts - 1) n
    except select i.indkey[n], i.indclass[n], i.indcollation[n] from generate_series(0, i.indnkeyatts - 1) n)))`;

const obstacle = (reason: string, value: string, hint: string, from: string) =>
  `select format(${quoteText(reason)}, ${value}) as reason, ${quoteText(hint)} as hint from ${from}`;

const columns = (table: string) =>
  `pg_attribute a join pg_type y on y.oid = a.atttypid and a.attrelid = ${table} and a.attnum > 0 and not a.attisdropped`;
const isOwnTrigger = `(select pronamespace from pg_proc where oid = tgfoid) = to_regnamespace('${schema}')`;

/**
 * Rows of `code` and `merged`: a function of an ordinary role, and a table whose merges run it in a check, index, generated column or
 * domain. It runs as the replication role, which may read and write every replicated table.
 *
 * The search starts at the functions, which few tables use. A search from the tables would visit every table for each of the others.
 * Objects of users have oids from 16384 on.
 */
const mergedCode = `
  with recursive used (code, class, id) as (
    select p.oid, p.tableoid, p.oid from pg_proc p join pg_roles on pg_roles.oid = proowner and not rolsuper where p.oid >= 16384
    union select code, next.* from used, lateral (
      select classid, objid from pg_depend where refclassid = class and refobjid = id and classid <> 'pg_proc'::regclass
      union all select 'pg_class'::regclass, conrelid from pg_constraint where class = tableoid and oid = id and contype in ('c', 'x') and conrelid <> 0
      union all select 'pg_type'::regclass, contypid from pg_constraint where class = tableoid and oid = id and contypid <> 0
      union all select 'pg_class'::regclass, indrelid from pg_index where class = 'pg_class'::regclass and indexrelid = id
      union all select 'pg_type'::regclass, reltype from pg_class where class = tableoid and oid = id and reltype <> 0
      union all select 'pg_class'::regclass, adrelid from pg_attrdef d join pg_attribute g on (attrelid, attnum) = (adrelid, adnum)
        where class = d.tableoid and d.oid = id and attgenerated <> '') next)
  select code, id as merged from used where class = 'pg_class'::regclass`;

/** This table as `mine`, and as `theirs` each replicated table of another owner. */
const withOtherOwners = (table: string) => `
  pg_class mine join pg_class theirs on mine.oid = ${table} and theirs.relowner <> mine.relowner
    and theirs.oid in (select tgrelid from pg_trigger where tgname = 'holdfast_inserted' and ${isOwnTrigger})`;
const oneOwnerHint = "Give the replicated tables one owner, or make a superuser the owner of that function.";

/** Rows of `reason` and `hint`: what would make a row mean or become something else in another region, or reach another owner's table. */
export const hazardsOf = (table: string) =>
  [
    obstacle(
      "column %I refers to a large object or another object by a number that is valid in one region only",
      "a.attname",
      "Store the data in a bytea column, or the name of the object as text.",
      `${columns(table)} where 'oid'::regtype in (y.oid, y.typbasetype, y.typelem) and y.typname <> 'oidvector'`,
    ),
    obstacle(
      "%s would run again for rows that arrive from other regions",
      "what",
      "Enable it without ALWAYS or REPLICA. It then runs in the region where a user writes the row.",
      `(select format('trigger %I', tgname) from pg_trigger where tgrelid = ${table} and tgenabled in ('A', 'R') and (${isOwnTrigger}) is not true
        union all select format('rule %I', rulename) from pg_rewrite where ev_class = ${table} and ev_enabled in ('A', 'R')) each (what)`,
    ),
    obstacle(
      "values of type %s travel as text, and a user-defined cast could change them on the way",
      "y.oid::regtype",
      "Drop the cast from or to text, or define it WITH INOUT.",
      `${columns(table)} join pg_cast k on (k.castsource, k.casttarget) in ((y.oid, 'text'::regtype), ('text'::regtype, y.oid))
        join pg_proc f on f.oid = k.castfunc join pg_roles o on o.oid = f.proowner and not o.rolsuper`,
    ),
    obstacle(
      "function %s would run during merges, and could then read and change the replicated tables of other owners",
      "code::regprocedure",
      oneOwnerHint,
      `(${mergedCode}) run where merged = ${table} and exists (
        select from ${withOtherOwners(table)} where not pg_has_role(mine.relowner, theirs.relowner, 'usage'))`,
    ),
    obstacle(
      "the replicated table %s of another owner runs a function during merges, which could then read and change this table",
      "theirs.oid::regclass",
      oneOwnerHint,
      `${withOtherOwners(table)} where not pg_has_role(theirs.relowner, mine.relowner, 'usage') and theirs.oid in (select merged from (${mergedCode}) run)`,
    ),
    obstacle(
      "the column name %I is reserved for row versions",
      "a.attname",
      "If this is your own column, rename it. If Holdfast added it, it must remain a plain jsonb column.",
      `${columns(table)} where a.attname = '${stateColumn}' and (y.oid <> 'jsonb'::regtype or a.attgenerated <> '')`,
    ),
  ].join(" union all ");

const enforceElsewhereHint =
  "Enforce it in the application, or keep the table in a data store with one primary.";

/** SQL for a jsonb array of `reason` and `hint`. `rule`: SQL for the `TableRule` as jsonb. */
export const obstaclesOf = (table: string, rule: string) => {
  const ofTable = `pg_class c where c.oid = ${table}`;
  const all = [
    obstacle(
      "its column %s holds the version of each row, and has to stay",
      `'${stateColumn}'`,
      "Declare it in your ORM as a nullable jsonb column, or tell the migration tool to ignore it.",
      `${ofTable} and not exists (select from pg_attribute where attrelid = c.oid and attname = '${stateColumn}')`,
    ),
    obstacle(
      "without Holdfast's %s triggers, writes would not reach the other regions",
      "5",
      "Disable or drop your own triggers by name, not with ALL or USER.",
      `${ofTable} and 5 <> (select count(*) from pg_trigger where tgrelid = c.oid and tgname like '%holdfast%' and tgenabled in ('O', 'A') and ${isOwnTrigger})`,
    ),
    obstacle(
      "%s must stay a logged table without partitions or inheritance",
      "c.oid::regclass",
      "Create a separate table for that.",
      `${ofTable} and (c.relpersistence <> 'p' or exists (select from pg_inherits where c.oid in (inhrelid, inhparent)))`,
    ),
    obstacle(
      "two regions could each accept a row, and the two rows together would violate %s",
      "name",
      `A unique index must contain all columns of the primary key. ${enforceElsewhereHint}`,
      `(${conflictingIndexes(table)}) each`,
    ),
    obstacle(
      "one region could delete a row while another one refers to it, which would violate the foreign key %I",
      "conname",
      `Keep the column without the constraint. ${enforceElsewhereHint}`,
      `pg_constraint where contype = 'f' and ${table} in (conrelid, confrelid)`,
    ),
    obstacle(
      "values from several regions are merged, and together could violate the check %I",
      "conname",
      "Check single columns that are not counters, or use the rule last-writer without column rules.",
      `pg_constraint where contype = 'c' and conrelid = ${table} and (
        select bool_or(${rule}->'columns'->>attname::text = 'counter') or 1 < count(distinct case
          when ${rule}->>'row' = 'last-writer-per-column' or ${rule}->'columns' ? attname::text then attname else '' end)
        from pg_attribute where attrelid = conrelid and attnum = any (conkey))`,
    ),
    obstacle(
      "two regions would take the same keys from sequence %s",
      "s.seqrelid::regclass",
      "Use a uuid, or a sequence with INCREMENT BY 32 and a different start in each region.",
      `pg_constraint k, pg_sequence s where k.conrelid = ${table} and k.contype = 'p' and abs(s.seqincrement) < 32
        and s.seqrelid in (${sequencesOf("k.conrelid", "any (k.conkey)")})`,
    ),
    hazardsOf(table),
  ];
  return `(select coalesce(jsonb_agg(to_jsonb(o) order by reason), '[]') from (${all.join(" union all ")}) o)`;
};

/** Oids of the sequences that give numbers to a column. */
export const sequencesOf = (table: string, column: string) => `
  select d.objid from pg_depend d where d.classid = 'pg_class'::regclass and d.refclassid = 'pg_class'::regclass
    and d.refobjid = ${table} and d.refobjsubid = ${column} and d.deptype = 'i'
  union select d.refobjid from pg_attrdef f join pg_depend d on d.classid = 'pg_attrdef'::regclass and d.objid = f.oid and d.refclassid = 'pg_class'::regclass
    where f.adrelid = ${table} and f.adnum = ${column}`;
