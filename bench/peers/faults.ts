/** Faults of the primary's region, applied identically to every system. Each fault expires by itself. */
import { findTree } from "../../src/adapters/adapters.ts";
import { monotonicNow } from "../../src/host/monotonic.ts";
import { signalTo } from "../../src/host/signal.ts";
import { regionNameOf } from "../../src/lab/hosts.ts";
import { heal } from "../../src/lab/net/filter.ts";
import { processesIn } from "../../src/lab/net/network.ts";
import { yieldCpu } from "../../src/lab/net/yield-cpu.ts";
import { isolate } from "../../src/lab/scenarios/cut.ts";
import { continueLater } from "../../src/lab/scenarios/inject-fault.ts";
import type { RunningSystem, SystemRegion } from "./system.ts";

export const faultTexts = {
  "primary-crash": "the postmaster of the primary is killed (SIGKILL); its manager keeps running",
  "region-kill": "every process of the primary's region is killed (SIGKILL), and started again later",
  "region-blackhole": "nothing reaches the primary's region, and nothing that it sends arrives",
  "host-blackhole": "the same for only the primary's host; the other hosts of its region stay reachable",
  "region-freeze": "every process of the primary's region is stopped (SIGSTOP), and resumed later",
  "manager-freeze": "only the manager of the primary is stopped (SIGSTOP): agent, patroni or pg_autoctl",
  switchover: "no fault: an operator requests a switchover",
} as const;

export type FaultName = keyof typeof faultTexts;

export function isFault(name: string): name is FaultName {
  return Object.hasOwn(faultTexts, name);
}

export interface Fault {
  readonly name: FaultName;
  readonly system: RunningSystem;
  readonly region: SystemRegion;
  /** Measuring processes in the region, which must keep running. */
  readonly spared: ReadonlySet<number>;
  /** The fault expires after this time, even if the benchmark has died. */
  readonly atMostMs: number;
  readonly signal: AbortSignal;
}

export interface Struck {
  /** CLOCK_MONOTONIC, ms: just before the first effect. */
  readonly at: number;
  /** When it resolves, the region is restored or recovering. */
  end(): Promise<void>;
}

export async function strike(fault: Fault): Promise<Struck> {
  const { name, system, region, atMostMs } = fault;
  const hosts = lostHostsOf(fault);
  const at = monotonicNow();
  switch (name) {
    case "primary-crash": {
      const postmaster = findTree(treeOf(region)).find(({ isPostmaster }) => isPostmaster);
      if (!postmaster) throw new Error(`${region.name} has no postmaster to kill`);
      signalTo(postmaster.pid, "SIGKILL");
      return { at, end: async () => undefined };
    }
    case "region-kill": {
      for (const one of hosts.flatMap((host) => system.processes(host))) one.kill("SIGKILL");
      // Processes started in the meantime are missing from the first list.
      while (signalAll(fault, "SIGKILL") > 0) fault.signal.throwIfAborted();
      return {
        at,
        end: async () => void (await Promise.all(hosts.map((host) => system.returnRegion(host)))),
      };
    }
    case "region-blackhole":
    case "host-blackhole": {
      isolate(system.network, hosts, atMostMs);
      const restorePriority = yieldCpu(system.network, hosts);
      return {
        at,
        end: async () => {
          restorePriority();
          heal([...system.network.regions, system.network.clients]);
        },
      };
    }
    case "region-freeze": {
      signalAll(fault, "SIGSTOP");
      // Twice, to catch processes that were forked during the first round.
      signalAll(fault, "SIGSTOP");
      const letBe = continueLater(processesOf(fault), atMostMs);
      return {
        at,
        end: async () => {
          signalAll(fault, "SIGCONT");
          letBe();
        },
      };
    }
    case "manager-freeze": {
      const managers = system.managers(region.name);
      if (managers.length === 0) throw new Error(`${region.name} has no manager to stop`);
      for (const pid of managers) signalTo(pid, "SIGSTOP");
      const letBe = continueLater(managers, atMostMs);
      return {
        at,
        end: async () => {
          for (const pid of managers) signalTo(pid, "SIGCONT");
          letBe();
        },
      };
    }
    case "switchover": {
      const done = system.switchOver(region.name, fault.signal);
      // The error is reported at the end, not as an unhandled rejection in the meantime.
      done.catch(() => undefined);
      return { at, end: () => done };
    }
    default:
      return name satisfies never;
  }
}

/** Returns the number of processes that were signalled. */
function signalAll(fault: Fault, signal: NodeJS.Signals): number {
  const pids = processesOf(fault);
  for (const pid of pids) signalTo(pid, signal);
  return pids.length;
}

/** The hosts that a fault takes away as a whole. */
export function lostHostsOf({ name, system, region }: Pick<Fault, "name" | "system" | "region">): string[] {
  if (name === "host-blackhole") return [region.name];
  if (!name.startsWith("region-")) return [];
  return system.regions.filter((host) => regionNameOf(host) === regionNameOf(region)).map(({ name }) => name);
}

function processesOf(fault: Fault): number[] {
  const { regions, record } = fault.system.network;
  const hosts = lostHostsOf(fault);
  const namespaces = regions.filter(({ name }) => hosts.includes(name)).map(({ namespace }) => namespace);
  return processesIn({ ...record, namespaces }).filter((pid) => !fault.spared.has(pid));
}

function treeOf({ dataDir }: SystemRegion) {
  return { dataDir, pidFile: `${dataDir}/postmaster.pid` };
}
