/** The desired state: regions, data stores, services, edges and objectives, as compiled from `holdfast.yaml`. */

import type { Guardrail } from "./access/guardrail.ts";
import type { TableRule } from "./database/active-active.ts";
import type { ExternalStore } from "./database/external.ts";
import type { FollowingState } from "./database/following-state.ts";
import type { PostgresConfig } from "./database/postgres.ts";
import type { StoragePolicy } from "./database/storage.ts";
import type { EdgeName, HostName, MemberName, RegionName, ServiceName, StoreName } from "./id.ts";
import type { Notifier } from "./notification.ts";
import type { DataCheck, UserPlan } from "./plan.ts";
import type { LogSettings } from "./primitives/log-settings.ts";
import type { LeaseProfile } from "./profile.ts";
import type { SpanMs } from "./time.ts";
import type { ServiceCall } from "./traffic/call-graph.ts";
import type { Levels, TrafficClass } from "./traffic/degradation.ts";
import type { GrpcMethods, InstanceGroup } from "./traffic/instances.ts";
import type { HttpRoute } from "./traffic/routes.ts";
import type { ServiceRules } from "./traffic/rules.ts";
import type { TrafficRules } from "./traffic/traffic.ts";

/** `observe`: only watch. `advise`: report what would be done. `approve`: wait for an operator. `auto`: act. */
export type PolicyMode = "observe" | "advise" | "approve" | "auto";

export interface Address {
  /** Host name or IP address. */
  readonly host: string;
  /** 1 to 65535. */
  readonly port: number;
}

export interface Topology {
  readonly name: string;
  /** The hexadecimal SHA-256 of the canonical text, which identifies the topology in data directories and records. */
  readonly digest: string;
  /** The synchronous data stores whose `sessionContinuity` is off only by default: see `stored/defaults.ts`. */
  readonly omitsContinuity?: readonly StoreName[];
  readonly mode: PolicyMode;
  /** The default is true in mode `auto`, and false otherwise. */
  readonly handOverAtShutdown?: boolean;
  readonly profile: LeaseProfile;
  readonly store: ControlStore;
  readonly failback: FailbackPolicy;
  /** The default is `defaultStoragePolicy`. */
  readonly storageFailover?: StoragePolicy;
  /** Scheduled switchover drills, if configured. */
  readonly rehearse?: DrillSchedule;
  /** If this field is absent, tracing is off. */
  readonly tracing?: {
    /** `http://10.1.0.9:4318` */
    readonly collector: string;
    /** The sampling rate for requests that arrive without a trace, 0 to 1. */
    readonly share: number;
  };
  /** Where metrics are pushed. `/metrics` serves them in any case. */
  readonly metrics?: { readonly collector: string; readonly everyMs: SpanMs };
  /** If this field is absent, logs stay on their hosts. */
  readonly logs?: LogSettings;
  /** At least one, in failover order: the first eligible region takes over. */
  readonly regions: readonly Region[];
  readonly dataStores: readonly DataStore[];
  readonly externalStores?: readonly ExternalStore[];
  readonly services: readonly Service[];
  /** The networks from which services call each other. */
  readonly internalNetworks?: readonly string[];
  readonly edges: readonly Edge[];
  /** Third-party data planes. Absent in older recordings. */
  readonly routers?: readonly ThirdPartyRouter[];
  readonly dnsZones?: readonly DnsZone[];
  readonly notifiers?: readonly Notifier[];
  readonly guardrails?: readonly Guardrail[];
  readonly plans?: readonly UserPlan[];
}

export type ControlStore =
  | { readonly kind: "embedded"; readonly path: string }
  | { readonly kind: "etcd"; readonly endpoints: readonly string[] };

export interface FailbackPolicy {
  /** `manual`: only when asked for (default). `auto`: by the rules of `core/machine/failback.ts`. */
  readonly mode: "manual" | "auto";
  /** How long the system must be continuously healthy before a failback. */
  readonly stableForMs: SpanMs;
  /** Automatic failbacks of a data store in 24 hours, at most. */
  readonly perDayMax: number;
}

