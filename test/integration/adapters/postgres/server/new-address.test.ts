/** A running primary follows the DNS names of the other members. */
import assert from "node:assert/strict";
import dns, { type LookupAddress } from "node:dns";
import { test } from "node:test";
import { Client } from "pg";
import { installations, Lab, secrets } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

test("a primary admits a standby whose name has a new address, and no longer the old one", {
  timeout: 180_000,
}, async (t) => {
  const [installation] = await installations();
  assert.ok(installation);
  await using lab = await Lab.make(installation.binDir, ["pg-a", "pg-b"]);
  let address = "192.0.2.5";
  const lookup = (_host: string, _options: unknown, respond: (error: null, found: LookupAddress[]) => void) =>
    respond(null, [{ address, family: 4 }]);
  t.mock.method(dns, "lookup", lookup);
  const standby = { ...lab.member("pg-b"), address: { host: "central.test", port: 5432 } };
  const primary = await lab.open("pg-a", { store: { ...lab.store, members: [lab.member("pg-a"), standby] } });
  ok(await primary.initialize({ epoch: 1 }, within(30_000)));
  ok(await primary.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
  const admitted = async () => {
    const { dataDir, address: own } = lab.member("pg-a");
    const client = new Client({
      ...own,
      user: "replicator",
      password: secrets.replicator,
      database: "postgres",
    });
    await client.connect();
    try {
      const { rows } = await client.query(
        "select pg_read_binary_file($1) as rules, pg_conf_load_time() as at",
        [`${dataDir}/pg_hba.conf`],
      );
      return {
        addresses: [...new Set(String(rows[0].rules).match(/192\.0\.2\.\d+/g))],
        loadedAt: Number(rows[0].at),
      };
    } finally {
      await client.end();
    }
  };
  const before = await admitted();
  assert.deepEqual(before.addresses, ["192.0.2.5"]);

  address = "192.0.2.6";
  const deadline = within(20_000);
  let after = before;
  while (!deadline.aborted && (after.addresses[0] !== address || after.loadedAt === before.loadedAt)) {
    await primary.inspect(2000);
    after = await admitted();
  }
  assert.deepEqual(after.addresses, ["192.0.2.6"]);
  assert.ok(before.loadedAt < after.loadedAt, "PostgreSQL has reloaded its files");
});
