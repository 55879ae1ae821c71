/** Injects the faults of a scenario. Each ends by itself, whatever has died meanwhile (SAFE-15). */
import { spawn } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { monotonicNow } from "../../host/monotonic.ts";
import { signalTo } from "../../host/signal.ts";
import { inject } from "../faults.ts";
import { regionNameOf } from "../hosts.ts";
import type { LabLayout } from "../layout.ts";
import { breakDisk, isDisk, loseUnsynced, restoreDisk } from "../net/disk.ts";
import { hostsFileOf, serveEmptyDns, writeHostsFile } from "../net/host-names.ts";
import type { Network } from "../net/network.ts";
import { setClock } from "../net/wall-clock.ts";
import { yieldCpu } from "../net/yield-cpu.ts";
import type { World } from "../world.ts";
import { cut, flap } from "./cut.ts";
import { damagePage } from "./damage.ts";
import { awaitEtcdLeader, moveEtcdLeader } from "./etcd-leader.ts";
import { type SubmittedRequest, submitRequest } from "./operator-request.ts";
import type { ScenarioFault } from "./scenario.ts";
import { tryBackup } from "./try-backup.ts";

export interface FaultContext {
  readonly world: World;
  readonly network: Network;
  /** Region whose member holds the lease now. */
  readonly primaryRegion: () => string;
  /** Whether another random fault may already have killed the target. */
  readonly hasOtherFaults?: boolean;
}

/** An injected fault. After its time `end` undoes what does not end by itself. */
export interface InjectedFault {
  /** Just before the first effect, by CLOCK_MONOTONIC in milliseconds. */
  readonly at: number;
  readonly text: string;
  /** The host that it struck, if it has a place and may impair that host. */
  readonly host?: string;
  /** The other end of a cut link. */
  readonly peer?: string;
  /** Only for the fault `request` and `backup`: the request with its response. */
  readonly asked?: SubmittedRequest;
  end(signal: AbortSignal): Promise<void>;
}

export async function injectFault(parts: FaultContext, fault: ScenarioFault): Promise<InjectedFault> {
  const region = "at" in fault ? await regionOf(parts, fault.at) : "";
  return {
    ...(await injectAt(parts, fault, region)),
    ...(region !== "" && fault.fault !== "clock-wrong" && { host: region }),
  };
}

