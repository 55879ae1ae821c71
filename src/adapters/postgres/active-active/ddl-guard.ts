/**
 * Event triggers that replicate or refuse each DDL statement on a replicated table, in the user's own transaction.
 *
 * They compare the table's definition with the one that was stored before, and parse no SQL. So they work for any migration tool, for
 * several statements in one message, and inside functions.
 *
 * - A statement is refused if the table could not be replicated afterwards, or if its effect on rows does not follow from the catalogs.
 * - Every other change is added to `alterations.ts` as statements that may run again.
 * - With `session_replication_role = replica`, which only a superuser can set, a change stays in its region.
 */
import { activeActiveRole } from "../../../core/model/database/postgres.ts";
import { quoteBody, quoteText } from "../server/quote.ts";
import { verbatimSetting } from "./alterations.ts";
import { definitionOf, firstOwnRank, ignoringErrors } from "./definition.ts";
import { obstaclesOf } from "./obstacles.ts";
import {
  activeMs,
  rowsUnaffected,
  type SharedTable,
  schema,
  staleSetting,
  textSettings,
} from "./shared-table.ts";

const definitions = `${schema}.definitions`;
/** A default is stored as text, and read in another session. */
const settings = Object.entries(textSettings)
  .map(([name, value]) => `set ${name} = '${value}'`)
  .join(" ");
/** The planner's estimates for the catalog queries are high enough to start the JIT compiler, which takes seconds. */
const internal = (signature: string, returns: string, body: string) => `
  create or replace function ${schema}.${signature} returns ${returns} language plpgsql set search_path = pg_catalog, pg_temp
    ${settings} set jit = off set plan_cache_mode = force_generic_plan set quote_all_identifiers = off set standard_conforming_strings = on
    as ${quoteBody(body)};
  revoke execute on function ${schema}.${signature} from public;`;
const onEvent = (name: string, event: string, body: string, isDefiner = true) => `
  create or replace function ${schema}.${name}() returns event_trigger language plpgsql
    ${isDefiner ? "security definer set search_path = pg_catalog, pg_temp" : ""} as ${quoteBody(body)};
  drop event trigger if exists holdfast_${name};
  create event trigger holdfast_${name} on ${event} execute function ${schema}.${name}();`;

const partsOf = (definition: string) => `jsonb_array_elements(${definition}->'parts')`;
const columnsOf = (definition: string) =>
  `(select p from ${partsOf(definition)} p where p->>'kind' = 'column')`;
const primaryKeyOf = (definition: string) =>
  `(select p from ${partsOf(definition)} p where p->>'kind' = 'primary key')`;
const stillExists = (part: string) =>
  `pg_describe_object((${part}->>'class')::oid, (${part}->>'oid')::oid, 0) is not null`;
const step = (sql: string, role = "now->'owner'") => `jsonb_build_object('role', ${role}, 'sql', ${sql})`;

const refuse = (reason: string, hint: string) => `perform ${schema}.refuse(tab, ${reason}, ${hint});`;
const useEverywhere = quoteText(
  "Run the statement through holdfast_shared.everywhere('TABLE', 'STATEMENT'), which repeats it in every region.",
);
/**
 * For a change that cannot be derived from the catalogs. If `everywhere` replicates it for another table,
 * this table's rows wait for it too.
 */
const needsVerbatim = (reason: string, hint = useEverywhere) =>
  `if verbatim = '' then ${refuse(reason, hint)} end if; affects_rows := true;`;
const copyInstead = "Add a new column, copy the values with UPDATE in one region, and drop the old column.";

/** Bit of `pg_event_trigger_table_rewrite_reason()`. */
const [filledRows, convertedRows] = [2, 4];
const lengthOf = (column: string) =>
  `coalesce(substring(${column}->>'type' from '[(]([0-9]+)[)]')::integer, 2 ^ 30)`;
const integers = "array['smallint', 'integer', 'bigint']";
const texts = "('text', 'character varying')";

