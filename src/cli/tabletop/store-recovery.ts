/** `holdfast server store recover` in the simulator: the command's records, in a new simulated store. */
import type { SharedRecord } from "../../core/machine/event.ts";
import { type AgentRecord, recordKeys } from "../../core/model/record.ts";
import { isVoteQuorum, votersByRegionOf, votersOf } from "../../core/model/voters.ts";
import { candidatesOf, type Recovery, unsealedMembers } from "../../features/store-recovery/decisions.ts";
import { SharedStore } from "../../sim/shared-store.ts";
import { recoveredRecords } from "../recovery/procedure.ts";
import type { Exercise } from "./exercise.ts";

export function recoverStore(exercise: Exercise): { isDone: boolean; text: string } {
  const { world } = exercise;
  const { topology, dataStore, kernel, network } = world;
  const survivors = votersOf(topology).filter((name) => !exercise.silentHosts().includes(name));
  const [host] = survivors;
  if (host === undefined || candidatesOf(topology, dataStore, survivors).length === 0)
    return { isDone: false, text: "refused: no host that responds has a member that may become primary" };
  const hasMajority = isVoteQuorum(votersByRegionOf(topology), (name) => survivors.includes(name));
  if (world.store.hasQuorum() && hasMajority)
    return {
      isDone: false,
      text: "refused: the control store works, and a majority of the regions responds",
    };

  exercise.powerOffSilentHosts();
  exercise.isStoreRecovered = true;
  world.oracle.isRetired = true;
  const at = Math.floor(world.site(host).host.wallMs());
  const recovery: Recovery = {
    schema: 1,
    id: "recovery",
    number: 1,
    host,
    survivors,
    by: "operator",
    why: "tabletop",
    at,
  };
  const before = [...world.store.records].flatMap(([key, { record }]) =>
    record ? [[key, JSON.stringify(record)] as const] : [],
  );
  const store = new SharedStore({
    kernel,
    network,
    kind: "etcd",
    regions: [host],
    isUp: () => true,
    asText: false,
    onApplied() {},
  });
  for (const [key, text] of Object.entries(recoveredRecords(topology, Object.fromEntries(before), recovery)))
    if (key !== recordKeys.recovery) store.put(key, JSON.parse(text) as SharedRecord);
  world.store = store;
  for (const { agent } of survivors.map((name) => world.site(name))) {
    agent.kill();
    agent.start();
  }

  // RECOVERY-3
  const agentOf = (name: string) =>
    (store.records.get(recordKeys.agent(name))?.record ?? null) as AgentRecord | null;
  exercise.advance(60_000, () => {
    const lease = world.lease();
    return lease !== undefined && unsealedMembers(dataStore, lease, recovery, agentOf).length === 0;
  });
  return exercise.request("allow-data-loss");
}