async function injectAt(parts: FaultContext, fault: ScenarioFault, region: string): Promise<InjectedFault> {
  const forMs = fault.for;
  const at = monotonicNow();
  const byItself = (text: string): InjectedFault => ({ at, text, end: async () => undefined });
  switch (fault.fault) {
    case "blackhole": {
      const text = cut(parts.network, { kind: "blackhole", region }, forMs);
      const restorePriority = yieldCpu(parts.network, [region]);
      return { at, text, end: async () => restorePriority() };
    }
    case "cut-in":
    case "cut-out":
    case "clients-cut":
      return byItself(cut(parts.network, { kind: fault.fault, region }, forMs));
    case "link": {
      const peer = await regionOf(parts, fault.to);
      return { ...byItself(cut(parts.network, { kind: "link", region, to: peer }, forMs)), peer };
    }
    case "replication-cut":
    case "gate-cut": {
      const { postgres, gate } = parts.world.region(region).ports;
      return byItself(
        cut(
          parts.network,
          { kind: "port", region, port: fault.fault === "gate-cut" ? gate : postgres },
          forMs,
        ),
      );
    }
    case "flap": {
      const stop = flap(parts.network, region, fault);
      const text = `${region} is cut off for ${fault.down} ms of every ${fault.down + fault.up} ms`;
      return { at, text, end: async () => stop() };
    }
    case "loss":
      return byItself(cut(parts.network, { kind: "loss", region, percent: fault.percent }, forMs));
    case "pause": {
      const pids = pidsOf(parts.world, region, fault.process);
      if (pids.length === 0 && parts.hasOtherFaults)
        return byItself(`${fault.process} of ${region} is not running, so nothing was paused`);
      if (pids.length === 0) throw new Error(`${region} has no ${fault.process} to pause`);
      const stoppedAt = monotonicNow();
      for (const pid of pids) signalTo(pid, "SIGSTOP");
      const letBe = continueLater(pids, forMs);
      return {
        at: stoppedAt,
        text: `${fault.process} of ${region} is frozen (SIGSTOP)`,
        end: async () => {
          for (const pid of pids) signalTo(pid, "SIGCONT");
          letBe();
        },
      };
    }
    case "process-kill": {
      const killed = parts.world.one(region, fault.process);
      // A process that another fault has stopped returns with the end of that fault.
      if (killed.pid !== null) killed.kill("SIGKILL", true);
      return {
        at,
        text: `${killed.spec.name} was killed`,
        end: async (signal) => void (await killed.ready(signal)),
      };
    }
    case "disk-full":
    case "disk-hang":
    case "disk-slow":
    case "disk-fails": {
      const { fault: kind } = fault;
      const asked = kind === "disk-slow" ? { kind, upTo: fault.upTo } : { kind };
      const { text, end } = breakDisk(diskOf(parts.world, region), asked, forMs);
      return { at, text: `the disk of ${region} ${text}`, end };
    }
    case "power-cut": {
      const disk = diskOf(parts.world, region);
      const injection = await inject(parts.world, "region-kill", region, forMs);
      loseUnsynced(disk);
      return {
        at: injection.at,
        text: `${region} lost power: every process was killed, and data that was not synced is lost`,
        end: async (signal) => {
          await restoreDisk(disk, signal);
          await injection.end(signal);
        },
      };
    }
    case "clock-wrong": {
      const file = clockFileOf(parts.world.layout, region);
      setClock(file, fault.by);
      const side = fault.by < 0 ? "behind" : "ahead";
      return {
        at,
        text: `the wall clocks of ${region} are ${Math.abs(fault.by) / 1000} s ${side}`,
        end: async () => setClock(file, 0),
      };
    }
    case "names-lost": {
      const hostsFile = hostsFileOf(parts.world.layout, region);
      const letGo = fault.answers === "empty" ? await serveEmptyDns(parts.network, region, forMs) : null;
      // The DNS server takes a while to start.
      const lostAt = monotonicNow();
      writeHostsFile(hostsFile, []);
      return {
        at: lostAt,
        text: `the names of regions have no addresses in ${region}${letGo ? ", according to a DNS server" : ""}`,
        async end() {
          writeHostsFile(hostsFile, parts.network.regions);
          letGo?.();
        },
      };
    }
    case "topology-broken": {
      const { topologyFile, topologyText } = parts.world.layout;
      const agent = parts.world.one(region, "agent");
      writeFileSync(topologyFile, `${topologyText}]\n`);
      agent.kill("SIGTERM", true);
      return {
        at,
        text: `the topology file has a syntax error, and the agent of ${region} was restarted with it`,
        end: async (signal) => {
          writeFileSync(topologyFile, topologyText);
          await agent.ready(signal);
        },
      };
    }
    case "region-kill":
    case "primary-crash": {
      const injection = await inject(parts.world, fault.fault, region, forMs);
      const text = fault.fault === "region-kill" ? "every process" : "PostgreSQL";
      return { ...injection, text: `${text} of ${region} was killed` };
    }
    case "region-errors": {
      const injection = await inject(parts.world, fault.fault, region, forMs);
      return { ...injection, text: `the service of ${region} fails every request` };
    }
    case "member-wiped": {
      const { member } = parts.world.region(region);
      if (!member) throw new Error(`${region} has no member to wipe`);
      await parts.world.endPostgres(region);
      rmSync(member.dataDir, { recursive: true, force: true, maxRetries: 10, retryDelay: 20 });
      return byItself(`the data directory of ${member.name} is gone`);
    }
    case "pages-damaged":
      return byItself(await damagePage(parts.world, region, parts.primaryRegion()));
    case "store-kill": {
      const members = parts.world.processes().filter((one) => one.spec.role === "etcd");
      const killed = members.map((one) => ({ one, startAgain: one.stop() }));
      return {
        at,
        text: "every member of etcd was killed",
        end: async (signal) => {
          const back = killed.filter(({ startAgain }) => startAgain());
          await Promise.all(back.map(({ one }) => one.ready(signal)));
        },
      };
    }
    case "etcd-leader-moved": {
      const to = await moveEtcdLeader(parts.world.layout, null);
      return byItself(`the leadership of etcd moved to ${to}`);
    }
    case "machine-busy": {
      const stop = keepBusy(fault.programs, forMs);
      return { at, text: `${fault.programs} programs use all of the machine's CPU`, end: async () => stop() };
    }
    case "request": {
      const to = fault.to === null ? null : targetOf(parts.world, await regionOf(parts, fault.to));
      const answer = await submitRequest(parts.world.ownStateFile, fault.kind, to, forMs).catch(
        (error: Error) => {
          if (fault.ends !== "anyhow") throw error;
          return { status: "unanswered" as const, detail: error.message };
        },
      );
      const text = `${fault.kind} was requested and ${answer.status}: ${answer.detail}`;
      return { ...byItself(text), asked: { wish: fault, answer } };
    }
    case "backup": {
      const answer = await tryBackup(parts.world.layout, fault.damage, forMs);
      const text = `a backup was taken (damage: ${fault.damage}), and its restore test ${answer.status}: ${answer.detail}`;
      return { ...byItself(text), asked: { wish: fault, answer } };
    }
    default:
      return fault satisfies never;
  }
}

