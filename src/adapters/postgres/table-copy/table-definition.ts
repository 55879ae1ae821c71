/** Reads a table's definition as statements that recreate it, under the same name or another. */
import type { Client } from "pg";
import { grantsOf } from "./catalog.ts";

export interface TableDefinition {
  /** Creates it as an unpartitioned table. */
  readonly create: string;
  /** Whether `create` makes it inherit from its parents. */
  readonly inherits: boolean;
  /** Appended to `create` to restore its partitioning. Empty if it had none. */
  readonly partitioning: string;
  /** The quoted names of the columns to copy. */
  readonly columns: readonly string[];
  readonly encoding: string;
  readonly isUnlogged: boolean;
  readonly unloggedPartitions: readonly string[];
  readonly hasRowSecurity: boolean;
  /** The sequences of its serial and identity columns. */
  readonly sequences: readonly {
    readonly name: string;
    readonly column: string;
    readonly isIdentity: boolean;
  }[];
  /** The statement that reattaches it to its parent, or null if it had none. */
  readonly attach: string | null;
  /** Tables that inherit from it, without partitions. */
  readonly children: readonly string[];
  /** The original names of the table and its partitions. */
  readonly tables: readonly string[];
  /** Statements for their storage, comments, row security and grants. */
  readonly settings: readonly string[];
  /** Statements that need their indexes. */
  readonly lastSettings: readonly string[];
}

