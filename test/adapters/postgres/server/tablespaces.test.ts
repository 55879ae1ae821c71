/** Tests which tablespace directories a reseed removes, and that released data keeps its tablespaces. */
import assert from "node:assert/strict";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir, userInfo } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import {
  clearTablespaces,
  foreignTablespaces,
  moveTablespacesOut,
  tablespacesOf,
} from "../../../../src/adapters/postgres/server/storage/tablespaces.ts";

const { uid, gid, username: name } = userInfo();
const account = { name, uid, gid, switches: false };

/** A data directory with one tablespace of its current incarnation, and one of the user's. */
function makeFolders() {
  const root = mkdtempSync(join(tmpdir(), "holdfast-spaces-"));
  const [dataDir, stateDir, own] = [join(root, "data"), join(root, "data.holdfast"), join(root, "fast")];
  const links = join(dataDir, "pg_tblspc");
  const made = join(tablespacesOf(stateDir, "new"), "16400");
  for (const folder of [links, own, made, join(tablespacesOf(stateDir, "old"), "16400")])
    mkdirSync(folder, { recursive: true });
  writeFileSync(join(made, "rows"), "all of them");
  symlinkSync(made, join(links, "16400"));
  symlinkSync(own, join(links, "16500"));
  return { root, dataDir, stateDir, own, links, [Symbol.dispose]: () => rmSync(root, { recursive: true }) };
}

test("a reseed removes the previous incarnation's tablespaces, and reports those of the user", async () => {
  using at = makeFolders();
  assert.deepEqual(await foreignTablespaces(at.dataDir, at.stateDir), [at.own]);
  await clearTablespaces(at.dataDir, at.stateDir, "new");
  assert.equal(existsSync(tablespacesOf(at.stateDir, "old")), false);
  assert.equal(readFileSync(join(at.links, "16400", "rows"), "utf8"), "all of them");
});

test("data that was set aside keeps its tablespaces when its member is reseeded", async () => {
  for (const aside of [
    ["data.holdfast", "diverged", "20261223T080000000Z"],
    ["data", "holdfast-diverged", "pgsql_tmp.1"],
  ]) {
    using at = makeFolders();
    const links = join(at.root, ...aside, "pg_tblspc");
    mkdirSync(links, { recursive: true });
    symlinkSync(join(tablespacesOf(at.stateDir, "old"), "16400"), join(links, "16400"));
    await clearTablespaces(at.dataDir, at.stateDir, "new");
    assert.ok(existsSync(join(links, "16400")), aside.join("/"));
  }
});

test("released data keeps its tablespaces when the state directory is removed, even after an interruption", async () => {
  using at = makeFolders();
  await moveTablespacesOut(at.dataDir, at.stateDir, account);
  // Simulate an interruption: the tablespace was moved, but its link was not updated.
  const link = join(at.links, "16400");
  rmSync(link);
  symlinkSync(join(tablespacesOf(at.stateDir, "new"), "16400"), link);
  await moveTablespacesOut(at.dataDir, at.stateDir, account);
  rmSync(at.stateDir, { recursive: true });
  assert.equal(readFileSync(join(link, "rows"), "utf8"), "all of them");
  assert.equal(readlinkSync(join(at.links, "16500")), at.own);
});
