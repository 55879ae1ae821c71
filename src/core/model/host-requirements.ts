/** What a host needs besides Holdfast. `init`, `join`, `apply`, the recovery kit and the agents all use this one list. */
import type { Diagnostic } from "./diagnostic.ts";
import { hostOf } from "./hosts.ts";
import type { HostName, MemberName, ServiceName, StoreName } from "./id.ts";
import type { SpanMs, WallMs } from "./time.ts";
import type { DataStore, Topology } from "./topology.ts";

/**
 * The PostgreSQL version and extensions that the stored data needs. The topology does not list all of them, so the primary's
 * agent records them.
 */
export interface DataRequirements {
  readonly major: number;
  /** The extensions of all databases, including those that were created with SQL. */
  readonly extensions: readonly string[];
}

export interface ReadRequirements extends DataRequirements {
  /** A database did not respond, so its extensions are missing. */
  readonly isPartial?: true;
}

/** A data store without an entry has had no primary yet. */
export type RequirementsByStore = Readonly<Record<StoreName, DataRequirements>>;

export type Requirement =
  /** `incremental`: a version of PostgreSQL whose incremental backups are correct. */
  | {
      readonly kind: "postgres" | "incremental";
      readonly name: StoreName;
      readonly major: number | undefined;
    }
  | {
      readonly kind: "extension";
      readonly name: string;
      readonly major: number | undefined;
      readonly member: MemberName;
      readonly isDeclared: boolean;
    }
  /** Commands of `commands.yaml`. */
  | { readonly kind: "singleton" | "hook"; readonly name: string }
  /** An archive's directory, and a file with its keys or credentials. */
  | { readonly kind: "directory" | "file"; readonly name: string }
  | { readonly kind: "tool"; readonly name: "etcdctl" };

/** The result of an agent's last check of its host. */
export interface HostCheck {
  readonly host: HostName;
  /** The installed major versions of PostgreSQL. Empty on a host without a member. */
  readonly majors: readonly number[];
  readonly problems: readonly HostProblem[];
  /** Absent if the host watches no resolver. */
  readonly resolvers?: readonly ResolverMeasurement[];
  /** Absent in records stored before 0.7.0. */
  readonly suppliers?: readonly Supplier[];
  /** The last recovery kit that was written on this host, and what a restore would miss in it. */
  readonly kit?: { readonly writtenAt: WallMs; readonly lacks: readonly string[] } | undefined;
}

/** Something outside a host that the host relies on. Equal suppliers of two hosts are taken to be the same. */
export interface Supplier {
  /** `resolver`, `gateway`, `time-server`, `archive` or `dependency`. */
  readonly kind: string;
  /** A host name or an address. */
  readonly name: string;
  /** The data store of an archive, `SERVICE/NAME` of a dependency, or the address family of a gateway. */
  readonly of?: string;
  /** A gateway's hardware address, since separate networks often use the same private address. */
  readonly device?: string;
}

/** How long a resolver keeps the addresses of a service. */
export interface ResolverMeasurement {
  readonly service: ServiceName;
  /** The DNS name that was queried. */
  readonly name: string;
  /** Such as `10.1.0.2:53`. */
  readonly resolver: string;
  /** The TTL that Holdfast publishes. */
  readonly publishedMs: SpanMs;
  /** The longest recent TTL in the resolver's responses, but at least `publishedMs`. */
  readonly ttlMs: SpanMs;
  /** How long the resolver was seen to return a region after its last withdrawal. */
  readonly keptMs: SpanMs;
}

export type HostProblem = Pick<Diagnostic, "code" | "subject" | "severity" | "text" | "advice">;

/** `runsEtcd`: the host has a member of the etcd that `holdfast init` set up. */
export function requirementsOf(
  { dataStores }: Pick<Topology, "dataStores">,
  host: HostName,
  data: RequirementsByStore,
  runsEtcd: boolean,
): readonly Requirement[] {
  const all = dataStores.flatMap((store) => ofDataStore(store, host, data[store.name]));
  if (runsEtcd) all.push({ kind: "tool", name: "etcdctl" });
  return [...new Map(all.map((one) => [JSON.stringify(one), one])).values()];
}

function ofDataStore(store: DataStore, host: HostName, data: DataRequirements | undefined): Requirement[] {
  const destinations = (store.archive?.places ?? []).map(({ to }) => to);
  const all: Requirement[] = [];
  for (const to of destinations)
    if (to.kind === "folder" && hostOf(to) === host) all.push({ kind: "directory", name: to.path });
  const member = store.members.find((one) => hostOf(one) === host)?.name;
  if (member === undefined) return all;

  const { major, extensions = [] } = data ?? {};
  all.push({ kind: "postgres", name: store.name, major });
  if (store.archive?.fullBackupEveryMs) all.push({ kind: "incremental", name: store.name, major });
  const declared = (store.databases ?? []).flatMap((database) => database.extensions);
  for (const name of [...declared, ...extensions])
    all.push({ kind: "extension", name, major, member, isDeclared: declared.includes(name) });
  for (const { name } of store.singletons ?? []) all.push({ kind: "singleton", name });
  for (const { name } of store.followingState ?? []) all.push({ kind: "hook", name });
  for (const name of store.onRoleChange ?? []) all.push({ kind: "hook", name });
  if (store.archive?.proveFolder) all.push({ kind: "directory", name: store.archive.proveFolder });
  const credentials = destinations.map((to) => (to.kind === "folder" ? undefined : to.credentialsFile));
  for (const name of [store.archive?.keyFile, ...credentials]) if (name) all.push({ kind: "file", name });
  return all;
}

export function describeRequirement(requirement: Requirement): string {
  const { kind, name } = requirement;
  if (kind === "postgres") return `PostgreSQL ${requirement.major ?? `in the version of ${name}`}`;
  if (kind === "incremental")
    return `a minor version that takes incremental backups of ${name} (from 17.13, 18.8 or 19.1)`;
  return kind === "singleton" || kind === "hook"
    ? `the program of the ${kind} ${name}`
    : `the ${kind} ${name}`;
}
