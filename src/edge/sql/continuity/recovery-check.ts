/**
 * The query that a recovering session runs on the next primary to find the possible effects of its statements and its commit's outcome.
 *
 * It starts from the identifiers (including keywords) of the statements and follows the functions, views, rules, policies and triggers
 * that these can reach. An identifier matches every object of that name, so the query finds too much rather than too little. It runs once
 * in a failover, and costs nothing before.
 *
 * - CONTINUITY-5. The outcome of a commit is read in a transaction that writes to the WAL. Its own commit waits for the standbys, so no
 *   later failover can reverse that outcome.
 */
import type { StateItem } from "../../../core/sql/move.ts";
import { extensionTableOfTrigger, rowsQuery, unknownExtension } from "../state-query.ts";
import { anyWrite } from "./execution.ts";
import { type Interruption, identifiersOf } from "./interruption.ts";
import { timelineOf } from "./ticket.ts";

/**
 * A placeholder identifier for the operators, casts, policies and constraints that any statement can use, and for names with special
 * characters.
 */
const anyStatement = "*";
const plainIdentifier = /^[a-z0-9_]+$/;

const localSetConfig = String.raw`\s*\((?:[^()]|\([^()]*\))*,\s*true\s*\)`;
const changesSession = [
  String.raw`\mset_config\M(?!${localSetConfig})`,
  String.raw`(?:^|[;'$]|\m(?:begin|then|else|loop)|\*/|--[^\n]*\n)\s*(?:set(?=[\s"/-])(?!\s+(?:local|constraints|transaction)\M(?!\s*\.))|(?:reset|listen|unlisten|prepare|deallocate|discard|load)[\s"/-])`,
  String.raw`\m(?:pg_(?:try_)?advisory_(?:un)?lock(?:_shared|_all)?|setseed|pg_temp|synchronous_commit|query_to_xml\w*)\M`,
  String.raw`\m(?:create|replace|global|local|into)\s+temp(?:orary)?\M|\mwith\s+hold\M|\mupdate\s+(?:pg_catalog\.)?pg_settings\M`,
].join("|");
const writes = String.raw`\m(?:insert|update|delete|merge|truncate|copy|create|alter|drop|grant|revoke|comment|refresh|reindex|cluster|analyze|import|reassign|security|execute|call|do|notify)\M`;
/** CONTINUITY-11. In a trigger, `'update'` and `'delete'` are values of TG_OP. */
const locks = String.raw`\m(?:(?:update|delete|truncate)\M(?!')|(?:merge|lock|share|create(?! rule)|alter|drop|grant|revoke|refresh|reindex|cluster|analyze|execute)\M)`;
const readsTable = String.raw`\mselect\M.*\mfrom\M|\mtable\M`;
/** Functions of `pg_trgm` and `isn`, which otherwise keep no session state. */
const extensionSetters = "'set_limit', 'isn_weak'";
/** Volatile functions of PostgreSQL and its common extensions that are safe to call twice. */
const repeatableFunctions =
  "pg_sleep pg_sleep_for pg_sleep_until random random_normal clock_timestamp timeofday gen_random_uuid uuidv4 uuidv7 uuid_generate_v4 " +
  "uuid_generate_v1 uuid_generate_v1mc gen_random_bytes gen_salt nextval currval lastval set_config pg_is_in_recovery pg_current_wal_lsn pg_current_wal_insert_lsn " +
  "pg_relation_size pg_total_relation_size pg_database_size current_query pg_advisory_unlock_all";

const source = `lower(case c.kind
  when 'function' then (select coalesce(pg_get_function_sqlbody(oid), prosrc) from pg_proc where oid = c.id and prolang not in (12, 13))
  when 'view' then pg_get_viewdef(c.id)
  when 'rule' then pg_get_ruledef(c.id)
  when 'policy' then (select concat(pg_get_expr(polqual, polrelid), ' ', pg_get_expr(polwithcheck, polrelid)) from pg_policy where oid = c.id)
  end) collate "C"`;

/**
 * Joins an object to an identifier that reaches it. Any write may run any trigger or rule. But a replay requires that the statements whose
 * results the client has received (the roots `seen` and `seen-write`) only insert, so for them only the INSERT triggers and rules of
 * their tables count.
 */
const isNamed =
  "c.name = r.word and case c.is_by_table when true then r.root = 'seen-write' when false then r.root !~ '^seen' else true end";

