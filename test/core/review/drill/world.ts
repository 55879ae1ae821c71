/** A healthy installation as an agent sees it, and drills for it. */
import type { FaultOrder } from "../../../../src/core/model/review/fault.ts";
import type {
  DataStoreView,
  MemberView,
  ServiceView,
  StatusView,
} from "../../../../src/core/model/status.ts";
import type { Topology } from "../../../../src/core/model/topology.ts";
import { plainShape, storeName, topologyOf } from "../../../../src/sim/shapes.ts";
import { statusView } from "../../../agent/api/fake-handlers.ts";

const plain = topologyOf(plainShape);
export const regions = plain.regions.map(({ name }) => name);
export const service = plain.services[0]?.name ?? "";

export function topologyWith(availability: number, rtoMs: number): Topology {
  const objectives = { availability, rtoMs, rpoMs: 0 };
  return { ...plain, services: plain.services.map((one) => ({ ...one, objectives })) };
}

export const topology = topologyWith(0.999, 15_000);

function memberIn(region: string): MemberView {
  const role = region === "west" ? "primary" : "standby";
  return {
    name: `pg-${region}`,
    region,
    state: role,
    role,
    lagBytes: 0,
    position: 1,
    epoch: 3,
    streaming: role === "standby",
    sealed: false,
    freePercent: null,
  };
}

export const store: DataStoreView = {
  name: storeName,
  epoch: 3,
  phase: "committed",
  holder: "pg-west",
  leaseLeftMs: 900,
  frozen: false,
  primary: { member: "pg-west", region: "west" },
  durable: { acknowledgements: 1, standbys: ["pg-central", "pg-east"] },
  members: regions.map(memberIn),
  takeover: { region: "central", needs: "nothing", text: "central takes over" },
  holding: "",
};

export const serviceView: ServiceView = {
  name: service,
  mode: "rw",
  level: 0,
  levelName: "",
  levels: 0,
  order: null,
  targets: regions,
};

export const view: StatusView = {
  ...statusView,
  region: "west",
  mode: "auto",
  requests: [],
  dataStores: [store],
  services: [serviceView],
  regions: regions.map((name) => ({ name, state: "active", agentAlive: true, beatMsAgo: 10, sees: {} })),
};

export const withStore = (change: Partial<DataStoreView>): StatusView => ({
  ...view,
  dataStores: [{ ...store, ...change }],
});

export const withRegion = (name: string, change: Partial<StatusView["regions"][number]>): StatusView => ({
  ...view,
  regions: view.regions.map((one) => (one.name === name ? { ...one, ...change } : one)),
});

export const crash: FaultOrder = {
  id: "one",
  number: 1,
  region: "west",
  boot: "first",
  by: "ada",
  why: "a test",
  at: 1000,
  fault: { kind: "primary-crash", dataStore: storeName, epoch: 3 },
  forMs: 60_000,
  rtoMs: 15_000,
  injectedAt: null,
  result: null,
  ended: null,
};

export const errors: FaultOrder = {
  ...crash,
  fault: { kind: "region-errors", service, percent: 100, delayMs: 500 },
};
