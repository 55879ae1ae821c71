/**
 * Installs the programs that a host lacks, with the package manager of its distribution, if the operator
 * wants it.
 */

import { spawnSync } from "node:child_process";
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { LocalEtcdMember } from "../../agent/process/local-etcd-member.ts";
import type { Topology } from "../../core/model/topology.ts";
import { writeOutputFile } from "../../host/files/atomic-file.ts";
import { findProgram } from "../../host/find-program.ts";
import { promptUser } from "../input/prompt.ts";
import { type HostArguments, isRoot, withUser } from "./host.ts";
import { canAsk } from "./questions.ts";
import type { ExistingInstallation } from "./requirements.ts";
import { isHostRunning } from "./start.ts";
import { type HostSurvey, hasSystemd, surveyHost } from "./survey.ts";

/** Returns the host's survey after the installation. */
export async function surveyAndInstall(
  topology: Topology,
  hostName: string,
  member: LocalEtcdMember | null,
  given: HostArguments,
  existing?: ExistingInstallation,
): Promise<HostSurvey> {
  let hasCurrentLists = false;
  // PostgreSQL's package creates the service user.
  const inspectHost = () =>
    surveyHost(topology, hostName, member, withUser(given), isHostRunning(given), existing, hasCurrentLists);
  const first = await inspectHost();
  const { installer } = first;
  if (installer === null || !(given.install || (await wants(installer.join(" "))))) return first;
  // The image of a new host has no lists of packages, or lists of versions that are gone. With new ones the choice may differ.
  hasCurrentLists = run(installer[0] === "apt-get" ? ["apt-get", "update"] : ["dnf", "makecache"]);
  const { installer: chosen } = await inspectHost();
  if (chosen !== null) install(chosen);
  return inspectHost();
}

async function wants(command: string): Promise<boolean> {
  if (!canAsk() || !isRoot()) return false;
  const answer = await promptUser(`Programs are missing. Run "${command}"? [Y/n] `);
  return answer !== null && /^(y|yes|)$/i.test(answer);
}

const clusterSettings = "/etc/postgresql-common/createcluster.d";

/** Debian's packages start their own servers, which are not needed next to Holdfast's. */
function install([program = "", ...args]: readonly string[]): void {
  const hadEtcd = findProgram("etcd") !== null;
  const noCluster = join(clusterSettings, "holdfast.conf");
  const isApt = program === "apt-get";
  if (isApt) {
    mkdirSync(clusterSettings, { recursive: true });
    writeOutputFile(noCluster, "create_main_cluster = false\n");
  }
  try {
    // In its first minutes a new host installs updates by itself.
    run([program, ...args, ...(isApt ? ["-o", "DPkg::Lock::Timeout=300"] : [])]);
  } finally {
    rmSync(noCluster, { force: true });
  }
  if (!hadEtcd && hasSystemd()) spawnSync("systemctl", ["disable", "--now", "etcd.service"]);
}

/** Returns whether the command succeeded. */
function run([program = "", ...args]: readonly string[]): boolean {
  const { status } = spawnSync(program, args, {
    stdio: ["ignore", process.stderr, process.stderr],
    env: { ...process.env, DEBIAN_FRONTEND: "noninteractive" },
  });
  return status === 0;
}
