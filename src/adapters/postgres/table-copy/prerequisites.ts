/**
 * Uses `pg_depend` to find the objects that a table and its dependents require. `DROP SCHEMA` removes them
 * together with the table.
 */
import type { Client } from "pg";
import { grantsOf, titleOf } from "./catalog.ts";
import type { DependentObject } from "./dependent-objects.ts";

export interface Prerequisite {
  /** A description such as `type public.mood`. */
  readonly title: string;
  /** As `pg_get_object_address` takes it, in JSON. */
  readonly address: string;
  /**
   * Null if the operator must create it, as for a function whose owner or grants determine its privileges.
   */
  readonly create: string | null;
  /** Statements that give it its grants and its owner. */
  readonly rights: readonly string[];
  /** Its name, if it is a sequence. */
  readonly sequence: string | null;
}

/** Bounds cycles. A domain over an array of a composite of an enum in a schema takes six steps. */
const depthMax = 12;

/** The walk ends at other tables, and at an extension, which brings its members. Objects below 16384 come with PostgreSQL. */
const prerequisitesQuery = `
  with recursive roots as (
    select 'pg_class'::regclass::oid as classid, $1::regclass::oid as objid
    union select 'pg_class'::regclass, relid from pg_partition_tree($1)
    union select d.tableoid, d.oid from pg_attrdef d join pg_attribute
      on (attrelid, attnum) = (adrelid, adnum) where adrelid = $1 and attgenerated <> ''
    union select 'pg_class'::regclass, conindid from pg_constraint where conrelid = $1 and contype = 'x'
    union select * from unnest($2::regclass[]::oid[], $3::oid[])),
  walk as (
    select classid, objid, 0 as depth from roots
    union
    select next.classid, next.objid, depth + 1 from walk w, lateral (
      select refclassid as classid, refobjid as objid, deptype from pg_depend d
      where (d.classid, d.objid) = (w.classid, w.objid) and deptype in ('n', 'i', 'e')
      union all select tableoid, oid, 'n' from pg_constraint where w.classid = 'pg_type'::regclass and contypid = w.objid
      union all select tableoid, oid, 'n' from pg_class where w.classid = 'pg_type'::regclass and reltype = w.objid and relkind = 'c') next
    where depth < ${depthMax} and 16384 <= next.objid
      and (next.deptype = 'e' or not exists (select from pg_depend e where (e.classid, e.objid, e.deptype) = (w.classid, w.objid, 'e')))
      and not exists (select from pg_class c where (c.tableoid, c.oid) = (next.classid, next.objid) and relkind not in ('S', 'c'))
      and not exists (select from pg_type t join pg_class c on c.oid = typrelid
        where (t.tableoid, t.oid) = (next.classid, next.objid) and relkind <> 'c')),
  needed as (
    select classid, objid, max(depth) as depth from walk w where (classid, objid) not in (table roots) and classid <> 'pg_constraint'::regclass
      and not exists (select from pg_depend d where (d.classid, d.objid) = (w.classid, w.objid) and deptype in ('i', 'e'))
    group by classid, objid
    union all select tableoid, oid, ${depthMax} + 1 from pg_namespace
    where oid < 16384 and oid = (select relnamespace from pg_class where oid = $1)),
  known as (
    select tableoid as classid, oid as objid, format('create schema %I', nspname) as create, nspacl as acl, nspowner as owner from pg_namespace
    union all
    select tableoid, oid, format('create extension %I schema %s cascade', extname, extnamespace::regnamespace), null, null from pg_extension
    union all
    select t.tableoid, t.oid, case typtype
      when 'e' then format('create type %s as enum (%s)', t.oid::regtype,
        (select string_agg(quote_literal(enumlabel), ', ' order by enumsortorder) from pg_enum where enumtypid = t.oid))
      when 'c' then format('create type %s as (%s)', t.oid::regtype,
        (select string_agg(format('%I %s', attname, format_type(atttypid, atttypmod)), ', ' order by attnum)
          from pg_attribute where attrelid = typrelid and not attisdropped))
      when 'd' then concat(format('create domain %s as %s', t.oid::regtype, format_type(typbasetype, typtypmod)),
        ' collate ' || nullif(typcollation, 0)::regcollation, ' default ' || pg_get_expr(typdefaultbin, 0), case when typnotnull then ' not null' end,
        (select string_agg(format('; alter domain %s add constraint %I %s', t.oid::regtype, conname, pg_get_constraintdef(oid)), '')
          from pg_constraint where contypid = t.oid and contype = 'c')) end, null, typowner
    from pg_type t where (t.tableoid, t.oid) in (select classid, objid from needed)
    union all
    select tableoid, oid, case when prokind = 'f' and not prosecdef and proacl is null then pg_get_functiondef(oid) end, null, proowner
    from pg_proc where (tableoid, oid) in (select classid, objid from needed)
    union all
    select c.tableoid, c.oid, format('create sequence %s as %s increment %s minvalue %s maxvalue %s start %s cache %s %s', c.oid::regclass,
      seqtypid::regtype, seqincrement, seqmin, seqmax, seqstart, seqcache, case when seqcycle then 'cycle' end), relacl, relowner
    from pg_sequence join pg_class c on c.oid = seqrelid)
  select title, to_json(pg_identify_object_as_address(classid, objid, 0))::text as address, "create",
    array_remove(${grantsOf("acl", "owner", "title")} || case when pg_get_userbyid(owner) <> 'pg_database_owner'
      then 'alter ' || title || ' owner to ' || owner::regrole end, null) as rights,
    case classid when 'pg_class'::regclass then objid::regclass::text end as sequence
  from needed left join known using (classid, objid), lateral ${titleOf("classid", "objid")} as t (title)
  order by classid <> 'pg_namespace'::regclass, depth desc, objid`;

/** Returns the objects in dependency order. */
export async function prerequisitesOf(
  source: Client,
  oid: number,
  dependents: readonly DependentObject[],
): Promise<readonly Prerequisite[]> {
  const values = [oid, dependents.map(({ catalog }) => catalog), dependents.map(({ id }) => id)];
  return (await source.query<Prerequisite>(prerequisitesQuery, values)).rows;
}
