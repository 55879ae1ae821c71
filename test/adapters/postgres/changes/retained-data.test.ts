/** Tests the reporting of diverged writes and old data that a member has set aside. */
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import {
  beforeRestoreMarker,
  RetainedData,
} from "../../../../src/adapters/postgres/changes/retained-data.ts";
import { until } from "../../../../src/adapters/postgres/until.ts";
import { within } from "../../../contract/database.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

test("lost writes are reported even if a scan ran while they were still being saved", async () => {
  const root = temporaryDirectory();
  const [copied, former] = [join(root, "3-new"), join(root, "2-former")];
  for (const folder of [copied, former]) mkdirSync(folder);
  writeFileSync(join(former, "PG_VERSION"), "15");
  const tails = new RetainedData(root, join(root, "data"));
  tails.refresh();
  await until(() => tails.unreadableDataMessage !== "" || undefined, 5, within(5000));
  const transactions = [{ xid: 7, lsn: "0/1", committedAt: "2026-01-01T00:00:00.000Z" }];
  writeFileSync(
    join(copied, "transactions.json"),
    JSON.stringify({ epoch: 3, transactions, tables: ["orders.public.paid"], early: false }),
  );
  tails.refreshSoon();
  tails.refresh();
  await until(() => tails.divergedWrites.length > 0 || undefined, 5, within(5000));
  assert.deepEqual(
    tails.divergedWrites.map(({ epoch, transactions: count }) => [epoch, count]),
    [[3, 1]],
  );
});

test("after a restore is undone, the diagnostic warns that a second undo brings back the rejected data", async () => {
  const root = temporaryDirectory();
  const tails = new RetainedData(root, join(root, "data"));
  const remarkAfter = async (name: string, mark: object) => {
    mkdirSync(join(root, name));
    writeFileSync(join(root, name, beforeRestoreMarker), JSON.stringify(mark));
    await tails.scan();
    return tails.restoreDiagnostic?.text.replaceAll(`${root}/`, "") ?? "";
  };
  assert.match(
    await remarkAfter("1", { epoch: 2 }),
    /before a restore is kept in 1; .* undoes the last restore/,
  );
  assert.match(
    await remarkAfter("2", { epoch: 3, isUndone: true }),
    /--back" replaced is kept in 2, older data in 1; .* restore that data/,
  );
});
