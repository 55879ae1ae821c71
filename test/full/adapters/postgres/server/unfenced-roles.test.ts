/** A primary reports the roles for which the gate cannot detect every cancelled commit. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { unfencedRolesKey } from "../../../../../src/core/model/member-diagnostic.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { within } from "../../../../contract/database.ts";

for (const { name, binDir } of await installations())
  test(`${name}: a role is reported only if client_min_messages hides warnings from it, or it cannot call query_to_xml`, {
    timeout: 300_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a"]);
    const [primary] = (await lab.cluster(0)) as [Database];
    const admin = await lab.admin("pg-a");
    await admin.query(`
      create role quiet login; create role restricted login; create role overriding login;
      alter database orders set client_min_messages = error;
      alter role app set client_min_messages = notice;
      alter role restricted set client_min_messages = warning;
      alter role overriding in database orders set client_min_messages = warning;
      grant connect on database orders to public;
      revoke execute on function query_to_xml from public;
      grant execute on function query_to_xml to app, quiet, overriding`);
    await admin.end();
    const find = async () =>
      (await primary.inspect(500)).remarks?.find(({ key }) => key === unfencedRolesKey);
    const { text } = await until(find, 200, within(200_000));
    assert.match(text, / for quiet; .* to restricted$/);
  });