/** OIDs from 16384 on are user-defined objects. Languages 12 and 13 are `internal` and `c`. */
const reachableEffectsQuery = (roots: string): string => `
with recursive named (name, kind, id) as (
  select proname::text, 'function', oid from pg_proc where oid >= 16384
  union select case classid when 'pg_trigger'::regclass then coalesce(${extensionTableOfTrigger("d.objid")}, '${anyWrite}')
      when 'pg_attrdef'::regclass then '${anyWrite}' else '${anyStatement}' end, 'function', refobjid
    from pg_depend d where refclassid = 'pg_proc'::regclass and refobjid >= 16384
      and classid <> all ('{pg_rewrite,pg_event_trigger,pg_foreign_data_wrapper,pg_language,pg_am,pg_amproc}'::regclass[])
      and (classid <> 'pg_proc'::regclass or objid in (select aggfnoid from pg_aggregate))
  union select case ev_type when '1' then (select relname::text from pg_class where oid = ev_class) else '${anyWrite}' end,
    case ev_type when '1' then 'view' else 'rule' end, case ev_type when '1' then ev_class else oid end from pg_rewrite where oid >= 16384
  union select '${anyStatement}', 'policy', oid from pg_policy
  union select case when oid in (select inhrelid from pg_inherits) then '${anyWrite}' else relname::text end, 'external', oid
    from pg_class where oid >= 16384 and (relkind = 'f' or relkind in ('r', 'S') and relpersistence = 'u')),
objects as materialized (
  select case when name ~ '^[A-Za-z0-9_+]+$' then lower(name) when is_by_table then '${anyWrite}' else '${anyStatement}' end collate "C" as name,
    kind, id, is_by_table from (
    select *, case when kind = 'rule' or kind = 'function' and id in (select tgfoid from pg_trigger) then false end as is_by_table from named
    union select case when oid in (select inhrelid from pg_inherits) then '${anyWrite}' else relname::text end, kind, id, true
      from pg_class join (select tgrelid, 'function', tgfoid from pg_trigger where tgfoid >= 16384 and tgtype & 4 <> 0
        union select ev_class, 'rule', oid from pg_rewrite where ev_type = '3') on_insert (oid, kind, id) using (oid)) every_name),
reached (root, word) as (
  select root, word collate "C" from (${roots}) roots (root, word)
  union select case when r.root = 'seen' and body ~ $r$${writes}$r$ then 'seen-write' else r.root end, found collate "C"
  from reached r join objects c on ${isNamed}, lateral (select ${source} as body offset 0) s,
    regexp_split_to_table(body || case when body ~ $r$${writes}$r$ then ' ${anyWrite}' else '' end, '[^a-z0-9_+]+|(?<! )[+]|[+](?!$)') found),
used as materialized (
  select r.root, c.name, c.kind, c.id, ${source} as body, p.proname, p.provolatile, p.prorettype = 'trigger'::regtype as is_trigger,
    (select lanname from pg_language where oid = p.prolang) as language
  from reached r join objects c on ${isNamed} left join pg_proc p on c.kind = 'function' and p.oid = c.id)
select 'state', name, null::text, null::text from used where root = 'session' and (body ~ $r$${changesSession}$r$
  or language = 'c' and proname in (${extensionSetters})
  or language not in ('sql', 'plpgsql', 'c', 'internal') or kind = 'function' and not is_trigger and body ~ $r$\\mexecute\\M$r$)
union all select 'state', extname::text, null, null from used, pg_depend, pg_extension e
  where root = 'session' and kind = 'function' and classid = 'pg_proc'::regclass and objid = id and deptype = 'e' and refobjid = e.oid
    and (name <> '${anyStatement}' or provolatile = 'v') and ${unknownExtension}
union all select 'state', 'synchronous_commit', null, null where current_setting('synchronous_commit') not in ('on', 'remote_apply')
union all select 'state', name, null, null from used
  where root = 'session' and kind = 'external' and id in (select oid from pg_class where relpersistence = 'u')
union all select 'external', name, null, null from used where root = 'transaction' and kind = 'external'
union all select 'instead-trigger', name, null, null from used
  where root = 'transaction' and kind = 'view' and id in (select tgrelid from pg_trigger where tgtype & 64 <> 0)
union all select 'advisory-lock', word, null, null from reached where root ~ '^seen' and word ~ '^pg_(try_)?advisory_xact_lock'
union all select 'lock', coalesce(proname::text, name), null, null from used where root ~ '^seen'
  and (body ~ $r$${locks}$r$ or provolatile = 'v' and language not in ('sql', 'plpgsql') and name <> '${anyStatement}'
    and proname <> all('{${repeatableFunctions.replaceAll(" ", ",")}}'))
union all select 'isolation', current_setting('default_transaction_isolation'), null, null
union all select 'snapshot', coalesce(proname::text, name), null, null from used
  where root ~ '^seen' and kind in ('function', 'rule') and name not in ('${anyStatement}', '${anyWrite}')
    and ((root = 'seen-write' or body ~ $r$${writes}$r$) and body ~ $r$${readsTable}$r$
      or kind = 'function' and pg_get_function_result(id) ~ 'refcursor')
union all select 'notify', word, null, null from reached where root = 'transaction' and word in ('notify', 'pg_notify')
union all select 'write', name, null, null from used where root = 'reads' and name <> all('{${repeatableFunctions.replaceAll(" ", ",")}}')
  and (body ~ $r$${writes}$r$ or provolatile = 'v' and language not in ('sql', 'plpgsql'))
union all select case root when 'reads' then 'write' else 'lock' end, word, null, null from reached join pg_proc on proname = word::name
  where (root = 'reads' or root ~ '^seen' and word <> 'pg_notify')
    and oid < 16384 and provolatile = 'v' and word <> all('{${repeatableFunctions.replaceAll(" ", ",")}}')
    and 'internal'::regtype <> all(proargtypes)`;

