/** The agent's files on disk: atomic replacement, keys and tokens. */
import assert from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { loadOrMakeSigningKey, verifyingKeys } from "../../../src/adapters/system/keys.ts";
import { digest } from "../../../src/host/digest.ts";
import { readFileIfAny, readOrMakeFile, replaceFile } from "../../../src/host/files/atomic-file.ts";
import { makeId } from "../../../src/host/random.ts";
import { isSameToken, loadOrMakeToken } from "../../../src/host/token.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

test("a replaced file has the new text, and a failed replacement leaves the old one and no other file", (t) => {
  const folder = temporaryDirectory(t);
  const path = join(folder, "deep", "file");
  assert.equal(readFileIfAny(path), null);
  replaceFile(path, "one");
  replaceFile(path, "two");
  assert.equal(readFileIfAny(path), "two");
  assert.equal(statSync(path).mode & 0o777, 0o600);
  mkdirSync(join(folder, "deep", "taken"));
  assert.throws(() => replaceFile(join(folder, "deep", "taken"), "x"), { code: "HOLDFAST_FILE_UNWRITABLE" });
  assert.throws(() => readFileIfAny(join(folder, "deep", "taken")), { code: "HOLDFAST_FILE_UNREADABLE" });
  assert.deepEqual(readdirSync(join(folder, "deep")).sort(), ["file", "taken"]);
});

test("two concurrent creators of a file both get the first one's content", (t) => {
  const folder = temporaryDirectory(t);
  const path = join(folder, "file");
  const second = readOrMakeFile(path, () => {
    assert.equal(
      readOrMakeFile(path, () => "first"),
      "first",
    );
    return "second";
  });
  assert.equal(second, "first");
  assert.equal(readFileIfAny(path), "first");
  assert.deepEqual(readdirSync(folder), ["file"]);
});

test("a signature verifies only with its text and a known key", (t) => {
  const folder = temporaryDirectory(t);
  const key = loadOrMakeSigningKey(folder);
  const again = loadOrMakeSigningKey(folder);
  assert.equal(again.keyId, key.keyId);
  assert.match(key.keyId, /^[0-9a-f]{16}$/);
  assert.equal(statSync(join(folder, "holdfast.key")).mode & 0o777, 0o600);
  const other = loadOrMakeSigningKey(join(folder, "other"));
  const keys = verifyingKeys([key.publicKey]);
  assert.equal(keys.verify("table", key.keyId, again.sign("table")), true);
  assert.equal(keys.verify("tablE", key.keyId, key.sign("table")), false);
  assert.equal(keys.verify("table", key.keyId, other.sign("table")), false);
  assert.equal(keys.verify("table", other.keyId, other.sign("table")), false);
  assert.equal(keys.verify("table", key.keyId, "no base64 ?"), false);
  assert.equal(keys.verify("table", key.keyId, ""), false);
  writeFileSync(join(folder, "holdfast.key"), "no key");
  assert.throws(() => loadOrMakeSigningKey(folder), { code: "HOLDFAST_KEY_INVALID" });
  writeFileSync(join(folder, "holdfast.key"), "\0\0\0");
  assert.throws(() => loadOrMakeSigningKey(folder), { code: "HOLDFAST_FILE_UNREADABLE" });
});

test("a token is created once, is readable only by its owner, and matches only itself", (t) => {
  const path = join(temporaryDirectory(t), "agent", "token");
  const token = loadOrMakeToken(path);
  assert.equal(loadOrMakeToken(path), token);
  assert.equal(readFileSync(path, "utf8"), `${token}\n`);
  assert.equal(statSync(path).mode & 0o777, 0o600);
  assert.equal(isSameToken(token, token), true);
  for (const wrong of ["", token.slice(1), `${token} `, token.toUpperCase()])
    assert.equal(isSameToken(token, wrong), false);
  // An empty token would admit every client.
  writeFileSync(path, "\n");
  assert.throws(() => loadOrMakeToken(path), { code: "HOLDFAST_SECRET_INVALID" });
});

test("ids do not repeat, and a digest is SHA-256", () => {
  assert.equal(new Set(Array.from({ length: 10_000 }, makeId)).size, 10_000);
  assert.match(makeId(), /^[0-9a-hjkmnp-tv-z]{12}$/);
  assert.equal(digest("abc").slice(0, 16), "ba7816bf8f01cfea");
});
