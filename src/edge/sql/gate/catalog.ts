/**
 * Reads what the functions of a database can do to a session, and which identifiers (including keywords) of a statement can invoke them
 * through other functions, views, triggers and policies. An identifier matches every object of that name, so the result has too many
 * identifiers rather than too few.
 */
import type { StateItem } from "../../../core/sql/move.ts";
import { extensionTableOfTrigger, rowsQuery, stateItemsIn, unknownExtension } from "../state-query.ts";
import { copyString } from "../text/cache.ts";
import { effectsOfBody, marker } from "../text/effects.ts";
import { isAscii, isPlainName, lowerCase } from "../text/tokens.ts";
import type { InternalQuery } from "./internal-query.ts";
import { anyStatement } from "./statement-history.ts";

export interface Catalog {
  /** Changes with any function, or any object that calls one. */
  readonly version: string;
  /** Custom settings that functions set. */
  readonly settingNames: readonly string[];
  /** Settings for which a database or a role has a default. */
  readonly defaults: readonly string[];
  /** For each effect, its marker and the identifiers that reach it. */
  readonly identifiersByEffect: Readonly<
    Record<Exclude<keyof typeof marker, "computesNames"> | "usesUnlogged", ReadonlySet<string>>
  >;
}

/** The target size of the function bodies in one response. The gate serves no other session while it analyzes them. */
const pageBytes = 128 * 1024;
/** A placeholder identifier for the statements that fire triggers and rules, and evaluate defaults and constraints. */
const anyWrite = "(any write)";
const anyDdl = "(any ddl)";
const unlogged = "(unlogged)";
/** The prefix of a placeholder identifier for the writes to one table. */
const writeTo = "(write to) ";
const aliases = new Map([
  [anyWrite, ["insert", "update", "delete", "merge", "copy", "truncate"]],
  [anyDdl, ["create", "alter", "drop", "comment", "grant", "revoke"]],
]);
/** Printing a stored expression locks its tables, and a client must not wait for a migration because of that. */
const settings = { lock_timeout: "100ms", jit: "off" };

/** Whether a stored expression calls `set_config` or `setseed`. `pg_depend` does not list built-in functions. */
const setsState = (tree: string): string =>
  `${tree}::text like any ('{"%:funcid 2078 %","%:funcid 1599 %"}')`;
const encoded = (text: string): string => `encode(convert_to(${text}, 'SQL_ASCII'), 'base64')`;
const statelessFunctions = `select objid from pg_depend join pg_extension e on e.oid = refobjid
  where refclassid = 'pg_extension'::regclass and classid = 'pg_proc'::regclass and deptype = 'e' and not (${unknownExtension})`;
const ruleName = `case ev_type when '1' then (select relname::text from pg_class where oid = ev_class) else '${anyWrite}' end`;

/** OIDs below 16384 are PostgreSQL's own. */
const summaryQuery = `
select 'version', concat(count(*), ' ', sum(xmin::text::int8)), sum(bytes)::text, null from (
  select xmin, 200 + octet_length(prosrc) as bytes from pg_proc where oid >= 16384
  union all select xmin, 400 from pg_rewrite where oid >= 16384
  union all select xmin, 0 from pg_policy
  union all select xmin, 0 from pg_class where relpersistence = 'u'
  union all select xmin, 0 from pg_inherits
  union all select xmin, 0 from pg_attrdef where ${setsState("adbin")}
  union all select xmin, 0 from pg_depend where refclassid = 'pg_proc'::regclass and refobjid >= 16384) objects
union select 'default', lower(split_part(one, '=', 1)), null, null from pg_db_role_setting, unnest(setconfig) one`;

/**
 * Rows of kind `calls` have a caller and the identifier or marker that it reaches. The input functions and operators of an extension's types
 * are not volatile, and are left out: every statement would reach them.
 */
