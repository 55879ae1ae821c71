/**
 * Replays the core's histories through the production SQL, many rows at a time, and compares every row in
 * every region with the core's result. `node test/adapters/postgres/active-active/replay.ts 1000` replays a
 * thousand for each rule.
 */
import assert from "node:assert/strict";
import type { SentRow } from "../../../../src/adapters/postgres/active-active/changes.ts";
import { type SharedTable, schema } from "../../../../src/adapters/postgres/active-active/shared-table.ts";
import { beginsAtMs } from "../../../../src/core/active-active/version.ts";
import type { TableRule } from "../../../../src/core/model/database/active-active.ts";
import {
  type Change,
  columnsOf,
  makeHistory,
  rules,
  type Step,
} from "../../../core/active-active/history.ts";
import { Model, valuesAfter } from "../../../core/active-active/model.ts";
import { installations, Lab } from "../lab.ts";
import { makeRegions, type Region } from "./world.ts";

const types: Readonly<Record<string, string>> = { count: "integer", most: "integer", tags: "text[]" };

export function tableOf(name: string, rule: TableRule): SharedTable {
  const column = (one: string) => {
    const type = types[one] ?? "text";
    return { name: one, type, element: type.endsWith("[]") ? "text" : null };
  };
  const key = [{ name: "id", type: "integer", element: null }];
  return { name: `public.${name}`, sql: `public."${name}"`, key, columns: columnsOf(rule).map(column), rule };
}

export const createOf = ({ sql, columns }: SharedTable) =>
  `create table ${sql} (id integer primary key, ${columns.map(({ name, type }) => `"${name}" ${type}`).join(", ")})`;

interface Played {
  readonly id: number;
  readonly steps: readonly Step[];
  readonly model: Model;
  readonly sent: SentRow[];
}

export async function replay(regions: readonly Region[], name: string, count: number): Promise<number> {
  const rule = rules[name] as TableRule;
  const table = tableOf(name.replaceAll(" ", "_"), rule);
  for (const region of regions) await region.share(table, createOf(table));
  const all: Played[] = Array.from({ length: count }, (_, at) => ({
    id: at + 1,
    steps: makeHistory(rule, at + 1, regions.length, false),
    model: new Model(rule, regions.length),
    sent: [],
  }));
  const longest = Math.max(...all.map(({ steps }) => steps.length));
  for (let at = 0; at < longest; at++) {
    for (const [number, region] of regions.entries()) {
      const due = all.filter(({ steps }) => steps[at]?.region === number);
      const of = <K extends Step["kind"]>(kind: K) =>
        due.flatMap((one) => {
          const step = one.steps[at];
          return step?.kind === kind ? [{ one, step: step as Extract<Step, { kind: K }> }] : [];
        });
      const writes = of("write").flatMap(({ one, step }) => statementOf(table, one, step));
      if (writes.length > 0) await region.user.query(writes.join(";"));
      await send(
        region,
        table,
        of("send").map(({ one }) => one),
      );
      const received = of("hear").flatMap(({ one, step }) => one.sent[step.sent] ?? []);
      const { late, refused } = await region.absorb(
        table,
        received.filter(({ row }) => row.seen.length > 0),
      );
      assert.deepEqual([late, refused], [[], []]);
    }
    for (const { steps, model } of all) for (const step of steps.slice(at, at + 1)) model.play(step);
  }
  for (const { model } of all) model.judge();
  await compare(regions, table, all);
  return all.reduce((sum, { model }) => sum + model.lost.length, 0);
}

function statementOf(
  table: SharedTable,
  { id, model }: Played,
  step: Extract<Step, { kind: "write" }>,
): string[] {
  const before = model.rowIn(step.region);
  const values = valuesAfter(table.rule, before, step.change, step.region);
  if (values === undefined) return [];
  const tick = Math.floor((step.atMs - beginsAtMs) * 100);
  const clock = `set holdfast_test.tick = ${tick}`;
  if (values === null) return [clock, `delete from ${table.sql} where id = ${id}`];
  const isThere = before !== null && !before.isGone;
  if (isThere)
    return [clock, `update ${table.sql} set ${changesOf(table, step.change ?? {})} where id = ${id}`];
  const literals = table.columns.map(({ name, type }) => literal(type, values[name] ?? null));
  return [clock, `insert into ${table.sql} values (${[id, ...literals].join(", ")})`];
}