/** CONTINUITY-5. PostgreSQL checks the privileges for all functions in a query, so the one that writes is called through dynamic SQL. */
const commitStatusQuery = (xid: string): string => `
union all select 'ticket', case when '${xid}'::xid8 < pg_current_xact_id() then pg_xact_status('${xid}'::xid8) else 'future' end,
  pg_walfile_name('0/1'), null
  from query_to_xml(case when (select bool_and(has_function_privilege(oid, 'execute')) from pg_proc where proname = 'pg_logical_emit_message')
    then $w$select pg_logical_emit_message(true, 'holdfast', ''::text)$w$ else 'select lo_unlink(lo_create(0))' end, false, false, '')`;

export function recoveryCheck({ state, identifiers, deliveredStatements, commit }: Interruption): Buffer {
  const roots = Object.entries({
    session: [...state.identifiers],
    transaction: identifiers,
    seen: identifiersOf(deliveredStatements?.filter(({ kind }) => kind !== "write") ?? []),
    "seen-write": identifiersOf(deliveredStatements?.filter(({ kind }) => kind === "write") ?? []),
    reads: commit.kind === "reads" ? commit.identifiers : [],
  }).map(([root, all]) => {
    const plain = new Set(
      all.filter((identifier) => identifier === anyWrite || plainIdentifier.test(identifier)),
    );
    if (all.length > 0) plain.add(anyStatement);
    return `select '${root}', unnest('{${[...plain].map((identifier) => `"${identifier}"`).join(",")}}'::text[])`;
  });
  const ofTicket = commit.kind === "ticket" ? commitStatusQuery(BigInt(commit.ticket.xid).toString()) : "";
  return rowsQuery(reachableEffectsQuery(roots.join(" union all ")) + ofTicket, { jit: "off" });
}

export interface RecoveryCheckResult {
  /** An object that may have changed the session, or null if there is none. */
  readonly sessionStateSetter: string | null;
  /** A foreign or unlogged table that the transaction used: WAL does not record the changes to such a table. */
  readonly nonWalTable: string | null;
  /** An advisory lock that the client has seen granted: equal results do not show that no other session held it in between. */
  readonly advisoryLock: string | null;
  /** CONTINUITY-11. A function, view or trigger that may have taken a lock for a statement whose result the client has seen. */
  readonly lockSource: string | null;
  /** A function, rule or trigger that may have copied rows or opened a cursor for such a statement. */
  readonly snapshotReader: string | null;
  readonly defaultIsolation: string | null;
  /** A function or command through which a transaction without a ticket may have written or notified. */
  readonly sideEffectSource: string | null;
  /** The transaction used a view whose command tags can count rows that left no WAL record (`ticket.ts`). */
  readonly hasInsteadTrigger: boolean;
  readonly ticket: { readonly status: string; readonly timeline: number } | null;
}

export function parseRecoveryCheck(rows: readonly StateItem[]): RecoveryCheckResult {
  const first = (kind: string) => rows.find(({ what }) => what === kind);
  const nameOf = (kind: string) => first(kind)?.name ?? null;
  const ticket = first("ticket");
  return {
    sessionStateSetter: nameOf("state"),
    nonWalTable: nameOf("external"),
    advisoryLock: nameOf("advisory-lock"),
    lockSource: nameOf("lock"),
    snapshotReader: nameOf("snapshot"),
    defaultIsolation: nameOf("isolation"),
    sideEffectSource: nameOf("write") ?? nameOf("notify"),
    hasInsteadTrigger: first("instead-trigger") !== undefined,
    ticket: ticket ? { status: ticket.name, timeline: timelineOf(ticket.value ?? "") } : null,
  };
}
