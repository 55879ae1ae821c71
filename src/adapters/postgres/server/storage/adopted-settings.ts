/**
 * Settings that are stored with a cluster's data: an adopted cluster's configuration, or a new cluster's access rule
 * and the location of Holdfast's tables in it. The file is in the data directory, so base backups and pg_rewind copy it
 * to the standbys in other regions.
 */
import { accessSync, constants, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { findInaccessibleParent, type OsUser, permissionsOf } from "../os-user.ts";

export const adoptedFile = "holdfast.adopted.json";

export interface AdoptedSettings {
  readonly schema: 1;
  /** The database with Holdfast's own tables, which stay out of the user's databases. */
  readonly database: string;
  /** The application's role, if Holdfast made it. The field is absent if the cluster only has roles of its own. */
  readonly appRole?: string;
  /** The superuser that PostgreSQL's operating-system user may log in as, besides `holdfast`. */
  readonly superuser: string;
  readonly settings: Readonly<Record<string, string>>;
  /** Lines of `pg_hba.conf`, adjusted to connections that come through a gate. */
  readonly hba: readonly string[];
  /** Lines of `pg_ident.conf`. */
  readonly ident: readonly string[];
}

/** Returns null if a version before 0.6 created the data with the default database and role, or there is no data. */
export function readAdoptedSettings(dataDir: string): AdoptedSettings | null {
  try {
    return JSON.parse(readFileSync(join(dataDir, adoptedFile), "utf8")) as AdoptedSettings;
  } catch (error) {
    if (["ENOENT", "ENOTDIR"].includes(String((error as NodeJS.ErrnoException).code))) return null;
    throw error;
  }
}

/** Leaves TLS out if its files are missing or PostgreSQL's user cannot read them: PostgreSQL would not start. */
export function withReadableFiles(
  settings: AdoptedSettings["settings"],
  account: OsUser,
): AdoptedSettings["settings"] {
  const entries = Object.entries(settings);
  const files = entries.filter(([name, value]) => /^ssl_.*_file$/.test(name) && value.startsWith("/"));
  if (files.every(([, path]) => isReadable(path, account))) return settings;
  return Object.fromEntries(entries.filter(([name]) => !/^ssl(_|$)/.test(name)));
}

/** Whether a process with this user and only the user's own group can read the file. */
function isReadable(path: string, account: OsUser): boolean {
  try {
    if (!account.switches) accessSync(path, constants.R_OK);
    else if (findInaccessibleParent(path, account) !== null) return false;
    const permissions = permissionsOf(statSync(path), account);
    return !account.switches || (permissions & constants.R_OK) !== 0;
  } catch {
    return false;
  }
}

/** Whether an error means that Holdfast's tables are in another database: no such database, schema or table, or it is closed. */
export function isWrongDatabase(error: unknown): boolean {
  return ["3D000", "3F000", "42P01", "55000"].includes(
    String((error as { code?: unknown } | undefined)?.code),
  );
}

/** The database that holds Holdfast's tables in an adopted cluster, and in one without the default database. */
export const maintenanceDatabase = "postgres";

/**
 * The databases that agents try to log in to, in order (CANARY-1). `database` is the application's. `template1` always
 * exists, but comes last because sessions in it block `create database`.
 */
export function loginDatabases(database: string): readonly string[] {
  return [...new Set([maintenanceDatabase, database, "template1"])];
}
