/**
 * The list of schema changes of replicated tables, which every other region applies.
 *
 * - `ddl-guard.ts` adds what a DDL statement has changed. `holdfast_shared.everywhere(table, statement)` adds a statement as it is.
 * - A region applies them in the order of the region that it reads them from, and passes them on.
 * - Only the superuser's functions write the list, since it says which role runs what.
 * - The same change that two regions make without knowing of each other is one change.
 */
import type { Step } from "../../../core/active-active/definition.ts";
import { versionsPerTick } from "../../../core/active-active/version.ts";
import { activeActiveRole } from "../../../core/model/database/postgres.ts";
import { quoteBody, quoteIdentifier, quoteText } from "../server/quote.ts";
import type { Change } from "./run-steps.ts";
import { keyOf, type Query, type SharedTable, schema, stateColumn } from "./shared-table.ts";

const alterationsTable = `${schema}.alterations`;
const rowsWritten = `(select coalesce(sum(n_tup_ins + n_tup_upd + n_tup_del), 0) from pg_catalog.pg_stat_xact_user_tables where schemaname <> '${schema}')`;

/** While `everywhere` runs a statement, this setting names its table. */
export const verbatimSetting = "holdfast.everywhere";

/**
 * Run this after the schema's privileges are granted.
 */
export const alterationSetupSql = `
  create table if not exists ${alterationsTable} (
    id text primary key,
    tab text not null,
    statement text not null,
    is_made boolean not null,
    number bigint generated always as identity
  );
  alter table ${alterationsTable} add column if not exists details jsonb;
  revoke insert, update, delete on ${alterationsTable} from ${activeActiveRole};
  grant select on ${alterationsTable} to ${activeActiveRole};
  create or replace function ${schema}.add_alteration(known text, ordered text, about jsonb) returns void
    language plpgsql set search_path = pg_catalog, pg_temp as ${quoteBody(`begin
      -- So that they are committed in the order of their numbers.
      lock ${alterationsTable} in share row exclusive mode;
      insert into ${alterationsTable} (id, tab, statement, is_made, details)
        select encode(sha256(convert_to(concat_ws(' ', known, count(*), ordered), 'UTF8')), 'hex'), known, ordered, true, about
        from ${alterationsTable} where tab = known and statement = ordered and is_made
        on conflict (id) do update set is_made = true;
    end`)};
  revoke execute on function ${schema}.add_alteration from public;
  create or replace function ${schema}.order_alteration(altered regclass, ordered text) returns void
    language plpgsql security definer set search_path = pg_catalog, pg_temp as ${quoteBody(`declare known text; owner name; begin
      select t.name, pg_get_userbyid(c.relowner) into known, owner from ${schema}.tables t, pg_class c join pg_namespace n on n.oid = c.relnamespace
        where c.oid = altered and (t.name = n.nspname || '.' || c.relname or n.nspname = 'public' and t.name = c.relname);
      if known is null then
        raise exception '% is not replicated to other regions', altered using errcode = 'object_not_in_prerequisite_state',
          hint = 'Name it in "tables" of its data store, and see "holdfast status". Or run the statement by itself, in each region.';
      end if;
      if not pg_has_role(session_user, owner, 'usage') then
        raise exception 'only the owner of % may change it', altered using errcode = 'insufficient_privilege';
      end if;
      perform ${schema}.add_alteration(known, ordered, jsonb_build_object('owners', jsonb_build_array(owner),
        'steps', jsonb_build_array(jsonb_build_object('role', owner, 'sql', ordered, 'isVerbatim', true))));
      perform set_config('${verbatimSetting}', known, true);
    end`)};
  create or replace function ${schema}.everywhere(altered regclass, statement text) returns void
    language plpgsql set search_path = public, pg_temp set timezone = 'UTC' set datestyle = 'ISO, MDY' set intervalstyle = 'postgres'
    as ${quoteBody(`declare before numeric; begin
      perform ${schema}.order_alteration(altered, statement);
      before := ${rowsWritten};
      if statement ~* '^[[:space:]]*(alter|create|drop|comment|grant|revoke)[[:space:]]' then
        execute statement;
        perform set_config('${verbatimSetting}', '', true);
        if ${rowsWritten} <= before then return; end if;
      end if;
      raise exception 'only the definition of % can be changed everywhere, not its rows', altered using errcode = 'feature_not_supported',
        hint = 'The statement must begin with alter, create, drop, comment, grant or revoke. Write rows in one region: they are replicated to the others automatically.';
    end`)};`;

