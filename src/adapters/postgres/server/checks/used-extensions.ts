/** Finds the extensions that the databases of a cluster use, and the packages that provide them. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import type { ReadRequirements } from "../../../../core/model/host-requirements.ts";
import type { Installation } from "../process/binaries.ts";
import type { Server } from "../server.ts";

type Query = (database: string | undefined, sql: string) => Promise<readonly { readonly name: string }[]>;

const queryTimeoutMs = 2000;
/** A limit of -2 marks a database whose DROP was interrupted. */
const databasesSql = "select datname as name from pg_database where datallowconn and datconnlimit <> -2";
/** pg_tle stores extensions in the database itself, so with it an unavailable extension may need no package. */
const extensionsSql = `select extname as name from pg_extension where extname <> 'plpgsql' and (extname = 'pg_tle'
  or not exists (select from pg_extension where extname = 'pg_tle') or extname in (select name from pg_available_extensions()))`;

export async function readRequirements(server: Server): Promise<ReadRequirements> {
  const { binaries } = server.context;
  const query: Query = (database, sql) => {
    const session = server.openSession("holdfast-extensions", database);
    return session.query<{ name: string }>(sql, [], queryTimeoutMs).finally(() => session.close());
  };
  const { used, unavailable, isPartial } = await findExtensions(query);
  // An extension that is available without a package comes from `extension_control_path`, which other hosts do not check.
  const extensions = used.filter((name) => unavailable.includes(name) || !lacksExtension(binaries, name));
  return { major: binaries.major, extensions, ...(isPartial && { isPartial }) };
}

/** `query` is called with undefined when any database will do. */
export async function findExtensions(query: Query) {
  const names = new Set<string>();
  let isPartial = false;
  // A database may have been dropped meanwhile, or refuse the session.
  for (const database of await query(undefined, databasesSql)) {
    const found = await query(database.name, extensionsSql).catch(() => null);
    isPartial ||= found === null;
    for (const { name } of found ?? []) names.add(name);
  }
  const available = await query(undefined, "select name from pg_available_extensions()");
  const used = [...names].sort();
  return {
    used,
    isPartial,
    unavailable: used.filter((extension) => !available.some(({ name }) => name === extension)),
  };
}

/** Needs no running server. False if the installation has an unknown layout. */
export function lacksExtension({ binDir, major }: Installation, name: string): boolean {
  const directory = ["../share", "../share/postgresql", "../share/pgsql", `/usr/share/postgresql/${major}`]
    .map((share) => resolve(binDir, share, "extension"))
    .find((path) => existsSync(join(path, "plpgsql.control")));
  return directory !== undefined && !existsSync(join(directory, `${name}.control`));
}
