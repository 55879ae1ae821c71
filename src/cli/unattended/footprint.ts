/** Summarizes all that `holdfast install` can change on a host, so that two summaries tell whether a run has changed it. */
import { spawnSync } from "node:child_process";
import { statSync } from "node:fs";
import { join } from "node:path";
import { readMembership } from "../../agent/process/recovery/membership.ts";
import { readStoredTopology } from "../../agent/process/stored-topology.ts";
import { namesIn, textIn } from "../../host/files/best-effort.ts";
import { findProgram } from "../../host/find-program.ts";
import { identityFile } from "../../host/witness-secrets.ts";
import { packageSettings } from "../package-settings.ts";
import { runningIn } from "../setup/background.ts";
import { filesIn, type HostDirectories } from "../setup/host.ts";
import { commandUnitsOf, unitsOf } from "../setup/installed-files.ts";
import { serviceManagerOf } from "../setup/start.ts";
import { unitDirectory } from "../systemd-units.ts";

export function footprintOf(host: HostDirectories): string {
  const { region, etcd, network, secrets } = filesIn(host.configDir);
  const units = serviceManagerOf(host.configDir) === "systemd" ? unitsOf(host) : [];
  const files = [region, etcd, network, join(secrets, identityFile), ...Object.keys(packageSettings)];
  // A timer starts the backup, at any time.
  const lasting = units.filter((unit) => !unit.startsWith("holdfast-backup."));
  const show = ["show", "--property=ActiveState,UnitFileState", ...lasting];
  return JSON.stringify([
    [...files, ...[...units, ...commandUnitsOf(host)].map((unit) => join(unitDirectory, unit))].map((file) =>
      textIn(file),
    ),
    units.length > 0 ? spawnSync("systemctl", show, { encoding: "utf8" }).stdout : runningIn(host.stateDir),
    readStoredTopology(host.stateDir)?.text,
    statSync(host.stateDir, { throwIfNoEntry: false })?.uid,
    namesIn(join(host.stateDir, "etcd")),
    readMembership(host.stateDir)?.state,
    ["etcd", "etcdctl", "postgres"].map((name) => findProgram(name)),
    namesIn("/usr/lib/postgresql"),
  ]);
}
