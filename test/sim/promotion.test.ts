/** PROOF-9: the loss of a primary right after its promotion needs no operator. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type LeaseRecord, recordKeys } from "../../src/core/model/record.ts";
import type { SignedTable } from "../../src/core/model/routing.ts";
import { fault } from "../../src/sim/fault.ts";
import { FaultInjector } from "../../src/sim/fault-injector.ts";
import { seconds } from "../../src/sim/kernel.ts";
import { storeName } from "../../src/sim/shapes.ts";
import { baseTopology, crashRun, type Scenario, type Stage } from "./agents/crash-run.ts";

/** The target of a switchover is lost for 20 s, just as it sends the commit of its lease. */
function lostAtCommit(stage: Stage): Scenario {
  const lease = () => stage.read<LeaseRecord>(recordKeys.lease(storeName));
  let lost: { readonly at: number; readonly epoch: number } | undefined;
  let hasResumed = false;
  return {
    topology: baseTopology,
    prefix: recordKeys.request(""),
    onWrite(agent, key) {
      const { phase, holder = "", epoch = 0, primary } = lease() ?? {};
      if (lost || key !== recordKeys.lease(storeName) || phase !== "claimed" || !primary) return;
      if (!stage.world.members.get(holder)?.isPrimary) return;
      lost = { at: stage.world.kernel.now, epoch };
      new FaultInjector(stage.world).inflict(
        fault("kill-region", lost.at, { a: stage.agents.indexOf(agent), lasts: seconds(20) }),
      );
    },
    operate({ running, clock }) {
      const body = {
        kind: "switchover",
        dataStore: storeName,
        toRegion: null,
        ifEpoch: 0,
        by: "operator",
        why: "",
      } as const;
      return (
        stage.read(recordKeys.request("r")) ??
        running.planning.ordering.submit("r", body, clock.timeout(2000))
      );
    },
    missing() {
      const { kernel, oracle } = stage.world;
      if (!lost || kernel.now < lost.at + seconds(15)) return "the new primary has not been lost for long";
      hasResumed ||= lost.at + seconds(1) < oracle.lastAckAt;
      if (!hasResumed) stage.violate("PROOF-9", "writes wait for the lost region");
      const history = stage.read<SignedTable>(recordKeys.routing)?.table.stores[storeName]?.history;
      if ((history?.intactSince ?? 0) <= lost.epoch)
        stage.violate("PROOF-9", "sessions of the lost timeline could continue");
      return "";
    },
  };
}

test("a standby takes over from a primary that it has never streamed from", async () => {
  const run = await crashRun(lostAtCommit, 1, 0);
  assert.equal(run.violation, null, run.story.slice(-40).join("\n"));
});
