/**
 * How records and routing tables get new fields and words while processes of two versions run beside each other.
 *
 * FORMAT-1. An agent that rewrites a record carries on the fields that it does not know. Those within `primary`, a copy or `handover`, and
 *     those within `durable` when another primary commits, go with what they are about.
 * FORMAT-2. A word that a reader does not know is read as `unknown`, and nobody acts on it.
 * FORMAT-3. A new form is written only while every agent says that it reads it (`everyAgentReads`): 0.1.0 discards records with
 *     unknown words. The agent that has written one goes back to the old form when an agent reads it no more (a downgrade).
 */

import type { RegionName } from "./id.ts";
import type { AgentRecord } from "./record.ts";
import type { Region } from "./topology.ts";
import { firstVersion, type Speaks, version } from "./version.ts";
import { votersOf } from "./voters.ts";

/** Forms that this version reads and 0.1.0 does not. One line for each new form; a name is never used again. */
export const formats = {
  /** FORMAT-1 and FORMAT-2 hold. */
  "open-records": "records and questions may have more fields and words than this version knows",
  "open-tables": "a word that an edge does not know does not cost it the table",
  "unlisted-sights": "agents name only the services that they do not see up",
  people: "accounts are in a record of their own, and users have tokens and sessions",
  topologies:
    "the control store may bring a new topology, which the agent and its fencers take while they run",
  encrypted: "this agent and its edges have certificates, and speak TLS",
  restarts: "a request may ask for members to be started again, and say whose turn it is",
  drains: "regions that operators have drained are left out of routing tables",
  versions: "a region's requests may be routed to another version of a service, which routing tables mark",
  "wal-copies": "a copy of the WAL alone may be among those that commits wait for",
  "major-upgrades": "the lease may replace the data of all members, and edges hold clients longer meanwhile",
  archives: "agents take turns at archiving, and tell one another how far they are",
  instances: "an endpoint may have several instances, discovered or private ones, and speak HTTP/2",
  faults: "agents and edges inject the fault of a live drill, and every agent stops it in time",
  singletons: "a topology may have singletons, role-change hooks and TCP routes",
  hosts: "a region may have several hosts, and a lease may list followers and an RPO position",
} as const;

/** Forms that edges read too: an agent says that it reads one when each edge does to which it hands tables. */
const ofTables: ReadonlySet<string> = new Set<FormatName>([
  "open-tables",
  "major-upgrades",
  "versions",
  "faults",
  "instances",
  "hosts",
  "singletons",
]);

/** Forms that need fencers of a later version than 0.1.0, which refuse a longer lease than they were started with. */
const ofFencers: ReadonlySet<string> = new Set<FormatName>(["topologies"]);

/** Forms that every fencer of the host must list. */
export const fencerReads: readonly FormatName[] = ["singletons"];

/** Said of a host, not of a version: only while its agent and its edges have certificates. */
const ofHosts: ReadonlySet<string> = new Set<FormatName>(["encrypted"]);
/** As which an agent knows the certificates of its own host among its neighbours. */
export const ownCertificates = "certificates";

export type FormatName = keyof typeof formats;

/** What a process of this version says of itself. */
export const speaks: Speaks = { version, reads: Object.keys(formats) };

export interface Readers {
  readonly topology: { readonly regions: readonly Pick<Region, "name" | "agent" | "hosts">[] };
  readonly agents: Readonly<Record<RegionName, { readonly record: Pick<AgentRecord, "reads"> }>>;
}

/**
 * Whether every agent reads `format`, by its own last word; of tables its edges, too. One that was never heard
 * of may be of any version; one that is silent starts again with what it has on its host. `AgentState` is such a `Readers`.
 */
export function everyAgentReads({ topology, agents }: Readers, format: FormatName): boolean {
  return votersOf(topology).every((name) => agents[name]?.record.reads?.includes(format) === true);
}

/** The processes beside an agent, by name: `edge edge-west`, `fencer pg-west`. */
export type Neighbours = Readonly<Record<string, Speaks>>;

/**
 * What an agent tells the others of versions: of itself, and of the processes beside it. `edges`: to which it hands tables; one
 * that has not answered yet may be of any version.
 */
export function toldOfVersions(
  own: Speaks,
  neighbours: Neighbours,
  edges: readonly string[],
): Partial<AgentRecord> {
  const isEarly = Object.entries(neighbours).some(
    ([name, { version }]) => name.startsWith("fencer ") && version === firstVersion,
  );
  const fencers = Object.entries(neighbours).filter(([name]) => name.startsWith("fencer "));
  const isRead = (name: string) =>
    (!fencerReads.some((one) => one === name) || fencers.every(([, { reads }]) => reads.includes(name))) &&
    (!ofHosts.has(name) || neighbours[ownCertificates]?.reads.includes(name) === true) &&
    ((!ofTables.has(name) && !ofHosts.has(name)) ||
      edges.every((edge) => neighbours[`edge ${edge}`]?.reads.includes(name) === true)) &&
    !(ofFencers.has(name) && isEarly);
  const awaits = awaitsOf(neighbours);
  return {
    version: own.version,
    reads: own.reads.filter(isRead),
    beside: versionsOf(neighbours),
    ...(Object.keys(awaits).length > 0 && { awaits }),
  };
}

/** What each process takes from the topology at its next start. */
export function awaitsOf(neighbours: Neighbours): Readonly<Record<string, readonly string[]>> {
  return Object.fromEntries(
    Object.entries(neighbours).flatMap(([name, { awaits }]) => (awaits?.length ? [[name, awaits]] : [])),
  );
}

/** Of the processes among them. */
export function versionsOf(neighbours: Neighbours): Readonly<Record<string, string>> {
  const processes = Object.entries(neighbours).filter(([name]) => name !== ownCertificates);
  return Object.fromEntries(processes.map(([name, { version }]) => [name, version]));
}
