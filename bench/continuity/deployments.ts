/** The two deployments in which the continuity benchmark causes failovers. */
import { setTimeout as pause } from "node:timers/promises";
import type { ProfileName } from "../../src/core/model/profile.ts";
import { untilRedundant } from "../../src/lab/drill.ts";
import { inject } from "../../src/lab/faults.ts";
import type { RegionLayout } from "../../src/lab/layout.ts";
import { FailoverWorld } from "../../test/edge/parts/failover-world.ts";
import { primaryRegionOf, startBenchLab } from "../shared/lab.ts";

export interface Deployment extends AsyncDisposable {
  /** The URL of an edge that survives. */
  readonly url: string;
  /** Mean time between two transactions of a client. */
  readonly pauseMs: number;
  /** Resolves to the number of failovers, when the deployment can take the next one. */
  failOver(run: number, onLost: () => void): Promise<number>;
  /** The metrics of that edge. */
  metrics(): Promise<string>;
}

/** Replication stops shortly before the primary is killed, so that many commits are in doubt. */
export async function scriptedDeployment(isBesidePrimary: boolean): Promise<Deployment> {
  const world = new FailoverWorld();
  world.isBesidePrimary = isBesidePrimary;
  await world.start().catch(async (error) => {
    await world[Symbol.asyncDispose]();
    throw error;
  });
  return {
    url: `postgres://app:secret@127.0.0.1:${world.port}/postgres`,
    pauseMs: 0,
    async failOver(run, onLost) {
      if (run % 3 > 0) world.replication = "no-acknowledgements";
      await pause(Math.random() * 10);
      if (run % 3 > 1) world.replication = "nothing";
      await pause(Math.random() * 10);
      const failovers = run % 4 === 3 ? 2 : 1;
      for (let left = failovers; left > 0; left--) {
        await world.failOver({ onKilled: onLost });
        if (left > 1) await world.freezeCommits();
        await world.addStandby();
      }
      return failovers;
    },
    metrics: () => world.edge.metrics(),
    [Symbol.asyncDispose]: () => world[Symbol.asyncDispose](),
  };
}

const faults = ["primary-crash", "region-kill", "primary-crash", "region-freeze"] as const;
const patienceMs = 120_000;

/** In the clients' own region only PostgreSQL fails. */
export async function labDeployment(profile: ProfileName): Promise<Deployment> {
  const { lab, signal } = await startBenchLab(profile, 0);
  const { name: home, host, ports } = lab.world.layout.regions.at(-1) as RegionLayout;
  const epochOf = ({ leases } = lab.observer.seen) => {
    const lease = leases.get("orders-db");
    return lease?.phase === "committed" ? lease.epoch : 0;
  };
  return {
    url: lab.world.databaseUrl(ports.edgeTcp, host),
    pauseMs: 15,
    async failOver(run, onLost) {
      const { name } = primaryRegionOf(lab);
      const before = epochOf();
      const fault = (name !== home && faults[run % faults.length]) || "primary-crash";
      console.error(`${fault} in ${name}`);
      const injection = await inject(lab.world, fault, name, patienceMs);
      onLost();
      await lab.observer.until("the next primary", patienceMs, (seen) => epochOf(seen) > before, signal);
      await injection.end(signal);
      await untilRedundant(lab.observer, lab.topology, patienceMs, signal);
      return 1;
    },
    metrics: async () => (await fetch(`http://${host}:${ports.edgeAdmin}/metrics`)).text(),
    [Symbol.asyncDispose]: () => lab.close(),
  };
}
