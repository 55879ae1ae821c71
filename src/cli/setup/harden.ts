/** Least privilege for a host: an account of its own for the edge, and sandboxed units. Each step can be repeated. */
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import {
  nearestDirectory,
  readAuthority,
  readTrust,
  requestsCertificates,
  trustDirectoryOf,
} from "../../adapters/adapters.ts";
import { filesReadBy, sharingRefusal } from "../../agent/prepared-edge.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { Edge, Topology } from "../../core/model/topology.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { findProgram } from "../../host/find-program.ts";
import { edgeUser, unitDirectory } from "../systemd-units.ts";
import {
  chownTree,
  defaultConfigDir,
  ensureUser,
  filesIn,
  findUser,
  type HostDirectories,
  serviceUserOf,
} from "./host.ts";
import { printStep } from "./print-step.ts";

/** For `init` and `join`, on a new host. The host works without it, so an obstacle is only a warning. */
export function hardenNewHost(topology: Topology, hostName: string, host: HostDirectories): void {
  // As with the units, an installation in other folders leaves the system alone.
  if (host.configDir !== defaultConfigDir || serviceUserOf(host.stateDir) === null) return;
  const obstacles = harden(topology, hostName, host);
  if (obstacles.length > 0)
    process.stderr.write(
      `warning: this host runs without least privilege, because ${obstacles.join("; ")}. Afterwards run "holdfast security harden"\n`,
    );
}

/** Takes effect when the processes next start. Returns the obstacles, each with its fix; then only the account may have been created. */
export function harden(topology: Topology, hostName: string, host: HostDirectories): readonly string[] {
  const edges = topology.edges.filter((edge) => hostOf(edge) === hostName);
  const obstacles = edges.flatMap((edge) => findObstacles(topology, edge, host));
  if (edges.length > 1)
    obstacles.push(`${hostName} has ${edges.length} edges, and the units run one per host`);
  if (obstacles.length > 0) return obstacles;
  const { hardened } = filesIn(host.configDir);
  if (existsSync(hardened)) return [];
  replaceFile(
    hardened,
    'This host runs with least privilege. To turn that off: "holdfast security harden --undo".\n',
    0o644,
  );
  if (edges.length > 0)
    printStep("created", `the account ${edgeUser} for the edge, which cannot read the secrets`);
  return [];
}

/** The edge must be stopped. Its account stays. */
export function undoHardening(topology: Topology, hostName: string, host: HostDirectories): void {
  const [account, runner] = [findUser(edgeUser), serviceUserOf(host.stateDir)];
  if (account !== null && runner !== null)
    for (const edge of topology.edges.filter((one) => hostOf(one) === hostName))
      chownTree(`${edge.stateDir}/.`, runner, account.uid);
  rmSync(filesIn(host.configDir).hardened, { force: true });
}

function findObstacles(
  topology: Topology,
  edge: Edge,
  { configDir, stateDir }: HostDirectories,
): readonly string[] {
  const setpriv = findProgram("setpriv");
  if (setpriv === null) return ["this host lacks the program setpriv: install the package util-linux"];
  const { secrets } = filesIn(configDir);
  const trust = trustDirectoryOf(secrets);
  if (readTrust(trust).authorities !== null && readAuthority(trust) === null && !requestsCertificates(trust))
    return [`${trust} has no CA key, so the edge reads its renewed certificate from the secrets directory`];
  const shared = sharingRefusal(topology, edge, [stateDir, secrets]);
  if (shared !== "") return [shared];
  ensureUser(edgeUser, "/nonexistent");
  const asEdge = [`--reuid=${edgeUser}`, `--regid=${edgeUser}`, "--init-groups"];
  const can = (right: string, path: string) =>
    spawnSync(setpriv, [...asEdge, "test", right, path]).status === 0;
  const folders = new Set([stateDir, nearestDirectory(dirname(edge.stateDir)) ?? "/"]);
  const keys = ["token", "holdfast.key", "postgres.json", "passwords.key", "trust/authority.key"].map(
    (name) => join(secrets, name),
  );
  return [
    ...[...folders]
      .filter((folder) => !can("-x", folder))
      .map(
        (folder) =>
          `${edgeUser} cannot enter ${folder}: run "chmod o+x" on it and on the directories above it`,
      ),
    ...filesReadBy(topology, edge)
      .filter((file) => existsSync(file) && !can("-r", file))
      .map(
        (file) =>
          `${edgeUser} cannot read ${file}: keep it outside of ${secrets}, with group ${edgeUser} and mode 0640`,
      ),
    ...keys
      .filter((file) => can("-r", file))
      .map((file) => `every user can read ${file}: run "chmod o-r" on it`),
    ...overridesOfEdge().map(
      (file) =>
        `${file} replaces the edge's command or user: remove that, and give options such as --clients to "holdfast server edge prepare" in ExecStartPre`,
    ),
  ];
}

function overridesOfEdge(): readonly string[] {
  const folder = join(unitDirectory, "holdfast-edge.service.d");
  const files = existsSync(folder) ? readdirSync(folder).map((name) => join(folder, name)) : [];
  return files.filter(
    (file) => file.endsWith(".conf") && /^\s*(ExecStart|User)\s*=/m.test(readFileSync(file, "utf8")),
  );
}
