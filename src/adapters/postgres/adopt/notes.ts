/** Notes for the operator that do not block an adoption. */
import type { Client } from "pg";
import { describeSpan } from "../../../core/model/primitives/describe.ts";
import type { Member } from "../../../core/model/topology.ts";
import { quoteIdentifier, quoteText } from "../server/quote.ts";
import { isHoldfastSlot } from "../server/settings/slot-settings.ts";
import {
  type ClusterConnection,
  commandFor,
  type FoundDatabase,
  type ObjectCounts,
  rowsOf,
} from "./facts.ts";

/** Shorter transactions are the ordinary work of clients. */
const longMs = 60_000;

export function notesOn(
  { isElsewhere }: ClusterConnection,
  member: Member,
  counted: ObjectCounts,
  tablespaces: number,
  databases: readonly FoundDatabase[],
): readonly string[] {
  const { sessions, openForMs, tls, standbys, slots, logical, archiver, archiverFails, checksums } = counted;
  const notes: string[] = [];
  if (0 < sessions)
    notes.push(
      `open sessions are closed (${sessions} now): connection pools have to open new ones at an edge`,
    );
  if (openForMs !== null && longMs < openForMs)
    notes.push(
      `the oldest transaction has been open for ${describeSpan(openForMs)}: if it is a backup or a report that has to finish, wait for it`,
    );
  if (0 < tls) notes.push(`${tls} open sessions use TLS with the server: their TLS will end at the edge`);
  if (isElsewhere) {
    if (slots?.some((name) => !isHoldfastSlot(name)))
      notes.push("its replication slots are not carried over: their consumers have to start again");
  } else if (0 < standbys)
    notes.push(
      `its current standbys (${standbys}) are disconnected: Holdfast makes its own. Stop them, and any tool that would promote them, such as repmgrd`,
    );
  if (slots !== null && !isElsewhere)
    notes.push(
      `its physical replication slots (${slots.join(", ")}) are carried over to each new primary, and keep WAL on its disk while they have no consumer: drop unused ones with pg_drop_replication_slot()`,
    );
  if (logical !== null && !isElsewhere)
    notes.push(
      `its logical replication slots (${logical.join(", ")}) stay: their consumers have to connect to an edge, and continue there`,
    );
  if (archiver !== null) {
    notes.push(noteOnArchive(archiver, member));
    if (archiverFails)
      notes.push("archiving fails now, and WAL fills the disk until it works: see the PostgreSQL log");
  }
  if (!checksums)
    notes.push("it has no page checksums: damage on its disk stays unnoticed until a query fails");
  if (0 < tablespaces)
    notes.push("standbys in other regions keep their tablespaces beside their data directory");
  if (databases.some(({ locale }) => locale !== "C" && locale !== "POSIX"))
    notes.push(
      "the hosts of its standbys need the same release of the operating system, so that text sorts the same",
    );
  const extensions = [...new Set(databases.flatMap((one) => one.extensions))];
  if (0 < extensions.length)
    notes.push(
      `the hosts of its standbys need the packages of its extensions (${extensions.toSorted().join(", ")}): a standby replicates without them, and fails queries that use them once it is the primary`,
    );
  const unlogged = databases.filter((one) => 0 < one.unlogged);
  if (0 < unlogged.length)
    notes.push(
      `unlogged tables (${unlogged.map((one) => `${one.unlogged} in ${one.name}`).join(", ")}) are empty on each new primary: "alter table ... set logged" keeps their rows`,
    );
  const connecting = [...databases.flatMap(({ servers }) => servers), ...counted.subscriptions];
  if (0 < connecting.length)
    notes.push(
      `foreign servers and subscriptions (${connecting.join(", ")}) connect from whichever member is the primary: their hosts have to admit all members. One that points back to this cluster needs the address of an edge`,
    );
  return notes;
}

export async function noteOnLogins(client: Client, cluster: ClusterConnection): Promise<readonly string[]> {
  const rows = await rowsOf<{ name: string }>(
    client,
    `select rolname as name from pg_authid where rolcanlogin and rolpassword is null
       and rolname <> ${quoteText(cluster.superuser)} order by 1`,
  );
  const [first] = rows;
  if (first === undefined) return [];
  const names = rows.map(({ name }) => name).join(", ");
  return [
    `roles without a password cannot log in any more (${names}). To give each one: ${commandFor(cluster, `\\password ${quoteIdentifier(first.name)}`)}`,
  ];
}

/** Programs that also connect to the server, by its port and its socket. */
const backupTools = /pgbackrest|wal-g|barman/i;

function noteOnArchive(archiver: string, { address, dataDir }: Member): string {
  const [tool] = backupTools.exec(archiver) ?? [];
  const where = /pgbackrest/i.test(archiver)
    ? `pg1-path=${dataDir}, pg1-port=${address.port} and pg1-socket-path=${dataDir}.holdfast/socket`
    : `port ${address.port} and the socket in ${dataDir}.holdfast/socket`;
  return `${tool ?? "its archive_command"} continues archiving WAL, on whichever member is the primary: set it up on the hosts of all members, or WAL fills the disk of one that lacks it${tool === undefined ? "" : `. On this host ${tool} finds the server at ${where} from then on: change its configuration`}`;
}
