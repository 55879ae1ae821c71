/** The predicted effect of losing each region: write pause, data loss and outages. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { outlookOf } from "../../src/agent/status/outlook.ts";
import type { DataStoreView, MemberView, StatusView } from "../../src/core/model/status.ts";
import { plainShape, storeName, topologyOf } from "../../src/sim/shapes.ts";
import { statusView } from "./api/fake-handlers.ts";

const topology = topologyOf(plainShape);

function memberIn(region: string): MemberView {
  return {
    name: `pg-${region}`,
    region,
    state: region === "west" ? "primary" : "standby",
    role: region === "west" ? "primary" : "standby",
    lagBytes: 0,
    position: 1,
    epoch: 3,
    streaming: region !== "west",
    sealed: false,
    freePercent: null,
  };
}

const store: DataStoreView = {
  name: storeName,
  epoch: 3,
  phase: "committed",
  primary: { member: "pg-west", region: "west" },
  holder: "pg-west",
  leaseLeftMs: 900,
  frozen: false,
  durable: { acknowledgements: 1, standbys: ["pg-central", "pg-east"] },
  members: ["west", "central", "east"].map(memberIn),
  takeover: { region: "central", needs: "nothing", text: "central takes over" },
  holding: "",
};

function outlook(change: Partial<StatusView> = {}, silent: readonly string[] = []) {
  const regions = topology.regions.map(({ name }) => ({
    name,
    state: "active" as const,
    agentAlive: !silent.includes(name),
    beatMsAgo: 10,
    sees: {},
  }));
  const view: StatusView = { ...statusView, dataStores: [store], regions, ...change };
  return new Map(outlookOf(topology, view).regions.map((one) => [one.region, one]));
}

test("losing the primary's region causes a bounded write pause, and losing a standby's region has no effect", () => {
  const found = outlook();
  const west = found.get("west");
  assert.equal(west?.severity, "pause");
  assert.ok((west?.writesWithinMs ?? 0) > topology.profile.leaseMs);
  assert.match(west?.effects.join() ?? "", /central takes over/);
  const fitted = { ...store, fitted: { leaseMs: topology.profile.leaseMs - 3000, because: "" } };
  const sooner = outlook({ dataStores: [fitted] }).get("west")?.writesWithinMs ?? 0;
  assert.equal(Math.round(sooner), Math.round((west?.writesWithinMs ?? 0) - 3000 * 1.01));
  assert.deepEqual([found.get("east")?.severity, found.get("east")?.writesWithinMs], ["fine", null]);
});

test("losing the only standby is harmless only while the WAL copy streams", () => {
  const walCopy: MemberView = { ...memberIn("east"), name: "wal-east", role: "none" };
  const members = ["west", "central"].map(memberIn);
  const durable = { acknowledgements: 1, standbys: ["pg-central", "wal-east"] };
  const severity = (change: Partial<DataStoreView>) =>
    outlook({ dataStores: [{ ...store, members, durable, ...change }] }).get("central")?.severity;
  assert.equal(severity({ walCopy }), "fine");
  assert.equal(severity({ walCopy: { ...walCopy, streaming: false } }), "worse");
});

test("the outlook reports an outage if no member can take over, and counts the remaining agents", () => {
  const takeover = { region: null, needs: "repair", text: "no member can take over" } as const;
  const found = outlook({ dataStores: [{ ...store, takeover }] }, ["east"]);
  assert.equal(found.get("west")?.severity, "down");
  assert.match(found.get("central")?.effects.join() ?? "", /1 of 3 agents are left/);
});

test("with etcd, losing a second region of three stops writes, even just after the first loss", () => {
  const lost = {
    name: "east",
    state: "active" as const,
    agentAlive: true,
    isGone: true,
    beatMsAgo: 6000,
    sees: {},
  };
  const regions = ["west", "central"].map((name) => ({ ...lost, name, isGone: false, beatMsAgo: 10 }));
  const view: StatusView = { ...statusView, dataStores: [store], regions: [...regions, lost] };
  const etcd = { ...topology, store: { kind: "etcd", endpoints: ["http://127.0.0.1:2379"] } } as const;
  const central = outlookOf(etcd, view).regions.find(({ region }) => region === "central");
  assert.equal(central?.severity, "down");
  assert.match(central?.effects[0] ?? "", /^1 of 3 agents are left, .* writes stop if the control store/);
  const alone = { ...store, durable: { acknowledgements: 1, standbys: ["pg-central"] } };
  const effectsOf = (of: typeof topology) =>
    outlookOf(of, { ...view, dataStores: [alone] }).regions.find(({ region }) => region === "central")
      ?.effects;
  assert.match(effectsOf(topology)?.[0] ?? "", /^orders-db continues in west alone/);
  assert.match(effectsOf(etcd)?.[1] ?? "", /^at best orders-db continues in west alone/);
  // If the addresses show that it runs on the same host, the result is certain.
  const endpoints = view.regions.map(({ name }) => `https://${name}.example:2379`);
  const placed = view.regions.map((one) => ({ ...one, agent: `https://${one.name}.example:7400` }));
  const { regions: known } = outlookOf(
    { ...topology, store: { kind: "etcd", endpoints } },
    { ...view, dataStores: [alone], regions: placed },
  );
  const effects = known.find(({ region }) => region === "central")?.effects.join("\n") ?? "";
  assert.match(effects, /and writes stop with the control store/);
  assert.doesNotMatch(effects, /continues in/);
});

test("an unresponsive region is shown as gone", () => {
  const found = outlook({ dataStores: [{ ...store, primary: null }] }, ["west", "central"]);
  assert.deepEqual([found.get("west")?.severity, found.get("central")?.severity], ["gone", "gone"]);
  assert.equal(found.get("east")?.severity, "down");
});

test("agents hidden by an unresponsive control store are not counted as lost", () => {
  const regions = topology.regions.map(({ name }) => ({
    name,
    state: "active" as const,
    agentAlive: false,
    isHidden: true,
    beatMsAgo: 9000,
    sees: {},
  }));
  assert.deepEqual(outlook({ regions }).get("east")?.effects, []);
});

test("a service available in only one region goes down with that region", () => {
  const service = {
    name: "orders",
    mode: "rw",
    level: 0,
    levelName: "",
    levels: 0,
    order: null,
    targets: ["east"],
  } as const;
  const found = outlook({ services: [service] });
  assert.deepEqual(found.get("east")?.effects, ["orders would be down in all regions"]);
  assert.equal(found.get("east")?.severity, "down");
  const spread = { ...service, targets: ["east", "west"] };
  assert.equal(outlook({ services: [spread] }).get("east")?.severity, "fine");
  // An operator has stopped it in the other region.
  const stopped = { ...spread, down: [{ region: "west", seenBy: ["east"] }] };
  assert.deepEqual(outlook({ services: [stopped] }).get("east")?.effects, [
    "orders would be down in all regions",
  ]);
});

test("without a primary, losing a standby that could take over is reported as harmful", () => {
  const service = {
    name: "orders",
    mode: "rw",
    level: 0,
    levelName: "",
    levels: 0,
    order: null,
    targets: ["west", "east"],
    down: [{ region: "west", seenBy: ["east"] }],
  } as const;
  const stopped = { ...store, primary: null };
  const found = outlook({ dataStores: [stopped], services: [service] }, ["west"]);
  assert.deepEqual(found.get("west"), {
    region: "west",
    severity: "gone",
    writesWithinMs: null,
    effects: ["that region serves nothing now"],
  });
  // One agent of three cannot promote a standby.
  assert.equal(found.get("central")?.effects[0], "writes to orders-db stay stopped until a region is back");
  assert.equal(found.get("central")?.severity, "down");
  const withAll = outlook({ dataStores: [stopped] }).get("central");
  assert.deepEqual(withAll?.effects, ["orders-db would lose a standby that may take over"]);
  assert.equal(withAll?.severity, "worse");
});

const alive = topology.regions.map(({ name }) => ({
  name,
  state: "active" as const,
  agentAlive: true,
  beatMsAgo: 10,
  sees: {},
}));

test("strict asynchronous writes wait when their last standby is lost", () => {
  const dataStores = topology.dataStores.map((one) => ({
    ...one,
    replication: "asynchronous" as const,
    strict: true,
  }));
  const severity = (...standbys: string[]) => {
    const stores = [{ ...store, durable: { acknowledgements: 0, standbys } }];
    const { regions } = outlookOf(
      { ...topology, dataStores },
      { ...statusView, dataStores: stores, regions: alive },
    );
    return regions.find(({ region }) => region === "east")?.severity;
  };
  assert.deepEqual([severity("pg-east"), severity("pg-central", "pg-east")], ["down", "fine"]);
});

test("a drained region serves again when the last other one is lost", () => {
  const name = topology.services[0]?.name ?? "";
  const services = [
    { name, mode: "rw" as const, level: 0, levelName: "", levels: 0, order: null, targets: ["east"] },
  ];
  const regions = alive.map((one) => (one.name === "central" ? { ...one, state: "drained" as const } : one));
  assert.match(outlook({ services }).get("east")?.effects.join() ?? "", /would be down in all regions/);
  assert.match(outlook({ services, regions }).get("east")?.effects.join() ?? "", /go to other regions/);
});

test("a primary-only service follows the primary to the region that takes over, unless it is down there", () => {
  const [declared = assert.fail()] = topology.services;
  const balance = {
    regions: "primary-only",
    pick: "weight",
    overprovisioning: 1.4,
    panicBelow: 0.5,
  } as const;
  const following = { ...topology, services: [{ ...declared, traffic: { balance } }] };
  const severity = (downIn: string) => {
    const service = {
      name: declared.name,
      mode: "rw",
      level: 0,
      levelName: "",
      levels: 0,
      order: null,
    } as const;
    const services = [{ ...service, targets: ["west"], down: [{ region: downIn, seenBy: ["west"] }] }];
    const view = { ...statusView, dataStores: [store], regions: alive, services };
    return outlookOf(following, view).regions.find(({ region }) => region === "west")?.severity;
  };
  assert.deepEqual([severity("east"), severity("central")], ["pause", "down"]);
});