/** Columns are matched by their numbers. `a` is the old column, and `b` the new one. */
const reviewColumns = `
  for a, b in select x.p, y.p from ${columnsOf("was")} x full join ${columnsOf("now")} y on x.p->'position' = y.p->'position'
    order by coalesce(x.p, y.p)->'position'
  loop
    continue when a->'make' = b->'make' and a->'identity' = b->'identity';
    affects_rows := true;
    is_fixed := ${primaryKeyOf("was")}->'columns' ? (a->>'column') or stored.rule->'columns' ? (a->>'column') or stored.rule->'home' = a->'column';
    if is_fixed and a->'column' is distinct from b->'column' then
      ${refuse(
        "format('%s is part of its key or has a conflict rule, so it cannot be renamed or dropped', a->>'name')",
        `'For a rule: remove the column from the table''s entry in holdfast.yaml first. For a key: create a new table and copy the rows.'`,
      )}
    end if;
    if b is null then
      column_drops := ${step("a->'drop'")} || column_drops;
      if a->'generation' is null then dropped := dropped || (a->'column'); end if;
    elsif a is null then
      if b->'generation' is null and stored.rewrite & ${filledRows} <> 0 and b->>'volatility' > (case when verbatim = tab then 's' else 'i' end) then
        ${refuse(
          "format('each region would fill the new %s with different values', b->>'name')",
          "'Add the column without a default, then set its default, then fill existing rows with UPDATE in one region.'",
        )}
      end if;
      -- Existing rows get the value that they got here, also where the default is now().
      column_changes := column_changes || ${step(`case when b ? 'generation' then b->>'make' else format('%s%s;alter table %s alter column %I drop default', b->>'make',
        ' default ' || case when b ? 'filler' then quote_literal(b->>'filler') when stored.rewrite & ${filledRows} <> 0 then b->>'default' else 'null' end,
        now->>'table', b->>'column') end`)};
      if not (b ? 'filler' or b ? 'generation' or stored.rewrite & ${filledRows} <> 0) then
        young := young || jsonb_build_object(b->>'position', clock_timestamp());
      end if;
      renewed := renewed || format('default of %I', b->>'column') || format('not null on %I', b->>'column');
    elsif a->'column' <> b->'column' then
      renames := renames || ${step(ignoringErrors("undefined_column", "format('alter table %s rename column %I to %I', now->>'table', a->>'column', b->>'column')"))};
    elsif a->'identity' <> b->'identity' then
      ${needsVerbatim("format('the identity of %s cannot be changed by plain DDL', a->>'name')")}
    elsif a->'type' <> b->'type' then
      is_widened := not has_using and (array_position(${integers}, a->>'base') < array_position(${integers}, b->>'base')
          or (a->>'base' in ${texts} or a->>'base' = 'character') and b->>'base' in ${texts} and ${lengthOf("a")} <= ${lengthOf("b")})
        or stored.rewrite & ${convertedRows} = 0 and (not is_fixed is true or a->>'base' = b->>'base' or a->>'base' in ${texts} and b->>'base' in ${texts});
      if is_widened then
        column_changes := column_changes || ${step("format('alter table %s alter column %I type %s', now->>'table', b->>'column', b->>'type')")};
      elsif is_fixed then
        ${refuse("format('%s is part of its key or has a conflict rule, so its type can only be widened', a->>'name')", "'Create a new table or column, and copy the values in one region.'")}
      else
        ${needsVerbatim("format('the values of %s would be converted in this region only', a->>'name')", `${useEverywhere} || ' Or: ${copyInstead}'`)}
      end if;
      converted := converted + 1;
    else
      regenerated := a->>'name';
    end if;
  end loop;
  -- The text of an expression also changes with the names and types in it.
  if regenerated is not null and renames = '[]' and converted = 0 then
    ${needsVerbatim("format('the expression of %s cannot be changed by plain DDL', regenerated)")}
  end if;
  if stored.rewrite & ${convertedRows} <> 0 and converted = 0 then
    ${needsVerbatim("'its values would be converted in this region only'", "'Change the values with UPDATE in one region.'")}
  end if;`;

/** Rows that other regions write before they get a new column have no value in it, and this region could never store them. */
const reviewNotNull = `
  for b in select y from ${partsOf("now")} y where y->>'kind' = 'not null on' and not was->'parts' @> jsonb_build_array(jsonb_build_object('kind', y->'kind', 'position', y->'position'))
    and (young->>(y->>'position'))::timestamptz > clock_timestamp() - interval '${activeMs} ms'
    and exists (select from ${schema}.heard where progress::jsonb->'active' ? tab)
  loop
    ${refuse(
      "format('other regions are writing rows without the new column, which would violate %s', b->>'name')",
      "'Add the column with a default. Or fill it in all regions, and set NOT NULL in a later migration. Or stop writes to the table in other regions for a minute.'",
    )}
  end loop;`;