const pageQuery = (inPage: string): string => `
with functions as materialized (
  select p.oid, proname::text as name, prosrc, prosqlbody, provolatile, lanname in ('sql', 'plpgsql') as is_sql,
    lanname in ('c', 'internal') as is_compiled, prorettype in ('trigger'::regtype, 'event_trigger'::regtype) as is_trigger, lanname
  from pg_proc p join pg_language l on l.oid = prolang where p.oid >= 16384 and p.oid${inPage}),
callees (class, id, name, is_plain) as (
  select 'pg_proc'::regclass, oid, name, is_compiled and provolatile <> 'v' from functions
  union all select 'pg_class'::regclass, ev_class, ${ruleName}, true from pg_rewrite where oid >= 16384 and ev_type = '1' and oid${inPage})
select case when is_trigger then 'trigger' else 'body' end, name,
  ${encoded(`case when ${setsState("prosqlbody")} then pg_get_function_sqlbody(oid) else prosrc end`)}, null from functions where is_sql
union all select 'body', ${ruleName}, ${encoded("pg_get_ruledef(oid)")}, null
  from pg_rewrite where oid >= 16384 and oid${inPage} and ${setsState("ev_action")}
union all select 'body', '${anyStatement}', ${encoded("pg_get_expr(tree, polrelid)")}, null
  from pg_policy, lateral (values (polqual), (polwithcheck)) trees (tree) where oid${inPage} and ${setsState("tree")}
union all select 'body', '${anyWrite}', ${encoded("pg_get_expr(adbin, adrelid)")}, null from pg_attrdef where oid${inPage} and ${setsState("adbin")}
union all select 'calls', name, '${marker.writes}', null from functions where provolatile = 'v' and not is_trigger
union all select 'calls', name, 'insert', null from functions where provolatile = 'v' and prosqlbody is not null
union all select 'calls', name, '${marker.hidesWarnings}', null from functions where not is_sql and prosrc ilike '%client_min_messages%'
union all select 'calls', name, '${marker.setsHiddenState}', null from functions
  where not is_sql and lanname <> 'internal' and oid not in (${statelessFunctions})
union all select distinct 'calls', case classid::regclass::text
    when 'pg_proc' then (select proname::text from pg_proc where oid = objid)
    when 'pg_rewrite' then (select ${ruleName} from pg_rewrite where oid = objid)
    when 'pg_trigger' then coalesce(${extensionTableOfTrigger("d.objid")}, '${anyWrite}')
    when 'pg_attrdef' then '${anyWrite}'
    when 'pg_event_trigger' then (select case evtevent when 'login' then '${anyStatement}' else '${anyDdl}' end from pg_event_trigger where oid = objid)
    else '${anyStatement}' end, name, null
  from callees join pg_depend d on refclassid = class and refobjid = id and deptype = 'n'
  where classid::regclass::text in ('pg_proc', 'pg_rewrite', 'pg_policy')
    or not is_plain and classid::regclass::text not in ('pg_language', 'pg_am', 'pg_amproc', 'pg_type', 'pg_foreign_data_wrapper')`;

/** The unlogged relations, and the ways in which one relation reaches another. */
const relationsQuery = `
select 'calls', relname::text, '${unlogged}', null from pg_class where relpersistence = 'u' and relkind in ('r', 'S')
union select 'calls', prefix || caller.relname, callee.relname::text, null from (
    select '', inhparent, inhrelid from pg_inherits
    union select '', ev_class, refobjid from pg_rewrite r join pg_depend on classid = r.tableoid and objid = r.oid
      where r.oid >= 16384 and refclassid = 'pg_class'::regclass
  ) uses (prefix, caller_id, callee_id) join pg_class caller on caller.oid = caller_id join pg_class callee on callee.oid = callee_id
union select 'calls', '${writeTo}' || relname, proname::text, null
  from pg_trigger join pg_class c on c.oid = tgrelid join pg_proc p on p.oid = tgfoid where tgfoid >= 16384`;

