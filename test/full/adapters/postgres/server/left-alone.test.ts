/** The guide's commands start a primary's data after a purge, and it accepts writes. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { test } from "node:test";
import { terminateServer } from "../../../../../src/adapters/postgres/server/process/terminate.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";
import { eventually } from "../../../../contract/store-place.ts";

test("a primary with blocked commits and lost secrets can continue without Holdfast", async () => {
  const [installation] = await installations();
  assert.ok(installation);
  await using lab = await Lab.make(installation.binDir, ["pg-a", "pg-b"]);
  const [a, b] = await lab.cluster(1);
  assert.ok(a && b);
  ok(await a.freeze(within(5000)));
  for (const member of [a, b]) ok(await member.end(within(5000)));
  const { dataDir, address } = lab.member("pg-a");
  // PostgreSQL takes a zombie for a running server, and this process cannot reap its child during execFileSync.
  const [pid] = readFileSync(`${dataDir}/postmaster.pid`, "utf8").split("\n");
  await eventually("the old postmaster is reaped", () => !existsSync(`/proc/${pid}`));
  for (const name of ["pgpass", "tls.pem", "socket"])
    rmSync(`${dataDir}.holdfast/${name}`, { recursive: true, force: true });

  const guide = readFileSync(new URL("../../../../../docs/guide/add-a-region.md", import.meta.url), "utf8");
  const [, typed = ""] = /```sh\n(cd \/var\/lib\/holdfast\/pg-REGION\n[^`]*)```/.exec(guide) ?? [];
  const script = typed
    .replace("/var/lib/holdfast/pg-REGION", dataDir)
    .replace("/usr/lib/postgresql/$(cat PG_VERSION)/bin", installation.binDir)
    .replaceAll(/(?<=['\s])\/tmp\b/g, dataDir)
    .replaceAll("runuser -u postgres -- ", (as) => (process.getuid?.() === 0 ? as : ""));
  const env = { ...process.env, PATH: `${installation.binDir}:${process.env.PATH}`, PGPASSWORD: "new" };
  try {
    // Without a terminal of its own, psql reads the password from its input.
    execFileSync("setsid", ["-w", "sh", "-ec", script], { env, input: "new\nnew\n", stdio: "pipe" });
    const login = ["-h", address.host, "-p", String(address.port), "-U", "app", "orders"];
    const output = execFileSync("psql", [...login, "-c", "create table alone (n int)"], {
      env,
      timeout: 30_000,
    });
    assert.equal(String(output), "CREATE TABLE\n");
  } finally {
    await terminateServer(dataDir);
  }
});
