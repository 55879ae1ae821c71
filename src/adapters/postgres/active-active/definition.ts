/**
 * Reads the definition of a replicated table from the catalogs, as named parts that each carry the statements to create and drop them.
 *
 * The same parts create the table in another region, show what a DDL statement has changed (`ddl-guard.ts`), and show how two regions
 * differ. They include the schemas, extensions, types, collations and functions that PostgreSQL records as the table's dependencies.
 * The query needs `search_path = pg_catalog`, so that every other name is qualified.
 */
import { activeActiveRole } from "../../../core/model/database/postgres.ts";
import { quoteText } from "../server/quote.ts";
import { schema } from "./shared-table.ts";

/** SQL for a statement that runs `statement` and ignores the given errors. */
export const ignoringErrors = (conditions: string, statement: string) =>
  `format('do %L', format('begin execute %L; exception when ${conditions} then null; end', ${statement}))`;

const ifMissing = (statement: string) => ignoringErrors("duplicate_object", statement);
const ifPresent = (statement: string) => ignoringErrors("undefined_object or undefined_column", statement);
/** Another table of that region may still use it. */
const ifUnused = (statement: string) =>
  ignoringErrors("undefined_object or undefined_function or dependent_objects_still_exist", statement);
const alter = (action: string, ...values: readonly string[]) =>
  `format(${[quoteText(`alter table %s ${action}`), "t.name", ...values].join(", ")})`;
const roleName = (oid: string) => `case when ${oid} = 0 then 'public' else ${oid}::regrole::text end`;
const collate = (collation: string, type: string) =>
  `case when ${collation} <> (select typcollation from pg_type where oid = ${type}) then ' collate ' || ${collation}::regcollation end`;

/** An object of the same name that another role created in that region must not be taken for this one. */
const ownedHere = (catalog: string, owner: string, find: string, name: string) =>
  `format('do %L;', format(${quoteText(
    `begin if exists (select from ${catalog} where oid = ${find}(%L) and pg_get_userbyid(${owner}) <> current_user) then
      raise exception '%% belongs to another role in this region', %1$L using errcode = 'duplicate_object'; end if; end`,
  )}, ${name}))`;

/** Default privileges of the other region may have granted more. `grantees`: a query of them, with `%1$L` for the object. */
const revokeAll = (kind: string, name: string, grantees: string) =>
  `format('do %L', format(${quoteText(
    `declare who text; begin for who in select distinct ${roleName("grantee")} from (${grantees}) g
      where grantee <> owner and pg_get_userbyid(grantee) <> '${activeActiveRole}'
      loop execute format('revoke all on ${kind} %%s from %%s cascade', %1$L, who); end loop; end`,
  )}, ${name}))`;
const tableGrantees = `select relowner as owner, (aclexplode(acl)).grantee from pg_class c,
  lateral (select relacl union all select attacl from pg_attribute where attrelid = c.oid and not attisdropped) each (acl) where c.oid = %1$L::regclass`;
const functionGrantees =
  "select proowner as owner, (aclexplode(coalesce(proacl, acldefault('f', proowner)))).grantee from pg_proc where oid = %1$L::regprocedure";
const grants = (entries: string, on: string, owner: string) => `(
  select string_agg(one, ';' order by one collate "C") from (
    select distinct format('grant %s%s on %s to %s%s', privilege_type, columns, ${on}, ${roleName("grantee")},
      case when is_grantable then ' with grant option' end) as one
    from (${entries}) e where grantee <> ${owner} and pg_get_userbyid(grantee) <> '${activeActiveRole}') each)`;

interface Select {
  readonly kind: string;
  readonly name?: string;
  /** Parts are created in this order. Those below `firstOwnRank` exist independently of the table. */
  readonly rank: number;
  readonly position?: string;
  /** Default: the owner of the table. */
  readonly role?: string;
  readonly make?: string;
  /** Omitted for a part that is replaced in place, and never dropped. */
  readonly drop?: string;
  readonly facts?: string;
  readonly from: string;
}

export const firstOwnRank = 10;

const dependency = (catalog: string, alias: string) =>
  `needed n join ${catalog} ${alias} on n.classid = '${catalog}'::regclass and ${alias}.oid = n.objid`;
const address = "'class', n.classid, 'oid', n.objid";
const typeName = "y.oid::regtype::text";
const enumLabels = "pg_enum where enumtypid = y.oid";

