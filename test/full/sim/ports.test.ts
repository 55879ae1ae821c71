/** The database and the edge of whole simulated agents pass the contracts of the real ones. */

import { sha256, verifyTable } from "../../../src/edge/table/signature.ts";
import { Edge } from "../../../src/sim/edge.ts";
import { Kernel, millis } from "../../../src/sim/kernel.ts";
import { Network } from "../../../src/sim/network.ts";
import { Operations } from "../../../src/sim/operations.ts";
import { type Cluster, Postgres } from "../../../src/sim/postgres.ts";
import { holds, type Timeline } from "../../../src/sim/timeline.ts";
import { databaseContract } from "../../contract/database.ts";
import { routerContract } from "../../contract/router.ts";
import { keys } from "../../edge/parts/tables.ts";
import { type Call, simulatedDatabase } from "../../sim/agents/database.ts";
import { simulatedRouter } from "../../sim/agents/router.ts";

routerContract(
  "simulated",
  async () => {
    const edge = new Edge(sha256, () => {});
    return {
      open: async () =>
        simulatedRouter(
          edge,
          async (respond) => respond(),
          (signed) => verifyTable(signed, keys) === "",
        ),
      base: () => "",
      restart: async () => edge.process.start(),
      remove: async () => {},
    };
  },
  false,
  { hasHttp: false },
);

databaseContract("simulated", async () => {
  const names = ["a", "b", "c"] as const;
  const kernel = new Kernel(1, false);
  const members = new Map<string, Postgres>();
  const cluster: Cluster = {
    kernel,
    members,
    network: new Network(kernel, names, () => 60),
    timelines: [],
    quickUntil: 0,
    withoutSeal: false,
    withoutSynchronousSet: false,
    onPromoted() {},
    onFollowed() {},
    onDiverged() {},
    onStarted() {},
  };
  for (const name of names) members.set(name, new Postgres(cluster, { name, region: name }));
  const member = (name: string) => members.get(name) as Postgres;
  const timer = setInterval(() => kernel.run(kernel.now + millis(20)), 1);
  const call: Call = (act) => new Promise((resolve) => kernel.after(millis(1), () => act(resolve)));
  const rows: { readonly key: string; readonly timeline: Timeline; readonly position: number }[] = [];
  return {
    names,
    async open(name) {
      const postgres = member(name);
      const operations = new Operations(cluster, postgres);
      return simulatedDatabase({ postgres, operations, members, call, isAgentAlive: () => true });
    },
    upstream: (name, epoch) => ({ member: name, epoch, address: { host: name, port: 5432 } }),
    client: async (name) => ({
      write: (key) =>
        new Promise((resolve, reject) => {
          if (!member(name).isPrimary) return reject(new Error(`${name} is not the primary`));
          member(name).onKilled(() => reject(new Error("the connection was reset")));
          member(name).commit((timeline, position) => resolve(void rows.push({ key, timeline, position })));
        }),
      async keys() {
        const { timeline, position } = member(name).disk;
        const kept = rows.filter((row) => timeline && holds(timeline, position, row.timeline, row.position));
        return new Set(kept.map(({ key }) => key));
      },
      close() {},
    }),
    processes: (name) => (member(name).process.alive ? [1] : []),
    stall: (name) => member(name).pause(),
    close: async () => clearInterval(timer),
  };
});
