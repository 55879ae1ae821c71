/**
 * Copies a schema or a database from a restored server to the primary, with `pg_dump` and `pg_restore`.
 *
 * RETURN-4. Its objects and rows arrive in one transaction, or not at all. A schema or database that has tables on the primary is refused first.
 */
import { existsSync } from "node:fs";
import { readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Client } from "pg";
import { HoldfastError } from "../../../core/model/error-code.ts";
import { requireFreeSpace } from "../backup/files.ts";
import { loginTo } from "../backup/reader.ts";
import { findOsUser } from "../server/os-user.ts";
import { type Binaries, findBinaries } from "../server/process/binaries.ts";
import { runTool } from "../server/process/postmaster.ts";
import type { Access } from "../server/process/sandbox.ts";
import { quoteIdentifier } from "../server/quote.ts";
import { conninfoText } from "../server/settings/settings.ts";
import { createDatabase, databaseWarnings } from "./create-database.ts";
import { createPublicSchema, findConflict, withoutExisting } from "./existing-objects.ts";
import type { FoundScope } from "./find-scope.ts";
import { trackPrivileges } from "./privileges.ts";
import { lostDependents } from "./schema-dependents.ts";
import { openPrimary, openRestored, type PrimaryClient, type RestoredServer } from "./sessions.ts";

export interface DumpCopy {
  readonly server: RestoredServer;
  readonly scope: FoundScope;
  /** `postgres://…` of the database on the primary. The first that works is taken. */
  readonly into: readonly string[];
  /** The same for another database, from which a missing one can be created. */
  readonly createFrom: readonly string[];
  /** Holds the compressed dump meanwhile. */
  readonly folder: string;
  readonly binDir: string | undefined;
  readonly onProgress: (text: string) => void;
}

export interface CopiedScope {
  readonly tables: number;
  readonly remarks: readonly string[];
  /** Rows of unlogged tables or in other schemas are missing, or privileges differ. */
  readonly isPartial: boolean;
}

export const dumpFiles = ["copy.dump", "copy.list"] as const;

/** Holdfast's own schemas, and its changes to the privileges of built-in functions. The primary has its own. */
const ownSchemas = ["holdfast", "holdfast_shared", "pg_catalog"];

/** `$1`: the schema, or null for all. What an extension brings does not count. */
const relations = `
  select c.oid::regclass::text as name, relkind in ('r', 'p') and not relispartition as "isTable",
    relkind = 'r' and relpersistence = 'u' as "isUnlogged", pg_table_size(c.oid)::float8 as bytes
  from pg_class c join pg_namespace n on n.oid = relnamespace
  where relkind in ('r', 'p', 'v', 'm', 'f', 'S') and nspname = coalesce($1, nspname)
    and nspname !~ '^pg_' and nspname <> 'information_schema' and nspname <> all ($2)
    and not exists (select from pg_depend where (classid, objid, deptype) = (c.tableoid, c.oid, 'e'))
  order by 1`;

interface Relation {
  readonly name: string;
  readonly isTable: boolean;
  readonly isUnlogged: boolean;
  readonly bytes: number;
}

const relationsIn = async (client: Client, { schema }: FoundScope) =>
  (await client.query<Relation>(relations, [schema, ownSchemas])).rows;

