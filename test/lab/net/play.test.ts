/** What happens to a scenario's other faults when one fails or the run is stopped, in a fake lab. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { Network } from "../../../src/lab/net/network.ts";
import { injectAllFaults } from "../../../src/lab/scenarios/play.ts";
import type { ScenarioFault } from "../../../src/lab/scenarios/scenario.ts";
import type { World } from "../../../src/lab/world.ts";

const longMs = 600_000;

/** Concurrent with a killed agent, which needs a moment to restart. */
async function breakBeside(other: ScenarioFault, onBroken: (stop: () => void) => void, because: RegExp) {
  let isBack = false;
  const agent = {
    pid: null,
    spec: { name: "agent eu-west" },
    ready: async () => {
      await nextTurn();
      isBack = true;
    },
  };
  const region = { name: "eu-west", member: null };
  const world = { layout: { regions: [] }, region: () => region, one: () => agent } as unknown as World;
  const parts = { world, network: {} as Network, primaryRegion: () => region.name };
  const stopping = new AbortController();
  const stop = () => stopping.abort();
  const kill = { fault: "process-kill", at: region.name, process: "agent", after: 0, for: longMs } as const;
  try {
    const telling = { reportProgress: () => onBroken(stop), signal: stopping.signal };
    await assert.rejects(injectAllFaults([kill, other], parts, telling), because);
    assert.ok(isBack, "the agent was still on its way back");
  } finally {
    stop();
  }
}

test("a failed fault is reported only after the other faults have been removed", async () => {
  const wipe = { fault: "member-wiped", at: "eu-west", after: 0, for: longMs } as const;
  await breakBeside(wipe, () => undefined, /no member to wipe/);
});

test("a stopped run waits until every fault has been removed", async () => {
  const later = { fault: "etcd-leader-moved", after: longMs, for: longMs } as const;
  await breakBeside(later, (stop) => stop(), /aborted/);
});
