/** Starts what a region needs on its host: as systemd's units, or else in the background. */

import { execFileSync, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { setTiming } from "../../agent/process/etcd-settings.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { Topology } from "../../core/model/topology.ts";
import { syncFileSystem } from "../../host/files/durable.ts";
import { installCommandUnits } from "../command-units.ts";
import { installPackageSettings } from "../package-settings.ts";
import {
  findInstalled,
  installUnit,
  makeUnits,
  type Unit,
  type UnitName,
  unitDirectory,
} from "../systemd-units.ts";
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
  const names = unitNamesOf(topology, region, host);
  if (isRoot() && host.configDir === defaultConfigDir) installPackageSettings();
  if (serviceManagerOf(host.configDir) === "holdfast") {
    const pid = runningIn(host.stateDir);
    if (pid !== null) return `${names.join(", ")} run already (process ${pid})`;
    const log = runInBackground(host);
    return `${names.join(", ")}, in the background, since this host has no systemd; after a reboot: holdfast server run; log: ${log}`;
  }
  const units = unitsFor(names, region, host);
  for (const unit of units.filter(needsInstalling)) installUnit(unit, unitDirectory);
  for (const problem of installCommandUnits(host.user).problems)
    process.stderr.write(`warning: ${problem}\n`);
  const files = units.map(({ file }) => file);
  systemctl("daemon-reload");
  // etcd's unit stays in its start until the member has reached the others. The caller waits for that, and reports it.
  systemctl("enable", "--now", "--no-block", ...files);
  return `${files.join(", ")}, now and after each reboot; log: journalctl -u "holdfast-*"`;
}

/** What `startHost` would install or start. */
export function pendingStarts(topology: Topology, region: string, host: HostOptions): readonly string[] {
  const names = unitNamesOf(topology, region, host);
  if (serviceManagerOf(host.configDir) === "holdfast") return runningIn(host.stateDir) === null ? names : [];
  const holds = (question: string, file: string) =>
    spawnSync("systemctl", [question, "--quiet", file]).status === 0;
  return unitsFor(names, region, host)
    .filter(
      (unit) => needsInstalling(unit) || !holds("is-enabled", unit.file) || !holds("is-active", unit.file),
    )
    .map(({ file }) => file);
}

function unitNamesOf(
  topology: Topology,
  region: string,
  { configDir }: HostDirectories,
): readonly UnitName[] {
  return [
    ...(existsSync(filesIn(configDir).etcd) ? (["etcd"] as const) : []),
    ...processesIn(topology, region),
  ];
}

function unitsFor(
  names: readonly UnitName[],
  region: string,
  { configDir, stateDir, user }: HostOptions,
): readonly Unit[] {
  const { topology } = filesIn(configDir);
  return names.flatMap((name) =>
    makeUnits(name, { region, topology, stateDir, user, isHardened: isHardened(configDir) }),
  );
}

const needsInstalling = (unit: Unit) => ["absent", "outdated"].includes(findInstalled(unit, unitDirectory));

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
