/** `holdfast restore --table`, `--schema` and `--database`: copies data from the restored copy to the primary. */

import {
  copyScope,
  copyTables,
  type FoundTable,
  findDatabase,
  findSchema,
  findTable,
  readClientPasswords,
} from "../../adapters/adapters.ts";
import { defaultRole } from "../../core/model/database/postgres.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import { hostOf } from "../../core/model/hosts.ts";
import { secondLoginOf } from "../../core/model/secrets.ts";
import type { DataStore, Topology } from "../../core/model/topology.ts";
import { exit, reportError } from "../exit.ts";
import { localRegions } from "../local-regions.ts";
import { printProgress } from "./from-archive.ts";
import type { Options } from "./options.ts";
import { sideCopyIn } from "./side-copy.ts";

export async function copyToPrimary(
  topology: Topology,
  store: DataStore,
  directory: string,
  options: Options,
  signal: AbortSignal,
): Promise<void> {
  const { table: names = [], schema, database, as, into, secretsDir } = options;
  if (into !== undefined && !(/^postgres(ql)?:/.test(into) && URL.canParse(into)))
    return reportError(
      "--into takes postgres://ROLE@HOST:PORT/DATABASE, with the password in PGPASSWORD",
      exit.usage,
    );
  if (as !== undefined && (names.length > 1 || schema !== undefined))
    return reportError("--as renames a single --table or a --database: nothing was done", exit.usage);
  const server = sideCopyIn(directory);
  // The restored copy already has a recovery target. `--to` is not compared with it, because a relative time such
  // as "10m ago" resolves differently in each command.
  if (options.to !== undefined)
    printProgress(`--to is not used: the restored copy has the data of ${server.to}`);
  const urlDatabase = (into && decodeURIComponent(new URL(into).pathname.slice(1))) || null;
  const urlsFor = async (name: string, owners: Owners) => {
    const urls = into ? [into] : await edgeUrls(topology, store, owners, secretsDir);
    return urls.map((url) => Object.assign(new URL(url), { pathname: `/${encodeURIComponent(name)}` }).href);
  };
  const print = (summary: string, remarks: readonly string[]) =>
    void process.stdout.write(`${[summary, ...remarks].join("\n")}\n`);

  if (names.length === 0) {
    const scope =
      schema === undefined
        ? await findDatabase(server, database ?? "", signal)
        : await findSchema(server, schema, urlDatabase, signal);
    const target = (schema === undefined ? as : urlDatabase) ?? scope.database;
    const { tables, remarks, isPartial } = await copyScope(
      {
        server,
        scope,
        folder: directory,
        binDir: options.pgBin,
        onProgress: printProgress,
        into: await urlsFor(target, scope),
        createFrom: await urlsFor(
          urlDatabase !== null && urlDatabase !== target ? urlDatabase : "postgres",
          scope,
        ),
      },
      signal,
    );
    print(
      `${scope.title} is restored, with ${tables} tables as of ${server.to}, in the database ${target}`,
      remarks,
    );
    if (isPartial) reportPartial();
    return;
  }

  const tables: FoundTable[] = [];
  for (const name of names) tables.push(await findTable(server, name, urlDatabase, signal));
  const [first] = tables as [FoundTable];
  const inOtherDatabase = tables.find((one) => one.database !== first.database);
  if (inOtherDatabase)
    return reportError(
      `${first.title} and ${inOtherDatabase.title} are in different databases, and one transaction covers one database: run the command once for each; nothing was done`,
      exit.usage,
    );
  const target = urlDatabase ?? first.database;
  const request = { server, tables, as: as ?? null, into: await urlsFor(target, first) };
  const copied = await copyTables(request, signal);
  for (const { table, rows, remarks } of copied)
    print(`${table} is restored, with ${rows} rows as of ${server.to}, in the database ${target}`, remarks);
  if (copied.some(({ isPartial }) => isPartial)) reportPartial();
}

function reportPartial(): void {
  reportError(
    "the restore is committed, but incomplete: the lines above say what is missing",
    exit.objectivesNotMet,
  );
}

type Owners = Pick<FoundTable, "owner" | "databaseOwner">;

/** Returns connection URLs, the local edge first. They log in as the owner if the secrets have its password. */
async function edgeUrls(
  topology: Topology,
  store: DataStore,
  { owner, databaseOwner }: Owners,
  secretsDir: string,
): Promise<readonly string[]> {
  const localHosts = await localRegions(topology, secretsDir);
  const addresses = topology.edges
    .toSorted(
      (a, b) => Number(localHosts?.has(hostOf(b)) ?? false) - Number(localHosts?.has(hostOf(a)) ?? false),
    )
    .flatMap(({ tcp, admin }) => {
      const address = tcp[store.name] ?? Object.values(tcp).find(({ or }) => or?.includes(store.name));
      if (address === undefined) return [];
      const host = ["0.0.0.0", "::"].includes(address.host) ? admin.host : address.host;
      return [`${host.includes(":") ? `[${host}]` : host}:${address.port}`];
    });
  if (addresses.length === 0)
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `no edge has a listener for SQL clients of ${store.name}: name the primary with --into`,
    );
  const passwords = readClientPasswords(secretsDir);
  const role = [owner, databaseOwner].find((one) => passwords.has(one)) ?? defaultRole;
  // After a rotation, only one of the role's two logins may be valid.
  const logins = [role, secondLoginOf(role)]
    .filter((one) => passwords.has(one))
    .map((one) => `${encodeURIComponent(one)}:${encodeURIComponent(passwords.get(one) ?? "")}`);
  return addresses.flatMap((address) => logins.map((login) => `postgres://${login}@${address}`));
}