const dependencies: readonly Select[] = [
  {
    kind: "schema",
    name: "quote_ident(s.nspname)",
    rank: 0,
    role: "null",
    make: "format('create schema if not exists %I authorization %s', s.nspname, s.nspowner::regrole)",
    from: `${dependency("pg_namespace", "s")} where s.nspname not in ('public', 'pg_catalog', '${schema}')`,
  },
  {
    kind: "schema usage",
    rank: 1,
    role: "pg_get_userbyid(s.nspowner)",
    name: `format('%I for %s', s.nspname, ${roleName("g.grantee")})`,
    make: `format('grant usage on schema %I to %s', s.nspname, ${roleName("g.grantee")})`,
    from: `${dependency("pg_namespace", "s")}, lateral (select distinct grantee from aclexplode(s.nspacl) where privilege_type = 'USAGE') g
      where s.nspname not in ('public', 'pg_catalog', '${schema}') and g.grantee <> s.nspowner and pg_get_userbyid(g.grantee) <> '${activeActiveRole}'`,
  },
  {
    kind: "extension",
    name: "quote_ident(x.extname)",
    rank: 2,
    position: "-n.depth",
    make: "format('create extension if not exists %I schema %s', x.extname, x.extnamespace::regnamespace)",
    from: `${dependency("pg_extension", "x")} where x.extname <> 'plpgsql'`,
  },
  {
    kind: "collation",
    name: "l.oid::regcollation::text",
    rank: 3,
    role: "pg_get_userbyid(l.collowner)",
    // The column with the locale has another name in each version.
    make: `format('create collation if not exists %s (provider = %s, deterministic = %s, locale = %L%s)', l.oid::regcollation,
      case l.collprovider when 'i' then 'icu' when 'b' then 'builtin' else 'libc' end, l.collisdeterministic::text,
      coalesce(j->>'colllocale', j->>'colliculocale', j->>'collcollate'), ', rules = ' || quote_literal(j->>'collicurules'))`,
    facts: address,
    from: `${dependency("pg_collation", "l")}, to_jsonb(l) j where l.collnamespace <> 'pg_catalog'::regnamespace`,
  },
  {
    kind: "type",
    name: typeName,
    rank: 4,
    position: "-n.depth",
    role: "pg_get_userbyid(y.typowner)",
    make: `${ownedHere("pg_type", "typowner", "to_regtype", typeName)} || ${ifMissing("d.text")} || coalesce((
      select string_agg(format(';alter type %s add value if not exists %L%s', ${typeName}, enumlabel, ' before ' || quote_literal(next)), ''
        order by enumsortorder desc)
      from (select *, lead(enumlabel) over (order by enumsortorder) as next from ${enumLabels}) e), '')`,
    drop: ifUnused(`'drop type ' || ${typeName}`),
    facts: `${address}, 'text', d.text, 'labels', (select jsonb_object_agg(oid::text, enumlabel) from ${enumLabels})`,
    from: `${dependency("pg_type", "y")}, lateral (select case y.typtype
      when 'e' then format('create type %s as enum (%s)', ${typeName},
        (select string_agg(quote_literal(enumlabel), ', ' order by enumsortorder) from ${enumLabels}))
      when 'd' then concat('create domain ', ${typeName}, ' as ', format_type(y.typbasetype, y.typtypmod), ${collate("y.typcollation", "y.typbasetype")},
        ' default ' || pg_get_expr(y.typdefaultbin, 0), case when y.typnotnull then ' not null' end,
        (select string_agg(format(' constraint %I %s', conname, regexp_replace(pg_get_constraintdef(oid), ' NOT VALID$', '')), '' order by conname)
          from pg_constraint where contypid = y.oid and contype = 'c'))
      when 'c' then (select format('create type %s as (%s)', ${typeName}, string_agg(
          concat(quote_ident(attname), ' ', format_type(atttypid, atttypmod), ${collate("attcollation", "atttypid")}), ', ' order by attnum))
        from pg_attribute where attrelid = y.typrelid and attnum > 0 and not attisdropped)
      end as text) d where y.typtype in ('e', 'd') or (select relkind from pg_class where oid = y.typrelid) = 'c'`,
  },
  {
    kind: "function",
    name: "p.oid::regprocedure::text",
    rank: 4,
    position: "-n.depth",
    role: "pg_get_userbyid(p.proowner)",
    make: `${ownedHere("pg_proc", "proowner", "to_regprocedure", "p.oid::regprocedure")} || concat_ws(';', pg_get_functiondef(p.oid),
      ${revokeAll("function", "p.oid::regprocedure", functionGrantees)},
      ${grants("select '' as columns, * from aclexplode(coalesce(p.proacl, acldefault('f', p.proowner)))", "'function ' || p.oid::regprocedure", "p.proowner")})`,
    drop: ifUnused("'drop function ' || p.oid::regprocedure"),
    facts: address,
    from: `${dependency("pg_proc", "p")} where p.prokind = 'f' and p.pronamespace <> '${schema}'::regnamespace`,
  },
  {
    // It has no statement: the other region must have it already.
    kind: "dependency on",
    name: "pg_describe_object(n.classid, n.objid, 0)",
    rank: 5,
    facts: address,
    from: `needed n where n.objid >= 16384 and case n.classid::regclass::text
      when 'pg_class' then n.objid <> t.oid and (select relkind from pg_class where oid = n.objid) <> 'c'
      when 'pg_type' then exists (select from pg_type where oid = n.objid and typtype in ('b', 'r', 'm') and typcategory <> 'A')
      when 'pg_proc' then (select prokind from pg_proc where oid = n.objid) <> 'f'
      else n.classid::regclass::text not in ('pg_namespace', 'pg_extension', 'pg_collation', 'pg_constraint') end`,
  },
];

