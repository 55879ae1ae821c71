/** A delete leaves no trace while its table is not replicated. If the table is replicated again, the row comes back, and that is recorded. */
import { versionsPerTick } from "../../../core/active-active/version.ts";
import { quoteText } from "../server/quote.ts";
import type { ListedRow } from "./changes.ts";
import { hasKey, type Query, type SharedTable, schema } from "./shared-table.ts";

const released = `${schema}.released`;

/** When each table's triggers were last removed. */
export const untrackedSetupSql = `create table if not exists ${released} (tab text primary key, tick bigint not null);`;

export const recordRelease = (name: string) =>
  `insert into ${released} values (${quoteText(name)}, ${schema}.tick()) on conflict (tab) do update set tick = excluded.tick`;

/** Before `rows` of another region are written: records those from before the release of which this region has no trace. */
export async function recordReturning(
  local: Query,
  table: SharedTable,
  rows: readonly ListedRow[],
): Promise<void> {
  const [last] = await local<{ readonly tick: string }>(`select tick from ${released} where tab = $1`, [
    table.name,
  ]);
  if (!last) return;
  const old = rows
    .filter(({ is_gone, state }) => !is_gone && (state.seen[0] ?? 0) < Number(last.tick) * versionsPerTick)
    .map(({ key, state, values }) => ({ key, version: state.seen[0] ?? 0, instead: values ?? {} }));
  await local(
    `insert into ${schema}.lost (tab, key, part, version, winner, row, instead, rule, settled)
      select $1, o.key, '', o.version, o.version, null, o.instead, $2, 'deleted while the table was not replicated'
      from json_to_recordset($3) o (key text, version bigint, instead json)
      where not exists (select from ${table.sql} r where ${hasKey(table, "r", "o.key::jsonb")})
        and not exists (select from ${schema}.gone g where g.tab = $1 and g.key = o.key) on conflict do nothing`,
    [table.name, table.rule.row, JSON.stringify(old)],
  );
}
