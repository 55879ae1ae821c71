/** The queries whose rows make up a `CallGraph`. They find what depends on what, and leave SQL text to the tokenizer. */
import { anySequence, anyStatement, marker } from "../text/effects.ts";
import { repeatableFunctions, transactionalFunctions } from "../text/functions.ts";
import { fact } from "./body-facts.ts";
import { anyDdl, anyWrite } from "./call-graph.ts";

/** Extensions that keep no session state that a client depends on, and whose functions change no data outside the database. */
const statelessExtensions =
  `plpgsql pg_trgm btree_gin btree_gist citext hstore pgcrypto uuid-ossp unaccent intarray ltree cube
  earthdistance fuzzystrmatch isn lo seg tablefunc tsm_system_rows tsm_system_time bloom dict_int
  dict_xsyn file_fdw postgres_fdw sslinfo xml2 intagg autoinc insert_username moddatetime refint tcn
  pg_stat_statements pg_buffercache pgstattuple pageinspect pgrowlocks pg_freespacemap pg_visibility
  pg_walinspect amcheck pg_prewarm vector postgis postgis_topology postgis_raster pg_partman`.split(/\s+/);

/** A condition on `pg_extension`. */
const unknownExtension = `extname not in (${statelessExtensions.map((name) => `'${name}'`).join(", ")})`;

/**
 * SQL for the name of a trigger's table if that table belongs to an extension, and otherwise null. Only writes that name such a table
 * reach it.
 */
const extensionTableOfTrigger = (oid: string): string => `
  (select c.relname::text from pg_trigger t join pg_class c on c.oid = t.tgrelid
    join pg_depend m on m.classid = 'pg_class'::regclass and m.objid = c.oid and m.deptype = 'e' where t.oid = ${oid})`;

/** Whether a stored expression calls `set_config` or `setseed`. `pg_depend` does not list built-in functions. */
const setsState = (tree: string): string =>
  `${tree}::text like any ('{"%:funcid 2078 %","%:funcid 1599 %"}')`;
const encoded = (text: string): string => `encode(convert_to(${text}, 'SQL_ASCII'), 'base64')`;
const statelessFunctions = `select objid from pg_depend join pg_extension e on e.oid = refobjid
  where refclassid = 'pg_extension'::regclass and classid = 'pg_proc'::regclass and deptype = 'e' and not (${unknownExtension})`;
const ruleName = `case ev_type when '1' then (select relname::text from pg_class where oid = ev_class) else '${anyWrite}' end`;

/** A condition on `pg_proc`. SQL cannot call a function that has an argument of type `internal`. */
const hasSideEffects = `provolatile = 'v' and 'internal'::regtype <> all(proargtypes) and proname <> all('{${[...repeatableFunctions]}}')`;

/** Whether a stored expression calls `pg_backend_pid`. */
const usesProcessId = (tree: string): string => `${tree} like '%:funcid 2026 %'`;

/** A condition on `pg_constraint`: a foreign key that changes its own table when the referenced rows change. */
const cascades = "contype = 'f' and (confdeltype in ('c', 'n', 'd') or confupdtype in ('c', 'n', 'd'))";

/**
 * Temporary objects concern only their own session, which cannot move and whose gate has seen them defined. They are left out, so that
 * they cause no new analysis. Triggers, rules and policies are included even on a temporary table.
 */
const temporaryObjects = `
temporary_tables as materialized (select tableoid, oid from pg_class where relpersistence = 't'),
temporary_objects as materialized (
  table temporary_tables
  union all select tableoid, oid from pg_rewrite where ev_type = '1' and ev_class in (select oid from temporary_tables)
  union all select tableoid, oid from pg_attrdef where adrelid in (select oid from temporary_tables)
  union all select tableoid, oid from pg_constraint where conrelid in (select oid from temporary_tables)
  union all select tableoid, oid from pg_proc
    where oid >= 16384 and pronamespace in (select oid from pg_namespace where starts_with(nspname, 'pg_temp_')))`;
