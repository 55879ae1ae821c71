/** Which invitation files the agent deletes. */
import assert from "node:assert/strict";
import { readdirSync, renameSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { idOf, readInvitations, writeInvitation } from "../../../src/agent/process/join/invitations.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const invitation = { region: "north", listen: { host: "10.1.0.5", port: 7402 }, until: 1000 };

test("an unreadable invitation is preserved, and an old one is deleted", (t) => {
  const directory = temporaryDirectory(t);
  writeInvitation(directory, "secret", invitation);
  // Root may read any file, so a dangling link stands in for a file of another owner.
  const [file, target] = [join(directory, `${idOf("secret")}.json`), join(directory, "target")];
  renameSync(file, join(directory, "hidden"));
  symlinkSync(target, file);
  assert.deepEqual(readInvitations(directory, 0), []);

  renameSync(join(directory, "hidden"), target);
  assert.deepEqual(readInvitations(directory, 0), [invitation]);
  assert.deepEqual(readInvitations(directory, 2 * 86_400_000), []);
  assert.deepEqual(readdirSync(directory), ["target"]);
});
