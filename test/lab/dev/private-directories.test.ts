/** Instances of a server that locks its directory can run side by side on the same code. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { lockedDirectories, privateDirectories } from "../../../src/lab/dev/private-directories.ts";
import { userNamespaceProblem } from "../../../src/lab/net/user-namespace.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

test("an instance gets an empty private copy of a directory that another has locked", (t) => {
  const root = temporaryDirectory(t);
  const folder = join(root, "code");
  mkdirSync(join(folder, ".next", "dev"), { recursive: true });
  mkdirSync(join(folder, "pages"));
  writeFileSync(join(folder, "pages", "index.js"), "code");
  writeFileSync(join(folder, "package-lock.json"), "{}");
  const before = Date.now() - 60_000;
  assert.deepEqual(lockedDirectories(folder, before), []);
  writeFileSync(join(folder, ".next", "dev", "lock"), "of the first");
  assert.deepEqual(lockedDirectories(folder, before), [".next"]);
  assert.deepEqual(lockedDirectories(folder, Date.now() + 60_000), []);
  const prefix = privateDirectories(folder, [".next"], join(root, "own"));
  if (prefix === null) {
    assert.notEqual(userNamespaceProblem(), null);
    return;
  }
  const [tool = "", ...args] = prefix;
  const look = "ls -A .next; cat pages/index.js; echo of the second > .next/lock";
  assert.equal(execFileSync(tool, [...args, "sh", "-c", look], { cwd: folder, encoding: "utf8" }), "code");
  assert.equal(readFileSync(join(folder, ".next", "dev", "lock"), "utf8"), "of the first");
  assert.equal(existsSync(join(folder, ".next", "lock")), false);
});
