/** The physical slot of a backup tool is on each new primary, and a former primary keeps no WAL for it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

test("a backup tool's slot exists on each new primary, and is removed when it is dropped", async () => {
  const [installation] = await installations();
  assert.ok(installation);
  await using lab = await Lab.make(installation.binDir, ["pg-a", "pg-b"]);
  const [a, b] = (await lab.cluster(1)) as [Database, Database];
  const slotsOf = async (name: string) => {
    const admin = await lab.admin(name, "postgres");
    const { rows } = await admin.query(
      "select slot_name::text as name, restart_lsn is not null as keeps from pg_replication_slots order by 1",
    );
    await admin.end();
    return rows as { name: string; keeps: boolean }[];
  };
  /** Both agents inspect their members, as they do continuously. */
  const untilThere = async (name: string, wanted: readonly { name: string; keeps: boolean }[]) => {
    let found: unknown;
    const isThere = async () => {
      await Promise.all([a.inspect(1000), b.inspect(1000)]);
      found = await slotsOf(name);
      return JSON.stringify(found) === JSON.stringify(wanted) || undefined;
    };
    await until(isThere, 100, within(20_000)).catch(() => assert.deepEqual(found, wanted));
  };
  const admin = await lab.admin("pg-a");
  await admin.query("select pg_create_physical_replication_slot('barman', true)");
  await admin.end();
  await untilThere("pg-b", [{ name: "barman", keeps: false }]);

  ok(await a.stopGracefully(within(20_000)));
  ok(await b.seal({ basis: 1 }, within(10_000)));
  ok(await b.promote({ epoch: 2, acknowledgements: 1, standbys: ["pg-a"] }, within(10_000)));
  const upstream = lab.upstream("pg-b", 2);
  ok(await a.rejoin({ upstream, onProgress: () => undefined }, within(60_000)));
  assert.deepEqual(await slotsOf("pg-b"), [{ name: "barman", keeps: false }]);
  await untilThere("pg-a", [{ name: "barman", keeps: false }]);

  const next = await lab.admin("pg-b");
  await next.query("select pg_drop_replication_slot('barman')");
  await next.end();
  await untilThere("pg-a", []);
});
