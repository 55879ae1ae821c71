/**
 * Checks liveness in a run with permanent faults.
 *
 * LIVE-1. Within six leases of the healing, the clients of a majority of regions commit, and each then keeps committing at
 *   least once a lease. Any majority counts, because a broken link does not tell which of its two regions is at fault.
 *
 * That does not apply if no member of the healed regions provably has every write. An operator approves a failover
 * only where the rules demand one: it would lose asynchronous writes, or a move did not help (USABLE-4, USABLE-5).
 */

import { unusableAfterMs } from "../../core/model/database/reachability.ts";
import { majorityOf } from "../../core/model/voters.ts";
import type { FaultInjector } from "../fault-injector.ts";
import { millis, seconds } from "../kernel.ts";
import { storeName } from "../shapes.ts";
import type { Site, World } from "../world.ts";

export function expectService(
  world: World,
  injector: FaultInjector,
  minority: readonly number[],
  hasProofWithout: (lost: ReadonlySet<Site>) => boolean,
): void {
  const { kernel, clients, siteList, topology } = world;
  const lease = millis(unusableAfterMs(topology.profile));
  const deadline = kernel.now + 6 * lease;
  let servedSince = kernel.now;
  while (!kernel.violation && servedSince <= deadline) {
    if (servedSince + 3 * lease <= kernel.now) return kernel.hit("a majority was served while faults lasted");
    kernel.run(kernel.now + seconds(1));
    const served = clients.filter(({ committedAt }) => kernel.now - lease <= committedAt);
    if (served.length < majorityOf(clients)) servedSince = kernel.now;
    const blocker = siteList
      .map(blockerAt)
      .find((code) => code === "would-lose-writes" || code === "did-not-help");
    if (blocker) {
      kernel.hit(`an operator approved: ${blocker}`);
      injector.ask("approve", null);
    }
  }
  if (!hasProofWithout(new Set(siteList.filter((_, index) => minority.includes(index)))))
    return kernel.hit("stuck: nothing can be proven");
  const reasons = siteList.flatMap(({ agent }) => agent.state?.dataStores[storeName]?.waitReason || []);
  kernel.violate(
    "LIVE-1",
    `most regions' clients cannot commit; the agents say: ${reasons.join("; ") || "nothing"}`,
  );
}

function blockerAt({ agent }: Site): string | undefined {
  const dataStore = agent.state?.dataStores[storeName];
  const decision = dataStore?.holderState?.unusable?.decision;
  return decision?.kind === "hold" ? decision.code : undefined;
}
