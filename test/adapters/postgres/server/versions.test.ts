/** What differs between major versions of PostgreSQL, and how an unsupported one is reported. */
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import {
  limitsFromSettings,
  readPrimaryLimits,
} from "../../../../src/adapters/postgres/server/hot-standby-limits.ts";
import { findOsUser } from "../../../../src/adapters/postgres/server/os-user.ts";
import { findBinaries } from "../../../../src/adapters/postgres/server/process/binaries.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const root = temporaryDirectory();
const account = findOsUser(undefined);

for (const [major, first] of [
  [18, 180],
  [19, 188],
] as const)
  test(`the settings that a hot standby must match are read from pg_control of PostgreSQL ${major}`, async () => {
    const control = Buffer.alloc(8192);
    for (const [index, value] of [100, 8, 16, 5, 128].entries())
      control.writeInt32LE(value, first + 4 * index);
    control.writeDoubleLE(1_234_567, first + 28);
    mkdirSync(join(root, "global"), { recursive: true });
    writeFileSync(join(root, "global", "pg_control"), control);
    assert.deepEqual(Object.values((await readPrimaryLimits(root)) ?? {}), [100, 8, 16, 5, 128]);
  });

test("PostgreSQL 19 has twice the default for max_locks_per_transaction", () => {
  const defaults = [18, 19].map((major) => limitsFromSettings({}, major).max_locks_per_transaction);
  assert.deepEqual(defaults, [64, 128]);
});

test("programs and data of an unsupported version are reported as unsupported, not as missing", async () => {
  for (const name of ["postgres", "initdb"])
    writeFileSync(join(root, name), `#!/bin/sh\necho "${name} (PostgreSQL) 20.1"\n`, { mode: 0o755 });
  await assert.rejects(findBinaries({ account, binDir: root }), /: PostgreSQL 20\.1 is not supported/);
  await assert.rejects(findBinaries({ account, major: 14 }), /: PostgreSQL 14 is not supported/);
});
