/** A member reports what blocks clients now or soon: expired passwords and transaction ID wraparound. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { within } from "../../../../contract/database.ts";

for (const { name, binDir } of await installations())
  test(`${name}: a primary reports expired passwords until they are renewed, and databases near transaction ID wraparound`, {
    timeout: 120_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a"]);
    const [a = assert.fail()] = await lab.cluster(0);
    const admin = await lab.admin("pg-a");
    const reportOf = (isSo: (text: string) => boolean) =>
      until(
        async () => {
          const { refused = "" } = await a.inspect(500);
          return isSo(refused) ? refused : undefined;
        },
        50,
        within(20_000),
      );
    await admin.query(`create role "old staff" login password 'x' valid until '2001-01-01'`);
    await admin.query("create role shop login password 'x' valid until 'yesterday'");
    const text = await reportOf((refused) => refused !== "");
    assert.match(text ?? "", /password has expired: shop \([^,]* UTC\); .*alter role "?shop"? valid until/);
    await admin.query("alter role shop valid until 'infinity'");
    await reportOf((refused) => refused === "");
    await admin.query("create database shop");
    // As if VACUUM had not completed for 1.2 billion transactions.
    await admin.query(`update pg_database set datname = datname, datfrozenxid =
      mod(4294967296 + pg_current_xact_id()::text::bigint - 1200000000, 4294967296)::text::xid where datname = 'shop'`);
    const numbers = await reportOf((refused) => refused !== "");
    assert.match(numbers ?? "", /shop has used 1\.2 of 2\.1 billion .*shop -c 'vacuum \(freeze\)'$/);
    await admin.query("drop database shop");
    await reportOf((refused) => refused === "");
    await admin.end();
  });
