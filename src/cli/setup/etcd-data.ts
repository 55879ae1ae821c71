/** Replaces the data of this host's etcd member, under systemd, under `holdfast server run` or in a pod. */
import { spawnSync } from "node:child_process";
import { existsSync, rmSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { probeListener } from "../../adapters/adapters.ts";
import type { LocalEtcdMember } from "../../agent/process/local-etcd-member.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { moveSync } from "../../host/files/durable.ts";
import { localHost } from "../../host/network/nat.ts";
import { poll } from "../../host/poll.ts";
import { unitDirectory } from "../systemd-units.ts";
import { filesIn, type HostDirectories } from "./host.ts";
import { etcdPauseFile } from "./processes.ts";
import { serviceManagerOf, systemctl } from "./start.ts";
import { reconcileEveryMs } from "./supervisor.ts";

const unit = "holdfast-etcd.service";
const stopWithinMs = 30_000;

const hasUnit = ({ configDir }: HostDirectories) =>
  serviceManagerOf(configDir) === "systemd" && existsSync(join(unitDirectory, unit));

/** Stops etcd until `resumeEtcd`, and gives it the `replacement` or no data. Returns where the old data is, if there was any. */
export async function replaceEtcdData(
  host: HostDirectories,
  own: LocalEtcdMember,
  replacement?: string,
): Promise<string | null> {
  await pauseEtcd(host, own);
  // The directory above may be a mount point.
  const member = join(host.stateDir, "etcd", "member");
  const kept = existsSync(member)
    ? `${member}.until-${new Date().toISOString().replace(/[-:.]/g, "")}`
    : null;
  if (kept !== null) moveSync(member, kept);
  if (replacement !== undefined) moveSync(replacement, member);
  return kept;
}

/** Stops etcd for good, and removes its settings. Returns where its data is, if there was any. */
export async function removeEtcd(host: HostDirectories, own: LocalEtcdMember): Promise<string | null> {
  const kept = await replaceEtcdData(host, own);
  if (hasUnit(host)) systemctl("disable", unit);
  rmSync(filesIn(host.configDir).etcd);
  resumeEtcd(host);
  return kept;
}

/** Under systemd, `startHost` starts the unit again. */
export function resumeEtcd(host: HostDirectories): void {
  rmSync(etcdPauseFile(host.stateDir), { force: true });
}

async function pauseEtcd(host: HostDirectories, own: LocalEtcdMember): Promise<void> {
  if (hasUnit(host)) {
    systemctl("stop", "--no-block", unit);
    // A member without a quorum can hang in its shutdown. This call fails if it has exited already.
    spawnSync("systemctl", ["kill", "--signal=KILL", unit]);
    return systemctl("stop", unit);
  }
  replaceFile(etcdPauseFile(host.stateDir), "", 0o644);
  const { hostname, port } = new URL(own.peer);
  const local = localHost(hostname.replace(/^\[|\]$/g, ""));
  const address = { host: isIP(local) ? local : "127.0.0.1", port: Number(port) };
  // A member that keeps crashing has no open port, but may start once more.
  await sleep(2 * reconcileEveryMs);
  if (await poll(100, stopWithinMs, async () => !(await probeListener(address, "tcp", 1000)).ok)) return;
  resumeEtcd(host);
  throw new HoldfastError(
    "HOLDFAST_REQUEST_CONFLICT",
    `etcd still listens at ${own.peer}: stop it, and run this command again`,
  );
}