/** Resolves a place to a region: by name, or by the region's current role. */
export async function regionOf(parts: FaultContext, at: string): Promise<string> {
  const { layout } = parts.world;
  const primary = parts.primaryRegion();
  const standbys = layout.regions.filter(({ name, member }) => member !== null && name !== primary);
  const primaryHost = layout.regions.find(({ name }) => name === primary) ?? { name: primary };
  const found: Readonly<Record<string, string | undefined>> = {
    primary,
    standby: standbys[0]?.name,
    "other-standby": standbys[1]?.name,
    "remote-standby": standbys.find((host) => regionNameOf(host) !== regionNameOf(primaryHost))?.name,
    witness: layout.regions.find(({ member }) => member === null)?.name,
  };
  if (at === "etcd-leader") return awaitEtcdLeader(layout);
  if (!Object.hasOwn(found, at)) return parts.world.region(at).name;
  const name = found[at];
  if (name === undefined) throw new Error(`this topology has no ${at}`);
  return name;
}

/** Names the member if the host's name would mean a region with several hosts. */
function targetOf(world: World, host: string): string {
  const isAmbiguous = world.layout.regions.some(({ neighbourOf }) => neighbourOf === host);
  return (isAmbiguous && world.region(host).member?.name) || host;
}

/** The file that sets the wall clock of all processes in the region. */
export function clockFileOf({ root }: Pick<LabLayout, "root">, region: string): string {
  return join(root, `${region}.clock`);
}

/** Mount point of the disk: that of the region, or that of its member alone. */
function diskOf(world: World, region: string): string {
  const { dir, member } = world.region(region);
  if (isDisk(dir)) return dir;
  if (!member) throw new Error(`${region} has no member whose disk could break`);
  return dirname(member.dataDir);
}

function pidsOf(world: World, region: string, what: string): number[] {
  const own = world.of(region).flatMap((one) => one.pids.map((pid) => ({ pid, role: one.spec.role })));
  const postgres = world.postgresOf(region);
  if (what === "postgres") return [...postgres];
  if (what === "everything") return [...own.map(({ pid }) => pid), ...postgres];
  return own.filter(({ role }) => role === what).map(({ pid }) => pid);
}

/** Starts programs that use the CPU and end by themselves, even if the lab dies. The returned function ends them early. */
function keepBusy(programs: number, forMs: number): () => void {
  const loop = ["-s", "KILL", (forMs / 1000).toFixed(3), "sh", "-c", "while :; do :; done"];
  const busy = Array.from({ length: programs }, () =>
    spawn("timeout", loop, { stdio: "ignore", detached: true }),
  );
  return () => {
    for (const { pid, exitCode } of busy)
      if (pid !== undefined && exitCode === null) signalTo(-pid, "SIGKILL");
  };
}

/**
 * Resumes processes later, from a process that outlives the lab. SIGCONT is harmless for a running process. The returned function
 * ends it early.
 */
export function continueLater(pids: readonly number[], forMs: number): () => void {
  const script = `sleep ${(forMs / 1000).toFixed(3)}; kill -CONT ${pids.join(" ")} 2>/dev/null; true`;
  const child = spawn("sh", ["-c", script], { stdio: "ignore", detached: true });
  child.unref();
  // The process group, which contains the shell and its sleep.
  return () => void (child.pid !== undefined && child.exitCode === null && signalTo(-child.pid, "SIGKILL"));
}
