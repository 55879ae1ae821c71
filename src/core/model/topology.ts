/** What is wanted: regions, data stores, services, edges and objectives, as compiled from `holdfast.yaml`. */

import type { Guardrail } from "./access/guardrail.ts";
import type { TableRule } from "./database/active-active.ts";
import type { PostgresWishes } from "./database/postgres.ts";
import type { StoragePolicy } from "./database/storage.ts";
import type { EdgeName, HostName, MemberName, RegionName, ServiceName, StoreName } from "./id.ts";
import type { Notifier } from "./notice.ts";
import type { DataCheck, WrittenPlan } from "./plan.ts";
import type { LeaseProfile } from "./profile.ts";
import type { SpanMs } from "./time.ts";
import type { Levels, TrafficClass } from "./traffic/degradation.ts";
import type { GrpcMethods, InstanceGroup } from "./traffic/instances.ts";
import type { ServiceRules } from "./traffic/rules.ts";
import type { TrafficRules } from "./traffic/traffic.ts";

/** `observe`: watch only. `advise`: say what would have been done. `approve`: wait for a person. `auto`: act. */
export type PolicyMode = "observe" | "advise" | "approve" | "auto";

export interface Address {
  /** Host name or IP address. */
  readonly host: string;
  /** 1 to 65535. */
  readonly port: number;
}

export interface Topology {
  readonly name: string;
  /** SHA-256 of the canonical text, hexadecimal: which topology a data folder or a record belongs to. */
  readonly digest: string;
  readonly mode: PolicyMode;
  readonly profile: LeaseProfile;
  readonly store: ControlStore;
  readonly failback: FailbackPolicy;
  /** Absent: `defaultStoragePolicy`. */
  readonly storageFailover?: StoragePolicy;
  /** Absent: primaries move only when people or failures want it. */
  readonly rehearse?: RehearsePolicy;
  /** Absent: no traces. */
  readonly tracing?: {
    /** `http://10.1.0.9:4318` */
    readonly collector: string;
    /** Of the requests without a trace, 0 to 1. */
    readonly share: number;
  };
  /** Where metrics are sent. Absent: nowhere; `/metrics` shows them all the same. */
  readonly metrics?: { readonly collector: string; readonly everyMs: SpanMs };
  /** At least one; in the order of the failover plan: the first that may and can, takes over. */
  readonly regions: readonly Region[];
  readonly dataStores: readonly DataStore[];
  readonly services: readonly Service[];
  readonly edges: readonly Edge[];
  /** Data planes that are not ours. Absent in what was recorded before there were any. */
  readonly routers?: readonly ForeignRouter[];
  /** Absent where none are written, as in what was recorded before there were any. */
  readonly dnsZones?: readonly DnsZone[];
  /** Absent where none are written, as in what was recorded before there were any. */
  readonly notifiers?: readonly Notifier[];
  /** Absent where none are written. */
  readonly guardrails?: readonly Guardrail[];
  /** Absent where none are written. */
  readonly plans?: readonly WrittenPlan[];
}

export type ControlStore =
  | { readonly kind: "embedded"; readonly path: string }
  | { readonly kind: "etcd"; readonly endpoints: readonly string[] };

export interface FailbackPolicy {
  /** `manual`: only when asked for (default). `auto`: by the rules of `core/machine/failback.ts`. */
  readonly mode: "manual" | "auto";
  /** For so long nothing may have been degraded. */
  readonly stableForMs: SpanMs;
  /** Automatic failbacks of a data store in 24 hours, at most. */
  readonly perDayMax: number;
}

/** When Holdfast moves primaries away and back by itself, to prove that it can. */
export interface RehearsePolicy {
  /** Of the day, UTC: 0 to 23. */
  readonly hour: number;
  /** So long no primary has moved. */
  readonly everyMs: SpanMs;
}

export interface Region {
  readonly name: RegionName;
  /** Where its data legally is, such as `eu`. */
  readonly jurisdiction: string;
  /** `active` serves, `standby` serves when asked to, `witness` only watches and votes. */
  readonly role: "active" | "standby" | "witness";
  /** Kind of failure domain -> its name, such as `power: grid-north`. Two regions with the same pair fail together. */
  readonly failureDomains: Readonly<Record<string, string>>;
  /** Requests per second that the region can serve; 0: not declared. */
  readonly capacityRps: number;
  /** What it is ready for. Absent: not declared. */
  readonly standby?: {
    readonly mode: "hot" | "warm" | "pilot-light" | "archive";
    /** Scales or starts its services. */
    readonly plan?: string;
    readonly withinMs?: SpanMs;
  };
  /** In any currency. Absent: not declared. */
  readonly pricePerMonth?: number;
  /** Where its agent listens (API, console, peers). Absent: it has none, and so serves without a vote (`voters.ts`). */
  readonly agent?: Address;
  /** Read them with `hostsOf`; `agent` is then that of the first. Absent: the region is one host. */
  readonly hosts?: readonly Omit<Host, "region">[];
}

