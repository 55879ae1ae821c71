/** Unreadable files in a cluster's directory, which would make every base backup fail. */
import assert from "node:assert/strict";
import { chmodSync, mkdirSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { findUnreadable } from "../../../../src/adapters/postgres/adopt/cluster-obstacles.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

test("files that PostgreSQL's user cannot read are obstacles, but links to such files are not", (t) => {
  const dataDir = temporaryDirectory(t);
  mkdirSync(join(dataDir, "log"));
  chmodSync(join(dataDir, "log"), 0o755);
  writeFileSync(join(dataDir, "log", "old.gz"), "", { mode: 0o600 });
  symlinkSync(join(dataDir, "log", "old.gz"), join(dataDir, "server.key"));
  const { uid, gid } = statSync(dataDir);
  assert.deepEqual(findUnreadable(dataDir, { name: "postgres", uid, gid }), []);
  const [found, ...others] = findUnreadable(dataDir, { name: "postgres", uid: uid + 1, gid });
  assert.match(found?.what ?? "", /^postgres may not read .*log\/old\.gz, so no standby can be cloned/);
  assert.deepEqual(others, []);
});
