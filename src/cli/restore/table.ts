/** `holdfast restore --table`: from the copy beside a data store to its primary. */
import { copyTable, type FoundTable, findTable, readClientPasswords } from "../../adapters/adapters.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import { defaultRole } from "../../core/model/postgres.ts";
import { secondOf } from "../../core/model/secrets.ts";
import type { DataStore, Topology } from "../../core/model/topology.ts";
import { complain } from "../connect.ts";
import { exit } from "../exit.ts";
import { regionsHere } from "../regions-here.ts";
import { besideIn } from "./beside.ts";
import type { Options } from "./options.ts";

export async function copyBack(
  topology: Topology,
  store: DataStore,
  folder: string,
  { table: name = "", as, into, secretsDir }: Options,
  signal: AbortSignal,
): Promise<void> {
  if (into !== undefined && !(/^postgres(ql)?:/.test(into) && URL.canParse(into)))
    return complain(
      "--into takes postgres://ROLE@HOST:PORT/DATABASE, with the password in PGPASSWORD",
      exit.usage,
    );
  const given = into === undefined ? null : new URL(into);
  const server = besideIn(folder);
  const table = await findTable(server, name, given && decodeURIComponent(given.pathname.slice(1)), signal);
  if (given && given.pathname.length <= 1) given.pathname = `/${encodeURIComponent(table.database)}`;
  const ways = given ? [given.href] : await waysThroughEdges(topology, store, table, secretsDir);
  const copied = await copyTable({ server, table, as: as ?? null, into: ways }, signal);
  const database = given ? decodeURIComponent(given.pathname.slice(1)) : table.database;
  const summary = `${copied.table} is there, with ${copied.rows} rows as of ${server.to}, in the database ${database}`;
  process.stdout.write(`${[summary, ...copied.remarks].join("\n")}\n`);
}

/** As its owner where the secrets have that password, through the edge of this host first. */
async function waysThroughEdges(
  topology: Topology,
  store: DataStore,
  { owner, databaseOwner, database }: FoundTable,
  secretsDir: string,
): Promise<readonly string[]> {
  const here = await regionsHere(topology, secretsDir);
  const addresses = topology.edges
    .toSorted((a, b) => Number(here?.has(b.region) ?? false) - Number(here?.has(a.region) ?? false))
    .flatMap(({ tcp, admin }) => {
      const address = tcp[store.name];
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
  // After a rotation only one of its two logins may be in force.
  const logins = [role, secondOf(role)]
    .filter((one) => passwords.has(one))
    .map((one) => `${encodeURIComponent(one)}:${encodeURIComponent(passwords.get(one) ?? "")}`);
  return addresses.flatMap((address) =>
    logins.map((login) => `postgres://${login}@${address}/${encodeURIComponent(database)}`),
  );
}