export interface Host {
  readonly name: HostName;
  readonly region: RegionName;
  /** Hosts of one region with the same zone fail together. */
  readonly zone: string;
  readonly agent: Address;
}

/** Something that is on one host. */
export interface Placed {
  readonly region: RegionName;
  /** Read it with `hostOf`. Absent: the host with the name of the region. */
  readonly hostName?: HostName;
}

export interface DataStore extends PostgresWishes {
  readonly name: StoreName;
  readonly engine: "postgresql";
  /** `synchronous`: no acknowledged write may be lost. `asynchronous`: at most `rpoMs` of them. */
  readonly replication: "synchronous" | "asynchronous";
  /** Standbys that must have flushed a commit before it is acknowledged (synchronous only): 1 or more. */
  readonly acknowledgements: number;
  /** Whether writes stop when fewer standbys than that are left (`true`), or redundancy is given up, recorded and announced (`false`). */
  readonly strict: boolean;
  /** Synchronous only: commits wait for another zone of the primary's region. Absent: for another region. */
  readonly survive?: "zone";
  /** Asynchronous, or surviving a zone: how old the newest transaction on the best standby of another region may be before writes wait. */
  readonly rpoMs: SpanMs;
  /** Jurisdictions that its rows may be in; empty: any (SAFE-14). */
  readonly jurisdictions: readonly string[];
  /** What seeding a standby may take, 10^6 bytes a second, more than 0; absent: all there is. */
  readonly seedMegabytesPerSecondMax?: number;
  /** How old what clients read from a standby may be. Absent: `readLagMaxMs` of `core/traffic/copy-lag.ts`. */
  readonly readLagMaxMs?: SpanMs;
  /** Absent: busy SQL sessions continue after a failover, if the data are synchronous (ADR 0055). */
  readonly sessionContinuity?: false;
  /** Absent: a transaction is not replayed once its client has seen it lock a table or an existing row. */
  readonly replayAfterLocks?: true;
  /** Absent: in mode `auto`, agents restart members whose programs were replaced. */
  readonly restartAfterUpdate?: false;
  /** Absent: none are asked for. */
  readonly backups?: BackupPolicy;
  /** Absent: none. */
  readonly archive?: ArchivePolicy;
  /** Absent: none. */
  readonly walCopy?: WalCopy;
  /** Commands that run only on the host of the primary. Absent: none. */
  readonly singletons?: readonly Singleton[];
  /** Commands that each member's host runs when the primary changes. Absent: none. */
  readonly onRoleChange?: readonly string[];
  /** Absent: none. */
  readonly tcpRoutes?: readonly TcpRoute[];
  /** By name: what plans ask of its data at their end. Absent: nothing. */
  readonly checks?: Readonly<Record<string, DataCheck>>;
  /** It is one region's part of a data store that every region writes. Absent: one member at a time writes. */
  readonly shared?: SharedPart;
  /** In the order of preference; the first is made the first primary. */
  readonly members: readonly Member[];
}

export interface Singleton {
  /** Of the command in the allow list of each host. */
  readonly name: string;
  /** Between SIGTERM and SIGKILL in a planned stop. */
  readonly stopTimeoutMs: SpanMs;
}

/** Listeners at edges that forward to a server in the region of the primary. */
export interface TcpRoute {
  readonly name: string;
  readonly listen: Readonly<Record<EdgeName, Address>>;
  readonly targets: Readonly<Record<RegionName, Address>>;
  /** Replaces the region's target while that member is the primary. */
  readonly memberTargets?: Readonly<Record<MemberName, Address>>;
}

/** The TCP routes for which an edge listens. */
export function tcpRoutesAt({ dataStores }: Pick<Topology, "dataStores">, edge: EdgeName) {
  return dataStores.flatMap(({ name: dataStore, tcpRoutes = [] }) =>
    tcpRoutes.flatMap(({ name, listen, ...targets }) =>
      Object.hasOwn(listen, edge) ? [{ name, dataStore, listen: listen[edge] as Address, ...targets }] : [],
    ),
  );
}

/** Keeps the newest WAL in a region without a member, and counts among those that commits wait for. It never leads. */
export interface WalCopy extends Placed {
  /** Like that of a member. */
  readonly name: MemberName;
  /** Of the agent there. */
  readonly host: string;
  /** Absolute path; each data store has a folder of its name in it. */
  readonly folder: string;
}

