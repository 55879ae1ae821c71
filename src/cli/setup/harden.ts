/**
 * Least privilege for a host: a separate account for the edge, and sandboxes for the units and PostgreSQL.
 * Each step is idempotent.
 */
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync, realpathSync, rmSync, statSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import {
  hasSandbox,
  nearestDirectory,
  readCa,
  readTrust,
  requestsCertificates,
  trustDirectoryOf,
} from "../../adapters/adapters.ts";
import { filesReadBy, sharingRefusal } from "../../agent/prepared-edge.ts";
import { membersIn } from "../../agent/units.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { Edge, Topology } from "../../core/model/topology.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { findProgram } from "../../host/find-program.ts";
import {
  closeVault,
  commandsWithoutGroup,
  isInVault,
  isMovable,
  moveIntoVault,
  moveOutOfVault,
} from "../secrets-vault.ts";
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
import {
  deactivatePolicies,
  noSandboxWarning,
  writeAllowList,
  writeSandboxPolicy,
} from "./postgres-policy.ts";
import { printStep } from "./print-step.ts";

const lacksSetpriv = "this host lacks the program setpriv: install the package util-linux";

/** For `init` and `join`, on a new host. The host works without it, so an obstacle is only a warning. */
export function hardenNewHost(topology: Topology, hostName: string, host: HostDirectories): void {
  writeAllowList(host.configDir);
  // As with the units, an installation in other directories leaves the system alone.
  if (host.configDir !== defaultConfigDir || serviceUserOf(host.stateDir) === null) return;
  const obstacles = harden(topology, hostName, host);
  if (obstacles.length === 0) finishHardening(topology, hostName, host);
  else
    process.stderr.write(
      `warning: this host runs without least privilege, because ${obstacles.join("; ")}. Afterwards run "holdfast security harden"\n`,
    );
}

/** Takes effect when the processes next start. Returns the obstacles, each with its fix; then the host runs as before. */
export function harden(topology: Topology, hostName: string, host: HostDirectories): readonly string[] {
  const edges = topology.edges.filter((edge) => hostOf(edge) === hostName);
  const obstacles = edges.flatMap((edge) => findObstacles(topology, edge, host));
  if (edges.length > 1)
    obstacles.push(`${hostName} has ${edges.length} edges, and the units run one per host`);
  if (obstacles.length === 0) obstacles.push(...restrictPostgres(topology, hostName, host));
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

function restrictPostgres(topology: Topology, hostName: string, host: HostDirectories): readonly string[] {
  const { secrets } = filesIn(host.configDir);
  const isInEtc = existsSync(secrets) && realpathSync(secrets).startsWith("/etc/");
  if (isInEtc && !isMovable(secrets))
    return [
      `PostgreSQL's sandbox cannot hide ${secrets} in /etc: mount or move it elsewhere, and link to it`,
    ];
  if (isInEtc && findProgram("setpriv") === null) return [lacksSetpriv];
  const obstacles = writeSandboxPolicy(topology, hostName, host);
  if (obstacles.length > 0) return obstacles;
  writeAllowList(host.configDir);
  if (isInEtc) {
    moveIntoVault(secrets, statSync(host.stateDir));
    printStep(
      "moved",
      `the secrets to ${realpathSync(secrets)}; ${secrets} is now a link, so scripts must copy "${secrets}/."`,
    );
  }
  if (!hasSandbox() && membersIn(topology, hostName).length > 0)
    process.stderr.write(`warning: ${noSandboxWarning}\n`);
  return [];
}

/** Closes the vault unless that would lock a running process out. Returns what still needs a restart; `unknown` without a vault. */
export function finishHardening(
  topology: Topology,
  hostName: string,
  { configDir, stateDir }: HostDirectories,
): "holdfast" | "postgres" | "nothing" | "unknown" {
  const account = serviceUserOf(stateDir);
  if (account === null || !isInVault(filesIn(configDir).secrets)) return "unknown";
  const commands = commandsWithoutGroup(account.uid);
  if (commands.some(([program = ""]) => /^(node|etcd|holdfast)/.test(basename(program)))) return "holdfast";
  closeVault();
  return membersIn(topology, hostName).some(({ dataDir }) => commands.flat().includes(dataDir))
    ? "postgres"
    : "nothing";
}

/** The edge must be stopped. Its account stays. */
export function undoHardening(topology: Topology, hostName: string, host: HostDirectories): void {
  const [account, runner] = [findUser(edgeUser), serviceUserOf(host.stateDir)];
  if (account !== null && runner !== null)
    for (const edge of topology.edges.filter((one) => hostOf(one) === hostName))
      chownTree(`${edge.stateDir}/.`, runner, account.uid);
  const { hardened, secrets } = filesIn(host.configDir);
  rmSync(hardened, { force: true });
  deactivatePolicies(host.configDir);
  if (isInVault(secrets)) moveOutOfVault(secrets);
}

function findObstacles(
  topology: Topology,
  edge: Edge,
  { configDir, stateDir }: HostDirectories,
): readonly string[] {
  const setpriv = findProgram("setpriv");
  if (setpriv === null) return [lacksSetpriv];
  const { secrets } = filesIn(configDir);
  const trust = trustDirectoryOf(secrets);
  if (readTrust(trust).authorities !== null && readCa(trust) === null && !requestsCertificates(trust))
    return [`${trust} has no CA key, so the edge reads its renewed certificate from the secrets directory`];
  const shared = sharingRefusal(topology, edge, [stateDir, secrets]);
  if (shared !== null) return [shared];
  ensureUser(edgeUser, "/nonexistent");
  const asEdge = [`--reuid=${edgeUser}`, `--regid=${edgeUser}`, "--init-groups"];
  const can = (right: string, path: string) =>
    spawnSync(setpriv, [...asEdge, "test", right, path]).status === 0;
  const directories = new Set([stateDir, nearestDirectory(dirname(edge.stateDir)) ?? "/"]);
  const keys = ["token", "holdfast.key", "postgres.json", "passwords.key", "trust/authority.key"].map(
    (name) => join(secrets, name),
  );
  return [
    ...[...directories]
      .filter((directory) => !can("-x", directory))
      .map(
        (directory) =>
          `${edgeUser} cannot enter ${directory}: run "chmod o+x" on it and on the directories above it`,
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
  const directory = join(unitDirectory, "holdfast-edge.service.d");
  const files = existsSync(directory) ? readdirSync(directory).map((name) => join(directory, name)) : [];
  return files.filter(
    (file) => file.endsWith(".conf") && /^\s*(ExecStart|User)\s*=/m.test(readFileSync(file, "utf8")),
  );
}
