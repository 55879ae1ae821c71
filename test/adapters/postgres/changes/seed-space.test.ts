/** When a clone may remove the old data first. This file replaces `statfs`: @own-process */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, promises, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { test } from "node:test";
import {
  cloneWithinSpace,
  discardConsentFile,
} from "../../../../src/adapters/postgres/changes/seed-space.ts";
import type { Server } from "../../../../src/adapters/postgres/server/server.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

for (const [neededKb, isAllowed, expected] of [
  [90, true, ["cloned"]],
  [150, true, ["discarded", "cloned"]],
  [150, false, ["advised"]],
  [250, true, ["refused"]],
  [250, false, ["refused"]],
] as const)
  test(`${neededKb} KB, with 100 free and 100 of old data, ${isAllowed ? "with" : "without"} consent: ${expected.join(" and ")}`, async (t) => {
    const dataDir = temporaryDirectory(t);
    mkdirSync(join(dataDir, "base"));
    for (const name of ["base/16384", "export.csv"]) writeFileSync(join(dataDir, name), randomBytes(100_000));
    const disk = { type: 0, bsize: 1000, bavail: 100, blocks: 300 };
    t.mock.method(promises, "statfs", async () => disk);
    syncBuiltinESMExports();
    const server = { dataDir, context: { stateDir: dataDir }, hasData: () => true } as unknown as Server;
    const consent = discardConsentFile(server);
    if (isAllowed) writeFileSync(consent, "");
    const events: string[] = [];
    await cloneWithinSpace(
      server,
      async (measure) => {
        (await measure())({ totalBytes: neededKb * 1000, dataDirBytes: neededKb * 1000 });
        events.push("cloned");
      },
      async () => {
        disk.bavail += 100;
        events.push("discarded");
      },
    ).catch(({ code, message }) => {
      assert.equal(code, "HOLDFAST_PG_SEED");
      events.push(message.includes(consent) ? "advised" : "refused");
    });
    assert.deepEqual([events, existsSync(consent)], [expected, false]);
  });
