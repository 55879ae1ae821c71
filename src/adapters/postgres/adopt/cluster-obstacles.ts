/** Finds conditions in a cluster or on its host that would break its adoption. */

import { existsSync, lstatSync, readdirSync } from "node:fs";
import { statfs } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Client } from "pg";
import { reservedRoles } from "../../../core/model/database/postgres.ts";
import { describeSize } from "../../../core/model/primitives/describe.ts";
import type { Member } from "../../../core/model/topology.ts";
import { commandLineOf, namesIn } from "../../../host/files/best-effort.ts";
import {
  type AsyncCommitRow,
  asyncCommitsQuery,
  describeScope,
  synchronousCommitSql,
} from "../server/checks/async-commits.ts";
import type { OsUser } from "../server/os-user.ts";
import { maintenanceDatabase } from "../server/storage/adopted-settings.ts";
import type { FormerCluster } from "../server/storage/adoption.ts";
import { type ClusterConnection, commandFor, type ObjectCounts, rowsOf } from "./facts.ts";

export function findObstacles(
  cluster: ClusterConnection,
  { name }: Member,
  { standby, schema, fsync }: ObjectCounts,
  roles: readonly { readonly name: string }[],
): readonly Obstacle[] {
  const { major, isElsewhere } = cluster;
  const psql = (statement: string) => commandFor(cluster, statement);
  const found: Obstacle[] = [];
  if (major < 15)
    found.push({
      what: `PostgreSQL ${major} is too old: Holdfast needs 15 or later`,
      command: `pg_upgradecluster ${major} main`,
    });
  if (standby)
    found.push({
      what: `it is a standby, but ${name} has to begin as a primary: adopt its primary instead. Promote this standby only after its primary has been stopped permanently, or both will accept writes`,
      command: psql("select pg_promote()"),
    });
  if (!fsync && !isElsewhere)
    found.push({
      what: "its fsync is off: what it has written may be in memory only, and a power cut would destroy it, even with Holdfast",
      command: `${cluster.psql} -c 'alter system set fsync = on' -c 'select pg_reload_conf()' && sync`,
    });
  // Patroni also has a role named replicator, which is unused once the old primary has stopped.
  const taken = isElsewhere ? [] : reservedRoles;
  for (const role of taken.filter((one) => roles.some((found) => found.name === one)))
    found.push({
      what: `it has a role ${role}, but Holdfast needs its own role of that name`,
      command: psql(`alter role ${role} rename to ${role}_before`),
    });
  if (schema)
    found.push({
      what: `its database ${maintenanceDatabase} has a schema holdfast, where Holdfast keeps its own tables`,
      command: psql("alter schema holdfast rename to holdfast_before"),
    });
  return found;
}

/** Finds roles, databases and subscriptions whose commits wait for no standby. They could lose commits that were confirmed. */
export async function findAsyncCommits(
  client: Client,
  cluster: ClusterConnection,
): Promise<readonly Obstacle[]> {
  const found = await rowsOf<AsyncCommitRow>(client, asyncCommitsQuery.text);
  return found.map((row) => ({
    what: `${describeScope(row)} confirms commits before another region has them, and a failover would lose them (synchronous_commit)`,
    command: commandFor(
      cluster,
      synchronousCommitSql(row),
      row.subscription === null ? undefined : (row.database ?? ""),
    ),
  }));
}

/**
 * A server with errors in its files keeps running with settings that may no longer be in any file. One
 * unknown setting makes it ignore all of `postgresql.conf`.
 */
export async function findConfigErrors(
  client: Client,
  cluster: ClusterConnection,
): Promise<readonly Obstacle[]> {
  const rows = await rowsOf<{ file: string; line: number; error: string }>(
    client,
    `select coalesce(to_jsonb(r) ->> 'file_name', current_setting('hba_file')) as file, line_number as line, error
     from pg_hba_file_rules as r where error is not null
     union all select sourcefile, sourceline, error
     from pg_file_settings where error is not null and sourcefile is not null and error <> 'setting could not be applied' order by 1, 2`,
  );
  return rows.map(({ file, line, error }) => ({
    what: `PostgreSQL cannot read line ${line} of ${file} (${error}), and still uses its previous configuration`,
    command: `correct that line, and run: ${commandFor(cluster, "select pg_reload_conf()")}`,
  }));
}