export async function copyScope(request: DumpCopy, signal: AbortSignal): Promise<CopiedScope> {
  const { server, scope, folder } = request;
  using source = await openRestored(server, scope.database, signal);
  const binaries = await findDumpPrograms(source, request.binDir);
  const all = await relationsIn(source, scope);
  const dumpMaxBytes = all.reduce((sum, { bytes }) => sum + bytes, 0);
  requireFreeSpace(folder, dumpMaxBytes);
  await using opened = await openOrCreate(request, source, signal);
  const { target } = opened;
  await requireEmpty(target, scope);
  const conflict = await findConflict(source, target, scope.schema);
  if (conflict !== null) throw refusal(`${scope.title} was not copied, because ${conflict}`);
  const restorePrivileges = await trackPrivileges(source, target);
  const [dump, list] = dumpFiles.map((name) => join(folder, name)) as [string, string];
  const tlsFiles = ["sslrootcert", "sslcert", "sslkey", "sslcrl"].flatMap(
    (name) => new URL(target.url).searchParams.get(name) ?? [],
  );
  const access = { readOnly: tlsFiles, writable: [folder, server.socketDir] };
  const run = (program: string, args: readonly string[], environment: NodeJS.ProcessEnv = {}) =>
    runProgram({ binaries, program, args, environment, scope, access, cwd: folder }, signal);
  const remarks: string[] = [];
  try {
    request.onProgress(`dumping ${scope.title} from the restored copy`);
    // The sandbox may forbid the tools to create files here.
    for (const file of [dump, list]) await writeFile(file, "", { mode: 0o600 });
    const { options = "" } = loginTo(server, scope.database, "holdfast", binaries.major);
    const from = { host: server.socketDir, port: String(server.port), user: "holdfast", options };
    await run("pg_dump", [
      ...["--format=custom", "--compress=1", `--file=${dump}`],
      `--dbname=${conninfoText({ ...from, dbname: scope.database })}`,
      // A second subscriber would take changes from the slot of the first.
      "--no-subscriptions",
      ...(await selectionOf(source, scope)),
    ]);
    await run("pg_restore", ["--list", `--file=${list}`, dump]);
    if (scope.schema === null) await createPublicSchema(source, target);
    const kept = await withoutExisting(await readFile(list, "utf8"), source, target);
    await writeFile(list, kept.contents);
    request.onProgress(`loading ${scope.title} into the primary, in one transaction`);
    // The password stays out of the list of processes.
    const url = new URL(target.url);
    const environment = {
      PGPASSWORD: decodeURIComponent(url.password) || process.env.PGPASSWORD,
      PGCONNECT_TIMEOUT: "20",
      PGOPTIONS: "-c default_transaction_read_only=off",
    };
    url.password = "";
    const load = [
      "--single-transaction",
      "--no-password",
      `--use-list=${list}`,
      `--dbname=${url.href}`,
      dump,
    ];
    remarks.push(...(await run("pg_restore", load, environment)), ...kept.remarks);
    opened.keep();
  } finally {
    for (const file of [dump, list]) await rm(file, { force: true });
  }
  const gaps: string[] = [];
  await target.query("set default_transaction_read_only = off");
  await restorePrivileges((text) =>
    target.query(text).catch((error: Error) => gaps.push(`Failed: ${text} (${error.message})`)),
  );
  for (const { title, hasRows } of scope.schema === null
    ? []
    : await lostDependents(source, target, scope.schema))
    if (hasRows)
      gaps.push(`The rows of ${title} are missing from its parent: restore it with --table, and attach it`);
    else remarks.push(`The ${title} used this schema, and is missing or uses the renamed one: recreate it`);
  if (scope.schema === null) remarks.push(...(await databaseWarnings(source)));
  const unlogged = all.filter(({ isUnlogged }) => isUnlogged).map(({ name }) => name);
  if (unlogged.length > 0) gaps.push(`No archive has the rows of unlogged tables: ${unlogged.join(", ")}`);
  request.onProgress("analyzing the tables");
  const tables = all.filter(({ isTable }) => isTable);
  for (const { name } of tables)
    await target
      .query(`analyze ${name}`)
      .catch((error: Error) => remarks.push(`Failed: analyze ${name} (${error.message})`));
  return { tables: tables.length, remarks: [...remarks, ...gaps], isPartial: gaps.length > 0 };
}

const refusal = (because: string, cause?: unknown) =>
  new HoldfastError("HOLDFAST_RESTORE_IMPOSSIBLE", because, cause);

