/** Two of three whole agents start cold in mode `auto`, and the bucket decides whether they elect a primary (COLD-4). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { epochsPerRecovery } from "../../../src/core/model/id.ts";
import type { Objects } from "../../../src/ports/objects.ts";
import { nothingAblated } from "../../../src/sim/ablation.ts";
import { fault } from "../../../src/sim/fault.ts";
import { FaultInjector } from "../../../src/sim/fault-injector.ts";
import { millis, seconds } from "../../../src/sim/kernel.ts";
import { plainShape, topologyOf } from "../../../src/sim/shapes.ts";
import { World } from "../../../src/sim/world.ts";
import { WholeAgent } from "../agents/whole-agent.ts";

const to = { kind: "s3", endpoint: "", bucket: "b", prefix: "", region: "", jurisdiction: "here" } as const;
const archive = { backupHour: 0, keepMs: 1e9, proveEveryMs: 1e9, places: [{ name: "bucket", to }] };

/** `branches`: ID -> its epoch and parent. */
function bucketWith(branches: Readonly<Record<string, readonly [number, string | null]>>): Partial<Objects> {
  const stored = new Map(
    Object.entries(branches).map(([id, [epoch, parent]]) => [
      `timelines/${id}.json`,
      JSON.stringify({ epoch, parent }),
    ]),
  );
  // Tools that copy a bucket may add an empty object for each folder.
  stored.set("timelines/", "");
  return {
    list: async () => [...stored.keys()].map((name) => ({ name, bytes: 1, storedAt: 0 })),
    get: async (name) => Buffer.from(stored.get(name) ?? ""),
  };
}

/** All sites lose power, and the third stays silent. Returns whether writes are acknowledged then, and after an approval. */
async function startCold(bucket: Partial<Objects>): Promise<readonly boolean[]> {
  const shape = { ...plainShape, edges: 3 };
  const base = topologyOf(shape);
  let isWoken = false;
  const hooks = {
    topology: { ...base, dataStores: base.dataStores.map((one) => ({ ...one, archive })) },
    onWoken() {
      isWoken = true;
    },
    onWrite: () => undefined,
    effects: () => ({ openDestination: () => bucket as Objects }),
  };
  const world = new World({
    ...{ seed: 1, shape, store: "etcd", clients: 1, thinkMs: 300, tellStory: false, drift: 0 },
    ablation: nothingAblated,
    createAgent: (options) => new WholeAgent(options, hooks),
  });
  const { kernel, oracle } = world;
  const faults = new FaultInjector(world);
  faults.plan([2, 2, 999].map((lasts, a) => fault("kill-region", seconds(10), { a, lasts: seconds(lasts) })));
  const isWritingAt = async (second: number) => {
    while (kernel.now < seconds(second)) {
      kernel.run(kernel.now + millis(2));
      if (isWoken) await new Promise((resolve) => setImmediate(resolve));
      isWoken = false;
    }
    assert.equal(kernel.violation, null);
    return seconds(second - 1) < oracle.lastAckAt;
  };
  assert.ok(await isWritingAt(9));
  const isWriting = await isWritingAt(35);
  if (!isWriting) faults.ask("approve", null);
  return [isWriting, isWriting || (await isWritingAt(50))];
}

const recovered = epochsPerRecovery + 2;

test("COLD-4: they wait for an approval if the archive has a branch of a later recovery, also without its secret key", async () => {
  const keys = async () => ({ recipients: ["age1"], listed: ["age1"], canDecrypt: false });
  const bucket = bucketWith({ a: [1, null], b: [recovered, "a"] });
  assert.deepEqual(await startCold({ ...bucket, keys }), [false, true]);
});

test("COLD-4: they wait while the bucket does not respond", async () =>
  assert.deepEqual(await startCold({ list: () => Promise.reject(new Error("timeout")) }), [false, true]));

test("COLD-4: they start if only the installation from which theirs was restored had a recovery", async () =>
  assert.deepEqual(await startCold(bucketWith({ a: [recovered, null], b: [1, "a"] })), [true, true]));

test("COLD-4: they start if the bucket can never be read", async () =>
  assert.deepEqual(await startCold({ isWriteOnly: async () => true }), [true, true]));