const reviewDependencies = `
  for a, b in select x, y from ${partsOf("was")} x right join ${partsOf("now")} y on (x->'class', x->'oid') = (y->'class', y->'oid') where y ? 'class'
  loop
    if a->'name' <> b->'name' and b->>'kind' <> 'dependency on' then
      ${needsVerbatim("format('it uses %s, which cannot be renamed or moved by plain DDL', a->>'name')")}
      renames := renames || ${step("'select'")};
    elsif a->'text' <> b->'text' and (b->'labels' @> (a->'labels')) is not true then
      ${needsVerbatim("format('it uses %s, which plain DDL can change only by adding enum values', a->>'name')")}
    elsif a is null and b->>'kind' = 'dependency on' and not exists (
      select from ${definitions} where definition->'oid' = b->'oid' and (b->>'class')::oid = 'pg_class'::regclass
    ) then
      ${needsVerbatim("format('it would get a %s, which Holdfast does not replicate', b->>'name')", `'Create that object in every region. ' || ${useEverywhere}`)}
    end if;
  end loop;`;

/** A part whose text has changed is dropped and created again. */
const reviewParts = `
  if renames <> '[]' then
    -- One statement renames one object, and PostgreSQL adjusts the rest.
    steps := renames;
  else
    with changed as (
      select x, y from ${partsOf("was")} x full join ${partsOf("now")} y on x->'name' = y->'name'
      where coalesce(x, y)->>'kind' not in ('column', 'primary key') and (x->'make' is distinct from y->'make' or y->>'name' = any (renewed))
    ), planned (phase, place, step, kind) as (
      select 1, -(x->'rank')::integer, ${step("x->'drop'")}, x->>'kind' from changed where x ? 'drop' and (x->'rank')::integer >= ${firstOwnRank}
      union all select case when (y->'rank')::integer < ${firstOwnRank} then 2 else 5 end, (y->'rank')::integer * 10000 + (y->'position')::integer,
        ${step("y->'make'", "y->'role'")} || jsonb_build_object('isConstraint', y->>'kind' in ('not null on', 'constraint'), 'isDependency', y ? 'class'), y->>'kind' from changed where y ? 'make'
      union all select 3, place, step, '' from jsonb_array_elements(column_drops) with ordinality each (step, place)
      union all select 4, place, step, '' from jsonb_array_elements(column_changes) with ordinality each (step, place)
      union all select 6, -(x->'position')::integer, ${step("x->'drop'", "x->'role'")}, '' from jsonb_array_elements(unused) x where not ${stillExists("x")}
    )
    select coalesce(jsonb_agg(jsonb_strip_nulls(step) order by phase, place, step->>'sql' collate "C"), '[]'),
      -- A region that lacks a policy must not get the rows that it protects.
      affects_rows or coalesce(bool_or(kind in ('policy', 'row security', 'forced row security')), false)
    into steps, affects_rows from planned;
    if old_key->'constraint' <> new_key->'constraint' then
      steps := ${step(ignoringErrors("undefined_object", "format('alter table %s rename constraint %I to %I', now->>'table', old_key->>'constraint', new_key->>'constraint')"))} || steps;
    end if;
  end if;
  if was->'owner' <> now->'owner' then
    steps := jsonb_build_object('sql', format('alter table %s owner to %I', now->>'table', now->>'owner')) || steps;
  end if;`;

/** Writes of other regions up to a few seconds before this tick may have been uncommitted, or stamped by a clock that is behind. */
const receivedUntil = `(select greatest(0, (extract(epoch from min(whole)) - 1577836800 - 5) * 100000)::bigint from ${schema}.sources)`;

