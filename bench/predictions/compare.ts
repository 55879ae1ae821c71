/** One simulated run that compares "if it fails now, X takes over" with what happens when the primary's region then fails. */
import { viewStatus } from "../../src/agent/status/view.ts";
import { type LeaseRecord, recordKeys } from "../../src/core/model/record.ts";
import type { TakeoverView } from "../../src/core/model/status.ts";
import { fault, forever } from "../../src/sim/fault.ts";
import { FaultInjector } from "../../src/sim/fault-injector.ts";
import { millis, seconds } from "../../src/sim/kernel.ts";
import { storeName } from "../../src/sim/shapes.ts";
import { planFor } from "../../src/sim/swarm.ts";
import { World } from "../../src/sim/world.ts";

export type Outcome =
  | "the named region took over"
  | "the stated alternative took over"
  | "the named region became primary, but no edge was left for clients"
  | "no region took over, as predicted"
  | "a region took over, although status promised none"
  | "WRONG: another region took over"
  | "WRONG: no region took over"
  | "no primary, so no prediction";

/** After the seed's random faults and 1 to 30 s of recovery, one agent is asked and the primary's region is powered off. */
export function compare(seed: number): { readonly outcome: Outcome; readonly prediction: string } {
  const plan = planFor(seed);
  const world = new World(plan.world);
  const { kernel, oracle, siteList } = world;
  const faults = new FaultInjector(world);
  faults.plan(plan.faults);
  kernel.run(plan.healAt);
  faults.healAll();
  kernel.run(kernel.now + seconds(1 + (seed % 30)));

  const { agent, host } = siteList[seed % siteList.length] ?? {};
  const store = agent?.state && host ? viewStatus(agent.state, host.monotonicMs()).dataStores[0] : undefined;
  const primary = siteList.findIndex(({ region }) => region === store?.primary?.region);
  if (!store?.takeover || primary < 0) return { outcome: "no primary, so no prediction", prediction: "" };

  const failedAt = kernel.now;
  new FaultInjector(world).inflict(fault("kill-region", failedAt, { a: primary, lasts: forever }));
  const isWriting = () => oracle.lastAckAt > failedAt + millis(500);
  while (!isWriting() && !kernel.violation && kernel.now < failedAt + seconds(90))
    kernel.run(kernel.now + seconds(2));
  if (kernel.violation) throw new Error(`seed ${seed} violates ${kernel.violation.invariant}`);
  const lease = world.store.records.get(recordKeys.lease(storeName))?.record as LeaseRecord | undefined;
  const holder = store.members.find(({ name }) => name === lease?.primary?.member)?.region;
  const { region, needs, text: prediction } = store.takeover;
  // Some simulated topologies have edges in two regions only. Without an edge, no write can confirm the takeover.
  const isUnreachable = !isWriting() && !siteList.some(({ edge }) => edge?.process.running);
  if (isUnreachable && needs === "nothing" && lease?.phase === "committed" && holder === region)
    return { outcome: "the named region became primary, but no edge was left for clients", prediction };
  return { outcome: outcomeOf(store.takeover, isWriting() ? holder : undefined), prediction };
}

function outcomeOf(
  { region, alternatives = [], needs }: TakeoverView,
  successor: string | undefined,
): Outcome {
  if (needs !== "nothing")
    return successor
      ? "a region took over, although status promised none"
      : "no region took over, as predicted";
  if (successor === undefined) return "WRONG: no region took over";
  if (successor === region) return "the named region took over";
  return alternatives.includes(successor)
    ? "the stated alternative took over"
    : "WRONG: another region took over";
}
