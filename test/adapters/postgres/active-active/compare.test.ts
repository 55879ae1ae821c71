/** The comparison of two regions reads a few thousand rows at a time, however much they differ. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Comparison } from "../../../../src/adapters/postgres/active-active/compare.ts";
import type { Query, SharedTable } from "../../../../src/adapters/postgres/active-active/shared-table.ts";

const key = [{ name: "id", type: "integer", element: null }];
const rule = { row: "last-writer", columns: {} } as const;
const table: SharedTable = { name: "carts", sql: "public.carts", key, columns: [], rule };

/** Responds like a table with the numbers from 1 to `rows`, and counts the rows that it had to read. */
function tableOf(rows: number, looked: number[]): Query {
  return async <R extends object>(text: string, [after, until, most]: readonly unknown[]) => {
    assert.match(text, /hashtextextended/);
    const [from, to] = [after, until].map((one) =>
      one === null ? null : Number(JSON.parse(one as string)[0]),
    );
    const begin = from ?? 0;
    const end = Math.min(to ?? rows, rows, begin + Number(most ?? rows));
    const count = Math.max(0, end - begin);
    looked.push(count);
    if (text.includes("as hash"))
      return Array.from({ length: count }, (_, at) => ({ key: `["${begin + at + 1}"]`, hash: "0" }) as R);
    return [
      {
        last: count === 0 ? null : JSON.stringify([String(end)]),
        count: String(count),
        sum: `${begin}-${end}`,
      },
    ] as readonly object[] as readonly R[];
  };
}

for (const [own, other] of [
  [12_000, 0],
  [12_000, 300],
  [0, 12_000],
  [12_000, 12_000],
] as const)
  test(`a table with ${own} local and ${other} remote rows is compared in batches of at most 5,000 rows`, async () => {
    const looked: number[] = [];
    const [here, there] = [tableOf(own, looked), tableOf(other, looked)];
    const comparison = new Comparison({
      applyRows: async () => undefined,
      number: () => 1,
      isCurrent: () => true,
    });
    for (let step = 0; step < 4; step++) await comparison.step(here, there, [table], 2);
    assert.ok(Math.max(...looked) <= 5000, String(looked));
    assert.equal(looked.filter((count) => count > 0).length > 2, true);
  });
