/** A standby can have several replication connections under its name: a warm one, or one that a partition left behind. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { WarmReplication } from "../../../../../src/adapters/postgres/replication/warm-replication.ts";
import { standbyName } from "../../../../../src/adapters/postgres/server/settings/settings.ts";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { activeActiveRole } from "../../../../../src/core/model/database/postgres.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

test("idle connections under a standby's name do not hide its position", async () => {
  const [installation] = await installations();
  assert.ok(installation);
  await using lab = await Lab.make(installation.binDir, ["pg-a", "pg-b"]);
  const [a, b] = [await lab.open("pg-a"), await lab.open("pg-b")];
  ok(await a.initialize({ epoch: 1 }, within(30_000)));
  ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
  const connectIdle = async () => {
    const { password } = lab.wayIn("pg-a", "orders", activeActiveRole);
    const target = { address: lab.member("pg-a").address, password, database: "orders", timeoutMs: 5000 };
    const connection = await WarmReplication.open(target, standbyName("pg-b", 1), within(5000));
    return { [Symbol.dispose]: () => connection.close() };
  };

  // PostgreSQL lists connections by their slots, so one comes before the standby's own and one after it.
  using _before = await connectIdle();
  ok(await b.rejoin({ upstream: lab.upstream("pg-a", 1), onProgress: () => undefined }, within(60_000)));
  using _after = await connectIdle();

  const { position, replicas } = await until(
    async () => {
      const seen = await a.inspect(1000);
      const isCaughtUp = seen.replicas.some((one) => one.streaming && one.flushed === seen.position);
      return 0 < seen.position && isCaughtUp ? seen : undefined;
    },
    50,
    within(30_000),
  );
  assert.deepEqual(replicas, [{ member: "pg-b", streaming: true, flushed: position }]);
});