const isPermanent = (object = "tableoid, oid"): string => `(${object}) not in (table temporary_objects)`;

/** From this many tables, indexes and sequences on, `summaryQuery` takes over 10 ms. With 200,000 it takes 300 ms. */
const largeRelations = 10_000;
const growingCatalogs = ["pg_class", "pg_rewrite", "pg_policy", "pg_attrdef", "pg_trigger", "pg_constraint"];

/**
 * Shows without a scan of the relations that the version may have changed. New objects, changed functions and changed defaults show at once.
 * Other changes show only on a primary, once their session has reported its statistics.
 */
export const fingerprintQuery = `
select 'fingerprint', concat_ws(' ', extract(epoch from pg_postmaster_start_time()), pg_is_in_recovery(),
  (select sum(hashtextextended(concat(oid, xmin), 0)) from pg_proc where oid >= 16384),
  (select sum(hashtextextended(setconfig::text, 0)) from pg_db_role_setting),
  ${growingCatalogs.map((name) => `(select max(oid) from ${name})`).join(", ")},
  (select sum(pg_stat_get_tuples_inserted(id) + pg_stat_get_tuples_updated(id) + pg_stat_get_tuples_deleted(id))
    from unnest('{${growingCatalogs},pg_inherits,pg_depend}'::regclass[]) id)), null, null`;

/** The version is the same on all members. OIDs below 16384 are PostgreSQL's own. */
export const summaryQuery = `
with ${temporaryObjects}
select 'version', concat_ws(' ', current_setting('server_version_num'), count(*), sum(hashtextextended(key, 0))), sum(bytes)::text, null from (
  select concat(oid, xmin, proname, octet_length(prosrc)) as key, 200 + octet_length(prosrc) as bytes
    from pg_proc where oid >= 16384 and ${isPermanent()}
  union all select concat(oid, xmin), 400 from pg_rewrite where oid >= 16384 and ${isPermanent()}
  union all select concat(oid, xmin), 0 from pg_policy
  union all select concat(oid, relname, relpersistence), 0 from pg_class where oid >= 16384 and relpersistence <> 't'
    and (relpersistence = 'u' or relkind = 'f' or relhasrules or relhastriggers or relhassubclass or relrowsecurity)
  union all select concat(oid, xmin), 0 from pg_constraint where ${cascades} and ${isPermanent()}
  union all select concat(inhrelid, xmin), 0 from pg_inherits where inhrelid not in (select oid from temporary_tables)
  union all select concat(oid, xmin), 0 from pg_attrdef where ${isPermanent()} and adbin::text like '%:funcid %'
  union all select concat(objid, xmin), 0 from pg_depend
    where refclassid = 'pg_proc'::regclass and refobjid >= 16384 and ${isPermanent("classid, objid")}) objects
union select 'large', null, null, null from pg_class where oid = 'pg_class'::regclass and reltuples > ${largeRelations}
union select 'default', lower(split_part(one, '=', 1)), null, null from pg_db_role_setting, unnest(setconfig) one`;

/**
 * Rows of kind `calls` have a caller and the identifier or marker that it reaches. The input functions and operators of an extension's types
 * are not volatile, and are left out: every statement would reach them.
 */
