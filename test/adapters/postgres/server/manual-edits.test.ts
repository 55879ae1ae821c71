/**
 * Manual edits of generated configuration files are detected, saved before they are overwritten, and no longer
 * reported once the topology has them.
 */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import {
  findEdits,
  reviewSavedEdits,
  saveEdits,
  withChecksums,
} from "../../../../src/adapters/postgres/server/storage/manual-edits.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const rules = withChecksums("pg-a", "local all a peer\nlocal all b peer\n");

function member(t: TestContext) {
  const root = temporaryDirectory(t);
  const write = (name: string, text: string) => writeFileSync(join(root, name), text);
  write("postgresql.conf", withChecksums("pg-a", "port = '1'\n"));
  const account = { name: "", uid: 0, gid: 0, switches: false };
  return { write, paths: { member: "pg-a", dataDir: root, stateDir: root, account } };
}

test("added, changed and removed lines count as manual edits, but comments and files generated for another member do not", async (t) => {
  const { write, paths } = member(t);
  for (const [text, count] of [
    [`${rules}# a comment\n`, undefined],
    ["# Written by Holdfast at each start: changes are lost.\nlocal all a peer\n", undefined],
    [`local all c peer\n${rules}local all d peer`, 2],
    [rules.replace("a peer", "a md5"), 1],
    [rules.replace("local all a", "#local all a"), 1],
    ["local all all peer\n", 1],
    [rules.replace(/(.*\n)(.*\n)/, "$2$1"), 1],
    [`local all b peer\n${rules}`, 1],
  ] as const) {
    write("pg_hba.conf", text);
    assert.equal((await findEdits(paths)).get("pg_hba.conf")?.length, count, text);
    assert.equal((await findEdits({ ...paths, member: "pg-b" })).size, 0);
  }
});

test("an overwritten manual edit is reported until a generated file contains it", async (t) => {
  const { write, paths } = member(t);
  write("pg_hba.conf", `${rules}local\tall  c peer # for c\n`);
  write("postgresql.auto.conf", "work_mem = '7MB'\n");
  await saveEdits(paths, { "pg_hba.conf": "local all c peer\n" });
  assert.equal((await reviewSavedEdits(paths)).size, 0);
  await saveEdits(paths);
  const saved = await reviewSavedEdits(paths);
  assert.equal(readFileSync(saved.get("postgresql.auto.conf") ?? "", "utf8"), "work_mem = '7MB'\n");
  write("postgresql.conf", withChecksums("pg-a", "work_mem = '7MB'\n"));
  assert.deepEqual([...(await reviewSavedEdits(paths)).keys()], ["pg_hba.conf"]);
});

test("an overwritten edit of shared_preload_libraries is reported until the generated file preloads all of its libraries", async (t) => {
  const { write, paths } = member(t);
  write("postgresql.auto.conf", "shared_preload_libraries = 'pg_cron, pgaudit'\n");
  await saveEdits(paths);
  for (const [libraries, count] of [
    ["pg_cron", 1],
    ["pg_cron, pgaudit", 0],
  ] as const) {
    const line = `shared_preload_libraries = 'libpqwalreceiver, plpgsql, ${libraries}'\n`;
    write("postgresql.conf", withChecksums("pg-a", line));
    assert.equal((await reviewSavedEdits(paths)).size, count);
  }
});
