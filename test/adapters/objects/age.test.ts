/** Encrypted objects: what the program `age` opens and makes, and what is altered. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { ageKeyText, decrypt, encrypt, readAgeKey } from "../../../src/adapters/objects/age.ts";

const age = ["/opt/holdfast-parts/bin/age", "/usr/bin/age"].find((path) => existsSync(path));
const secret = randomBytes(32);
const key = readAgeKey(`# a comment\n${ageKeyText(secret)}`);
const sizes = [0, 1, 65_535, 65_536, 65_537, 3_000_000];

test("what is encrypted can be opened, is the same each time, and shows each altered byte", async () => {
  assert.deepEqual(key.secret, secret);
  for (const size of sizes) {
    const content = randomBytes(size);
    const sealed = await encrypt("a/wal", content, key);
    assert.deepEqual(await decrypt(sealed, key), content);
    assert.deepEqual(await encrypt("a/wal", content, key), sealed);
    assert.notDeepEqual(await encrypt("b/wal", content, key), sealed);
    for (const at of [30, 100, sealed.length - 1]) {
      const altered = Buffer.from(sealed);
      altered[at] = (altered[at] as number) ^ 1;
      await assert.rejects(decrypt(altered, key));
    }
    await assert.rejects(decrypt(sealed.subarray(0, -1), key));
  }
  const sealed = await encrypt("a", Buffer.from("a"), key);
  await assert.rejects(decrypt(sealed, readAgeKey(ageKeyText(randomBytes(32)))), /for another key/);
  const damaged = ageKeyText(secret).replace(/.(?=\n$)/, (last) => (last === "Q" ? "P" : "Q"));
  assert.throws(() => readAgeKey(damaged), /damaged/);
});

test("the program age opens an object with the same key, and we open what it makes", {
  skip: age ? false : "age is not installed: scripts/install-test-parts.sh does it where micromamba is",
}, async () => {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-age-"));
  try {
    const keyFile = join(folder, "key");
    writeFileSync(keyFile, ageKeyText(secret), { mode: 0o600 });
    for (const size of sizes) {
      const content = randomBytes(size);
      const run = (args: readonly string[], input: Buffer) =>
        execFileSync(age ?? "age", args, { input, maxBuffer: 2 ** 26 });
      const opened = run(["-d", "-i", keyFile], await encrypt("a", content, key));
      assert.deepEqual(opened, content);
      assert.deepEqual(await decrypt(run(["-e", "-i", keyFile], content), key), content);
    }
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});