/** The schedule of drills that switch primaries over and back. */
export interface DrillSchedule {
  /** The hour of the day in UTC, 0 to 23. */
  readonly hour: number;
  /** A drill is due when no primary has moved for this long. */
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
  /** The requests per second that the region can serve, or 0 if that is not declared. */
  readonly capacityRps: number;
  /** The region's declared disaster recovery tier. */
  readonly standby?: {
    readonly mode: "hot" | "warm" | "pilot-light" | "archive";
    /** The plan that starts or scales its services. */
    readonly plan?: string;
    readonly withinMs?: SpanMs;
  };
  /** The region's monthly price in any currency, if it is declared. */
  readonly pricePerMonth?: number;
  /**
   * Where the region's agent listens (API, console, peers). The field is absent if the region has no agent, and so serves
   * without a vote (`voters.ts`).
   */
  readonly agent?: Address;
  /**
   * The region's hosts; read them with `hostsOf`. `agent` is then the address of the first host. The field is absent if
   * the region is a single host.
   */
  readonly hosts?: readonly Omit<Host, "region">[];
  /** Present if the region's agents have no vote (VOTER-6). */
  readonly votes?: false;
}

export interface Host {
  readonly name: HostName;
  readonly region: RegionName;
  /** Hosts of one region with the same zone fail together. */
  readonly zone: string;
  readonly agent: Address;
}

/** The location of a component that runs on one host. */
export interface HostLocation {
  readonly region: RegionName;
  /** The host's name; read it with `hostOf`. The default is the host that is named after the region. */
  readonly hostName?: HostName;
}

export interface DataStore extends PostgresConfig {
  readonly name: StoreName;
  readonly engine: "postgresql";
  /** `synchronous`: no acknowledged write may be lost. `asynchronous`: at most `rpoMs` of them. */
  readonly replication: "synchronous" | "asynchronous";
  /** Standbys that must have flushed a commit before it is acknowledged (synchronous only): 1 or more. */
  readonly acknowledgements: number;
  /** Whether writes wait when too few standbys are left or within the RPO (`true`), or redundancy is given up, recorded and announced (`false`). */
  readonly strict: boolean;
  /**
   * With synchronous replication, `zone` makes commits wait for another zone of the primary's region. By default they wait
   * for another region.
   */
  readonly survive?: "zone";
  /** Asynchronous, or surviving a zone: the most that an automatic failover to another region may lose. */
  readonly rpoMs: SpanMs;
  /** The jurisdictions where the data store's rows may be kept. An empty list allows all jurisdictions (SAFE-14). */
  readonly jurisdictions: readonly string[];
  /** The rate limit for seeding a standby, in 10^6 bytes per second. Unlimited if absent. */
  readonly seedMegabytesPerSecondMax?: number;
  /** The maximum staleness of reads from a standby. Default: `readLagMaxMs` in `core/traffic/standby-lag.ts`. */
  readonly readLagMaxMs?: SpanMs;
  /** If set, members serve reads while there is no primary, until their data is this old. */
  readonly readOnlyFallback?: { readonly maxAgeMs: SpanMs };
  /** Absent if the file turns it on: busy SQL sessions then continue after a failover, if the data are synchronous (ADR 0055). */
  readonly sessionContinuity?: false;
  /** If this field is absent, a transaction is not replayed once its client has seen it lock a table or an existing row. */
  readonly replayAfterLocks?: true;
  /** If this field is absent and the mode is `auto`, agents restart members whose programs were replaced. */
  readonly restartAfterUpdate?: false;
  /** If this field is absent, standbys keep loading the pages that the primary uses. */
  readonly prewarm?: false;
  readonly backups?: BackupPolicy;
  readonly archive?: ArchivePolicy;
  readonly walCopy?: WalCopy;
  /** Commands that run only on the host of the primary. */
  readonly singletons?: readonly Singleton[];
  /** Commands that each member's host runs when the primary changes. */
  readonly onRoleChange?: readonly string[];
  readonly followingState?: readonly FollowingState[];
  readonly tcpRoutes?: readonly TcpRoute[];
  /** Named queries that validate the data at the end of a plan. */
  readonly checks?: Readonly<Record<string, DataCheck>>;
  /** Set if this is one region's part of an active-active data store. */
  readonly shared?: ActiveActivePart;
  /** The members in order of preference. The first one becomes the initial primary. */
  readonly members: readonly Member[];
}

export interface Singleton {
  /** The command's name in each host's allow list. */
  readonly name: string;
  /** Between SIGTERM and SIGKILL in a planned stop. */
  readonly stopTimeoutMs: SpanMs;
  /** The `primary-only` service that this command is. */
  readonly serves?: ServiceName;
}

