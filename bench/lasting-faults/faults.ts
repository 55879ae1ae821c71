/** The faults of `lasting-faults`. None is undone, because each gets a deployment of its own. */

import pg from "pg";
import { findTree } from "../../src/adapters/adapters.ts";
import { signalTo } from "../../src/host/signal.ts";
import type { Role } from "../../src/lab/process.ts";
import { cut, flap } from "../../src/lab/scenarios/cut.ts";
import { etcdLeader, moveEtcdLeader } from "../../src/lab/scenarios/etcd-leader.ts";
import type { RunningSystem } from "../peers/system.ts";

export const roundTripMs = 70;
/** The rate of the links in the cases that limit it. */
export const rateMbitOf: Readonly<Record<string, number>> = { "bulk-write": 40 };
/** About 100 MB of WAL. */
const bulkWrite = "CREATE TABLE bulk AS SELECT i, repeat(md5(i::text), 30) FROM generate_series(1, 100000) i";

interface Target {
  readonly system: RunningSystem;
  readonly region: string;
  readonly forMs: number;
}

/** Returns the function that stops the fault's timers, if it has any. */
type Fault = (target: Target) => unknown;

function memberIn({ system, region }: Target) {
  const member = system.regions.find(({ name }) => name === region);
  if (!member) throw new Error(`${region} has no member`);
  return member;
}

const processesOf = ({ system, region }: Target, role: Role) =>
  system.processes(region).filter(({ spec }) => spec.role === role);
const frozen =
  (role: Role): Fault =>
  (target) => {
    for (const one of processesOf(target, role)) one.signal("SIGSTOP");
  };
const down =
  (role: Role): Fault =>
  (target) => {
    for (const one of processesOf(target, role)) one.stop();
  };
const severed =
  (kind: "blackhole" | "cut-in" | "cut-out"): Fault =>
  ({ system, region, forMs }) => {
    const neighbours = system.regions.filter(({ neighbourOf }) => neighbourOf === region);
    for (const host of [region, ...neighbours.map(({ name }) => name)])
      cut(system.network, { kind, region: host }, forMs);
  };
const lossy =
  (percent: number): Fault =>
  ({ system, region, forMs }) =>
    cut(system.network, { kind: "loss", region, percent }, forMs);
const block = ({ system, region, forMs }: Target, port: number) =>
  cut(system.network, { kind: "port", region, port }, forMs);
const postgresPortOf = (target: Target) => Number(new URL(memberIn(target).directUrl).port);

async function leadEtcd({ system: { lab }, region }: Target) {
  if (!lab) throw new Error("this fault needs Holdfast's lab");
  if ((await etcdLeader(lab.world.layout)) !== region) await moveEtcdLeader(lab.world.layout, region);
  return lab;
}

export const faults: Readonly<Record<string, Fault>> = {
  "cut-off": severed("blackhole"),
  "sends-nothing": severed("cut-out"),
  "receives-nothing": severed("cut-in"),
  "loss-8": lossy(8),
  "loss-30": lossy(30),
  flapping: ({ system, region, forMs }) => flap(system.network, region, { down: 2500, up: 3500, for: forMs }),
  async "lossy-etcd-leader"(target) {
    await leadEtcd(target);
    return lossy(30)(target);
  },
  async "slow-etcd-leader"(target) {
    const {
      system: { network },
      region,
    } = target;
    const lab = await leadEtcd(target);
    const names = network.regions.map(({ name }) => name);
    lab.setRoundTrips(
      names.map((from) => names.map((to) => ([from, to].includes(region) ? 900 : roundTripMs))),
    );
  },
  "gate-blocked": (target) => block(target, memberIn(target).gatePort ?? postgresPortOf(target)),
  "replication-blocked": (target) => block(target, postgresPortOf(target)),
  "edge-frozen": frozen("edge"),
  "edge-down": down("edge"),
  "agent-frozen": frozen("agent"),
  "etcd-frozen": frozen("etcd"),
  "etcd-down": (target) => {
    for (const { name } of target.system.network.regions) down("etcd")({ ...target, region: name });
  },
  async "bulk-write"(target) {
    const client = new pg.Client({ connectionString: memberIn(target).writerUrl });
    client.on("error", () => undefined);
    await client.connect();
    client.query(bulkWrite).catch((error: Error) => console.error(`the bulk write failed: ${error.message}`));
    return () => void client.end();
  },
  "application-frozen": frozen("service"),
  "postgres-frozen"(target) {
    const { dataDir } = memberIn(target);
    for (const { pid } of findTree({ dataDir, pidFile: `${dataDir}/postmaster.pid` }))
      signalTo(pid, "SIGSTOP");
  },
};
