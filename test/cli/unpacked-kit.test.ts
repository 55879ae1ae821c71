/** What a recovery kit leaves on a new host. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { unpackKit } from "../../src/cli/setup/kit.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

test("keys outside the secrets directory are restored for the agents' user, and existing files are kept", (t) => {
  const folder = temporaryDirectory(t);
  const [uid = 0, gid = 0] = [process.getuid?.(), process.getgid?.()];
  const runner = uid === 0 ? { uid: 65534, gid: 65534 } : { uid, gid };
  const [missing, there] = [join(folder, "keys", "archive.key"), join(folder, "there.key")];
  writeFileSync(there, "mine");
  mkdirSync(join(folder, "secrets"));
  unpackKit({ secrets: {}, files: { [missing]: "key", [there]: "other" } }, join(folder, "secrets"), runner);
  const { uid: owner, mode } = statSync(missing);
  assert.deepEqual([owner, mode & 0o777, readFileSync(missing, "utf8")], [runner.uid, 0o600, "key"]);
  assert.deepEqual([statSync(there).uid, readFileSync(there, "utf8")], [uid, "mine"]);
});
