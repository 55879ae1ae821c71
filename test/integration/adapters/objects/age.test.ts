/** Encrypted objects: key files, key rotation, release 0.3.0, and the program `age`. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { existsSync, mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { generateHybridIdentity, generateX25519Identity, identityToRecipient } from "age-encryption";
import { decrypt, encrypt, NoMatchingKey, parseKeyFile } from "../../../../src/adapters/objects/age.ts";
import { DirectoryObjects } from "../../../../src/adapters/objects/directory.ts";
import { openDestination } from "../../../../src/adapters/objects/open.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const age = ["/opt/holdfast-parts/bin/age", "/usr/bin/age"].find((path) => existsSync(path));
const [oldKey, newKey] = [await generateX25519Identity(), await generateX25519Identity()];
const [oldPublic, newPublic] = [await identityToRecipient(oldKey), await identityToRecipient(newKey)];
const keys = await parseKeyFile(`# a comment\n${oldKey}\n`);
const sizes = [0, 1, 65_535, 65_536, 65_537, 262_144, 1_000_000];
const signal = new AbortController().signal;
const root = temporaryDirectory();

function encryptedFolder() {
  const path = mkdtempSync(join(root, "place-"));
  const keyFile = join(path, "key");
  return {
    place: openDestination({ name: "near", to: { kind: "folder", region: "west", path } }, "db", keyFile),
    raw: new DirectoryObjects(path, "db"),
    list: (...lines: string[]) => writeFileSync(keyFile, lines.join("\n")),
  };
}

test("encryption is randomized, and an altered or truncated object never decrypts", async () => {
  for (const size of sizes) {
    const content = randomBytes(size);
    const sealed = await encrypt(content, keys);
    assert.deepEqual(await decrypt(sealed, keys), content);
    assert.notDeepEqual(await encrypt(content, keys), sealed);
    for (const at of [30, 100, sealed.length - 1]) {
      const altered = Buffer.from(sealed);
      altered[at] = (altered[at] as number) ^ 1;
      await assert.rejects(decrypt(altered, keys));
    }
    await assert.rejects(decrypt(sealed.subarray(0, -1), keys), (error) => !(error instanceof NoMatchingKey));
  }
});

test("a key file encrypts to its first secret key and its public keys, and a bad line is named without its content", async () => {
  const both = await parseKeyFile(`# public key: age1ignored\r\n${newKey.toLowerCase()}\r\n  ${oldKey}\r\n`);
  assert.deepEqual([both.recipients, both.listed], [[newPublic], [newPublic, oldPublic].sort()]);
  assert.deepEqual((await parseKeyFile(`${newKey}\n${oldPublic}`)).recipients, both.listed);
  const damaged = oldKey.replace(/.$/, (last) => (last === "Q" ? "P" : "Q"));
  for (const line of [damaged, oldPublic.slice(0, -1), "ssh-ed25519 AAAA"])
    await assert.rejects(
      parseKeyFile(`${newKey}\n${line}`),
      ({ message }: Error) => message.includes("line 2") && !message.includes(line),
    );
  await assert.rejects(parseKeyFile("# empty"), RangeError);
});

test("a post-quantum key can replace a classic one, but objects are never encrypted to both kinds", async () => {
  const [hybrid, content] = [await generateHybridIdentity(), Buffer.from("content")];
  const rotated = await parseKeyFile(`${hybrid}\n${oldKey}`);
  for (const writer of [keys, rotated])
    assert.deepEqual(await decrypt(await encrypt(content, writer), rotated), content);
  const mixed = await parseKeyFile(`${hybrid}\n${oldPublic}`);
  await assert.rejects(encrypt(content, mixed), /post-quantum and classic/);
  assert.deepEqual(await decrypt(await encrypt(content, rotated), mixed), content);
});

test("after a rotation the listed keys open old and new objects, and the retired key opens no new one", async () => {
  const { place, list } = encryptedFolder();
  list(oldKey);
  await place.put("wal/1", Buffer.from("one"), signal);
  list(newKey, oldKey);
  await place.put("wal/2", Buffer.from("two"), signal);
  const names = (await place.list("wal/", signal)).map(({ name }) => name);
  const readAll = () =>
    Promise.all(names.map((name) => place.get(name, signal).then(String, ({ code }) => code)));
  assert.deepEqual(await readAll(), ["one", "two"]);
  list(oldKey, newKey);
  assert.deepEqual(await readAll(), ["one", "two"]);
  list(oldKey);
  assert.deepEqual(await readAll(), ["one", "HOLDFAST_ARCHIVE_KEY"]);
  list(newKey);
  assert.deepEqual(await readAll(), ["HOLDFAST_ARCHIVE_KEY", "two"]);
  assert.equal(await place.put("wal/1", Buffer.from("one"), signal), "there", "WAL shipping goes on");
  assert.equal(await place.put("wal/2", Buffer.from("two"), signal), "there");
  assert.equal(await place.put("wal/2", Buffer.from("other"), signal), "differs");
});

test("a host with only the public key archives, and cannot read", async () => {
  const { place, list } = encryptedFolder();
  list(newPublic);
  for (const outcome of ["stored", "there"])
    assert.equal(await place.put("wal/1", Buffer.from("one"), signal), outcome);
  for (const outcome of ["stored", "differs"])
    assert.equal(await place.put("base/1", Buffer.from(outcome), signal), outcome);
  const [{ name } = { name: "" }] = await place.list("wal/", signal);
  await assert.rejects(place.get(name, signal), { code: "HOLDFAST_ARCHIVE_KEY" });
  list(newKey);
  assert.equal(String(await place.get(name, signal)), "one");
});

test("the program age opens an object with the same key, and we open what it makes", {
  skip: age ? false : "age is not installed: scripts/install-test-parts.sh does it where micromamba is",
}, async () => {
  const keyFile = join(root, "key");
  writeFileSync(keyFile, `${oldKey}\n`, { mode: 0o600 });
  for (const size of sizes) {
    const content = randomBytes(size);
    const run = (args: readonly string[], input: Buffer) =>
      execFileSync(age ?? "age", args, { input, maxBuffer: 2 ** 26 });
    assert.deepEqual(run(["-d", "-i", keyFile], await encrypt(content, keys)), content);
    assert.deepEqual(await decrypt(run(["-e", "-i", keyFile], content), keys), content);
  }
});
