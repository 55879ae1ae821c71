/** What `adapters/etcd/leader.ts` does for an agent whose writes are slow, in the simulated network. */

import { hasSlowWrites } from "../../core/machine/heartbeat.ts";
import { successorOfSlowLeader } from "../../core/model/database/store-leader.ts";
import { seconds } from "../kernel.ts";
import type { Site, World } from "../world.ts";

/** A TLS connection, two measurements, and the transfer. */
const roundTrips = 6;

export function replaceSlowLeaders(world: World, site: Site): void {
  const { kernel, network, store } = world;
  const { agent, host, region } = site;
  const { leader } = store;
  const roundTripTo = (voter: string) =>
    network.both(region, voter) && world.site(voter).host.up && store.voters.get(voter)?.running
      ? network.delay(region, voter) + network.delay(voter, region)
      : Number.POSITIVE_INFINITY;
  const canAct = agent.process.running && !store.deaf.has(region) && !store.mute.has(region);
  const isDue =
    canAct &&
    agent.state &&
    hasSlowWrites(agent.state, host.monotonicMs()) &&
    Number.isFinite(roundTripTo(leader));
  const members = isDue
    ? [...store.voters.keys()].map((voter) => ({
        voter,
        isLeader: voter === leader,
        roundTripMs: roundTripTo(voter) / 1000,
      }))
    : [];
  const successor = successorOfSlowLeader(members);
  kernel.after(seconds(1) + (successor ? seconds(2) + roundTrips * roundTripTo(leader) : 0), () => {
    if (successor && store.leader === leader && network.both(leader, successor.voter)) {
      kernel.hit("a slow leader of the store was replaced");
      kernel.dispatch("part", "store", `${successor.voter} leads the store, at the request of ${region}`);
      store.changeLeader(successor.voter);
    }
    replaceSlowLeaders(world, site);
  });
}
