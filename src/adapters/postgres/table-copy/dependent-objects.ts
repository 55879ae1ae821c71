/**
 * Lists everything that PostgreSQL drops with a table. It uses `pg_depend`, so even unsupported kinds of
 * object are reported.
 */
import type { Client } from "pg";
import { titleOf } from "./catalog.ts";

export interface DependentObject {
  /** Its row in the catalog. */
  readonly catalog: string;
  readonly id: number;
  /** A description such as `trigger audit on public.orders`. */
  readonly title: string;
  /** As `pg_get_object_address` takes it, in JSON. */
  readonly address: string;
  /** Whether it is part of the table or of a partition, and not of another object that has used the table. */
  readonly isOwn: boolean;
  /** The statement that recreates it, or null for an unsupported kind. */
  readonly create: string | null;
  /**
   * The statement that creates it on the table at `path` with a generated name, or null if there is no such
   * form.
   */
  readonly unnamed: string | null;
  /**
   * Whether a copy of the table under another name gets it too. Such objects refer to nothing outside the
   * table.
   */
  readonly isForCopy: boolean;
  /** Checks the rows, where `create` leaves that out so that other tables are not locked meanwhile. */
  readonly validate: string | null;
  readonly comment: string | null;
  /** Whether it can refer to other tables, as a foreign key or a policy does. */
  readonly canReferenceTables: boolean;
  /** Whether it is a constraint that the table has only from its parent. */
  readonly isInherited: boolean;
}

/**
 * `home` is the table that an object belongs to. Objects that a partition inherits are created through its
 * parent.
 */