/** Reads the catalog, reusing the last result `previous` if no function has changed. Resolves with null if a query fails. */
export async function readCatalog(query: InternalQuery, previous: Catalog | null): Promise<Catalog | null> {
  const run = async (sql: string) => stateItemsIn((await query.run(rowsQuery(sql, settings))).messages);
  const rows = await run(summaryQuery);
  if (rows === null) return null;
  const defaults = rows
    .filter(({ what, name }) => what === "default" && isPlainName(name))
    .map(({ name }) => name);
  const { name: version = "", value: bytes = null } = rows.find(({ what }) => what === "version") ?? {};
  if (previous?.version === version) return { ...previous, defaults };
  const graph = new CallGraph();
  // An odd count spreads OIDs better, since objects often take two or four.
  const pages = bytes === null ? 0 : Math.floor(Number(bytes) / pageBytes) | 1;
  for (let index = 0; index < pages; index++) {
    const objects = await run(
      pageQuery(`::int8 % ${pages} = ${index}`) + (index === 0 ? ` union all (${relationsQuery})` : ""),
    );
    if (objects === null) return null;
    for (const object of objects) graph.add(object);
  }
  // A session keeps what a function has set after the function is dropped.
  const settingNames = [...new Set([...(previous?.settingNames ?? []), ...graph.settingNames])];
  return { version, settingNames, defaults, identifiersByEffect: graph.identifiersByEffect() };
}

class CallGraph {
  readonly settingNames = new Set<string>();
  readonly #callers = new Map<string, Set<string>>();

  add({ what, name, value }: StateItem): void {
    // The bytes of other names depend on the client's encoding.
    const caller = isAscii(name) ? lowerCase(name) : anyStatement;
    if (what === "calls") return this.#addCall(caller, lowerCase(value ?? ""));
    const { identifiers, assignments } = effectsOfBody(
      Buffer.from(value ?? "", "base64").toString("latin1"),
      what === "trigger",
    );
    // Only the declared volatility shows whether a function writes: in PL/pgSQL, SELECT INTO is a read.
    for (const identifier of identifiers) if (identifier !== marker.writes) this.#addCall(caller, identifier);
    for (const { name: setting } of assignments)
      if (setting?.includes(".")) this.settingNames.add(copyString(setting));
  }

  #addCall(caller: string, callee: string): void {
    this.#callers.set(callee, (this.#callers.get(callee) ?? new Set<string>()).add(caller));
  }

  identifiersByEffect(): Catalog["identifiersByEffect"] {
    if (this.#callers.has(unlogged)) this.#addCall(marker.computesNames, unlogged);
    return {
      usesUnlogged: this.#transitiveCallersOf(unlogged),
      setsHiddenState: this.#transitiveCallersOf(marker.setsHiddenState),
      hidesWarnings: this.#transitiveCallersOf(marker.hidesWarnings),
      changesMessageLevel: this.#transitiveCallersOf(marker.changesMessageLevel),
      writes: this.#transitiveCallersOf(marker.writes),
    };
  }

  #transitiveCallersOf(effect: string): ReadonlySet<string> {
    const callers = new Set([effect]);
    // The loop also visits the identifiers that it adds.
    for (const identifier of callers) {
      for (const caller of this.#callers.get(identifier) ?? []) callers.add(caller);
      if (effect === unlogged) callers.add(identifier.replace(writeTo, ""));
      // The command tags of these statements already show that they write.
      else if (effect !== marker.writes)
        for (const alias of aliases.get(identifier) ?? []) callers.add(alias);
    }
    callers.delete(unlogged);
    return callers;
  }
}

/** Assumed while the catalog cannot be read: only a statement's own text has effects, and any statement may write. */
export const identifiersWithoutCatalog: Catalog["identifiersByEffect"] = {
  ...new CallGraph().identifiersByEffect(),
  writes: new Set([anyStatement]),
};
