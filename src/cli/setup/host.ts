/** Where Holdfast keeps its files on this host, and the user that owns them and runs everything. */
import { execFileSync } from "node:child_process";
import {
  accessSync,
  chmodSync,
  chownSync,
  constants,
  existsSync,
  lchownSync,
  lstatSync,
  readdirSync,
  statSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { Option } from "commander";
import { nearestDirectory } from "../../adapters/adapters.ts";
import { storedTopologyName } from "../../agent/process/stored-topology.ts";
import { missingVolumeProblem, mountPoints } from "../../agent/volumes.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import { readAccounts } from "../../host/accounts.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { makeDirectorySync, syncFileSystem } from "../../host/files/durable.ts";
import { readEnvironment } from "../../host/files/text-file.ts";
import { absolutePath, defaultCommandsFile } from "../host-options.ts";
import { networkFile } from "../topology/host-network.ts";

export interface HostDirectories {
  readonly configDir: string;
  readonly stateDir: string;
}

/** As the command line gives them. */
export interface HostArguments extends HostDirectories {
  readonly user?: string;
  /** Missing programs are installed. */
  readonly install?: true;
}

export interface HostOptions extends HostDirectories {
  readonly user: string;
}

/** The user that runs the processes of a host. */
export interface ServiceUser {
  readonly uid: number;
  readonly gid: number;
}

export const defaultConfigDir = "/etc/holdfast";

export const hostOptions = {
  configDir: () =>
    new Option("--config-dir <dir>", "directory for holdfast.yaml and this host's region name and secrets")
      .argParser(absolutePath)
      .default(defaultConfigDir),
  stateDir: () =>
    new Option("--state-dir <dir>", "directory for data and state; the same on every host")
      .argParser(absolutePath)
      .default("/var/lib/holdfast"),
  user: () =>
    new Option(
      "--user <name>",
      "user that runs everything, if you are root; default: postgres, or holdfast on a host without that user. It is created if it is missing",
    ),
  install: () =>
    new Option(
      "--install",
      "install PostgreSQL and etcd if they are missing, with apt-get or dnf; in a terminal the command asks for confirmation",
    ),
};

/** The files of a host. */
export function filesIn(configDir: string) {
  return {
    topology: join(configDir, "holdfast.yaml"),
    region: join(configDir, "region"),
    etcd: join(configDir, "etcd"),
    network: networkFile(configDir),
    hardened: join(configDir, "hardened"),
    converged: join(configDir, "converged"),
    secrets: join(configDir, "secrets"),
    token: join(configDir, "secrets", "token"),
  };
}

/** Whether the host runs with least privilege (`harden.ts`). */
export const isHardened = (configDir: string) => existsSync(filesIn(configDir).hardened);

/**
 * The name of this host, which is that of its region unless the region lists hosts. Null if it has none yet.
 */
export function regionOf(configDir: string): string | null {
  const { region } = filesIn(configDir);
  if (!existsSync(region)) return null;
  return readEnvironment(region).REGION ?? null;
}

/** With the state directory, where commands find the topology that was applied. */
export function writeRegion({ configDir, stateDir }: HostDirectories, region: string): void {
  replaceFile(filesIn(configDir).region, `REGION=${region}\nHOLDFAST_STATE_DIR="${stateDir}"\n`, 0o644);
}

export const isRoot = () => process.getuid?.() === 0;

/** Why this user cannot set the host up, with advice. Null if it can. */
export function whyUnwritable({ configDir, stateDir }: HostDirectories): string | null {
  const closed = isRoot() ? undefined : [configDir, stateDir].find((directory) => !canWrite(directory));
  return closed === undefined
    ? null
    : `you may not write to ${closed}: run this command with sudo, or name directories of yours with --config-dir and --state-dir`;
}

function canWrite(directory: string): boolean {
  try {
    accessSync(nearestDirectory(directory) ?? "/", constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

/**
 * Why a host that was set up cannot run without its state directory, with advice. Null if the directory
 * exists, and all volumes are mounted.
 */
export function missingStateProblem(
  { configDir, stateDir }: HostDirectories,
  { needsEtcd = false } = {},
): string | null {
  return existsSync(stateDir)
    ? missingVolumeProblem(configDir, mountPoints(), { needsEtcd })
    : `the state directory ${stateDir} is missing: mount its disk, or name another directory with --state-dir; "holdfast init" and "holdfast join" make it on a new host`;
}

/** Creates the directories, and for root the user that owns them. Existing files stay as they are. */
export function prepareHost({ configDir, stateDir, user }: HostOptions): void {
  // With the umask 077 of hardened hosts, the service user could not traverse its parent directories.
  process.umask(0o022);
  makeDirectorySync(configDir, 0o755);
  makeDirectorySync(stateDir, 0o755);
  if (!isRoot()) return;
  const owner = ensureUser(user, stateDir);
  // A disk from another host has that host's user IDs. Files owned by root are left alone, because the
  // directory may contain anything.
  const former = statSync(stateDir).uid;
  if (former !== 0 && isOfElsewhere({ configDir, stateDir })) chownTree(`${stateDir}/.`, owner, former);
  chownSync(stateDir, owner.uid, owner.gid);
  syncFileSystem(stateDir);
  // `serviceUserOf` reads the owner of a link itself. A host that is set up with root's link has root's files, and stays so.
  if (lstatSync(stateDir).isSymbolicLink() && regionOf(configDir) === null) {
    lchownSync(stateDir, owner.uid, owner.gid);
    syncFileSystem(dirname(stateDir));
  }
}

/** Whether `prepareHost` must give the state directory to the host's user again: a new file system belongs to root. */
export function isOnNewDisk({ configDir, stateDir }: HostDirectories): boolean {
  return (
    secretsOwnerOf(configDir) !== 0 &&
    statSync(stateDir).uid === 0 &&
    !existsSync(join(stateDir, storedTopologyName))
  );
}

/** The user ID of a host that is set up, which outlasts the disk of its state. 0 if there is none, or the caller is not root. */
function secretsOwnerOf(configDir: string): number {
  if (!isRoot() || regionOf(configDir) === null) return 0;
  return lstatSync(filesIn(configDir).token, { throwIfNoEntry: false })?.uid ?? 0;
}

/**
 * To be called after root has written files: they belong to the owner of the state directory, who runs
 * everything.
 */
export function chownToServiceUser({ configDir, stateDir }: HostDirectories): void {
  const owner = serviceUserOf(stateDir);
  if (owner === null) return;
  // Data directories belong to PostgreSQL's user already, and may be large.
  for (const directory of [join(stateDir, "invitations"), configDir, `${filesIn(configDir).secrets}/.`]) {
    chownTree(directory, owner);
    if (existsSync(directory)) syncFileSystem(directory);
  }
}

/** With `former`, changes only that user's files. By default, changes all files. */
export function chownTree(path: string, owner: ServiceUser, former?: number): void {
  const found = lstatSync(path, { throwIfNoEntry: false });
  if (found === undefined || found.isSymbolicLink()) return;
  // Only a list of commands that stays root's can name other accounts. The owner's group may read it.
  if (path === defaultCommandsFile && found.uid === 0) {
    if ((found.mode & 0o004) !== 0) return;
    chownSync(path, 0, owner.gid);
    return chmodSync(path, 0o640);
  }
  if (found.uid !== owner.uid && (former ?? found.uid) === found.uid) chownSync(path, owner.uid, owner.gid);
  if (found.isDirectory()) for (const name of readdirSync(path)) chownTree(join(path, name), owner, former);
}

/**
 * Adds the service user. A host that is already set up keeps its existing one. PostgreSQL's own user can also
 * run a preexisting cluster.
 */
export function withUser<T extends HostArguments>(options: T): T & HostOptions {
  const users = readAccounts();
  const isOfThisHost = existsSync(options.stateDir) && !isOfElsewhere(options);
  const owner = (isOfThisHost && lstatSync(options.stateDir).uid) || secretsOwnerOf(options.configDir);
  const kept = owner === 0 ? undefined : users.find(({ uid }) => uid === owner)?.name;
  const usual = users.some(({ name }) => name === "postgres") ? "postgres" : "holdfast";
  return { ...options, user: options.user ?? kept ?? usual };
}

/** State without the configuration of its host: its disk, or its directory, was moved here. */
function isOfElsewhere({ configDir, stateDir }: HostDirectories): boolean {
  return existsSync(stateDir) && readdirSync(stateDir).length > 0 && !existsSync(filesIn(configDir).region);
}

export function findUser(wanted: string): ServiceUser | null {
  const found = readAccounts().find(({ name }) => name === wanted);
  return found ? { uid: found.uid, gid: found.gid } : null;
}

export function ensureUser(name: string, home: string): ServiceUser {
  const found = findUser(name);
  if (found !== null) return found;
  const args = [
    "--system",
    "--user-group",
    "--home-dir",
    home,
    "--no-create-home",
    "--shell",
    "/usr/sbin/nologin",
  ];
  try {
    execFileSync("useradd", [...args, name], { stdio: ["ignore", "ignore", "pipe"] });
    syncFileSystem("/etc");
  } catch (error) {
    throw new HoldfastError(
      "HOLDFAST_PG_USER",
      `cannot create the user ${name}: ${(error as Error).message.trim()}; create it yourself, with a group of the same name`,
      error,
    );
  }
  return findUser(name) as ServiceUser;
}

/**
 * Returns the directory's owner, who runs a host's processes when root starts them. Returns null if the
 * current user runs them.
 */
export function serviceUserOf(stateDir: string): ServiceUser | null {
  const { uid, gid } = lstatSync(stateDir);
  return isRoot() && uid !== 0 ? { uid, gid } : null;
}