/** What makes a data store one region's part of another one, which every region writes. */
export interface SharedPart {
  /** The data store as the file names it. */
  readonly of: StoreName;
  /** Schema and name, or a name in the schema `public` -> its rule. */
  readonly tables: Readonly<Record<string, TableRule>>;
  /** Of all parts, in the order of the file. */
  readonly members: readonly Member[];
}

/** Which base backups of a data store there must be. */
export interface BackupPolicy extends Placed {
  /** A region of one of its members: on that host they are taken, kept and tested. */
  readonly region: RegionName;
  /** Absolute path; each data store has a folder of its name in it. */
  readonly folder: string;
  /** How old the newest may be. */
  readonly maxAgeMs: SpanMs;
  /** How long ago one may have passed a restore test for the last time. */
  readonly testMaxAgeMs: SpanMs;
}

/** Where every change of a data store is kept, so that it can be restored to any second. */
export interface ArchivePolicy {
  /** Of the day, UTC: 0 to 23. */
  readonly backupHour: number;
  /** Interval between base backups. Absent: a day. */
  readonly backupEveryMs?: SpanMs;
  readonly keepMs: SpanMs;
  readonly proveEveryMs: SpanMs;
  /** What a restore may take. Absent: any time. */
  readonly restoreWithinMs?: SpanMs;
  /** Absolute path. Absent: nothing is encrypted. */
  readonly keyFile?: string;
  /** At least one. */
  readonly places: readonly ArchivePlace[];
}

export interface ArchivePlace {
  /** Unique within the data store. */
  readonly name: string;
  readonly to: ArchiveFolder | ArchiveBucket;
}

export interface ArchiveFolder extends Placed {
  readonly kind: "folder";
  /** Region of a member: the folder is on its host. */
  readonly region: RegionName;
  /** Absolute path; each data store has a folder of its name in it. */
  readonly path: string;
}

export interface ArchiveBucket {
  readonly kind: "s3";
  readonly endpoint: string;
  readonly bucket: string;
  /** What the names of its objects begin with, before the name of the data store; empty: nothing. */
  readonly prefix: string;
  /** Of the store of objects, for which requests are signed. */
  readonly region: string;
  readonly jurisdiction: string;
  /** Whether the bucket is named in the path or in the host name. Absent: `path`. */
  readonly addressing?: "path" | "virtual-hosted";
  /** Absolute path. Absent: the default credential chain of the AWS SDK. */
  readonly credentialsFile?: string;
}

/** Whether `place` is a folder of another host, and what `host` has at that path is a place of its own. */
export function hasNamesakeIn(host: HostName, { to }: ArchivePlace, { archive }: DataStore): boolean {
  return (
    to.kind === "folder" &&
    (to.hostName ?? to.region) !== host &&
    (archive?.places ?? []).some(
      ({ to: own }) => own.kind === "folder" && (own.hostName ?? own.region) === host && own.path === to.path,
    )
  );
}

/** Whatever commits may wait for: the members, and the copy of the WAL. */
export function copiesIn({
  members,
  walCopy,
}: Pick<DataStore, "members" | "walCopy">): readonly Pick<Member, "name" | "region" | "hostName">[] {
  return walCopy ? [...members, walCopy] : members;
}

/** Where the member or copy `name` is; undefined: it is not in the topology. */
export function regionOf(
  dataStore: Pick<DataStore, "members" | "walCopy">,
  name: MemberName,
): RegionName | undefined {
  return copiesIn(dataStore).find((copy) => copy.name === name)?.region;
}

/** What the topology says against a lead of the member `name`; empty: nothing. */
export function whyNotPermitted(
  { name: dataStore, members, jurisdictions }: DataStore,
  regions: readonly Region[],
  name: MemberName,
): string {
  const member = members.find((candidate) => candidate.name === name);
  const region = regions.find((candidate) => candidate.name === member?.region);
  if (!member || !region) return `${name} is not in the topology`;
  if (!member.promotable) return `${name} is not promotable`;
  if (jurisdictions.length === 0 || jurisdictions.includes(region.jurisdiction)) return "";
  return `${region.name} is in jurisdiction ${region.jurisdiction}; ${dataStore} may only be in ${jurisdictions.join(", ")}`;
}

export interface Member extends Placed {
  readonly name: MemberName;
  /** Where PostgreSQL itself listens: for replication peers and its own agent. */
  readonly address: Address;
  /** Where clients enter: the gate beside the member (LEASE-7). */
  readonly gate: Address;
  /** Absolute path of its data folder. */
  readonly dataDir: string;
  /** Whether it may become primary. */
  readonly promotable: boolean;
  /** In a data store that every region writes: the member whose place it takes. Absent: it writes for its own region. */
  readonly standbyOf?: MemberName;
}