/** Listeners at edges that forward to a server in the region of the primary. */
export interface TcpRoute {
  readonly name: string;
  readonly listen: Readonly<Record<EdgeName, Address>>;
  readonly targets: Readonly<Record<RegionName, Address>>;
  /** Replaces the region's target while that member is the primary. */
  readonly memberTargets?: Readonly<Record<MemberName, Address>>;
}

type Stores = Pick<Topology, "dataStores" | "externalStores">;

/** The data stores that Holdfast runs, and the external ones. */
export function allStoresOf({
  dataStores,
  externalStores = [],
}: Stores): readonly (DataStore | ExternalStore)[] {
  return [...dataStores, ...externalStores];
}

/** The declared TCP routes, and one for the clients of each external data store. */
export function tcpRoutesOf({
  dataStores,
  externalStores = [],
}: Stores): readonly (TcpRoute & { readonly dataStore: StoreName })[] {
  return [
    ...dataStores.flatMap(({ name, tcpRoutes = [] }) =>
      tcpRoutes.map((route) => ({ ...route, dataStore: name })),
    ),
    ...externalStores.map(({ name, listen, members }) => ({
      name,
      dataStore: name,
      listen,
      targets: Object.fromEntries(members.map(({ region, address }) => [region, address])),
    })),
  ];
}

/** The TCP routes for which an edge listens. */
export function tcpRoutesAt(topology: Stores, edge: EdgeName) {
  return tcpRoutesOf(topology).flatMap(({ name, dataStore, listen, ...targets }) =>
    Object.hasOwn(listen, edge) ? [{ name, dataStore, listen: listen[edge] as Address, ...targets }] : [],
  );
}

/** Stores the newest WAL in a region without a member. It can acknowledge commits, but is never promoted. */
export interface WalCopy extends HostLocation {
  /** Used wherever a member's name is. */
  readonly name: MemberName;
  /** The address of its agent's host. */
  readonly host: string;
  /** An absolute path, with one subdirectory per data store. */
  readonly folder: string;
}

/** Links one region's part to its active-active data store. */
export interface ActiveActivePart {
  /** The data store's name in the topology file. */
  readonly of: StoreName;
  /** Conflict rules by table name. Unqualified names are in the schema `public`. */
  readonly tables: Readonly<Record<string, TableRule>>;
  /** The members of all parts, in file order. */
  readonly members: readonly Member[];
}

/** The required local base backups of a data store. */
export interface BackupPolicy extends HostLocation {
  /** The region of the member whose host takes, stores and tests the backups. */
  readonly region: RegionName;
  /** An absolute path, with one subdirectory per data store. */
  readonly folder: string;
  /** The maximum age of the newest backup. */
  readonly maxAgeMs: SpanMs;
  /** The maximum age of the last successful restore test. */
  readonly testMaxAgeMs: SpanMs;
}

/** WAL archiving and base backups for point-in-time recovery. */
export interface ArchivePolicy {
  /** The hour of the day in UTC, 0 to 23. */
  readonly backupHour: number;
  /** Interval between base backups. The default is one day. */
  readonly backupEveryMs?: SpanMs;
  /** Interval between full base backups. Those in between are incremental. If this field is absent, all are full. */
  readonly fullBackupEveryMs?: SpanMs;
  /** Whether much WAL causes an earlier base backup even without `restoreWithinMs`. */
  readonly isAdaptive?: boolean;
  /** The retention period. */
  readonly keepMs: SpanMs;
  /** The number of past months whose first base backup is kept. */
  readonly keepMonths?: number;
  /** The interval between restore tests. */
  readonly proveEveryMs: SpanMs;
  /** The directory for restore tests. The default is the member's state directory. */
  readonly proveFolder?: string;
  /** The restore time objective, if any. */
  readonly restoreWithinMs?: SpanMs;
  /** The absolute path of the key file. If this field is absent, nothing is encrypted. */
  readonly keyFile?: string;
  /** The archive destinations; at least one. */
  readonly places: readonly ArchiveDestination[];
}

export interface ArchiveDestination {
  /** Unique within the data store. */
  readonly name: string;
  readonly to: ArchiveDirectory | ArchiveBucket | ArchiveContainer;
}

/** The destinations that hosts of every site reach. */
export function sharedDestinationsOf({ archive }: Pick<DataStore, "archive">): readonly ArchiveDestination[] {
  return archive?.places.filter(({ to }) => to.kind !== "folder") ?? [];
}

