/** `holdfast config apply --layout zones`: the next step from the layout `synchronous` to the layout `zones`. */
import { movableStores, withNeighbours, withZoneSurvival } from "../../core/config/move-to-zones.ts";
import { defaultRpo, type StarterRegion, starterHosts } from "../../core/config/starter.ts";
import { hostOf, hostsIn, separationOf } from "../../core/model/hosts.ts";
import { describeNames } from "../../core/model/primitives/describe.ts";
import type { DataStoreView } from "../../core/model/status.ts";
import type { Topology } from "../../core/model/topology.ts";
import { exit, fail } from "../exit.ts";

export interface LayoutOptions {
  readonly region?: StarterRegion;
  readonly rpo?: string;
}

export interface LayoutStep {
  readonly text: string;
  /** Tells the operator that another step follows. */
  readonly notice?: string;
}

/**
 * The hosts are added in a step of their own. In one step, commits would stop waiting for the other region before any neighbour
 * has a copy.
 */
export function nextLayoutStep(
  text: string,
  topology: Topology,
  views: readonly Pick<DataStoreView, "name" | "primary" | "members">[],
  { region, rpo }: LayoutOptions,
): LayoutStep {
  const stores = movableStores(topology);
  if (stores.length === 0) refuse("no data store replicates synchronously");
  if (region) {
    const known = hostsIn(topology, region.name);
    const model = known.find(({ agent }) => agent.host === region.host);
    if (!model || !stores.some(({ members }) => members.some((one) => hostOf(one) === model.name)))
      refuse(
        `${region.name} has no database host at ${region.host}: --region takes the name of a region, the address of its host, and then those of the new hosts`,
      );
    const added = starterHosts(region).filter(
      ({ address }) => !known.some(({ agent }) => agent.host === address),
    );
    if (added.length > 0)
      return {
        text: withNeighbours(text, topology, model, added),
        notice: `This first step adds ${describeNames(added.map(({ name }) => name))}, and commits still wait for another region. Once the hosts have joined, run this command again.`,
      };
  }
  for (const store of stores.filter(({ survive }) => !survive)) {
    const view = views.find(({ name }) => name === store.name);
    const primary = view?.primary ?? refuse(`${store.name} has no primary: see "holdfast status"`);
    const neighbours = store.members.filter((one) => separationOf(topology, primary, one) === "zone");
    if (neighbours.length === 0)
      refuse(
        `the primary of ${store.name} has no standby in another zone of ${primary.region}: add hosts with --region ${primary.region}=ADDRESS,ADDRESS,ADDRESS, or switch over to the region that has them`,
      );
    const behind = neighbours.filter(
      ({ name }) => !view?.members.find((one) => one.name === name)?.streaming,
    );
    if (behind.length > 0)
      refuse(
        `${describeNames(behind.map(({ name }) => name))} must stream before commits can wait for a zone. For a host that has not joined, run "holdfast invite ${hostOf(behind[0] ?? primary)}"`,
      );
  }
  if (rpo === undefined && stores.every(({ survive }) => survive)) return { text };
  return { text: withZoneSurvival(text, topology, rpo ?? defaultRpo) };
}

function refuse(because: string): never {
  fail(`${because}. Nothing was changed.`, exit.refused);
}
