/** Starts what a region needs on its host: as systemd's units, or else in the background. */

import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { setTiming } from "../../agent/process/etcd-settings.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { Topology } from "../../core/model/topology.ts";
import { syncFileSystem } from "../../host/files/durable.ts";
import { installPackageSettings } from "../package-settings.ts";
import { findInstalled, installUnit, makeUnits, type UnitName, unitDirectory } from "../systemd-units.ts";
import { runInBackground, runningIn } from "./background.ts";
import { acceptAnyPeerSource } from "./etcd-certificates.ts";
import {
  defaultConfigDir,
  filesIn,
  type HostDirectories,
  type HostOptions,
  isHardened,
  isRoot,
} from "./host.ts";
import { processesIn } from "./processes.ts";
import { hasSystemd } from "./survey.ts";

export type ServiceManager = "systemd" | "holdfast";

/** The units use the default configuration directory. */
export function serviceManagerOf(configDir: string): ServiceManager {
  return hasSystemd() && isRoot() && configDir === defaultConfigDir ? "systemd" : "holdfast";
}

export function isHostRunning({ configDir, stateDir }: HostDirectories): boolean {
  if (runningIn(stateDir) !== null) return true;
  return serviceManagerOf(configDir) === "systemd" && existsSync(`${unitDirectory}/holdfast-agent.service`);
}

/** Starts the processes that are not running. Returns a sentence that says how. */
export function startHost(topology: Topology, region: string, host: HostOptions): string {
  acceptAnyPeerSource(filesIn(host.configDir).etcd);
  setTiming(filesIn(host.configDir).etcd, topology.profile.name);
  const names: readonly UnitName[] = [
    ...(existsSync(filesIn(host.configDir).etcd) ? (["etcd"] as const) : []),
    ...processesIn(topology, region),
  ];
  if (isRoot() && host.configDir === defaultConfigDir) installPackageSettings();
  if (serviceManagerOf(host.configDir) === "holdfast") {
    const pid = runningIn(host.stateDir);
    if (pid !== null) return `${names.join(", ")} run already (process ${pid})`;
    const log = runInBackground(host);
    return `${names.join(", ")}, in the background, since this host has no systemd; after a reboot: holdfast server run; log: ${log}`;
  }
  const { stateDir, user } = host;
  const units = names.flatMap((name) =>
    makeUnits(name, {
      region,
      topology: filesIn(host.configDir).topology,
      stateDir,
      user,
      isHardened: isHardened(host.configDir),
    }),
  );
  for (const unit of units)
    if (["absent", "outdated"].includes(findInstalled(unit, unitDirectory))) installUnit(unit, unitDirectory);
  const files = units.map(({ file }) => file);
  systemctl("daemon-reload");
  // etcd's unit stays in its start until the member has reached the others. The caller waits for that, and reports it.
  systemctl("enable", "--now", "--no-block", ...files);
  return `${files.join(", ")}, now and after each reboot; log: journalctl -u "holdfast-*"`;
}

export function systemctl(...args: readonly string[]): void {
  try {
    execFileSync("systemctl", args, { stdio: ["ignore", "ignore", "pipe"] });
    if (args[0] === "enable" || args[0] === "disable") syncFileSystem(unitDirectory);
  } catch (error) {
    throw new HoldfastError(
      "HOLDFAST_PROCESS_NOT_STARTED",
      `${(error as Error).message.trim()}\nFor details, see journalctl -u "holdfast-*"; then run this command again`,
      error,
    );
  }
}
