/** A forgotten replication slot is reported before its WAL fills the disk. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { MemberInspection } from "../../../../../src/core/model/inspection.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { eventually, ok, within } from "../../../../contract/database.ts";

test("an inactive slot is reported once it retains more WAL than max_wal_size, until it is dropped", async () => {
  const [installation] = await installations();
  assert.ok(installation);
  await using lab = await Lab.make(installation.binDir, ["pg-a"]);
  const a = await lab.open("pg-a", {
    settings: { wal_keep_size: "0", max_wal_size: "32MB", min_wal_size: "32MB" },
  });
  ok(await a.initialize({ epoch: 1 }, within(30_000)));
  ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
  const outputOf = ({ remarks }: MemberInspection) => remarks?.find(({ key }) => key === "unread-slot")?.text;
  const admin = await lab.admin("pg-a");
  await admin.query("select pg_create_physical_replication_slot('forgotten', true)");
  for (let segment = 0; segment < 16; segment++)
    await admin.query(`create table t${segment} (n int); select pg_switch_wal()`);
  const seen = await eventually(a, (now) => outputOf(now) !== undefined, 30_000);
  const [, statement] =
    /^no consumer reads the replication slot forgotten, .* -c '(.*)'$/.exec(outputOf(seen) ?? "") ?? [];
  await admin.query(statement?.replaceAll("'\\''", "'") ?? assert.fail(outputOf(seen)));
  await eventually(a, (now) => outputOf(now) === undefined, 30_000);
});