const ofColumn = { name: "quote_ident(a.attname)", position: "a.attnum" };
const alterColumn = (action: string, ...values: readonly string[]) =>
  alter(`alter column %I ${action}`, "a.attname", ...values);
const columnSetting = (kind: string, when: string, set: string, value: string, reset: string): Select => ({
  ...ofColumn,
  kind,
  rank: 11,
  from: `columns a where ${when}`,
  make: alterColumn(set, value),
  drop: ifPresent(alterColumn(reset)),
});
const flag = (kind: string, when: string, set: string, reset: string): Select => ({
  kind,
  rank: 16,
  make: alter(set),
  drop: alter(reset),
  from: `(select) one where ${when}`,
});
const replacing = (drop: string, create: string) => ({ drop, make: `concat_ws(';', ${drop}, ${create})` });
const enabling = (what: string, name: string, state: string) =>
  `case when ${state} <> 'O' then ${alter(`%s ${what} %I`, `case ${state} when 'D' then 'disable' when 'A' then 'enable always' else 'enable replica' end`, name)} end`;

/** The least stable function in an expression: `i`mmutable, `s`table or `v`olatile. */
const volatility = (tree: string) => `greatest(
  (select max(provolatile::text) from regexp_matches(${tree}::text, ${quoteText(":(?:op)?funcid (\\d+)")}, 'g') m join pg_proc on oid = m[1]::oid),
  case when ${tree}::text ~ 'SQLVALUEFUNCTION|COERCEVIAIO' then 's' else 'i' end)`;

