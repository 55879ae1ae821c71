/** An edge rotates its token and signing key while it runs, and only on a signed update. */
import assert from "node:assert/strict";
import { createHash, generateKeyPairSync, type KeyObject, sign } from "node:crypto";
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { SignedTrust, TrustedCredentials } from "../../../src/core/model/secrets.ts";
import { Trust } from "../../../src/edge/table/trust.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const root = temporaryDirectory();

interface Key {
  readonly id: string;
  readonly privateKey: KeyObject;
  readonly spki: string;
}

function keyNamed(id: string): Key {
  const { privateKey, publicKey } = generateKeyPairSync("ed25519");
  return { id, privateKey, spki: publicKey.export({ type: "spki", format: "der" }).toString("base64") };
}

const [old, next, stranger] = [keyNamed("old"), keyNamed("next"), keyNamed("stranger")];
const given = { token: "the token of before", keys: { old: old.spki } };
const sum = (token: string) => createHash("sha256").update(token).digest("hex");

function noticeBy(key: Key, number: number, tokens: readonly string[], keys: readonly Key[]): SignedTrust {
  const notice: TrustedCredentials = {
    number,
    tokens: tokens.map(sum),
    keys: Object.fromEntries(keys.map(({ id, spki }) => [id, spki])),
  };
  const trust = JSON.stringify(notice);
  return {
    trust,
    keyId: key.id,
    signature: sign(null, Buffer.from(trust), key.privateKey).toString("base64"),
  };
}

test("a rotation accepts old and new tokens, then only the new one, even after a restart", async () => {
  const folder = join(root, "rolled");
  const trust = await Trust.open(folder, given);
  const isIn = (one: Trust) =>
    ["the token of before", "the new token", "another"].map((token) => one.isToken(`Bearer ${token}`));
  assert.deepEqual(isIn(trust), [true, false, false]);
  const both = noticeBy(old, 1, ["the token of before", "the new token"], [old, next]);
  assert.equal(await trust.applyUpdate(both), "");
  assert.deepEqual(isIn(trust), [true, true, false]);
  // TRUST-1: the new key may sign the notice that retires the old one.
  assert.equal(await trust.applyUpdate(noticeBy(next, 3, ["the new token"], [next])), "");
  assert.deepEqual([isIn(trust), Object.keys(trust.keys)], [[false, true, false], ["next"]]);

  const again = await Trust.open(folder, given);
  assert.deepEqual([isIn(again), Object.keys(again.keys), again.number], [[false, true, false], ["next"], 3]);
  assert.deepEqual(Object.keys(again.allKnownKeys).sort(), ["next", "old"], "TRUST-4");
  assert.match(await again.applyUpdate(both), /does not know the key "old"/);
  assert.match(await again.applyUpdate(noticeBy(next, 2, ["x"], [next])), /change 2, .* change 3/, "TRUST-2");
});

test("TRUST-1: an update without a trusted signature cannot add a signing key", async () => {
  const trust = await Trust.open(join(root, "stranger"), given);
  assert.match(
    await trust.applyUpdate(noticeBy(stranger, 9, ["x"], [stranger])),
    /does not know the key "stranger"/,
  );
  const forged = { ...noticeBy(stranger, 9, ["x"], [stranger]), keyId: "old" };
  assert.match(await trust.applyUpdate(forged), /does not match/);
  assert.deepEqual(Object.keys(trust.keys), ["old"]);
});

test("TRUST-3: a revocation applies at once on a failing disk, and survives a restart once it is saved", async () => {
  const folder = join(root, "full");
  const trust = await Trust.open(folder, given);
  // This prevents the file from being replaced.
  const file = join(folder, "trust.json");
  mkdirSync(file, { recursive: true });
  const answer = trust.applyUpdate(noticeBy(old, 1, ["the new token"], [next]));
  assert.deepEqual([trust.isToken("Bearer the token of before"), Object.keys(trust.keys)], [false, ["next"]]);
  assert.match(await answer, /^the change is in effect, but not saved to disk yet: /);
  rmSync(file, { recursive: true });
  assert.equal(await trust.applyUpdate(noticeBy(next, 1, ["the new token"], [next])), "");
  const again = await Trust.open(folder, given);
  assert.deepEqual([again.isToken("Bearer the token of before"), Object.keys(again.keys)], [false, ["next"]]);
});

test("TRUST-3: a changed configuration overrides earlier updates", async () => {
  const folder = join(root, "configured");
  const trust = await Trust.open(folder, given);
  assert.equal(await trust.applyUpdate(noticeBy(old, 5, ["told"], [next])), "");
  const anew = await Trust.open(folder, { token: "by hand", keys: { stranger: stranger.spki } });
  assert.deepEqual([anew.isToken("Bearer by hand"), anew.isToken("Bearer told")], [true, false]);
  assert.deepEqual([Object.keys(anew.keys), anew.number], [["stranger"], 0]);
});
