/** Tests the marker files next to a data directory, which both the agent and an operator's command write. */
import assert from "node:assert/strict";
import { mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { readMarker } from "../../../../src/adapters/postgres/server/storage/durable-file.ts";

test("a marker that changes twice within one tick of the filesystem's clock is never read stale", () => {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-mark-"));
  const path = join(folder, "mark.json");
  try {
    for (let turn = 0; turn < 200; turn++) {
      writeFileSync(`${path}.new`, JSON.stringify({ turn }));
      renameSync(`${path}.new`, path);
      assert.deepEqual(readMarker(path, "it counts"), { turn });
    }
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});