const tableParts: readonly Select[] = [
  {
    ...ofColumn,
    kind: "column",
    rank: firstOwnRank,
    from: "columns a",
    make: alter("add column if not exists %I %s%s", "a.attname", "a.type", "a.generation"),
    drop: alter("drop column if exists %I", "a.attname"),
    facts: `'column', a.attname, 'type', a.type, 'base', a.atttypid::regtype::text, 'generation', a.generation, 'identity', a.attidentity::text,
      'default', a.expression, 'filler', case when a.atthasmissing then array_to_string(a.attmissingval, '') end,
      'volatility', case when a.attidentity <> '' then 'v'
        else ${volatility("coalesce(a.adbin, (select typdefaultbin from pg_type where oid = a.atttypid))")} end`,
  },
  columnSetting(
    "default of",
    "a.attgenerated = '' and a.adbin is not null",
    "set default %s",
    "a.expression",
    "drop default",
  ),
  columnSetting(
    "statistics of",
    "a.attstattarget >= 0",
    "set statistics %s",
    "a.attstattarget",
    "set statistics -1",
  ),
  columnSetting(
    ...(["compression of", "a.attcompression <> ''", "set compression %s"] as const),
    "case a.attcompression when 'l' then 'lz4' else 'pglz' end",
    "set compression default",
  ),
  {
    ...ofColumn,
    kind: "storage of",
    rank: 11,
    make: alterColumn("set storage %s", storage("a.attstorage")),
    drop: ifPresent(alterColumn("set storage %s", storage("y.typstorage"))),
    from: "columns a join pg_type y on y.oid = a.atttypid where a.attstorage <> y.typstorage",
  },
  {
    kind: "primary key",
    rank: 12,
    from: "pg_constraint k where k.conrelid = t.oid and k.contype = 'p'",
    make: ignoringErrors(
      "invalid_table_definition",
      alter("add constraint %I %s", "k.conname", "pg_get_constraintdef(k.oid)"),
    ),
    facts: `'constraint', k.conname, 'text', pg_get_constraintdef(k.oid), 'numbers', k.conkey,
      'columns', (select jsonb_agg(attname order by array_position(k.conkey, attnum)) from columns where attnum = any (k.conkey))`,
  },
  {
    ...ofColumn,
    kind: "not null on",
    rank: 13,
    from: "columns a where a.attnotnull",
    make: alterColumn("set not null"),
    drop: ifPresent(alterColumn("drop not null")),
  },
  {
    kind: "constraint",
    name: "quote_ident(k.conname)",
    rank: 13,
    ...replacing(
      alter("drop constraint if exists %I", "k.conname"),
      alter("add constraint %I %s", "k.conname", "pg_get_constraintdef(k.oid)"),
    ),
    from: "pg_constraint k where k.conrelid = t.oid and k.contype in ('c', 'u')",
  },
  {
    kind: "index",
    name: "i.indexrelid::regclass::text",
    rank: 14,
    make: "regexp_replace(pg_get_indexdef(i.indexrelid), ' INDEX ', ' INDEX IF NOT EXISTS ')",
    drop: "'drop index if exists ' || i.indexrelid::regclass",
    from: `pg_index i where i.indrelid = t.oid and i.indisvalid
      and not exists (select from pg_constraint where conrelid = t.oid and conindid = i.indexrelid and contype in ('p', 'u', 'x'))`,
  },
  {
    kind: "policy",
    name: "quote_ident(o.polname)",
    rank: 15,
    from: "pg_policy o where o.polrelid = t.oid",
    ...replacing(
      "format('drop policy if exists %I on %s', o.polname, t.name)",
      `format('create policy %I on %s as %s for %s to %s%s%s', o.polname, t.name, case when o.polpermissive then 'permissive' else 'restrictive' end,
        case o.polcmd when 'r' then 'select' when 'a' then 'insert' when 'w' then 'update' when 'd' then 'delete' else 'all' end,
        (select string_agg(${roleName("r")}, ', ' order by place) from unnest(o.polroles) with ordinality each (r, place)),
        ' using (' || pg_get_expr(o.polqual, t.oid) || ')', ' with check (' || pg_get_expr(o.polwithcheck, t.oid) || ')')`,
    ),
  },
  {
    kind: "trigger",
    name: "quote_ident(g.tgname)",
    rank: 15,
    from: "triggers g",
    ...replacing(
      "format('drop trigger if exists %I on %s', g.tgname, t.name)",
      `pg_get_triggerdef(g.oid), ${enabling("trigger", "g.tgname", "g.tgenabled")}`,
    ),
  },
  {
    kind: "rule",
    name: "quote_ident(w.rulename)",
    rank: 15,
    from: "pg_rewrite w where w.ev_class = t.oid",
    ...replacing(
      "format('drop rule if exists %I on %s', w.rulename, t.name)",
      `pg_get_ruledef(w.oid), ${enabling("rule", "w.rulename", "w.ev_enabled")}`,
    ),
  },
  flag("row security", "t.relrowsecurity", "enable row level security", "disable row level security"),
  flag(
    "forced row security",
    "t.relforcerowsecurity",
    "force row level security",
    "no force row level security",
  ),
  flag("full replica identity", "t.relreplident = 'f'", "replica identity full", "replica identity default"),
  {
    kind: "option",
    name: "o.option_name",
    rank: 16,
    from: "pg_options_to_table(t.reloptions) o",
    make: alter("set (%I = %L)", "o.option_name", "o.option_value"),
    drop: alter("reset (%I)", "o.option_name"),
  },
  {
    kind: "comment on",
    name: "w.what",
    rank: 17,
    make: "format('comment on %s is %L', w.what, m.description)",
    drop: ifPresent("format('comment on %s is null', w.what)"),
    from: `pg_description m left join columns a on a.attnum = m.objsubid,
      lateral (select coalesce('column ' || t.name || '.' || quote_ident(a.attname), 'table ' || t.name) as what) w
      where m.classoid = 'pg_class'::regclass and m.objoid = t.oid`,
  },
  {
    kind: "privileges",
    rank: 18,
    from: "(select) one",
    make: `concat_ws(';', ${revokeAll("table", "t.name", tableGrantees)}, ${grants(
      `select '' as columns, * from aclexplode(t.relacl) union all select format(' (%I)', a.attname), e.* from columns a, aclexplode(a.attacl) e`,
      "t.name",
      "t.relowner",
    )})`,
  },
];

