/**
 * A status of three regions with one data store, for tests of plans: west is primary, central and east are
 * standbys.
 */
import type { DataStoreView, MemberView, RegionView, StatusView } from "../../../../src/core/model/status.ts";
import { plainShape, storeName, topologyOf } from "../../../../src/sim/shapes.ts";

export const topology = topologyOf(plainShape);
const names = ["west", "central", "east"];

export interface Seen {
  readonly leader?: string | null;
  /** The regions whose agents are silent. */
  readonly dead?: readonly string[];
  /** Region -> number of the order. */
  readonly drained?: Readonly<Record<string, number>>;
  /** Orders that the routing table follows. Absent: all. */
  readonly followed?: Readonly<Record<string, number>>;
  /** West sends a tenth of its requests to version 2 of the first service, unless that is paused. */
  readonly trial?: "on" | "paused";
}

export function seen(observations: Seen): StatusView {
  const { leader = "west", dead = [], drained = {}, followed = drained, trial } = observations;
  const members = names.map(
    (region): MemberView => ({
      name: `pg-${region}`,
      region,
      state: region === leader ? "primary" : "standby",
      role: region === leader ? "primary" : "standby",
      lagBytes: 0,
      position: 1,
      epoch: 3,
      streaming: region !== leader && !dead.includes(region),
      sealed: false,
      freePercent: null,
    }),
  );
  const next = names.find((region) => region !== leader && !dead.includes(region)) ?? null;
  const store: DataStoreView = {
    name: storeName,
    epoch: 3,
    phase: leader === null ? "vacant" : "committed",
    primary: leader === null ? null : { member: `pg-${leader}`, region: leader },
    holder: `pg-${leader}`,
    leaseLeftMs: 900,
    frozen: false,
    members,
    holding: "",
    durable: {
      acknowledgements: 1,
      standbys: members.flatMap(({ role, name }) => (role === "standby" ? [name] : [])),
    },
    takeover: {
      region: next,
      needs: next === null ? "repair" : "nothing",
      text: `${next ?? "nobody"} takes over`,
    },
  };
  const order = { percent: 100, by: "lead", why: "a test", at: 1, forMs: 0 };
  const tried = {
    ...order,
    number: 1,
    service: topology.services[0]?.name ?? "",
    staying: [],
    percent: 10,
    version: "2",
    ...(trial === "paused" && { isPaused: true }),
  };
  const regions = names.map(
    (name): RegionView => ({
      name,
      state: drained[name] ? "drained" : "active",
      agentAlive: !dead.includes(name),
      beatMsAgo: 10,
      sees: {},
      ...(drained[name] && { drains: [{ ...order, number: drained[name], service: null, staying: [] }] }),
      ...(trial && name === "west" && { drains: [tried] }),
    }),
  );
  const services = topology.services.map(({ name }) => ({
    name,
    mode: "rw" as const,
    level: 0,
    levelName: "",
    levels: 0,
    order: null,
    targets: names.filter((region) => !drained[region] && !dead.includes(region)),
  }));
  return {
    topology: "shop",
    mode: "auto",
    profile: "fast",
    region: "central",
    storeSeenMsAgo: 12,
    servedBy: "",
    requests: [],
    dataStores: [store],
    regions,
    services,
    routing: { generation: 1, epoch: 3, because: "", waitsFor: [], drains: followed },
  };
}