async function findDumpPrograms(source: Client, binDir: string | undefined): Promise<Binaries> {
  const { rows } = await source.query("select current_setting('server_version_num')::int / 10000 as major");
  const binaries = await findBinaries({ binDir, account: findOsUser(undefined), major: rows[0].major });
  if (["pg_dump", "pg_restore"].every((name) => existsSync(join(binaries.binDir, name)))) return binaries;
  throw refusal(
    `${binaries.binDir} lacks pg_dump or pg_restore: install the client programs of PostgreSQL ${binaries.major} and name their directory with --pg-bin, or copy the tables with --table`,
  );
}

/** A database that was created here is dropped again, unless `keep` is called. */
async function openOrCreate({ scope, into, createFrom }: DumpCopy, source: Client, signal: AbortSignal) {
  let created: Awaited<ReturnType<typeof createDatabase>> | null = null;
  const target: PrimaryClient = await openPrimary(into, signal).catch(async (error: unknown) => {
    signal.throwIfAborted();
    if (scope.schema !== null) throw error;
    created = await createDatabase(source, into, createFrom, error, signal);
    return openPrimary(into, signal).catch(async (again: unknown) => {
      await created?.drop();
      throw again;
    });
  });
  return {
    target,
    keep: () => {
      created = null;
    },
    async [Symbol.asyncDispose]() {
      target[Symbol.dispose]();
      await created?.drop();
    },
  };
}

/** RETURN-4 */
async function requireEmpty(target: Client, scope: FoundScope): Promise<void> {
  const names = (await relationsIn(target, scope)).map(({ name }) => name);
  if (names.length === 0) return;
  const found = names.slice(0, 3).join(", ") + (names.length > 3 ? ` and ${names.length - 3} more` : "");
  const otherwise =
    scope.schema === null
      ? "restore it under another name with --as"
      : `rename the schema first: alter schema ${quoteIdentifier(scope.schema)} rename to ${quoteIdentifier(`${scope.schema}_old`)}`;
  throw refusal(
    `${scope.title} was not copied, because the primary has ${found} there. Copy single tables with --table, or ${otherwise}`,
  );
}

/** Options of `pg_dump`. In quotes, a pattern matches one name exactly. */
async function selectionOf(source: Client, { schema }: FoundScope): Promise<readonly string[]> {
  if (schema === null) return ownSchemas.map((name) => `--exclude-schema=${name}`);
  const { rows } = await source.query<{ name: string }>(
    "select extname as name from pg_extension e join pg_namespace n on n.oid = extnamespace where nspname = $1",
    [schema],
  );
  return [
    `--schema=${quoteIdentifier(schema)}`,
    ...rows.map(({ name }) => `--extension=${quoteIdentifier(name)}`),
  ];
}

interface Program {
  readonly binaries: Binaries;
  readonly program: string;
  readonly args: readonly string[];
  readonly environment: NodeJS.ProcessEnv;
  readonly scope: FoundScope;
  readonly access: Access;
  readonly cwd: string;
}

/** Resolves with its first warnings. */
async function runProgram(
  { program, scope, ...rest }: Program,
  signal: AbortSignal,
): Promise<readonly string[]> {
  // The first lines have the reason, and the statement after them may be long.
  const lines: string[] = [];
  const onLine = (line: string) => void (lines.length < 12 && lines.push(line));
  const account = { ...findOsUser(undefined), switches: false };
  const path = join(rest.binaries.binDir, program);
  await runTool({ ...rest, program: path, account, onLine, signal }).catch((error: Error) => {
    signal.throwIfAborted();
    const advice =
      "If a privilege is missing, log in with --into as a member of all roles that own its objects. If the connection was lost, check the primary first";
    throw refusal(
      [`${scope.title} was not copied:`, ...(lines.length > 0 ? lines : [error.message]), advice].join("\n"),
      error,
    );
  });
  return lines;
}