function literal(type: string, value: string | null): string {
  if (value === null) return "null";
  return type === "text[]"
    ? `array[${(JSON.parse(value) as string[]).map((one) => `'${one}'`)}]::text[]`
    : `'${value}'`;
}

/** Writes as a service would, relative to the current value. */
function changesOf({ columns }: SharedTable, change: Change): string {
  return Object.entries(change)
    .map(([name, value]) => {
      const type = columns.find((column) => column.name === name)?.type;
      if (name === "count") return `count = count ${value}`;
      if (type !== "text[]") return `"${name}" = '${value}'`;
      return `${name} = ${value.startsWith("+") ? "array_append" : "array_remove"}(${name}, '${value.slice(1)}')`;
    })
    .join(", ");
}

async function send(region: Region, table: SharedTable, senders: readonly Played[]): Promise<void> {
  if (senders.length === 0) return;
  // The log normally lists what users changed. Here it lists the rows that the history sends.
  await region.user.query(`insert into ${schema}.log (tab, keys) values ($1, $2)`, [
    table.name,
    JSON.stringify(senders.map(({ id }) => [String(id)])),
  ]);
  const [rows = []] = await region.changes([table]);
  const byKey = new Map(rows.map((one) => [one.key, one]));
  const nothing = { seen: [], isGone: true, values: {}, at: {}, shares: {}, members: {} };
  for (const { id, sent } of senders) {
    const key = `["${id}"]`;
    sent.push(byKey.get(key) ?? { key, row: nothing });
  }
}

async function compare(
  regions: readonly Region[],
  table: SharedTable,
  all: readonly Played[],
): Promise<void> {
  const lost = new Set<string>();
  for (const [number, region] of regions.entries()) {
    await region.user.query(`insert into ${schema}.log (tab, keys) values ($1, $2)`, [
      table.name,
      JSON.stringify(all.map(({ id }) => [String(id)])),
    ]);
    const [rows = []] = await region.changes([table]);
    const byKey = new Map(rows.map((one) => [one.key, one.row]));
    for (const { id, model } of all) {
      const expected = model.rowIn(number);
      const found = byKey.get(`["${id}"]`);
      const message = `${table.name}, region ${number}, seed ${id}`;
      assert.deepEqual(found?.seen, expected?.seen, message);
      assert.equal(found?.isGone, expected?.isGone, message);
      if (expected && !expected.isGone) assert.deepEqual(found?.values, expected.values, message);
    }
    const { rows: reported } = await region.user.query(
      `select key, part, version, winner from ${schema}.lost where tab = $1`,
      [table.name],
    );
    for (const { key, part, version, winner } of reported) lost.add([key, part, version, winner].join());
  }
  const expected = all.flatMap(({ id, model }) =>
    model.lost.map(({ part, version, winner }) => [`["${id}"]`, part, version, winner].join()),
  );
  assert.deepEqual([...lost].sort(), [...new Set(expected)].sort(), `${table.name}: versions that lost`);
}

if (import.meta.main) {
  const count = Number(process.argv[2] ?? 1000);
  for (const { name, binDir } of await installations()) {
    await using lab = await Lab.make(binDir, ["pg-a"], undefined, true);
    await lab.cluster(0);
    const regions = await makeRegions(lab);
    for (const rule of Object.keys(rules)) {
      const begun = performance.now();
      const lost = await replay(regions, rule, count);
      const seconds = ((performance.now() - begun) / 1000).toFixed(1);
      process.stdout.write(
        `${name}, ${rule}: ${count} histories as the core says, ${lost} versions lost and kept, ${seconds} s\n`,
      );
    }
    await Promise.all(regions.map((region) => region.end()));
  }
}
