/** The faults of the demo; only `disk-hang` needs root. Each ends by itself, and at the latest with the lab (SAFE-15). */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { monotonicNow } from "../host/monotonic.ts";
import { programFile } from "../host/program-file.ts";
import { signalTo } from "../host/signal.ts";
import { faultFileOf, grayFaultMs, grayFaults, noGrayFault } from "./gray-faults.ts";
import { hangDisk } from "./hung-disk.ts";
import type { World } from "./world.ts";

export const faultTexts = {
  "region-kill": "kills every process in the region (SIGKILL): agent, fencer, edge, service, PostgreSQL",
  "region-freeze":
    "freezes every process in the region (SIGSTOP); later they continue, and the old primary still believes it is primary",
  "primary-crash": "kills PostgreSQL in the region (SIGKILL); its agent keeps running",
  "agent-freeze": "freezes only the agent (SIGSTOP); the fencer must kill PostgreSQL before the lease ends",
  "store-loss": "makes the control store unreachable for all agents",
  flap: "kills PostgreSQL of the current primary three times in a row",
  "agent-kill": "kills only the agent (SIGKILL) and restarts it, as systemd would",
  switchover: "breaks nothing: moves the primary to the next region, as `holdfast switchover` does",
  "drop-table":
    "drops the table of orders, as an operator might by mistake; it is restored from the archive, with every order",
  "region-errors":
    "the service in the region responds with 500 to everything but its health check; its traffic must move",
  "region-slow":
    "the service in the region takes 500 ms longer for everything but its health check; its traffic must move",
  "disk-hang":
    "freezes the volume of PostgreSQL in the region, while every process keeps running; needs root",
} as const;

export type FaultName = keyof typeof faultTexts;

export function isFault(name: string): name is FaultName {
  return Object.hasOwn(faultTexts, name);
}

/** Default duration of each fault: longer than a failover, so that the region returns after it. */
export const faultDurationMs: Readonly<Record<FaultName, number>> = {
  "region-kill": 8000,
  "region-freeze": 8000,
  "primary-crash": 0,
  "agent-freeze": 8000,
  "store-loss": 60_000,
  flap: 0,
  "agent-kill": 0,
  switchover: 0,
  "drop-table": 0,
  "region-errors": grayFaultMs,
  "region-slow": grayFaultMs,
  "disk-hang": 20_000,
};

/** An injected fault. When `end` resolves, the region is as before. A second call does nothing. */
export interface Injection {
  /** Just before the first effect, by CLOCK_MONOTONIC in milliseconds. */
  readonly at: number;
  end(signal: AbortSignal): Promise<void>;
}

export async function inject(
  world: World,
  fault: FaultName,
  region: string,
  forMs: number,
): Promise<Injection> {
  world.region(region);
  const at = monotonicNow();
  const processes = world.of(region);
  switch (fault) {
    case "region-kill": {
      // PostgreSQL and the agent die together, so that neither sees the other die.
      const postgres = world.postgresOf(region);
      const restartRegion = world.killRegion(region);
      for (const pid of postgres) signalTo(pid, "SIGKILL");
      await Promise.all(processes.map((one) => one.gone()));
      await world.endPostgres(region);
      return onceOnly(at, restartRegion);
    }
    case "region-freeze": {
      const releaseLock = await betweenCommits(world);
      const pids = [...processes.flatMap((one) => one.pids), ...world.postgresOf(region)];
      const stoppedAt = monotonicNow();
      for (const pid of pids) signalTo(pid, "SIGSTOP");
      await releaseLock();
      // The lab may end these processes meanwhile, and has to wake them first. The ids belong to our own children or to
      // PostgreSQL.
      return onceOnly(stoppedAt, async () => {
        for (const pid of pids) signalTo(pid, "SIGCONT");
      });
    }
    case "primary-crash":
      await world.endPostgres(region);
      return onceOnly(at, async () => undefined);
    case "agent-freeze": {
      const agent = world.one(region, "agent");
      const releaseLock = await betweenCommits(world);
      const stoppedAt = monotonicNow();
      agent.signal("SIGSTOP");
      await releaseLock();
      return onceOnly(stoppedAt, async () => agent.signal("SIGCONT"));
    }
    case "agent-kill":
      world.one(region, "agent").kill("SIGKILL", true);
      return onceOnly(at, async (signal) => {
        await world.one(region, "agent").ready(signal);
      });
    case "store-loss": {
      const etcd = world.processes().filter((one) => one.spec.role === "etcd");
      if (etcd.length > 0) {
        for (const one of etcd) one.signal("SIGSTOP");
        return onceOnly(at, async () => {
          for (const one of etcd) one.signal("SIGCONT");
        });
      }
      const lock = lockStore(world.layout.storeFile, forMs);
      await lock.locked;
      return onceOnly(monotonicNow(), async () => lock.release());
    }
    case "region-errors":
    case "region-slow": {
      const set = (state: object) => {
        writeFileSync(faultFileOf(world.layout.root, region), JSON.stringify(state));
        world.one(region, "service").signal("SIGUSR2");
      };
      set(grayFaults[fault]);
      return onceOnly(at, async () => set(noGrayFault));
    }
    case "disk-hang": {
      const disk = hangDisk(world.region(region), forMs);
      return onceOnly(at, (signal) => disk.end(signal));
    }
    case "flap":
    case "drop-table":
    case "switchover":
      throw new Error(`${fault} consists of several faults, which only a drill can run`);
    default:
      return fault satisfies never;
  }
}

/**
 * Waits for a moment without a commit, and blocks commits until the returned function is called. A process that is frozen during
 * a commit keeps the lock on the store's file for all regions, in 1 of 30 cases. That is a weakness of the demo only, because
 * real hosts do not share a file.
 */
async function betweenCommits(world: World): Promise<() => Promise<void>> {
  if (world.processes().some((one) => one.spec.role === "etcd")) return async () => undefined;
  const lock = lockStore(world.layout.storeFile, 2000);
  await lock.locked;
  return lock.release;
}

/** Locks the store's file from a separate process: a real loss for all regions, which ends at the latest with that process. */
function lockStore(path: string, forMs: number) {
  const script = programFile("src/adapters/sqlite/lock-main.ts");
  const child: ChildProcess = spawn(process.execPath, [script, path, String(forMs)], {
    stdio: ["pipe", "pipe", "inherit"],
    env: { ...process.env, NODE_NO_WARNINGS: "1" },
  });
  const locked = (async () => {
    if (child.stdout) await once(child.stdout, "data", { signal: AbortSignal.timeout(10_000) });
  })();
  return {
    locked,
    async release() {
      if (child.exitCode !== null || child.signalCode !== null) return;
      child.kill("SIGTERM");
      await once(child, "exit");
    },
  };
}

function onceOnly(at: number, undo: (signal: AbortSignal) => Promise<unknown>): Injection {
  let ended: Promise<void> | null = null;
  return {
    at,
    end(signal) {
      ended ??= undo(signal).then(() => undefined);
      return ended;
    },
  };
}

export async function pause(ms: number, signal: AbortSignal): Promise<void> {
  await sleep(ms, undefined, { signal });
}