export interface ArchiveDirectory extends HostLocation {
  readonly kind: "folder";
  /** The region of the member whose host has the directory. */
  readonly region: RegionName;
  /** An absolute path, with one subdirectory per data store. */
  readonly path: string;
}

export interface ArchiveBucket {
  readonly kind: "s3";
  readonly endpoint: string;
  readonly bucket: string;
  /** The key prefix before the data store's name; may be empty. */
  readonly prefix: string;
  /** The object store's region, used to sign requests. */
  readonly region: string;
  readonly jurisdiction: string;
  /** Whether the bucket is named in the path or in the host name. The default is `path`. */
  readonly addressing?: "path" | "virtual-hosted";
  /** The absolute path of the credentials file. Without it, the default credential chain of the AWS SDK is used. */
  readonly credentialsFile?: string;
}

/** A container of Azure Blob Storage. */
export interface ArchiveContainer extends Pick<ArchiveBucket, "endpoint" | "prefix" | "jurisdiction"> {
  readonly kind: "azure";
  readonly account: string;
  readonly container: string;
  /** The absolute path of a file with the account's key or a SAS. Without it, the host's managed identity is used. */
  readonly credentialsFile?: string;
  /** Selects a user-assigned managed identity. */
  readonly clientId?: string;
}

/** Whether the destination is a directory on another host, while `host` has its own destination at the same path. */
export function hasSameLocalPath(
  host: HostName,
  { to }: ArchiveDestination,
  { archive }: DataStore,
): boolean {
  return (
    to.kind === "folder" &&
    (to.hostName ?? to.region) !== host &&
    (archive?.places ?? []).some(
      ({ to: local }) =>
        local.kind === "folder" && (local.hostName ?? local.region) === host && local.path === to.path,
    )
  );
}

/** The members and the WAL copy. */
export function membersAndWalCopy({
  members,
  walCopy,
}: Pick<DataStore, "members" | "walCopy">): readonly Pick<Member, "name" | "region" | "hostName">[] {
  return walCopy ? [...members, walCopy] : members;
}

/** The region of a member or WAL copy, or undefined if the topology lacks it. */
export function regionOf(
  dataStore: Pick<DataStore, "members" | "walCopy">,
  name: MemberName,
): RegionName | undefined {
  return membersAndWalCopy(dataStore).find((member) => member.name === name)?.region;
}

/** Returns why the topology forbids this member to become primary, or an empty string. */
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

export interface Member extends HostLocation {
  readonly name: MemberName;
  /** Where PostgreSQL itself listens: for replication peers and its own agent. */
  readonly address: Address;
  /** The address for clients: the gate in front of the member (LEASE-7). */
  readonly gate: Address;
  /** The absolute path of its data directory. */
  readonly dataDir: string;
  /** Whether it may become primary. */
  readonly promotable: boolean;
  /** In an active-active data store: the member whose standby this is. Absent for a region's primary. */
  readonly standbyOf?: MemberName;
}

export interface Service {
  readonly name: ServiceName;
  /** The service's importance; tier 0 is the most important. */
  readonly tier: number;
  readonly objectives: Objectives;
  /** Data stores that its unsafe requests write to. */
  readonly dataStores: readonly StoreName[];
  /** Regions that may serve it, as compiled from allowed regions and jurisdictions: a hard limit (SAFE-14). */
  readonly allow: readonly RegionName[];
  /** The service's peak demand in requests per second, or 0 if it is not declared. */
  readonly demandRps: number;
  /** The active endpoints, one per region. */
  readonly endpoints: readonly Endpoint[];
  /** Other deployed versions, which get requests only when an operator or a plan shifts traffic to them. */
  readonly versions?: readonly Endpoint[];
  /** Present only for a gRPC service. */
  readonly grpc?: GrpcMethods;
  /** If this field is absent, requests select the service by its name. */
  readonly routes?: readonly HttpRoute[];
  /** Only `internalNetworks` reach it, except by its public routes. */
  readonly isInternal?: boolean;
  readonly calls?: readonly ServiceCall[];
  readonly journeys: readonly SyntheticCheck[];
  readonly dependencies?: readonly Dependency[];
  readonly resolvers?: readonly WatchedResolver[];
  readonly rules: ServiceRules;
  readonly traffic?: TrafficRules;
  readonly classes?: readonly TrafficClass[];
  readonly levels?: Levels;
}