export interface Alteration {
  readonly id: string;
  readonly tab: string;
  readonly statement: string;
  /** Null if the change was stored by 0.3.0. */
  readonly details: {
    /** The table's owners before and after the change. */
    readonly owners: readonly string[];
    readonly steps: readonly Step[];
    /** Columns that it drops. `region` had all writes of the other regions up to the tick `since`. */
    readonly drops?: { readonly columns: readonly string[]; readonly region: number; readonly since: number };
  } | null;
}

/** Lists the applied changes whose IDs are not in `known`, in order. */
export function alterationsIn(query: Query, known: readonly string[] = []): Promise<readonly Alteration[]> {
  return query<Alteration>(
    `select id, tab, statement, to_jsonb(a)->'details' as details from ${alterationsTable} a where is_made and id <> all ($1) order by number`,
    [known],
  );
}

/** SQL that records a change as applied. It must run as the superuser. */
export const recordAlteration = ({ id, tab, statement, details }: Alteration) =>
  `insert into ${alterationsTable} (id, tab, statement, details, is_made)
    values (${[id, tab, statement].map(quoteText).join(", ")}, ${details ? quoteText(JSON.stringify(details)) : "null"}, true)
    on conflict (id) do update set is_made = true;`;

/** Builds the idempotent change that applies an alteration. `owner` is the table's local owner. */
export function changeFor(table: SharedTable, owner: string, alteration: Alteration): Change {
  const { id, statement, details } = alteration;
  if (details && !details.owners.includes(owner))
    throw new Error(`the table belongs to ${owner} here and to ${details.owners[0]} there`);
  const steps = details?.steps ?? [{ role: owner, sql: statement, isVerbatim: true }];
  const kept = details?.drops ? preserveUnseenValues(table, details.drops) : [];
  return {
    table: table.name,
    before: `if exists (select from ${alterationsTable} where id = ${quoteText(id)} and is_made) then return; end if;`,
    steps: [...kept, ...steps],
    after: `${recordAlteration(alteration)} perform ${schema}.remember(name) from ${schema}.definitions
      where name = ${quoteText(table.name)} or ${steps.some((step) => step.isVerbatim || step.isDependency)};`,
  };
}

/**
 * A migration copies a column and then drops it. Values that the migrating region had not received were not
 * copied, so they are saved as losing versions.
 */
function preserveUnseenValues(
  table: SharedTable,
  { columns, region, since }: NonNullable<NonNullable<Alteration["details"]>["drops"]>,
): readonly Step[] {
  const keep = (column: string) => `
    if exists (select from pg_attribute where attrelid = ${quoteText(table.sql)}::regclass and attname = ${quoteText(column)}) then
      insert into ${schema}.lost (tab, key, part, version, winner, row, instead, rule, settled)
      select ${quoteText(table.name)}, ${keyOf(table, "r")}::text, ${quoteText(column)}, unseen.version, ${schema}.tick() * ${versionsPerTick} + ${Number(region)},
        json_build_object(${quoteText(column)}, r.${quoteIdentifier(column)}::text), '{}', ${quoteText(table.rule.row)}, 'its column was dropped'
      from ${table.sql} r, lateral (select max(one::bigint) as version from jsonb_array_elements(r.${stateColumn}->'seen') one
        where one::bigint % ${versionsPerTick} <> ${Number(region)}) unseen
      where num_nulls(r.${quoteIdentifier(column)}) = 0 and unseen.version / ${versionsPerTick} >= ${Number(since)} on conflict do nothing;
    end if;`;
  const body = `begin lock ${table.sql}; ${columns.map(keep).join("")} end`;
  return [{ role: activeActiveRole, sql: `do ${quoteBody(body)}` }];
}
