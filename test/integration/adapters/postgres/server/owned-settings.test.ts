/**
 * Settings that the guarantees depend on are kept, and user settings that undermine them are reported while
 * they apply.
 */
import assert from "node:assert/strict";
import { appendFileSync } from "node:fs";
import { test } from "node:test";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import type { MemberInspection } from "../../../../../src/core/model/inspection.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

const seen = (member: Database, isSo: (now: MemberInspection) => boolean) =>
  until(
    async () => {
      const now = await member.inspect(500);
      return isSo(now) ? now : undefined;
    },
    50,
    within(20_000),
  );

for (const { name, binDir } of await installations()) {
  test(`${name}: external changes to managed settings are reverted, and other changes stay`, {
    timeout: 120_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    await Promise.all((await lab.cluster(1)).map((member) => member.close()));
    const output: string[] = [];
    const a = await lab.open("pg-a", { note: (text) => void output.push(text) });
    const admin = await lab.admin("pg-a");
    const now = async () => {
      const { rows } = await admin.query(
        `select name, setting from pg_settings where name in
         ('synchronous_standby_names', 'synchronous_commit', 'fsync', 'work_mem') order by name`,
      );
      return Object.fromEntries(rows.map((row) => [row.name, row.setting]));
    };
    const before = await now();
    const waits = { acknowledgements: 1, standbys: ["pg-b"] };
    assert.deepEqual((await a.inspect(5000)).waitsFor, waits);
    const wanted = {
      synchronous_standby_names: "''",
      synchronous_commit: "off",
      fsync: "off",
      work_mem: "'7MB'",
    };
    for (const [setting, value] of Object.entries(wanted))
      await admin.query(`alter system set ${setting} = ${value}`);
    await admin.query("select pg_reload_conf()");
    await until(async () => ((await now()).fsync === "off" ? true : undefined), 1, within(5000));
    await seen(a, ({ waitsFor }) => waitsFor?.acknowledgements === 1);
    // Each session reloads its settings separately.
    await until(async () => (await now()).fsync === before.fsync || undefined, 10, within(5000));
    assert.deepEqual(await now(), { ...before, work_mem: "7168" });
    const { refused } = await seen(a, (found) => found.refused !== undefined);
    assert.match(
      refused ?? "",
      /ALTER SYSTEM has set work_mem = 7MB on pg-a alone, until its next start: .*spec.settings/,
    );
    await until(
      () => output.some((text) => text.includes("changed outside")) || undefined,
      10,
      within(10_000),
    );
    assert.match(output.join("\n"), /settings of pg-a .* were changed outside it.*synchronous_standby_names/);

    // A freeze that comes first still takes effect.
    await admin.query("alter system set synchronous_standby_names = ''");
    ok(await a.freeze(within(5000)));
    assert.equal((await a.inspect(5000)).frozen, true);
    await admin.end();
  });

  test(`${name}: a value that the next start drops is not reported as waiting for a restart`, {
    timeout: 120_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a"]);
    const first = await lab.open("pg-a");
    ok(await first.initialize({ epoch: 1 }, within(60_000)));
    ok(await first.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(30_000)));
    await first.close();
    const a = await lab.open("pg-a", { settings: { shared_buffers: "40MB" } });
    await seen(a, ({ pending }) => pending !== undefined);
    const admin = await lab.admin("pg-a");
    appendFileSync(`${lab.member("pg-a").dataDir}/postgresql.conf`, "max_files_per_process = 500\n");
    for (const line of ["max_connections = 150", "track_commit_timestamp = on", "shared_buffers = '48MB'"])
      await admin.query(`alter system set ${line}`);
    await admin.query("select pg_reload_conf()");
    await admin.end();
    const { pending } = await seen(a, ({ refused = "" }) => refused.includes("48MB"));
    assert.deepEqual(pending, [{ name: "shared_buffers", is: "32MB", will: "40MB" }]);
  });

  test(`${name}: asynchronous commits are reported until the last affected session closes`, {
    timeout: 120_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const [a] = (await lab.cluster(1)) as [Database];
    const admin = await lab.admin("pg-a");
    await admin.query("alter role app set synchronous_commit = off");
    await admin.query("alter database orders set synchronous_commit = 'Local'");
    const { early } = await seen(a, (now) => now.early !== undefined);
    const mends = early?.map(({ who, mend }) => [who, /-U holdfast orders -c '(.*)'$/.exec(mend)?.[1]]);
    assert.deepEqual(mends, [
      ["database orders", 'alter database "orders" reset synchronous_commit'],
      ["role app", 'alter role "app" reset synchronous_commit'],
    ]);
    const client = await lab.client("pg-a");
    for (const [, statement = ""] of mends ?? []) await admin.query(statement);
    const left = await seen(a, (now) => now.early?.length === 2 && /before/.test(now.early[0]?.who ?? ""));
    assert.match(left.early?.[1]?.who ?? "", /^role app in sessions that started before/);
    await client.end();
    await admin.end();
    await seen(a, (now) => now.early === undefined);
  });
}
