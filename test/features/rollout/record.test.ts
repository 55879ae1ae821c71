/**
 * Topologies in the control store are compressed, and valid only with a signature that the region accepts.
 */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { compileFor, storeAppliedTopology } from "../../../src/agent/process/stored-topology.ts";
import { effectiveTopology } from "../../../src/cli/topology/effective-topology.ts";
import { diffTopologies } from "../../../src/core/config/diff.ts";
import type { Topology } from "../../../src/core/model/topology.ts";
import { fieldsOutsideDigest } from "../../../src/features/rollout/decisions/outside-digest.ts";
import {
  type ActiveTopology,
  createTopologyReader,
  packTopology,
  unpackTopology,
} from "../../../src/features/rollout/record.ts";
import { composed, sha256 } from "../../agent/three-regions.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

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

test("a topology that 0.9.0 stored without sessionContinuity keeps it on, until it is applied or its file changes", async (t) => {
  const [stateDir, seal] = [temporaryDirectory(t), sealWith("ours")];
  const [file, omitting] = [join(stateDir, "holdfast.yaml"), text.replace(/^ +sessionContinuity:.*\n/m, "")];
  const isOn = ({ topology }: ActiveTopology) => topology.dataStores[0]?.sessionContinuity !== false;
  const today = compileFor(file, omitting) as Topology;
  const { open } = createTopologyReader({ compile: async () => today, seal });
  const packed = packTopology(omitting, 1, today.digest, seal);
  const former = (await open(packed)) as ActiveTopology;
  const applied = (await open({ ...packed, ...fieldsOutsideDigest(today) })) as ActiveTopology;
  assert.deepEqual([isOn(former), isOn(applied)], [true, false]);
  assert.deepEqual(
    diffTopologies(former.topology, today).map(({ path }) => path.split(" ").at(-1)),
    ["sessionContinuity"],
  );

  const afterRestart = (running: ActiveTopology) => {
    storeAppliedTopology(stateDir, file, running);
    return isOn(effectiveTopology(file, stateDir));
  };
  writeFileSync(file, omitting);
  assert.deepEqual([applied, former].map(afterRestart), [false, true]);
  writeFileSync(file, `${omitting}# edited\n`);
  const edited = effectiveTopology(file, stateDir);
  assert.deepEqual([isOn(edited), afterRestart(edited)], [false, false]);
});
