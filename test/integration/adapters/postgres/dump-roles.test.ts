/** Users' dumps and pg_upgrade contain the settings of Holdfast's roles, so those must be valid SQL. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { agentOptions } from "../../../../src/adapters/postgres/server/client.ts";
import { until } from "../../../../src/adapters/postgres/until.ts";
import { allInstallations, Lab } from "../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../contract/database.ts";

const { binDir = "" } =
  (await allInstallations()).find((one) => existsSync(join(one.binDir, "pg_dumpall"))) ?? {};

test("the roles in pg_dumpall's output can be restored, also from a cluster of an earlier release", {
  skip: binDir === "" && "needs pg_dumpall",
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const member = await lab.open("pg-a");
  ok(await member.initialize({ epoch: 1 }, within(120_000)));
  const admin = await lab.admin("pg-a", "postgres", agentOptions(15));
  const { host, port, user } = lab.wayIn("pg-a", "postgres");
  const restore = () => {
    const args = ["-r", "-h", host, "-p", String(port), "-U", user];
    const dump = execFileSync(join(binDir, "pg_dumpall"), args, { encoding: "utf8" });
    return admin.query(dump.match(/^ALTER ROLE \w+ SET .*$/gm)?.join("\n") ?? "no settings");
  };
  await restore();

  await admin.query(`alter role replicator set session_preload_libraries from current;
    alter role replicator set local_preload_libraries from current`);
  const empty = "select from pg_roles, unnest(rolconfig) as setting where setting like '%='";
  assert.equal((await admin.query(empty)).rowCount, 2);
  const isRepaired = async () => {
    await member.inspect(1000);
    return (await admin.query(empty)).rowCount === 0 || undefined;
  };
  await until(isRepaired, 100, within(30_000));
  await restore();
  await admin.end();
});
