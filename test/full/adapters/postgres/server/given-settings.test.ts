/** User settings are validated by the installed PostgreSQL before anything is stopped. */
import assert from "node:assert/strict";
import { chmodSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { findOsUser } from "../../../../../src/adapters/postgres/server/os-user.ts";
import { findBinaries } from "../../../../../src/adapters/postgres/server/process/binaries.ts";
import { validateSettings } from "../../../../../src/adapters/postgres/server/settings/user-settings.ts";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { TranslatedPrograms, translated } from "../../../../adapters/postgres/translated.ts";
import { ok, within } from "../../../../contract/database.ts";
import { temporaryDirectory } from "../../../../temporary-directory.ts";

const account = findOsUser(undefined);

/** Setting -> the expected message. */
const wrong: readonly (readonly [name: string, value: string, told: RegExp])[] = [
  [
    "effective_cache_sise",
    "2GB",
    /effective_cache_sise of pg-a is refused: PostgreSQL \d+ has no such setting; did you mean effective_cache_size\?/,
  ],
  ["work-mem", "5MB", /write it as work_mem/],
  ["work_mem", "5 lions", /invalid value.*Valid units.*"MB"/],
  ["work_mem", "5mb", /Valid units/],
  ["max_connections", "0", /outside the valid range/],
  ["wal_level", "minimal", /no standby could replicate/],
  ["log_statement", "everything", /Available values: none, ddl, mod, all/],
  ["shared_preload_libraries", "pg_stat_statments", /there is no library pg_stat_statments/],
  ["log_line_prefix", "%m\n", /control character/],
  ["FSYNC", "off", /Holdfast sets it: without it a power cut corrupts the member's data/],
  ["recovery_target_time", "now", /a standby would stop replicating at that target/],
];

for (const { name, binDir } of await installations()) {
  void test(`${name}: an invalid setting is refused with the reason, and a valid one is applied`, async (t) => {
    const folder = temporaryDirectory(t);
    chmodSync(folder, 0o755);
    const installed = { binaries: await findBinaries({ binDir, account }), account };
    const address = { host: "127.0.0.1", port: 1 };
    const member = {
      name: "pg-a",
      region: "a",
      address,
      gate: address,
      dataDir: join(folder, "data"),
      promotable: true,
    };
    const good = {
      "pg_stat_statements.max": "500",
      max_prepared_transactions: "5",
      Work_Mem: "5MB",
      archive_command: "cp %p '/x/%f'",
    };
    assert.deepEqual(await validateSettings({ member, settings: good }, installed), {
      overrides: {
        "pg_stat_statements.max": "500",
        max_prepared_transactions: "5",
        work_mem: "5MB",
        archive_command: "cp %p '/x/%f'",
      },
      refused: "",
    });
    for (const [setting, value, reported] of wrong)
      await assert.rejects(validateSettings({ member, settings: { ...good, [setting]: value } }, installed), {
        code: "HOLDFAST_PG_SETTING",
        message: reported,
      });

    // A member with data must start, even without the setting.
    mkdirSync(member.dataDir);
    writeFileSync(join(member.dataDir, "PG_VERSION"), "15\n");
    const notes: string[] = [];
    const settings = { work_mem: "5MB", effective_cache_sise: "2GB" };
    const judged = await validateSettings({ member, settings, note: (text) => notes.push(text) }, installed);
    assert.deepEqual(judged.overrides, { work_mem: "5MB" });
    assert.match(judged.refused, /did you mean effective_cache_size/);
    assert.match(notes.join(), /pg-a runs without it/);
    await assert.rejects(validateSettings({ member, settings: { fsync: "off" } }, installed), {
      code: "HOLDFAST_PG_SETTING",
    });
  });
}

void test("an invalid setting is reported in English even if lc_messages is Russian", async () => {
  const [installation] = await installations();
  assert.ok(installation);
  using programs = new TranslatedPrograms(installation.binDir, "ru");
  const installed = { binaries: await findBinaries({ binDir: programs.binDir, account }), account };
  const member = { name: "pg-a", dataDir: "/nowhere" } as Parameters<typeof validateSettings>[0]["member"];
  await assert.rejects(
    validateSettings({ member, settings: { ...translated, work_mem: "5 lions" } }, installed),
    /^DatabaseError: setting work_mem of pg-a is refused: invalid value.*Valid units/,
  );
});

void test("a member that cannot start with new settings falls back to the previous ones, and reports it", {
  timeout: 60_000,
}, async () => {
  const [installation] = await installations();
  assert.ok(installation);
  await using lab = await Lab.make(installation.binDir, ["pg-a"]);
  const first = await lab.open("pg-a", { settings: { work_mem: "5MB" } });
  ok(await first.initialize({ epoch: 1 }, within(30_000)));
  await first.end(within(5000));
  await first.close();
  const settings = { work_mem: "6MB", ssl: "on", ssl_cert_file: "/nowhere.crt" };
  const second = await lab.open("pg-a", { settings });
  ok(await second.startSealed({ basis: 1 }, within(20_000)));
  const { state, refused } = await second.inspect(1000);
  assert.equal(state, "standby");
  assert.match(
    refused ?? "",
    /pg-a did not start with its new settings, and runs with its previous ones: .*nowhere\.crt/,
  );
  const admin = await lab.admin("pg-a");
  assert.equal((await admin.query("show work_mem")).rows[0].work_mem, "5MB");
  await admin.end();
});

void test("an agent restarted with another topology reconfigures the running server", {
  timeout: 90_000,
}, async () => {
  const [installation] = await installations();
  assert.ok(installation);
  await using lab = await Lab.make(installation.binDir, ["pg-a"]);
  const [first] = await lab.cluster(0);
  assert.ok(first);
  await first.close();
  const settings = { work_mem: "7MB", shared_buffers: "40MB" };
  const second = await lab.open("pg-a", {
    store: { ...lab.store, settings, hba: ["host orders reporting samehost scram-sha-256"] },
  });
  const admin = await lab.admin("pg-a");
  const ask = async (text: string) => Object.values((await admin.query(text)).rows[0] ?? {})[0];
  await until(async () => ((await ask("show work_mem")) === "7MB" ? true : undefined), 20, within(10_000));
  assert.equal(await ask("select count(*)::int from pg_hba_file_rules where user_name = '{reporting}'"), 1);
  assert.equal(await ask("select count(*)::int from pg_hba_file_rules where error is not null"), 0);
  const pending = await until(
    async () => (await second.inspect(1000)).pending ?? undefined,
    100,
    within(15_000),
  );
  assert.deepEqual(pending, [{ name: "shared_buffers", is: "32MB", will: "40MB" }]);
  await admin.end();
  assert.equal((await second.inspect(1000)).state, "primary");
  await second.close();
  const third = await lab.open("pg-a", {
    store: { ...lab.store, hba: ["host all all samehost scram-sha-256 map=x"] },
  });
  const reported = await until(async () => (await third.inspect(1000)).refused, 100, within(15_000));
  assert.match(reported, /cannot read the rules in DataStore\/orders-db spec\.hba \(line \d+: /);
  await third.end(within(5000));
  ok(await third.startSealed({ basis: 1 }, within(20_000)));
  assert.match((await third.inspect(1000)).refused ?? "", /runs without them/);
});