function storage(code: string): string {
  return `case ${code} when 'p' then 'plain' when 'e' then 'external' when 'm' then 'main' else 'extended' end`;
}

const selectOf = ({ kind, name, rank, position, role, make, drop, facts, from }: Select) => `
  select jsonb_strip_nulls(jsonb_build_object('kind', '${kind}', 'name', ${name ? `'${kind} ' || ${name}` : `'${kind}'`}, 'rank', ${rank},
    'position', ${position ?? 0}, 'role', ${role ?? "pg_get_userbyid(t.relowner)"}, 'make', ${make ?? "null"}, 'drop', ${drop ?? "null"}
    ${facts ? `, ${facts}` : ""})) from ${from}`;

const isExtensionMember = (of: string) =>
  `exists (select from pg_depend e where (e.classid, e.objid, e.deptype) = (${of}.classid, ${of}.objid, 'e'))`;

/** SQL for the `Definition` of the table whose oid is `table`, as jsonb. */
export const definitionOf = (table: string) => `(
  select jsonb_build_object('oid', t.oid, 'table', t.name, 'owner', pg_get_userbyid(t.relowner), 'parts', (
    with recursive columns as (
      select a.*, d.adbin, pg_get_expr(d.adbin, d.adrelid) as expression,
        concat(format_type(a.atttypid, a.atttypmod), ${collate("a.attcollation", "a.atttypid")}) as type,
        case when a.attgenerated <> '' then format(' generated always as (%s) %s', pg_get_expr(d.adbin, d.adrelid),
          case a.attgenerated when 's' then 'stored' else 'virtual' end) end as generation
      from (select attrelid, attnum, attname, atttypid, atttypmod, attcollation, attgenerated, attidentity, attnotnull, attacl, attstattarget,
          attstorage, attcompression, atthasmissing, attmissingval::text::text[] as attmissingval
        from pg_attribute where attrelid = t.oid and attnum > 0 and not attisdropped) a
      left join pg_attrdef d on d.adrelid = a.attrelid and d.adnum = a.attnum
    ), triggers as (
      select * from pg_trigger where tgrelid = t.oid and not tgisinternal
        and (select pronamespace from pg_proc where oid = tgfoid) <> '${schema}'::regnamespace
    ), roots (classid, objid) as (
      select 'pg_class'::regclass, t.oid
      union all select 'pg_attrdef'::regclass, oid from pg_attrdef where adrelid = t.oid
      union all select 'pg_constraint'::regclass, oid from pg_constraint where conrelid = t.oid and contype <> 'f'
      union all select 'pg_class'::regclass, indexrelid from pg_index where indrelid = t.oid
      union all select 'pg_policy'::regclass, oid from pg_policy where polrelid = t.oid
      union all select 'pg_rewrite'::regclass, oid from pg_rewrite where ev_class = t.oid
      union all select 'pg_trigger'::regclass, oid from triggers
    ), reached (classid, objid, depth) as (
      select d.refclassid, d.refobjid, 1 from roots r,
        lateral (select * from pg_depend where classid = r.classid and objid = r.objid and deptype = 'n' offset 0) d
      union select d.refclassid, d.refobjid, r.depth + 1 from reached r, lateral (
          select r.classid, r.objid
          union all select 'pg_constraint'::regclass, oid from pg_constraint where r.classid = 'pg_type'::regclass and contypid = r.objid
          union all select 'pg_class'::regclass, c.oid from pg_type y join pg_class c on c.oid = y.typrelid and c.relkind = 'c'
            where r.classid = 'pg_type'::regclass and y.oid = r.objid
        ) s, lateral (select * from pg_depend where classid = s.classid and objid = s.objid offset 0) d
        where r.depth < 16 and (d.refclassid, d.refobjid) <> (r.classid, r.objid) and case when ${isExtensionMember("r")} then d.deptype = 'e'
          else r.classid <> 'pg_class'::regclass and d.deptype in ('n', 'i') end
    ), needed as (
      select classid, objid, max(depth) as depth from reached r where not ${isExtensionMember("r")} group by classid, objid
    )
    select jsonb_agg(part order by (part->'rank')::integer, (part->'position')::integer, part->>'name' collate "C")
    from (${[...dependencies, ...tableParts].map(selectOf).join(" union all ")}) parts (part)
  )) from (select *, oid::regclass::text as name from pg_class where oid = ${table}) t)`;