/** A condition that prevents an adoption. */
export interface Obstacle {
  readonly what: string;
  /** The command that removes the obstacle. */
  readonly command: string;
}

/** Twice the WAL that a primary retains for its standbys by default, to leave space for new writes. */
const walBytes = 512 * 2 ** 20;
/** Markers and configuration need a few kilobytes. Without space for them, neither server would start. */
const filesBytes = 2 ** 20;

export async function findClusterObstacles(
  { dataDir, configDir }: Pick<FormerCluster, "dataDir" | "configDir">,
  member: Member,
): Promise<readonly Obstacle[]> {
  const needs = [
    [join(dataDir, "pg_wal"), walBytes],
    [dataDir, filesBytes],
    [configDir, filesBytes],
    [dirname(member.dataDir), filesBytes],
  ] as const;
  const found: Obstacle[] = [];
  for (const [folder, needed] of needs) {
    const free = await freeBytesIn(folder);
    if (free !== null && free < needed && found.length === 0)
      found.push({
        what: `the disk of ${folder} has free space for ${describeSize(free)}, and Holdfast needs ${describeSize(needed)} there`,
        command: `df -h ${folder}`,
      });
  }
  const manager = findManager(dataDir);
  if (manager !== null)
    found.push({
      what: `${manager} manages the cluster, and would restart it or promote another server`,
      command: "holdfast adopt ... --from postgres://..., on another host, which clones the cluster first",
    });
  return found;
}

/** Only PostgreSQL writes to these, and they may contain a million files. */
const skippedDirectories = ["base", "pg_wal", "pg_tblspc"];
const unreadableMax = 3;

/**
 * Finds files that PostgreSQL cannot read, such as a backup made by root. They would fail every base backup.
 */
export function findUnreadable(
  dataDir: string,
  { name, uid, gid }: Pick<OsUser, "name" | "uid" | "gid">,
): readonly Obstacle[] {
  const scan = (directory: string): readonly string[] =>
    namesIn(directory).flatMap((entry) => {
      const path = join(directory, entry);
      const found = lstatSync(path, { throwIfNoEntry: false });
      if (
        found === undefined ||
        found.isSymbolicLink() ||
        (directory === dataDir && skippedDirectories.includes(entry))
      )
        return [];
      // Assume that the user may be in any supplementary group except root's.
      const mayRead = found.uid === uid ? 0o400 : found.gid === gid || found.gid !== 0 ? 0o044 : 0o004;
      if ((found.mode & mayRead) === 0) return [path];
      return found.isDirectory() ? scan(path) : [];
    });
  return scan(dataDir)
    .slice(0, unreadableMax)
    .map((path) => ({
      what: `${name} may not read ${path}, so no standby can be cloned from the cluster`,
      command: `chown -R ${name} '${path}' && chmod -R u+rX '${path}'`,
    }));
}

/**
 * Returns the bytes available to an unprivileged user, or null if unknown. Uses the parent of a directory
 * that does not exist yet.
 */
export async function freeBytesIn(directory: string): Promise<number | null> {
  const found = await statfs(directory).catch(() => null);
  if (found !== null) return found.blocks === 0 ? null : found.bavail * found.bsize;
  return directory === dirname(directory) ? null : freeBytesIn(dirname(directory));
}

/**
 * Each manager leaves a file in the data directory, even after it is uninstalled, so its process is checked
 * too.
 */
const managers = [
  { name: "Patroni", file: "patroni.dynamic.json", program: /(^|\/)patroni$/ },
  { name: "pg_auto_failover", file: "postgresql-auto-failover.conf", program: /(^|\/)pg_autoctl$/ },
];

function findManager(dataDir: string): string | null {
  const candidates = managers.filter(({ file }) => existsSync(join(dataDir, file)));
  if (candidates.length === 0) return null;
  const words = readdirSync("/proc").flatMap((pid) => (/^\d+$/.test(pid) ? programAndScriptOf(pid) : []));
  return candidates.find(({ program }) => words.some((word) => program.test(word)))?.name ?? null;
}

/** Returns an empty list if the process has exited. */
function programAndScriptOf(pid: string): readonly string[] {
  return commandLineOf(pid).slice(0, 2);
}
