/**
 * Load, service, database and oracle together, with a kill -9 in the middle, and a check that the oracle can
 * fail.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { monotonicNow } from "../../../src/host/monotonic.ts";
import { startLoad } from "../../../src/lab/load/load.ts";
import { judgeRun } from "../../../src/lab/oracle/oracle.ts";
import { readOrders } from "../../../src/lab/oracle/rows.ts";
import { eventually } from "../../eventually.ts";
import { startPostgres } from "../../examples/postgres.ts";
import { startService } from "../../examples/service.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

test("after kill -9 of the database under load the oracle finds nothing lost or duplicated, and detects falsified rows", async (t) => {
  const folder = temporaryDirectory(t);
  await using postgres = await startPostgres();
  await postgres.beginEpoch(1, "pg-west");
  await using service = await startService({ REGION: "west", DATABASE_URL: postgres.url });
  await eventually("ready", 60_000, async () => (await service.get("/readyz")).status === 200);

  await using load = startLoad({
    run: "rows",
    places: [{ name: "west", edges: [service.url] }],
    recordFile: join(folder, "record.json"),
    unsafeShare: 0.3,
    // A lab that starts beside this test can starve the generator. At this rate, a minute of overdue requests fits its limit.
    // A late request is still judged, and this test asserts no latency.
    lateMaxMs: 10_000,
    ordersPerSecond: 60,
    readsPerSecond: 30,
  });
  const acknowledged = () => load.latest()?.totals.acknowledged ?? 0;
  await eventually("load", 60_000, () => acknowledged() > 100);
  const killedAt = monotonicNow();
  await postgres.kill();
  await eventually("failures", 60_000, () => (load.latest()?.totals.failed ?? 0) > 5);
  await postgres.start();
  const before = acknowledged();
  await eventually("recovery", 60_000, () => acknowledged() > before + 100);
  const history = await load.stop();

  const judge = async () => {
    const stored = await readOrders(postgres.url, history.run);
    return judgeRun(history, stored, [{ name: "kill", at: killedAt, until: history.stoppedAt }]);
  };
  const found = await judge();
  assert.deepEqual(found.violations, []);
  assert.deepEqual(found.problems, []);
  assert.ok(found.orders.acknowledged > 200);
  assert.ok(found.requests.safeFailed > 0, "there is no edge here that would hold");
  const [window] = found.windows;
  assert.ok((window?.writeGapMs ?? 0) > 50 && window?.resumedAfterMs !== null, JSON.stringify(window));
  assert.deepEqual(
    found.writers.terms.map(({ member, epoch }) => [member, epoch]),
    [["pg-west", 1]],
  );

  await postgres.sql("DELETE FROM orders WHERE id IN (SELECT id FROM orders WHERE key IS NULL LIMIT 2)");
  await postgres.sql(
    `INSERT INTO orders (id, key, item, quantity, epoch, member, region)
       SELECT gen_random_uuid(), key, item, quantity, epoch, member, region FROM orders WHERE key IS NOT NULL LIMIT 3`,
  );
  const lied = await judge();
  // A row whose response was lost in the kill may be one of the two, and then counts as absent instead.
  assert.ok(lied.orders.lost >= 1);
  assert.equal(lied.orders.doubled, 3);
});
