/** Tests the marker files next to a data directory, which both the agent and an operator's command write. */
import assert from "node:assert/strict";
import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { readMarker } from "../../../../src/adapters/postgres/server/storage/durable-file.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

test("a marker that changes twice within one tick of the filesystem's clock is never read stale", () => {
  const folder = temporaryDirectory();
  const path = join(folder, "mark.json");
  for (let turn = 0; turn < 200; turn++) {
    writeFileSync(`${path}.new`, JSON.stringify({ turn }));
    renameSync(`${path}.new`, path);
    assert.deepEqual(readMarker(path, "it counts"), { turn });
  }
});