export interface Objectives {
  /** Share of requests that succeed, 0 to 1, such as 0.9999. */
  readonly availability: number;
  /** The share of responses, 0 to 1, that must begin within a time. */
  readonly latency?: { readonly withinMs: SpanMs; readonly share: number };
  /** Recovery time objective. */
  readonly rtoMs: SpanMs;
  /** The recovery point objective. A value of 0 means that no acknowledged write may be lost. */
  readonly rpoMs: SpanMs;
}

/** The instances of one version of a service in one region. With `instances`, `url` and `healthPath` are those of the first entry. */
export interface Endpoint extends InstanceGroup {
  readonly region: RegionName;
  /** Such as `http://10.1.0.7:8080`: scheme, host and port, no path. */
  readonly url: string;
  /** A path that returns 200 while the instance can serve. */
  readonly healthPath: string;
  /** Share of traffic, 0 or more, relative to the others. */
  readonly weight: number;
  /** The name of the deployed version. */
  readonly version?: string;
}

/** A synthetic check: a sequence of requests that every region sends through its edge. All must pass. */
export interface SyntheticCheck {
  readonly name: string;
  readonly everyMs: SpanMs;
  readonly timeoutMs: SpanMs;
  readonly steps: readonly SyntheticCheckStep[];
}

/** An external dependency of a service, such as a payment provider. Every region checks it. */
export interface Dependency {
  readonly name: string;
  /** An HTTP or HTTPS URL with its path, or `tcp://host:port`, `tls://host:port` or `dns://name`. */
  readonly url: string;
  readonly everyMs: SpanMs;
  readonly timeoutMs: SpanMs;
}

/** A recursive DNS server that clients of a service use. */
export interface WatchedResolver {
  readonly address: Address;
  /** The region whose agents query it. If absent, all agents do. */
  readonly region?: RegionName;
  readonly everyMs: SpanMs;
}

export interface SyntheticCheckStep {
  readonly method: string;
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | null;
  readonly expectStatus: number;
  /** Texts that the response must contain. A `{{name}}` in them captures a value for later steps. */
  readonly expectBody?: readonly string[];
  readonly expectHeaders?: Readonly<Record<string, string>>;
  /** The name of a value -> the file on each agent's host that contains it. */
  readonly secretFiles?: Readonly<Record<string, string>>;
}

export interface Edge extends EdgeServerSettings, HostLocation {
  readonly name: EdgeName;
  /** The plain HTTP listener, or null if the edge serves only SQL or HTTPS. */
  readonly http: Address | null;
  /** Where its agent applies tables and reads state. */
  readonly admin: Address;
  /** A TCP listener for each data store: connects to the gate of the current primary. */
  readonly tcp: Readonly<Record<StoreName, SqlListenerAddress>>;
  /** The directory that stores the last routing tables. */
  readonly stateDir: string;
}

export interface EdgeCertificates {
  /** Absolute paths of PEM files on its machine. Empty only with `acme`. */
  readonly certificates: readonly { readonly certFile: string; readonly keyFile: string }[];
  /** A certificate that the edge obtains automatically. */
  readonly acme?: AcmeOrder;
  readonly minVersion: "TLSv1.2" | "TLSv1.3";
}

/** A certificate from an ACME CA (RFC 8555). */
export interface AcmeOrder {
  /** The CA's directory URL. */
  readonly directory: string;
  /** Host names; no wildcards. */
  readonly names: readonly string[];
  readonly email?: string | undefined;
  /** The absolute path of a private CA's root certificate (PEM). Absent for a public CA. */
  readonly authorityFile?: string | undefined;
}

export interface SqlListenerAddress extends Address {
  /** The active-active parts of other regions, nearest first. Clients use them while the local part has no primary. */
  readonly or?: readonly StoreName[] | undefined;
}

/** An edge's settings for serving clients. An absent field comes from the edge's local file, or its default. */
export interface EdgeServerSettings {
  /** The number of processes that serve clients; `auto` starts one per core. */
  readonly processes?: number | "auto";
  readonly tls?: EdgeCertificates & { readonly listen: Address };
  /** TLS for SQL clients, at the edge's listeners and gates. With `required`, plain-text clients are rejected. */
  readonly tcpTls?: EdgeCertificates & { readonly required: boolean };
  /** A read-only SQL listener per data store, served by nearby standbys. */
  readonly tcpReads?: Readonly<Record<StoreName, Address>>;
  /** Whether cached responses are served while fresh, and not only as a stale fallback. */
  readonly cache?: boolean;
  /** The bounds of each upstream's adaptive concurrency limit. */
  readonly concurrency?: { readonly least: number; readonly most: number };
  /** The addresses and networks of load balancers in front of the edge. */
  readonly trustedProxies?: readonly string[];
  /** The DNS listener for zones that list this edge. */
  readonly dns?: {
    readonly listen: Address;
    readonly also?: readonly Address[];
    readonly answersPerSecond: number;
  };
}