const review = `declare
    stored ${definitions}; was jsonb; now jsonb; a jsonb; b jsonb; old_key jsonb; new_key jsonb; unused jsonb; young jsonb; steps jsonb;
    column_drops jsonb := '[]'; column_changes jsonb := '[]'; renames jsonb := '[]'; dropped jsonb := '[]'; renewed text[] := '{}';
    affects_rows boolean := false; is_fixed boolean; is_widened boolean; converted integer := 0; regenerated text;
    verbatim text := coalesce(current_setting('${verbatimSetting}', true), '');
  begin
    select * into stored from ${definitions} where name = tab;
    if to_regclass(stored.definition->>'table') is null then
      ${refuse(
        "'it cannot be dropped, renamed or moved to another schema'",
        `'Remove it from "tables" in holdfast.yaml and apply that. Then run the statement in each region.'`,
      )}
    end if;
    now := ${schema}.describe(to_regclass(stored.definition->>'table'), stored.rule);
    if now = stored.definition and stored.rewrite = 0 and not exists (select from jsonb_array_elements(stored.unused) x where not ${stillExists("x")}) then
      return;
    end if;
    -- Another transaction may just have changed it too.
    lock ${schema}.alterations in share row exclusive mode;
    select * into stored from ${definitions} where name = tab for update;
    was := stored.definition;
    young := stored.added;
    now := ${schema}.describe(to_regclass(was->>'table'), stored.rule);
    unused := stored.unused || coalesce((select jsonb_agg(p) from ${partsOf("was")} p where p ? 'class' and p ? 'drop'), '[]');
    unused := coalesce((select jsonb_agg(distinct x) from jsonb_array_elements(unused) x
      where not exists (select from ${partsOf("now")} y where y->'name' = x->'name' or (y->'class', y->'oid') = (x->'class', x->'oid'))), '[]');
    -- After a restore from a dump, all numbers are new.
    if was->'oid' = now->'oid' then
      for a in select x from jsonb_array_elements(now->'obstacles') x where not was->'obstacles' @> jsonb_build_array(x) loop
        ${refuse("a->>'reason'", "a->>'hint'")}
      end loop;
      old_key := ${primaryKeyOf("was")};
      new_key := ${primaryKeyOf("now")};
      ${reviewColumns}
      if old_key is not null and (old_key->'numbers' is distinct from new_key->'numbers' or old_key->'text' <> new_key->'text' and renames = '[]') then
        ${refuse("'its primary key cannot be changed or dropped'", "'Create a new table with the new key, and copy the rows in one region.'")}
      end if;
      ${reviewNotNull}
      ${reviewDependencies}
      ${reviewParts}
      if verbatim <> tab and (steps <> '[]' or affects_rows) then
        perform ${schema}.add_alteration(tab,
          concat(case when not affects_rows then ${quoteText(rowsUnaffected)} end,
            coalesce((select string_agg(one->>'sql', ';' order by place) from jsonb_array_elements(steps) with ordinality each (one, place)), 'select')),
          jsonb_strip_nulls(jsonb_build_object('owners', jsonb_build_array(was->'owner', now->'owner'), 'steps', steps, 'drops', case when dropped <> '[]' then
            jsonb_build_object('columns', dropped, 'region', (select min(number) from ${schema}.region), 'since', ${receivedUntil}) end)));
      end if;
    end if;
    update ${definitions} set added = young where name = tab;
    perform ${schema}.store(tab, now, coalesce((select jsonb_agg(x) from jsonb_array_elements(unused) x where ${stillExists("x")}), '[]'));
  end`;

/** Statements that affect only tables on which they hold a lock. */
const lockingTags = [
  ...[
    "CREATE TABLE",
    "CREATE TABLE AS",
    "SELECT INTO",
    "ALTER TABLE",
    "CREATE INDEX",
    "DROP INDEX",
    "DROP TABLE",
  ],
  ...["CREATE VIEW", "CREATE SEQUENCE", "CREATE TYPE", "REFRESH MATERIALIZED VIEW", "REINDEX"],
];

const guardAll = `declare context text; is_local boolean := current_setting('session_replication_role') = 'replica'; tab text; begin
    -- The agent stores definitions itself, once for all its statements.
    if is_local and current_setting('application_name') = 'holdfast-shares' then return; end if;
    -- Such as the statement of "store", and the function that reads changes for another region.
    if tg_tag in ('ALTER FUNCTION', 'CREATE FUNCTION')
      and (select bool_and(schema_name in ('${schema}', 'pg_temp')) from pg_event_trigger_ddl_commands()) then return; end if;
    get diagnostics context = pg_context;
    for tab in select name from ${definitions} where name in (select name from ${schema}.tables) and (
        tg_tag not in (${lockingTags.map(quoteText).join(", ")}) or (definition->>'oid')::oid in (
          select relation from pg_locks where pid = pg_backend_pid() and mode not in ('AccessShareLock', 'RowShareLock', 'RowExclusiveLock'))
      ) order by name
    loop
      if is_local then perform ${schema}.remember(tab);
      else perform ${schema}.review(tab, concat(current_query(), context) ~* ${quoteText("\\musing\\M")}); end if;
    end loop;
  end`;

const name = `(?:"(?:[^"]|"")+"|[^\\s".(]+)`;
/**
 * Checks CREATE UNIQUE INDEX CONCURRENTLY before it starts, because a later error would leave an invalid but
 * enforced index. It is always a single statement, so its text is known. Runs with the user's privileges and
 * search path.
 */