export interface Service {
  readonly name: ServiceName;
  /** 0 matters most. */
  readonly tier: number;
  readonly objectives: Objectives;
  /** Data stores that its unsafe requests write to. */
  readonly dataStores: readonly StoreName[];
  /** Regions that may serve it, as compiled from allowed regions and jurisdictions: a hard limit (SAFE-14). */
  readonly allow: readonly RegionName[];
  /** Requests per second that it needs at its peak; 0: not declared. */
  readonly demandRps: number;
  /** In use: one for each region. */
  readonly endpoints: readonly Endpoint[];
  /** Other versions of it beside those, which get requests only when somebody leads them there. Absent: there are none. */
  readonly versions?: readonly Endpoint[];
  /** Absent: it is no gRPC service. */
  readonly grpc?: GrpcMethods;
  readonly journeys: readonly Journey[];
  /** Of others. Absent where none are written, as in what was recorded before there were any. */
  readonly dependencies?: readonly Dependency[];
  readonly rules: ServiceRules;
  /** Absent where nothing of it is asked for. */
  readonly traffic?: TrafficRules;
  /** Absent where none are written, as in what was recorded before there were any. */
  readonly classes?: readonly TrafficClass[];
  readonly levels?: Levels;
}

export interface Objectives {
  /** Share of requests that succeed, 0 to 1, such as 0.9999. */
  readonly availability: number;
  /** Recovery time objective. */
  readonly rtoMs: SpanMs;
  /** Recovery point objective; 0: nothing acknowledged may be lost. */
  readonly rpoMs: SpanMs;
}

/** The instances of one version of a service in one region. With `instances`, `url` and `healthPath` are those of the first entry. */
export interface Endpoint extends InstanceGroup {
  readonly region: RegionName;
  /** Such as `http://10.1.0.7:8080`: scheme, host and port, no path. */
  readonly url: string;
  /** Path that answers 200 while the instance can serve. */
  readonly healthPath: string;
  /** Share of traffic, 0 or more, relative to the others. */
  readonly weight: number;
  /** What runs there. Absent: it has no name. */
  readonly version?: string;
}

/** A synthetic journey: requests in order, run from every region through its edge; all must pass. */
export interface Journey {
  readonly name: string;
  readonly everyMs: SpanMs;
  readonly timeoutMs: SpanMs;
  readonly steps: readonly JourneyStep[];
}

/** Something of others that a service needs, such as a payment provider. Every region looks at it. */
export interface Dependency {
  readonly name: string;
  /** With its path. */
  readonly url: string;
  readonly everyMs: SpanMs;
  readonly timeoutMs: SpanMs;
}

export interface JourneyStep {
  readonly method: string;
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | null;
  readonly expectStatus: number;
}

export interface Edge extends EdgeServing, Placed {
  readonly name: EdgeName;
  /** Where people's HTTP requests arrive; null: it serves SQL clients, or HTTPS alone. */
  readonly http: Address | null;
  /** Where its agent applies tables and reads state. */
  readonly admin: Address;
  /** A TCP listener for each data store: connects to the gate of the current writer. */
  readonly tcp: Readonly<Record<StoreName, SqlEntrance>>;
  /** Folder in which the last routing tables are kept. */
  readonly stateDir: string;
}

export interface EdgeCertificates {
  /** Absolute paths of PEM files on its machine. Empty only with `acme`. */
  readonly certificates: readonly { readonly certFile: string; readonly keyFile: string }[];
  /** What the edge orders by itself. */
  readonly acme?: AcmeOrder;
  readonly minVersion: "TLSv1.2" | "TLSv1.3";
}

/** A certificate from an authority that speaks ACME (RFC 8555). */
export interface AcmeOrder {
  /** URL of the authority's directory. */
  readonly directory: string;
  /** Host names; no wildcards. */
  readonly names: readonly string[];
  readonly email?: string | undefined;
  /** Absolute path of the root of a private authority, PEM. Absent: a public one. */
  readonly authorityFile?: string | undefined;
}

export interface SqlEntrance extends Address {
  /** Parts of the same shared data in other regions, the nearest first: clients get them while their own has no writer. */
  readonly or?: readonly StoreName[] | undefined;
}