/** A third-party data plane, which its region's agent configures from the same routing tables as edges. */
export interface ThirdPartyRouter extends HostLocation {
  readonly name: EdgeName;
  readonly kind: "haproxy";
  /** The HTTP listener for clients. */
  readonly http: Address;
  /**
   * The directory that the router shares with its local agent: generated configuration, runtime socket, map, server states
   * and the last routing table.
   */
  readonly stateDir: string;
}

/** A DNS zone whose records point to healthy regions. */
export interface DnsZone {
  readonly name: string;
  /** Such as `shop.example.com`: lower case, without a trailing dot. */
  readonly domain: string;
  /** The authoritative edges, as delegated by the parent zone. */
  readonly servers: readonly NameServer[];
  /** Each region's public IP addresses: those of its edges, or of load balancers in front of them. */
  readonly regions: Readonly<Record<RegionName, readonly string[]>>;
  /** The service behind each relative name; `@` is the zone apex. */
  readonly names: Readonly<Record<string, { readonly service: ServiceName }>>;
  /** Relative names that resolve to another host's addresses; `@` is the zone apex. */
  readonly aliases?: Readonly<Record<string, string>>;
  /** The maximum TTL of a service's records while one of its regions is failing or drained. */
  readonly failingTtlMs: SpanMs;
  /** Proximity rules. Without them, no region is preferred for any client. */
  readonly near?: readonly ProximityRule[];
  /** The absolute path of a zone file with the zone's other records. */
  readonly file?: string;
  readonly secondaries?: readonly Secondary[];
  readonly dnssec?: SigningRules;
  /** Third-party DNS servers that receive dynamic updates. */
  readonly updates?: readonly DynamicUpdateServer[];
  /** DNS providers that are updated through an HTTP API. */
  readonly providers?: readonly DnsProvider[];
}

export interface NameServer {
  /** Relative to the domain, such as `ns1`. */
  readonly name: string;
  readonly edge: EdgeName;
  /** IP addresses by which resolvers reach it. */
  readonly addresses: readonly string[];
}

/** The first matching rule applies. */
export interface ProximityRule {
  /** The network of the clients or their resolvers. */
  readonly network: string;
  /** The nearest first. */
  readonly regions: readonly RegionName[];
}

/** A third-party secondary DNS server for the zone. */
export interface Secondary {
  /** The server's name in an NS record. Without a name, the server is not advertised. */
  readonly name?: string;
  /** The address that receives NOTIFY messages and may transfer the zone. */
  readonly address: Address;
  /** The absolute path of the TSIG key that the edges share with this server. */
  readonly keyFile: string;
}

/** A DNS server that accepts dynamic updates (RFC 2136). */
export interface DynamicUpdateServer {
  readonly address: Address;
  readonly keyFile: string;
  /** The enclosing zone on that server, if the domain is not a zone of its own. */
  readonly zone?: string;
  /** The edges that may send updates. The first responsive one does. */
  readonly edges: readonly EdgeName[];
}

/** A zone at a provider with an HTTP interface of its own. */
export interface DnsProvider {
  readonly kind: "route53" | "cloudflare";
  /** The provider's identifier for the zone. */
  readonly zoneId: string;
  /** Absolute path. */
  readonly credentialsFile: string;
  /** The URL of the API. The default is the provider's own address. */
  readonly url?: string;
  /** The edges that may update the zone at the provider. */
  readonly edges: readonly EdgeName[];
}

/** Whether the edge serves the zone, or updates it at a third party. */
export function managesZone({ servers, updates = [], providers = [] }: DnsZone, name: EdgeName): boolean {
  return (
    servers.some(({ edge }) => edge === name) ||
    [...updates, ...providers].some(({ edges }) => edges.includes(name))
  );
}

export interface SigningRules {
  /** Absolute paths of Ed25519 private keys (PEM): the first signs, the others are published too. */
  readonly keyFiles: readonly string[];
}