const dependentsQuery = `
  with tree as (select $1::regclass::oid as relid union select relid from pg_partition_tree($1)),
  hanging as (select distinct classid, objid from pg_depend, tree join pg_class t on t.oid = relid
    where deptype in ('a', 'n') and (refclassid, refobjid) in ((t.tableoid, t.oid), ('pg_type'::regclass, t.reltype))),
  found as (
    select 1 as rank, d.tableoid as classid, d.oid as objid, adrelid as home,
      format('alter table only %s alter %I set default %s', adrelid::regclass, attname, pg_get_expr(adbin, adrelid)) as create,
      format('alter table %s alter %I set default %s', $2::text, attname, pg_get_expr(adbin, adrelid)) as unnamed,
      pg_get_expr(adbin, adrelid) !~ 'nextval\\(' as "isForCopy", null as validate
    from pg_attrdef d join pg_attribute on attrelid = adrelid and attnum = adnum where attgenerated = ''
    union all
    select case contype when 'f' then 9 else 2 end, k.tableoid, k.oid, conrelid,
      format('alter table %s add constraint %I %s%s', conrelid::regclass, conname, pg_get_constraintdef(k.oid), case when later then ' not valid' end),
      case when contype <> 'f' then format('alter table %s add %s', case conrelid when $1 then $2 else conrelid::regclass::text end, pg_get_constraintdef(k.oid)) end,
      contype <> 'f', case when later then format('alter table %s validate constraint %I', conrelid::regclass, conname) end
    from pg_constraint k join pg_class t on t.oid = conrelid, lateral (select contype = 'f' and convalidated and relkind = 'r' as later) l
    where contype in ('p', 'u', 'c', 'x', 'f') and (conparentid = 0 and (conislocal or not relispartition)
      or conrelid = $1 and relispartition and not exists (select from pg_constraint p where p.oid = k.conparentid and p.conrelid = $1))
    union all
    select 3, i.tableoid, i.oid, indrelid, format('create %sindex %I on %s%s', "unique", relname, indrelid::regclass, rest),
      format('create %sindex on %s%s', "unique", case indrelid when $1 then $2 else indrelid::regclass::text end, rest), true, null
    from pg_index join pg_class i on i.oid = indexrelid, lateral (select case when indisunique then 'unique ' end as "unique",
      substr(def, strpos(def, indrelid::regclass || ' USING ') + length(indrelid::regclass::text)) as rest from pg_get_indexdef(indexrelid) def) l
    where indrelid in (table tree) and (indrelid = $1 or not relispartition) and (indisvalid or relkind = 'I')
      and not exists (select from pg_constraint where conindid = indexrelid and contype in ('p', 'u', 'x'))
    union all
    select 5, g.tableoid, g.oid, tgrelid, concat(pg_get_triggerdef(g.oid), '; alter table ' || tgrelid::regclass || ' '
      || case tgenabled when 'D' then 'disable' when 'R' then 'enable replica' when 'A' then 'enable always' end || ' trigger ' || quote_ident(tgname)),
      null, false, null
    from pg_trigger g join pg_proc f on f.oid = tgfoid where not tgisinternal and tgparentid = 0 and pronamespace::regnamespace::text !~ '^holdfast(_|$)'
    union all
    select 6, p.tableoid, p.oid, polrelid, concat(format('create policy %I on %s as %s for %s to %s', polname, polrelid::regclass,
        case when polpermissive then 'permissive' else 'restrictive' end,
        case polcmd when 'r' then 'select' when 'a' then 'insert' when 'w' then 'update' when 'd' then 'delete' else 'all' end,
        (select string_agg(case role when 0 then 'public' else role::regrole::text end, ', ') from unnest(polroles) role)),
      ' using (' || pg_get_expr(polqual, polrelid) || ')', ' with check (' || pg_get_expr(polwithcheck, polrelid) || ')'), null, false, null
    from pg_policy p
    union all
    select 7, tableoid, oid, stxrelid, pg_get_statisticsobjdef(oid), null, false, null from pg_statistic_ext
    union all
    select 7, tableoid, oid, ev_class, concat(pg_get_ruledef(oid), ' alter table ' || ev_class::regclass || ' '
      || case ev_enabled when 'D' then 'disable' when 'R' then 'enable replica' when 'A' then 'enable always' end || ' rule ' || quote_ident(rulename)),
      null, false, null
    from pg_rewrite where rulename <> '_RETURN'
    union all
    select 8, r.tableoid, r.oid, 0, concat(format('alter publication %I add table %s', pubname, prrelid::regclass),
      (select ' (' || string_agg(quote_ident(attname), ', ') || ')' from pg_attribute where attrelid = prrelid and attnum = any (prattrs)),
      ' where (' || pg_get_expr(prqual, prrelid) || ')'), null, false, null
    from pg_publication_rel r join pg_publication p on p.oid = prpubid),
  everything as (
    select found.* from found join hanging using (classid, objid)
    union all
    select distinct 10, 'pg_class'::regclass::oid, ev_class, 0::oid, null, null, false, null
    from hanging join pg_rewrite r on (r.tableoid, r.oid) = (classid, objid) where rulename = '_RETURN'
    union all
    select 10, classid, objid, 0, null, null, false, null from hanging
    where classid not in (select classid from found) and classid <> all ('{pg_class, pg_rewrite, pg_attrdef, pg_constraint, pg_trigger}'::regclass[]))
  select classid::regclass as catalog, objid as id, ${titleOf("classid", "objid")} as title,
    to_json(pg_identify_object_as_address(classid, objid, 0))::text as address, home in (table tree) as "isOwn",
    "create", unnamed, "isForCopy" and home = $1 as "isForCopy", validate, 3 < rank as "canReferenceTables",
    exists (select from pg_constraint k where (k.tableoid, k.oid) = (classid, objid) and not conislocal) as "isInherited",
    (select format('comment on %s %s is %L', replace(replace(type, 'table ', ''), ' object', ''), identity, description)
      from pg_description, pg_identify_object(classid, objid, 0) where (classoid, objoid, objsubid) = (classid, objid, 0)) as comment
  from everything order by rank, objid`;

/** Returns the objects in creation order. `path` is the quoted name of the new table. */
export async function dependentObjectsOf(
  source: Client,
  oid: number,
  path: string,
): Promise<readonly DependentObject[]> {
  return (await source.query<DependentObject>(dependentsQuery, [oid, path])).rows;
}