const definitionQuery = `
  with tree as (select $1::regclass as relid, null::regclass as parentrelid, 0 as level
    union select relid, parentrelid, level from pg_partition_tree($1) where 0 < level)
  select format('create %stable %s (%s)%s', case relpersistence when 'u' then 'unlogged ' end, $2::text,
      (select string_agg(concat(quote_ident(attname), ' ', format_type(atttypid, atttypmod),
          (select ' collate ' || attcollation::regcollation from pg_type t where t.oid = atttypid and typcollation <> attcollation),
          (select format(' generated always as (%s) %s', pg_get_expr(adbin, adrelid), case attgenerated when 'v' then 'virtual' else 'stored' end)
            from pg_attrdef where adrelid = attrelid and adnum = attnum and attgenerated <> ''),
          (select format(' generated %s as identity (increment %s minvalue %s maxvalue %s start %s cache %s %s)',
              case attidentity when 'a' then 'always' else 'by default' end,
              seqincrement, seqmin, seqmax, seqstart, seqcache, case when seqcycle then 'cycle' end)
            from pg_depend join pg_sequence on seqrelid = objid
            where classid = c.tableoid and refobjid = attrelid and refobjsubid = attnum and deptype = 'i'),
          case when attnotnull then ' not null' end), ', ' order by attnum)
        from pg_attribute where attrelid = c.oid and 0 < attnum and not attisdropped and (attislocal or not inherits)),
      case when inherits then concat(
        (select ' inherits (' || string_agg(inhparent::regclass::text, ', ' order by inhseqno) || ')' from pg_inherits where inhrelid = c.oid),
        (select string_agg(format('; alter table %s alter %I set not null', $2::text, attname), '')
          from pg_attribute where attrelid = c.oid and attnotnull and not attislocal)) end) as create, inherits,
    concat(' partition by ' || pg_get_partkeydef(c.oid),
      (select string_agg(format('; create %stable %s partition of %s %s%s',
          case when (p.relpersistence, p.relkind) = ('u', 'r') then 'unlogged ' end, relid, parentrelid, pg_get_expr(p.relpartbound, p.oid),
          ' partition by ' || pg_get_partkeydef(p.oid)), '' order by level)
        from tree join pg_class p on p.oid = relid where 0 < level)) as partitioning,
    array(select quote_ident(attname) from pg_attribute
      where attrelid = c.oid and 0 < attnum and not attisdropped and attgenerated = '' order by attnum) as columns,
    current_setting('server_encoding') as encoding, relpersistence = 'u' as "isUnlogged", relrowsecurity as "hasRowSecurity",
    (select coalesce(json_agg(json_build_object('name', objid::regclass, 'column', attname, 'isIdentity', deptype = 'i')), '[]')
      from pg_depend join pg_sequence on seqrelid = objid join pg_attribute on attrelid = refobjid and attnum = refobjsubid
      where classid = c.tableoid and refclassid = c.tableoid and refobjid = c.oid and deptype in ('a', 'i')) as sequences,
    (select string_agg(case when c.relispartition
        then format('alter table %s attach partition %s %s', inhparent::regclass, c.oid::regclass, pg_get_expr(c.relpartbound, c.oid))
        else format('alter table %s inherit %s', c.oid::regclass, inhparent::regclass) end, '; ' order by inhseqno)
      from pg_inherits where inhrelid = c.oid) as attach,
    array(select inhrelid::regclass::text from pg_inherits where inhparent = c.oid and relkind = 'r' order by inhrelid) as children,
    array(select relid::text from tree join pg_class p on p.oid = relid
      where 0 < level and (p.relpersistence, p.relkind) = ('u', 'r')) as "unloggedPartitions",
    array(select relid::text from tree order by level) as tables,
    array(select text from tree join pg_class t on t.oid = relid, unnest(array[
        'comment on table ' || relid || ' is ' || quote_literal(obj_description(relid, 'pg_class')),
        'alter table ' || relid || ' set (' || array_to_string(t.reloptions, ', ') || ')',
        (select format('alter table %s set tablespace %I', relid, spcname) from pg_tablespace where oid = t.reltablespace),
        case when t.relrowsecurity then 'alter table ' || relid || ' enable row level security' end,
        case when t.relforcerowsecurity then 'alter table ' || relid || ' force row level security' end,
        'alter table ' || relid || ' replica identity ' || case t.relreplident when 'f' then 'full' when 'n' then 'nothing' end]
      || ${grantsOf("t.relacl", "t.relowner", "'table ' || relid")}
      || array(select text from pg_attribute, unnest(array[
          format('comment on column %s.%I is ', relid, attname) || quote_literal(col_description(relid, attnum)),
          (select format('alter table only %s alter %I set storage %s', relid, attname,
              case attstorage when 'p' then 'plain' when 'e' then 'external' when 'm' then 'main' else 'extended' end)
            from pg_type where oid = atttypid and typstorage <> attstorage),
          format('alter table only %s alter %I set compression ', relid, attname) || case attcompression when 'p' then 'pglz' when 'l' then 'lz4' end,
          case when attnotnull and attname in (select p.attname from pg_attribute p where p.attrelid = parentrelid and not p.attnotnull)
            then format('alter table %s alter %I set not null', relid, attname) end,
          case when 0 <= attstattarget then format('alter table %s alter %I set statistics %s', relid, attname, attstattarget) end]
        || ${grantsOf("attacl", "t.relowner", "'table ' || relid", "format(' (%I)', attname)")}) as text
        where attrelid = relid and 0 < attnum and not attisdropped)) as text
      where text is not null) as settings,
    array(select text from tree join pg_index on indrelid = relid join pg_class i on i.oid = indexrelid, unnest(array[
        case when indisreplident then format('alter table %s replica identity using index %I', relid, i.relname) end,
        (select format('alter index %s set tablespace %I', i.oid::regclass, spcname) from pg_tablespace where oid = i.reltablespace),
        case when indisclustered then format('alter table %s cluster on %I', relid, i.relname) end]) as text
      where text is not null) as "lastSettings"
  from pg_class c, lateral (select not relispartition and bool_and(inhparent::regclass::text = any ($3)) is true as inherits
    from pg_inherits where inhrelid = c.oid) as family
  where c.oid = $1`;

/** `path` is the quoted name of the new table, and `parents` are the tables that it may inherit from. */
export async function tableDefinitionOf(
  source: Client,
  oid: number,
  path: string,
  parents: readonly string[],
): Promise<TableDefinition> {
  return (await source.query<TableDefinition>(definitionQuery, [oid, path, parents]))
    .rows[0] as TableDefinition;
}
