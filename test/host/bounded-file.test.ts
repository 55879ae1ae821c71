/** A file that is far too large is refused before it fills the memory. */
import assert from "node:assert/strict";
import { truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { loadBounded, readBounded } from "../../src/host/files/bounded-file.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

test("a file up to the limit is read whole, and a larger one or an endless one is refused", async () => {
  const folder = temporaryDirectory();
  const file = join(folder, "file");
  const text = "0123456789".repeat(20_000);
  writeFileSync(file, text);
  assert.equal(readBounded(file, text.length).toString(), text);
  assert.equal((await loadBounded(file, text.length)).toString(), text);
  const refused = /the file has 1 MB or more, but the limit is 1 MB/;
  // The file is sparse, and reading it would take minutes.
  truncateSync(file, 2 ** 40);
  for (const [path, reported] of [
    [file, /the file has 1099512 MB or more/],
    ["/dev/zero", refused],
  ] as const) {
    assert.throws(() => readBounded(path, text.length), reported);
    await assert.rejects(loadBounded(path, text.length), reported);
  }
});
