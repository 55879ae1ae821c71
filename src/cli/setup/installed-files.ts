/**
 * Lists the files that Holdfast created on this host, and those that are always kept.
 *
 * Only files with Holdfast's own names are removed: never a database, a diverged tail, a backup or a third
 * party's file.
 */
import { existsSync, lstatSync, readdirSync, realpathSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { kitNoteFile } from "../../agent/process/host-checks/kit-note.ts";
import { hasManagedEtcd } from "../../agent/process/local-etcd-member.ts";
import { membersIn, walCopiesIn } from "../../agent/units.ts";
import { volumesFile } from "../../agent/volumes.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { HostLocation, Topology } from "../../core/model/topology.ts";
import { commandUnitsDirectory } from "../../host/singleton-processes.ts";
import { installedCommandUnits } from "../command-units.ts";
import { loginFiles } from "../login/login-file.ts";
import { packageSettings } from "../package-settings.ts";
import { isInVault, vaultDirectory } from "../secrets-vault.ts";
import { installedUnits, unitDirectory } from "../systemd-units.ts";
import { defaultConfigDir, filesIn, type HostDirectories } from "./host.ts";
import { inactivePathOf, policyFilesIn } from "./postgres-policy.ts";

export interface PreservedItem {
  readonly path: string;
  readonly what: string;
}

export interface InstalledFiles {
  readonly generated: readonly string[];
  /** Removed if nothing is left in them. */
  readonly directories: readonly string[];
  readonly kept: readonly PreservedItem[];
  /** Data directories in which a PostgreSQL may run. */
  readonly servers: readonly string[];
}

/**
 * Names in the state directories of each kind, and in the secrets directory. Each directory may hold more:
 * the topology can name any.
 */
const names = {
  host: /^(audit|etcd|history|invitations|installation|restore-pending|compile-cache|edge\.d|\.cache|plans|singletons|journal\.jsonl.*|(people|names|topology|fencers|runs|delays|elapsed-time|recovery|store-snapshot|freshness-.*)\.json|(audit|people\.json)\.before-.*|etcd\.paused|recovery\.lock|fencer-.*\.(json|sock)|rollback\.allow|run\.(pid|lock)|holdfast\.(log|version))$/,
  edge: /^(tables|evacuate|(names|trust|certificate|(relayed-)?instances)\.json|(own|acme-(https|sql))\.pem)$/,
  router: /^(router\.lock|haproxy\.(cfg|sock)|holdfast\.map|servers\.state)$/,
  secrets:
    /^(token|holdfast\.(key|pub)|(postgres|rotation|reissued)\.json|(acme|renewal)\.key|admin\.pub|host-identity\.pem|etcd-managed|give-up-keys|passwords\.(key|sealed)|etcd-(ca|cert|key)\.(pem|key)|trust)$/,
} as const;

/** What `replaceFile` leaves beside a file when its process is killed. */
const unfinished = /\.[\da-z]{12}\.tmp$/;

/**
 * Matches the marker files of a data directory, a tablespace, a backup and WAL. A directory with one of them
 * is kept, whatever its name.
 */
const ofData = /^(PG_VERSION|PG_\d+_\d+|backup_manifest|backup\.json|transactions\.json|[\dA-F]{24}(\..*)?)$/;

/**
 * The depth of a backup's marker file in a backup directory. A directory that is kept anyway is searched no
 * deeper, because it may be huge.
 */
const levelsOfBackups = 3;

/** It is there while the Debian package is installed, which then owns the files of `packageSettings`. */
const filesOfPackage = "/var/lib/dpkg/info/holdfast.conffiles";

/** Beside a data directory: passwords and keys, which its next agent writes again. */
const secretsOfMember = ["pgpass", "tls.pem", "socket"];

/** `topology`: null if it cannot be read. */
export function installedFilesOf(
  host: HostDirectories,
  topology: Topology | null,
  region: string,
): InstalledFiles {
  const { configDir, stateDir } = host;
  const { HOME } = process.env;
  const files = filesIn(configDir);
  const members = topology === null ? [] : membersIn(topology, region);
  const isHere = (one: HostLocation) => hostOf(one) === region;
  const edges = topology?.edges.filter(isHere) ?? [];
  const routers = topology?.routers?.filter(isHere) ?? [];
  const stateDirs = [...[...edges, ...routers].map((one) => one.stateDir), stateDir];
  const inState = listed(stateDir);
  const databases = new Set([
    ...members.map(({ dataDir }) => dataDir),
    // Data directories of an earlier topology.
    ...inState.filter((path) => existsSync(join(path, "PG_VERSION"))),
  ]);
  const backups = topology?.dataStores.flatMap(({ backups }) => backups?.folder ?? []) ?? [];
  const places = topology?.dataStores.flatMap(({ archive }) => archive?.places ?? []) ?? [];
  const keys = [...new Set(topology?.dataStores.flatMap(({ archive }) => archive?.keyFile ?? []))];
  const copies = topology === null ? [] : walCopiesIn(topology, region);
  const restored = join(stateDir, "restored");
  const restoredStores = listed(restored);
  const restoredData = restoredStores.map((path) => join(path, "data")).filter((path) => existsSync(path));
  const known: readonly PreservedItem[] = [
    ...restoredData.map((path) => ({ path: dirname(path), what: 'a copy made by "holdfast restore"' })),
    ...[...databases].flatMap((dataDir) => [
      {
        path: dataDir,
        what: "a database; to start the last primary's database without Holdfast, see docs/guide/add-a-region.md#run-the-database-without-holdfast",
      },
      {
        path: `${dataDir}.holdfast`,
        what: `the database's epoch${hasTails(dataDir) ? ", and writes that were kept when it diverged" : ""}`,
      },
    ]),
    ...backups.map((path) => ({ path, what: "backups" })),
    ...places.flatMap(({ to }) => (to.kind === "folder" ? [{ path: to.path, what: "an archive" }] : [])),
    ...keys.map((path) => ({ path, what: "the key that is needed to restore from the archive" })),
    ...listed(configDir)
      .filter((path) => path.endsWith(".kit"))
      .map((path) => ({ path, what: "a recovery kit, with secrets and the key of the archive" })),
    ...copies.map(({ walCopy }) => ({ path: walCopy.folder, what: "the newest WAL" })),
  ].filter(({ path }) => existsSync(path));
  const ours = (directory: string, kind: keyof typeof names) =>
    listed(directory).filter((path) => names[kind].test(basename(path).replace(unfinished, "")));
  const logins = topology === null ? [] : loginFiles(topology.name);
  const generated = [
    ...[...unitsOf(host), ...commandUnitsOf(host)].map((file) => join(unitDirectory, file)),
    ...unitsOf(host).map((file) => `/var/lib/systemd/timers/stamp-${file}`),
    ...(configDir === defaultConfigDir && !existsSync(filesOfPackage) ? Object.keys(packageSettings) : []),
    files.topology,
    files.region,
    files.etcd,
    files.hardened,
    files.converged,
    ...policyFilesIn(configDir).flatMap((file) => [file, inactivePathOf(file)]),
    files.network,
    volumesFile(configDir),
    kitNoteFile(files.secrets),
    join(configDir, "joining"),
    // The certificates of an external etcd belong to the operator.
    ...ours(files.secrets, "secrets").filter(
      (path) => hasManagedEtcd(files.secrets) || !basename(path).startsWith("etcd-"),
    ),
    ...ours(stateDir, "host"),
    ...edges.flatMap((edge) => ours(edge.stateDir, "edge")),
    ...routers.flatMap((router) => ours(router.stateDir, "router")),
    ...edges.map((edge) => join(stateDir, `${edge.name}.json`)),
    ...[...databases].flatMap((dataDir) => secretsOfMember.map((name) => join(`${dataDir}.holdfast`, name))),
    // Another installation of the same name would refuse it.
    ...logins,
    ...(HOME ? [join(HOME, ".cache", "holdfast")] : []),
  ].filter((path) => existsSync(path) && !known.some((one) => one.path === path) && !holdsData(path));
  const isKnown = (path: string) =>
    [...generated, ...stateDirs, files.secrets, restored].includes(path) ||
    known.some((one) => one.path === path);
  const unrecognized = [...inState, ...[configDir, files.secrets].flatMap(listed)].filter(
    (path) => !isKnown(path),
  );
  const vault = isInVault(files.secrets) ? [realpathSync(files.secrets), vaultDirectory] : [];
  const isLinkUnused = vault.length > 0 && listed(files.secrets).every((path) => generated.includes(path));
  return {
    generated: isLinkUnused ? [...generated, files.secrets] : generated,
    servers: [...members.map(({ dataDir }) => dataDir), ...restoredData],
    directories: [
      ...(configDir === defaultConfigDir ? [commandUnitsDirectory] : []),
      ...vault,
      files.secrets,
      configDir,
      ...logins.slice(0, 1).map((file) => dirname(file)),
      ...restoredStores,
      restored,
      ...stateDirs.filter((path) => `${path}/`.startsWith(`${stateDir}/`)),
    ],
    kept: [
      ...known,
      ...unrecognized.map((path) => ({
        path,
        what: holdsData(path, levelsOfBackups) ? "it holds data or backups" : "not made by Holdfast",
      })),
    ],
  };
}

/** The units use the default configuration directory. */
export const unitsOf = ({ configDir }: HostDirectories) =>
  configDir === defaultConfigDir ? installedUnits(unitDirectory) : [];

export const commandUnitsOf = ({ configDir }: HostDirectories) =>
  configDir === defaultConfigDir ? installedCommandUnits() : [];

/**
 * Operators may give a database any name, also one of ours, or keep a tablespace or backups below it. Links
 * are not followed, as by `rm`.
 */
function holdsData(path: string, levels = Number.POSITIVE_INFINITY): boolean {
  try {
    if (levels === 0 || !lstatSync(path).isDirectory()) return false;
    return listed(path).some((below) => ofData.test(basename(below)) || holdsData(below, levels - 1));
  } catch {
    // What cannot be listed cannot be removed either.
    return false;
  }
}

const hasTails = (dataDir: string) => listed(join(`${dataDir}.holdfast`, "diverged")).length > 0;

function listed(directory: string): readonly string[] {
  return existsSync(directory) ? readdirSync(directory).map((name) => join(directory, name)) : [];
}
