/** When the upgrade job deletes a pod. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { upgradePod } from "../../../src/cli/kubernetes/pod-upgrade.ts";
import type { StatefulSet } from "../../../src/cli/kubernetes/stateful-set.ts";

/** A revision is named after the fate of its pods. Resolves with the outcome, and the revisions of all pods. */
async function upgrade(from: string, to: string, refusal: string | null, isAlive = from.startsWith("ready")) {
  const pods = [from];
  let isHeld = true;
  const set: StatefulSet = {
    async read() {
      const revision = pods.at(-1) ?? "";
      const [isReady, hasStarted] = [revision.startsWith("ready"), revision !== "pending"];
      const pod = { uid: "", revision, isStopping: false, isReady, hasStarted, problem: revision };
      return { host: "west", revision: to, isRolledOut: from === to, pod };
    },
    async setHeld(next) {
      isHeld = next;
    },
    deletePod: async () => void pods.push(isHeld ? from : to),
  };
  const host = { isAlive: async () => isAlive, takeTurn: async () => refusal, missing: async () => null };
  const options = { withinMs: 100, pollMs: 1, log: () => undefined, signal: new AbortController().signal };
  const { kind } = await upgradePod(set, host, options);
  assert.ok(isHeld);
  return [kind, ...pods];
}

test("a pod that is ready, or whose agent is alive, is not replaced while the cluster still needs it", async () => {
  assert.deepEqual(await upgrade("ready", "ready-2", null), ["replaced", "ready", "ready-2"]);
  assert.deepEqual(await upgrade("ready", "ready-2", "needed", false), ["refused", "ready"]);
  assert.deepEqual(await upgrade("crashing", "ready", "needed", true), ["refused", "crashing"]);
  assert.deepEqual(await upgrade("ready", "ready", "needed"), ["unchanged", "ready"]);
  assert.deepEqual(await upgrade("pending", "ready", "needed"), ["replaced", "pending", "ready"]);
});

test("an upgrade is rolled back only if the new pod has never run", async () => {
  assert.deepEqual(await upgrade("ready", "pending", null), ["reverted", "ready", "pending", "ready"]);
  assert.deepEqual(await upgrade("ready", "crashing", null), ["failed", "ready", "crashing"]);
});