const guardConcurrentIndex = `declare found text[] := pg_catalog.regexp_match(pg_catalog.current_query(),
    ${quoteText(`\\mcreate\\s+unique\\s+index\\s+concurrently\\s+(?:if\\s+not\\s+exists\\s+)?(?:${name}\\s+)?on\\s+(?:only\\s+)?(${name}(?:\\.${name})?)`)}, 'i');
  begin
    if exists (select from pg_catalog.pg_trigger where tgrelid operator(pg_catalog.=) pg_catalog.to_regclass(found[1]) and tgname = 'holdfast_inserted') then
      perform ${schema}.refuse(found[1], 'a unique index cannot be checked before CONCURRENTLY has built it',
        'A unique index must contain all columns of the primary key. If this one does, create it without CONCURRENTLY.');
    end if;
  end`;

/**
 * Run this after `alterationSetupSql`.
 */
export const guardSetupSql = `
  create table if not exists ${definitions} (
    name text primary key,
    rule jsonb not null,
    -- Its row trigger's function.
    stamp text not null,
    definition jsonb not null,
    digest text not null default '',
    -- Types and functions that it no longer uses. Other regions drop them when this one does.
    unused jsonb not null default '[]',
    -- Number of a column -> when it was added without a value.
    added jsonb not null default '{}',
    -- Why the current statement rewrites the table.
    rewrite integer not null default 0,
    owes_constraints boolean not null default false
  );
  revoke insert, update, delete on ${definitions} from ${activeActiveRole};
  grant select on ${definitions} to ${activeActiveRole};
  create or replace function ${schema}.refuse(tab text, reason text, hint text) returns void language plpgsql as ${quoteBody(`begin
    raise exception 'table % is replicated to other regions: %', tab, reason using errcode = 'feature_not_supported', hint = hint;
  end`)};
  ${internal(
    "describe(described oid, table_rule jsonb)",
    "jsonb",
    `begin return ${definitionOf("described")} || jsonb_build_object('obstacles', ${obstaclesOf("described", "table_rule")}); end`,
  )}
  ${internal(
    "store(tab text, now jsonb, still_unused jsonb)",
    "void",
    `declare was ${definitions}; begin
      select * into was from ${definitions} where name = tab;
      if array(select p->'make' from ${columnsOf("was.definition")} x) <> array(select p->'make' from ${columnsOf("now")} x) and was.digest <> ''
        and to_regprocedure(was.stamp || '()') is not null then
        execute format('alter function %s() set ${staleSetting} = on', was.stamp);
      end if;
      update ${definitions} set definition = now, unused = coalesce(still_unused, unused), rewrite = 0,
        digest = encode(sha256(convert_to(concat(now->'owner', array(select concat(p->'name', p->'make') from ${partsOf("now")} p order by p->>'name' collate "C")), 'UTF8')), 'hex')
      where name = tab;
    end`,
  )}
  ${internal(
    "remember(tab text)",
    "void",
    `begin
      perform ${schema}.store(tab, ${schema}.describe(to_regclass(definition->>'table'), rule), null)
        from ${definitions} where name = tab and to_regclass(definition->>'table') is not null;
      delete from ${definitions} where name = tab and to_regclass(definition->>'table') is null;
    end`,
  )}
  ${internal("review(tab text, has_using boolean)", "void", review)}
  ${onEvent("keep", "ddl_command_end", guardAll)}
  alter event trigger holdfast_keep enable always;
  drop function if exists ${schema}.keep_column();
  ${onEvent(
    "note_rewrite",
    "table_rewrite",
    `begin update ${definitions} set rewrite = rewrite | pg_event_trigger_table_rewrite_reason()
      where (definition->>'oid')::oid = pg_event_trigger_table_rewrite_oid(); end`,
  )}
  ${onEvent("check_index", "ddl_command_start when tag in ('CREATE INDEX')", guardConcurrentIndex, false)}
  -- A new release may know further obstacles. The guard would take those that a table has already for new ones, and refuse all DDL.
  select ${schema}.remember(name) from ${definitions};`;

/**
 * Stores the table's current definition, and guards it from then on. Run it as the superuser, after creating
 * the triggers.
 */
export const guardOf = ({ name, sql, rule }: SharedTable, stamp: string) => `
  insert into ${definitions} (name, rule, stamp, definition)
    values (${[name, JSON.stringify(rule), stamp, JSON.stringify({ table: sql })].map(quoteText).join(", ")})
    on conflict (name) do update set rule = excluded.rule, definition = excluded.definition, digest = '';
  select ${schema}.remember(${quoteText(name)});`;