/** How it serves people. What is absent is the edge's own default, and may stand in a file beside it. */
export interface EdgeServing {
  /** That serve people; `auto`: one a core. */
  readonly processes?: number | "auto";
  readonly tls?: EdgeCertificates & { readonly listen: Address };
  /** Of SQL clients, at its own addresses and at its gates. `required`: who comes without it is refused. */
  readonly tcpTls?: EdgeCertificates & { readonly required: boolean };
  /** Data store -> a second address for its SQL clients: those that only read. Near standbys serve them. */
  readonly tcpReads?: Readonly<Record<StoreName, Address>>;
  /** Whether kept answers are also served while they are fresh. */
  readonly cache?: boolean;
  /** Bounds of the limit that it learns for each upstream. */
  readonly concurrency?: { readonly least: number; readonly most: number };
  /** Addresses and networks of balancers before it. */
  readonly trustedProxies?: readonly string[];
  /** Where it answers for zones that name it. */
  readonly dns?: {
    readonly listen: Address;
    readonly also?: readonly Address[];
    readonly answersPerSecond: number;
  };
}

/** A data plane that is not ours: the agent of its region hands it the same tables as our edges. */
export interface ForeignRouter extends Placed {
  readonly name: EdgeName;
  readonly kind: "haproxy";
  /** Where people's HTTP requests arrive. */
  readonly http: Address;
  /**
   * Folder that it shares with its agent, on one machine: generated configuration, runtime socket, map, states of servers,
   * and the last routing table.
   */
  readonly stateDir: string;
}

/** A domain whose names lead to regions that live. */
export interface DnsZone {
  readonly name: string;
  /** Such as `shop.example.com`: no dot at its end, lower case. */
  readonly domain: string;
  /** Edges that answer for it, as its parent names them. */
  readonly servers: readonly NameServer[];
  /** Where people enter a region: IP addresses of its edges, or of balancers before them. */
  readonly regions: Readonly<Record<RegionName, readonly string[]>>;
  /** Below the domain, `@` for the domain itself -> what is found there. */
  readonly names: Readonly<Record<string, { readonly service: ServiceName }>>;
  /** Below the domain, `@` for the domain itself -> the host whose addresses it has. Absent: none. */
  readonly aliases?: Readonly<Record<string, string>>;
  /** TTL of a service's names, at most, while something of it is failing or drained. */
  readonly failingTtlMs: SpanMs;
  /** Absent: nobody is nearer to one region than to another. */
  readonly near?: readonly NearRule[];
  /** Absolute path of a zone file with everything else. */
  readonly file?: string;
  readonly secondaries?: readonly Secondary[];
  readonly dnssec?: SigningRules;
  /** Servers of others that serve it by themselves. */
  readonly updates?: readonly UpdatedServer[];
  /** Providers that serve it, and take changes over HTTP only. */
  readonly providers?: readonly NameProvider[];
}

export interface NameServer {
  /** Below the domain: `ns1`. */
  readonly name: string;
  readonly edge: EdgeName;
  /** IP addresses by which resolvers reach it. */
  readonly addresses: readonly string[];
}

/** The first that fits holds. */
export interface NearRule {
  /** Of clients, or of their resolvers. */
  readonly network: string;
  /** The nearest first. */
  readonly regions: readonly RegionName[];
}

/** A name server of others that holds a copy of the zone. */
export interface Secondary {
  /** As an NS record names it; absent: nobody is sent to it. */
  readonly name?: string;
  /** Servers that get notices of changes, and may fetch the zone. */
  readonly address: Address;
  /** Absolute path of the TSIG key that both have. */
  readonly keyFile: string;
}

/** Takes dynamic updates (RFC 2136). */
export interface UpdatedServer {
  readonly address: Address;
  readonly keyFile: string;
  /** The zone there, when the domain is only a part of it. */
  readonly zone?: string;
  /** Edges that write to it: the first of them that answers. */
  readonly edges: readonly EdgeName[];
}

/** A zone at a provider with an HTTP interface of its own. */
export interface NameProvider {
  readonly kind: "route53" | "cloudflare";
  /** As the provider names the zone. */
  readonly zoneId: string;
  /** Absolute path. */
  readonly credentialsFile: string;
  /** Absent: the provider's own address. */
  readonly url?: string;
  /** Edges that write there. */
  readonly edges: readonly EdgeName[];
}

/** Whether the edge answers for the zone, or changes it at others. */
export function tendsZone({ servers, updates = [], providers = [] }: DnsZone, name: EdgeName): boolean {
  return (
    servers.some(({ edge }) => edge === name) ||
    [...updates, ...providers].some(({ edges }) => edges.includes(name))
  );
}

export interface SigningRules {
  /** Absolute paths of Ed25519 private keys (PEM): the first signs, the others are published too. */
  readonly keyFiles: readonly string[];
}