export const functionsQuery = (inPage: string): string => `
with ${temporaryObjects},
functions as materialized (
  select p.oid, proname::text as name, prosrc, prosqlbody, provolatile, lanname in ('sql', 'plpgsql') as is_sql,
    lanname in ('c', 'internal') as is_compiled, prorettype in ('trigger'::regtype, 'event_trigger'::regtype) as is_trigger, lanname,
    ${hasSideEffects} as has_side_effects, 'refcursor'::regtype = any(proallargtypes || prorettype) as returns_cursor
  from pg_proc p join pg_language l on l.oid = prolang where p.oid >= 16384 and p.oid${inPage} and ${isPermanent("p.tableoid, p.oid")}),
callees (class, id, name, is_plain) as (
  select 'pg_proc'::regclass, oid, name, is_compiled and provolatile <> 'v' from functions
  union all select 'pg_class'::regclass, ev_class, ${ruleName}, true from pg_rewrite where oid >= 16384 and ev_type = '1' and oid${inPage})
select case when is_trigger then 'trigger' else 'body' end, name,
  ${encoded(`case when ${setsState("prosqlbody")} then pg_get_function_sqlbody(oid) else prosrc end`)}, null from functions where is_sql
union all select 'body', ${ruleName}, ${encoded("pg_get_ruledef(oid)")}, null
  from pg_rewrite where oid >= 16384 and oid${inPage} and ${setsState("ev_action")} and ${isPermanent()}
union all select 'body', '${anyStatement}', ${encoded("pg_get_expr(tree, polrelid)")}, null
  from pg_policy, lateral (values (polqual), (polwithcheck)) trees (tree) where oid${inPage} and ${setsState("tree")}
union all select 'body', '${anyWrite}', ${encoded("pg_get_expr(adbin, adrelid)")}, null from pg_attrdef
  where oid${inPage} and ${setsState("adbin")} and ${isPermanent()}
union all select 'calls', name, '${marker.writes}', null from functions where provolatile = 'v' and not is_trigger
union all select 'calls', name, 'insert', null from functions where provolatile = 'v' and prosqlbody is not null
union all select 'calls', name, '${marker.hidesWarnings}', null from functions where not is_sql and prosrc ilike '%client_min_messages%'
union all select 'calls', name, '${fact.unknownCode}', null from functions
  where not is_sql and lanname <> 'internal' and oid not in (${statelessFunctions})
union all select 'calls', name, '${fact.outsideEffect}', null from functions
  where lanname = 'internal' and has_side_effects and oid not in (${statelessFunctions})
union all select 'calls', name, '${fact.sideEffect}', null from functions
  where has_side_effects and (not is_sql or prosqlbody::text ~ ':commandType [2-5]')
union all select 'calls', name, '${fact.readsTable}', null from functions where prosqlbody::text ~ ':relid [1-9]'
union all select 'calls', name, '${fact.keepsSnapshot}', null from functions where returns_cursor
union all select distinct 'calls', case classid::regclass::text
    when 'pg_proc' then (select proname::text from pg_proc where oid = objid)
    when 'pg_rewrite' then (select ${ruleName} from pg_rewrite where oid = objid)
    when 'pg_trigger' then coalesce(${extensionTableOfTrigger("d.objid")}, '${anyWrite}')
    when 'pg_attrdef' then '${anyWrite}'
    when 'pg_event_trigger' then (select case evtevent when 'login' then '${anyStatement}' else '${anyDdl}' end from pg_event_trigger where oid = objid)
    else '${anyStatement}' end, name, null
  from callees join pg_depend d on refclassid = class and refobjid = id and deptype = 'n' and ${isPermanent("classid, objid")}
  where classid::regclass::text in ('pg_proc', 'pg_rewrite', 'pg_policy')
    or not is_plain and classid::regclass::text not in ('pg_language', 'pg_am', 'pg_amproc', 'pg_type', 'pg_foreign_data_wrapper')`;

/**
 * What relations reach, and PostgreSQL's own functions with side effects. A row of kind `contains` has a view or parent and one of its
 * tables. Rows of kind `on-insert` and `on-write` have a table and what such a statement, or a policy, reaches. A row of kind
 * `cascades` has a table and one that references it. Any write to a table with a rule counts as locking.
 *
 * Stored expressions are searched as trees, because printing them is slow and locks their tables.
 */
