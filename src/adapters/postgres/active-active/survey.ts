/** Reads a table's structure and capture state from the catalogs. */
import type { TableFacts } from "../../../core/active-active/table-eligibility.ts";
import type { TableRule } from "../../../core/model/database/active-active.ts";
import { conflictingIndexes, hazardsOf, sequencesOf } from "./obstacles.ts";
import { hasPrivileges } from "./privileges.ts";
import { displayNameOf, historyOf, type Query, type SharedTable, stateColumn } from "./shared-table.ts";

const survey = `
  select c.oid::regclass::text as sql,
    (select count(*) from pg_attribute a where a.attrelid = c.oid and a.attname = '${stateColumn}' and not a.attisdropped)
      + (select count(*) from pg_trigger t where t.tgrelid = c.oid and t.tgname like '%holdfast\\_%' and t.tgenabled <> 'D') = 6
      and ${hasPrivileges} as "isCaptured",
    (select count(*) = 5 from pg_trigger t where t.tgrelid = c.oid and t.tgname like '%holdfast\\_%' and t.tgenabled = 'A') as "isAlwaysCaptured",
    pg_get_userbyid(c.relowner) as owner, ${historyOf("$3")} as history,
    case when c.relispartition then 'partition' when exists (select from pg_inherits i where i.inhrelid = c.oid or i.inhparent = c.oid) and c.relkind = 'r' then 'child'
      when c.relkind = 'p' then 'partitioned' when c.relkind = 'r' then 'table' else 'other' end as kind,
    c.relpersistence = 'p' as "isLogged",
    (select sum(a.attnum)::integer from pg_attribute a where a.attrelid = c.oid and a.attnum > 0 and not a.attisdropped) as shape,
    coalesce((select json_agg(json_build_object(
        'name', a.attname, 'type', format_type(a.atttypid, a.atttypmod),
        'base', format_type(case when t.typcategory = 'A' then t.typelem else a.atttypid end, null),
        'isArray', t.typcategory = 'A',
        'isLoose', coalesce((select not l.collisdeterministic from pg_collation l where l.oid = a.attcollation), false),
        'isGenerated', a.attgenerated <> '',
        'sequence', (select json_build_object('name', s.seqrelid::regclass::text, 'step', s.seqincrement) from pg_sequence s where s.seqrelid in (${sequencesOf("c.oid", "a.attnum")}) limit 1)
      ) order by a.attnum) from pg_attribute a join pg_type t on t.oid = a.atttypid
      where a.attrelid = c.oid and a.attnum > 0 and not a.attisdropped and a.attname <> '${stateColumn}'), '[]') as columns,
    coalesce((select json_agg(a.attname order by k.place) from pg_index i cross join lateral unnest(i.indkey) with ordinality k (number, place)
      join pg_attribute a on a.attrelid = c.oid and a.attnum = k.number where i.indrelid = c.oid and i.indisprimary and k.place <= i.indnkeyatts), '[]') as key,
    exists (select from pg_index i where i.indrelid = c.oid and i.indisprimary and not i.indimmediate) as "isKeyDeferrable",
    coalesce((select json_agg(name) from (${conflictingIndexes("c.oid")}) each), '[]') as uniques,
    coalesce((select json_agg(each) from (${hazardsOf("c.oid")}) each), '[]') as hazards,
    coalesce((select json_agg(json_build_object('name', quote_ident(f.conname), 'on', f.conrelid::regclass::text)) from pg_constraint f
      where f.contype = 'f' and c.oid in (f.conrelid, f.confrelid)), '[]') as references,
    coalesce((select json_agg(json_build_object('name', quote_ident(f.conname), 'columns', coalesce((
        select json_agg(a.attname) from pg_attribute a where a.attrelid = c.oid and a.attnum = any (f.conkey)), '[]'))) from pg_constraint f
      where f.contype = 'c' and f.conrelid = c.oid), '[]') as checks
  from pg_class c join pg_namespace n on n.oid = c.relnamespace where n.nspname = $1 and c.relname = $2`;

export interface TableSurvey {
  readonly facts: TableFacts;
  readonly table: SharedTable;
  /** Whether the catalogs show everything that capturing its changes needs. */
  readonly isCaptured: boolean;
  /** Its triggers also fire with `session_replication_role = replica`. */
  readonly isAlwaysCaptured: boolean;
  readonly owner: string;
}

/**
 * The result becomes SQL of the superuser, so `query` must be a session that never runs a statement on a
 * user's table. Returns null if the table does not exist.
 */
export async function surveyTable(query: Query, name: string, rule: TableRule): Promise<TableSurvey | null> {
  const [found] = await query<
    TableFacts &
      Omit<TableSurvey, "facts" | "table"> &
      Required<Pick<SharedTable, "sql" | "shape" | "history">>
  >(survey, [...displayNameOf(name), name]);
  if (!found) return null;
  const { sql, isCaptured, isAlwaysCaptured, owner, shape, history, ...facts } = found;
  const columns = facts.columns.map(({ name: column, type, base, isArray, isGenerated }) => ({
    column: { name: column, type, element: isArray ? base : null },
    isGenerated,
  }));
  const key = facts.key.flatMap((one) => columns.filter(({ column }) => column.name === one));
  const others = columns.filter(
    ({ column, isGenerated }) => !isGenerated && !facts.key.includes(column.name),
  );
  const table = {
    name,
    sql,
    rule,
    shape,
    history,
    key: key.map(({ column }) => column),
    columns: others.map(({ column }) => column),
  };
  return { facts, table, isCaptured, isAlwaysCaptured, owner };
}
