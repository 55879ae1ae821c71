/** WAL limits by free space. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { walBudgetMb, withWalBudget } from "../../../../src/adapters/postgres/server/settings/wal-budget.ts";

test("the WAL budget is half of the sum of free space and existing WAL", () => {
  assert.deepEqual(
    [walBudgetMb(0, 8200), walBudgetMb(4000, 4200), walBudgetMb(4000, 100), walBudgetMb(0, 0)],
    [4096, 4096, 2048, 0],
  );
});

test("a host with much memory and a small disk gets limits that fit the disk", () => {
  const limits = (budgetMb: number) => Object.values(withWalBudget({ max_wal_size: "65536MB" }, budgetMb));
  assert.deepEqual(limits(500_000), ["65536MB", "500000MB"]);
  assert.deepEqual(limits(20_000), ["10000MB", "20000MB"]);
  assert.deepEqual(limits(0), ["4096MB", "1024MB"]);
});
