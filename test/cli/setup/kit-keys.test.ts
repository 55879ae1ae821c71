/** A recovery kit of a host that has only the public key of an archive. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { publicOnlyKeyFiles } from "../../../src/cli/setup/kit.ts";
import type { DataStore } from "../../../src/core/model/topology.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

test("a key file without a secret key is reported, because the recovery kit cannot restore with it", (t) => {
  const folder = temporaryDirectory(t);
  const [secretFile, publicFile] = [join(folder, "secret"), join(folder, "public")];
  writeFileSync(secretFile, "age1other\nAGE-SECRET-KEY-1EXAMPLE\n");
  writeFileSync(publicFile, "# AGE-SECRET-KEY-1... is in the vault\nage1example\n");
  const dataStores = [secretFile, publicFile, undefined].map(
    (keyFile) => ({ archive: { keyFile } }) as DataStore,
  );
  assert.deepEqual(publicOnlyKeyFiles({ dataStores }), [publicFile]);
});
