/**
 * Topologies in the control store are compressed, and valid only with a signature that the region accepts.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { packTopology, unpackTopology } from "../../../src/features/rollout/record.ts";
import { composed, sha256 } from "../../agent/three-regions.ts";

const sealWith = (key: string) => ({
  sign: (text: string) => ({ keyId: key, signature: sha256(key + text) }),
  verify: (text: string, keyId: string, signature: string) =>
    keyId === key && signature === sha256(key + text),
});
const text = composed();
const stored = packTopology(text, 3, "abc", sealWith("ours"));

test("a topology round-trips, compressed to less than half its size", () => {
  assert.equal(unpackTopology(stored, sealWith("ours")), text);
  assert.ok(stored.packed.length < text.length / 2, `${stored.packed.length} of ${text.length}`);
});

test("a topology with a foreign signature or modified fields is rejected", () => {
  const other = packTopology("name: other", 3, "abc", sealWith("theirs"));
  for (const changed of [
    other,
    { ...stored, packed: other.packed },
    { ...stored, number: 4 },
    { ...stored, digest: "x" },
  ])
    assert.throws(() => unpackTopology(changed, sealWith("ours")), /it is not signed by a key/);
});