export const relationsQuery = `
with ${temporaryObjects},
built_in as materialized (select oid::text as id, proname::text as name from pg_proc where oid < 16384 and ${hasSideEffects}),
trees (kind, caller, tree) as materialized (
  select 'calls', ${ruleName}, ev_action::text from pg_rewrite where oid >= 16384 and ${isPermanent()}
  union all select 'calls', '${anyStatement}', concat(polqual, polwithcheck) from pg_policy
  union all select 'calls', proname::text, concat(prosqlbody, proargdefaults) from pg_proc
    where oid >= 16384 and (prosqlbody is not null or proargdefaults is not null) and ${isPermanent()}
  union all select 'on-insert', relname::text, adbin::text from pg_attrdef join pg_class c on c.oid = adrelid where relpersistence <> 't'),
uses (kind, relation, class, id) as (
  select 'contains', inhparent, 'pg_class'::regclass::oid, inhrelid from pg_inherits
  union all select case when tgtype & 4 <> 0 then 'on-insert' else 'on-write' end, tgrelid, 'pg_proc'::regclass, tgfoid
    from pg_trigger where tgfoid >= 16384
  union all select 'cascades', confrelid, 'pg_class'::regclass, conrelid from pg_constraint where ${cascades} and ${isPermanent()}
  union all select 'on-insert', refobjid, classid, objid from pg_depend
    where classid = 'pg_class'::regclass and deptype = 'i' and objid in (select seqrelid from pg_sequence)
  union all select kind, relation, refclassid, refobjid from (
      select 'contains', ev_class, tableoid, oid from pg_rewrite where oid >= 16384 and ${isPermanent()}
      union all select 'on-write', polrelid, tableoid, oid from pg_policy
      union all select 'on-insert', adrelid, tableoid, oid from pg_attrdef) owners (kind, relation, class, id),
    lateral (select refclassid, refobjid from pg_depend where classid = class and objid = id and refobjid <> relation offset 0) used)
select 'calls', name, '${fact.sideEffect}', null from built_in where name <> 'pg_notify'
union select 'calls', name, '${fact.outsideEffect}', null from built_in where name <> all('{${[...transactionalFunctions]}}')
union select kind, caller, '${marker.usesProcessId}', null from trees where ${usesProcessId("tree")}
union select 'calls', relname::text, '${marker.usesProcessId}', null from pg_rewrite join pg_class c on c.oid = ev_class
  where ev_type <> '1' and ${usesProcessId("ev_action::text")}
union select kind, caller, name, null from trees, string_to_table(tree, ':funcid ') part join built_in on id = split_part(part, ' ', 1)
union select kind, caller, effect, null from trees, unnest(array['${fact.locks}', '${marker.locksExplicitly}']) effect
  where tree like '%:hasForUpdate true%'
union select 'on-write', relname::text, '${marker.locksExplicitly}', null from pg_rewrite join pg_class c on c.oid = ev_class
  where ev_type <> '1' and c.oid >= 16384
union select kind, caller, 'pg_notify', null from trees where tree like '%{NOTIFY%'
union select kind, (select relname::text from pg_class where oid = relation), case class
    when 'pg_class'::regclass then (select relname::text from pg_class where oid = id)
    else (select proname::text from pg_proc where oid = id) end, null
  from uses where class in ('pg_class'::regclass, 'pg_proc'::regclass)
union select 'calls', proname::text, (select relname::text from pg_class where oid = refobjid), null
  from pg_proc p join pg_depend on classid = 'pg_proc'::regclass and objid = p.oid and refclassid = 'pg_class'::regclass where p.oid >= 16384
union select 'on-insert', relname::text, '${fact.locks}', null from pg_rewrite join pg_class c on c.oid = ev_class where ev_type = '3'
union select 'calls', relname::text, '${fact.insteadTrigger}', null from pg_trigger join pg_class c on c.oid = tgrelid where tgtype & 64 <> 0
union select 'calls', '${anySequence}', '${fact.unlogged}', null from pg_class where relpersistence = 'u' and relkind = 'S'
union select 'calls', relname::text, case relkind when 'f' then '${fact.foreign}' else '${fact.unlogged}' end, null
  from pg_class where relkind = 'f' or relpersistence = 'u' and relkind in ('r', 'S')`;
