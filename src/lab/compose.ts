/** Writes a `holdfast.yaml` from regions, ports and directories, for the demo, the lab and tests. */
import { stringify } from "yaml";
import { formatAddress } from "../core/config/decoding/units.ts";
import { apiVersion, type KindName } from "../core/config/language.ts";
import { formatDuration } from "../core/model/primitives/describe.ts";
import type { ProfileName } from "../core/model/profile.ts";
import type {
  ArchivePolicy,
  ControlStore,
  DataStore,
  Objectives,
  PolicyMode,
  Region,
  SyntheticCheckStep,
} from "../core/model/topology.ts";
import type { ServiceRules } from "../core/model/traffic/rules.ts";

export interface Composition {
  readonly name?: string;
  readonly mode?: PolicyMode;
  readonly profile?: ProfileName;
  readonly store: ControlStore;
  readonly replication?:
    | { readonly kind: "synchronous"; readonly acknowledgements: number; readonly strict: boolean }
    | { readonly kind: "asynchronous" | "zones"; readonly rpoMs: number };
  readonly service?: string;
  readonly dataStore?: string;
  readonly objectives?: Objectives;
  readonly demandRps?: number;
  /** Active-active tables. Without them, one region at a time accepts writes. */
  readonly tables?: Readonly<Record<string, object>>;
  /** The jurisdictions that may store the data. An empty list allows any. */
  readonly jurisdictions?: readonly string[];
  /** The bandwidth limit for seeding standbys. Unlimited by default. */
  readonly seedMegabytesPerSecondMax?: number;
  readonly readLagMaxMs?: number;
  /** On by default, so that the lab exercises it. */
  readonly sessionContinuity?: boolean;
  /** `maxAge` of read-only service while there is no primary, such as `1h`. */
  readonly readOnlyMaxAge?: string;
  readonly backups?: DataStore["backups"];
  readonly walCopy?: { readonly region: string; readonly folder: string };
  readonly archive?: Pick<ArchivePolicy, "places"> & Partial<ArchivePolicy>;
  /** Databases and roles, in the syntax of `holdfast.yaml`. */
  readonly databases?: object;
  /** The service's traffic settings, in the syntax of `holdfast.yaml`. */
  readonly traffic?: object;
  /** Default: `/healthz`. */
  readonly healthPath?: string;
  readonly rules?: Partial<ServiceRules>;
  /** The steps of an optional synthetic check. */
  readonly journey?: readonly SyntheticCheckStep[];
  /** In the order of the failover plan and of preference. */
  readonly regions: readonly ComposedRegion[];
  /** A domain that leads to the service. The edges with a `dnsPort` answer for it. */
  readonly domain?: string;
  /** First lines of the text. */
  readonly comment?: string;
}

/** A region with everything in it. All ports are on `host`. */
export interface ComposedRegion {
  readonly name: string;
  /** Makes this another host of that region, in its own zone. */
  readonly neighbourOf?: string;
  readonly host?: string;
  readonly jurisdiction?: string;
  readonly role?: Region["role"];
  readonly votes?: false;
  readonly failureDomains?: Readonly<Record<string, string>>;
  readonly capacityRps?: number;
  /** Omitted for a region without an agent. */
  readonly agentPort?: number;
  /** The member of the data store here. */
  readonly member?: {
    readonly name: string;
    readonly port: number;
    readonly gatePort: number;
    readonly dataDir: string;
    readonly promotable?: boolean;
  };
  /** The instance of the service here. */
  readonly servicePort?: number;
  readonly edge?: {
    readonly name: string;
    readonly httpPort: number;
    readonly adminPort: number;
    readonly tcpPort: number;
    /** For clients that only read. */
    readonly readsPort?: number;
    readonly stateDir: string;
    /** The address for HTTP clients, if it differs from the region's. */
    readonly httpHost?: string;
    readonly dnsPort?: number;
    readonly processes?: number;
    /** Whether the edge offers TLS to SQL clients. */
    readonly offersTls?: boolean;
  };
}

/** Relative directories stay relative, so the text is valid in any directory. */
export function composeTopology(composition: Composition): string {
  const { service = "orders", dataStore = "orders-db", regions, store, comment = "" } = composition;
  const documents = [
    document("Topology", composition.name ?? service, {
      mode: composition.mode,
      leaseProfile: composition.profile,
      store: keyedByKind(store),
    }),
    ...regions
      .filter(({ neighbourOf }) => !neighbourOf)
      .map((region) =>
        document("Region", region.name, {
          jurisdiction: region.jurisdiction ?? "eu",
          role: region.role,
          votes: region.votes,
          failureDomains: region.failureDomains,
          capacity: { requestsPerSecond: region.capacityRps },
          ...agentsOf(region, regions),
        }),
      ),
    document("DataStore", dataStore, dataStoreOf(composition)),
    document("Service", service, serviceOf(composition, service, dataStore)),
    ...regions.flatMap((region) => edgeOf(region, regions, dataStore)),
    ...(composition.domain === undefined
      ? []
      : [document("DnsZone", service, zoneOf(composition.domain, service, regions))]),
  ];
  const head = comment === "" ? "" : `${comment.trimEnd().replace(/^/gm, "# ").replace(/ +$/gm, "")}\n`;
  return head + documents.join("---\n");
}

function document(kind: KindName, name: string, spec: object): string {
  return stringify(
    { apiVersion, kind, metadata: { name }, spec: omitUndefined(spec) },
    { lineWidth: 0, aliasDuplicateObjects: false },
  );
}

/** Recursively removes undefined fields, and objects that become empty. */
function omitUndefined(value: object): object {
  const kept = Object.entries(value).flatMap(([key, field]: [string, unknown]) => {
    if (field === undefined) return [];
    if (field === null || typeof field !== "object" || Array.isArray(field)) return [[key, field]];
    const inner = omitUndefined(field);
    return Object.keys(inner).length === 0 && Object.keys(field).length > 0 ? [] : [[key, inner]];
  });
  return Object.fromEntries(kept);
}

function agentsOf(region: ComposedRegion, all: readonly ComposedRegion[]): object {
  const hosts = [region, ...all.filter(({ neighbourOf }) => neighbourOf === region.name)];
  if (hosts.length === 1) return { agent: at(region, region.agentPort) };
  return { hosts: hosts.map((one) => ({ name: one.name, zone: one.name, agent: at(one, one.agentPort) })) };
}

function locationOf(
  { name, neighbourOf: region = name }: ComposedRegion,
  all: readonly ComposedRegion[],
): object {
  return all.some(({ neighbourOf }) => neighbourOf === region) ? { region, host: name } : { region };
}

function replicationOf(replication: NonNullable<Composition["replication"]>): object {
  if (replication.kind === "synchronous") return keyedByKind(replication);
  const rpo = formatDuration(replication.rpoMs);
  return replication.kind === "zones"
    ? { synchronous: { survive: "zone", rpo } }
    : { asynchronous: { rpo, strict: false } };
}

function dataStoreOf(composition: Composition): object {
  const { replication, backups, archive, walCopy, regions } = composition;
  return {
    replication: replication && replicationOf(replication),
    // Small, because the regions are short-lived and share one host with other work.
    settings: { shared_buffers: "32MB", max_wal_size: "512MB" },
    sovereignty: { jurisdictions: composition.jurisdictions },
    seeding: { megabytesPerSecondMax: composition.seedMegabytesPerSecondMax },
    readLagMax: span(composition.readLagMaxMs),
    sessionContinuity: composition.sessionContinuity ?? true,
    readOnlyFallback: { maxAge: composition.readOnlyMaxAge },
    ...composition.databases,
    ...(composition.tables && { writes: "everywhere", tables: composition.tables }),
    backups: backups && {
      region: backups.region,
      folder: backups.folder,
      maxAge: span(backups.maxAgeMs),
      testMaxAge: span(backups.testMaxAgeMs),
    },
    walCopy,
    archive: archive && {
      places: archive.places.map(({ name, to }) => ({ name, to: keyedByKind(to) })),
      backupHour: archive.backupHour,
      backupEvery: span(archive.backupEveryMs),
      fullBackupEvery: span(archive.fullBackupEveryMs),
      keep: span(archive.keepMs),
      proveEvery: span(archive.proveEveryMs),
      restoreWithin: span(archive.restoreWithinMs),
      keyFile: archive.keyFile,
    },
    members: regions.flatMap((region) => {
      if (region.member === undefined) return [];
      const { port, gatePort, ...member } = region.member;
      return [
        { ...member, ...locationOf(region, regions), address: at(region, port), gate: at(region, gatePort) },
      ];
    }),
  };
}

function serviceOf(composition: Composition, service: string, dataStore: string): object {
  const { objectives, regions, journey = [], rules = {} } = composition;
  return {
    tier: 0,
    objectives: {
      availability: objectives?.availability ?? 0.9999,
      rto: span(objectives?.rtoMs ?? 15_000),
      rpo: span(objectives?.rpoMs ?? 0),
    },
    dataStores: [dataStore],
    demand: { requestsPerSecond: composition.demandRps },
    endpoints: regions
      .filter(({ servicePort }) => servicePort !== undefined)
      .map((region) => ({
        region: region.neighbourOf ?? region.name,
        url: `http://${at(region, region.servicePort)}`,
        healthPath: composition.healthPath ?? "/healthz",
      })),
    journeys:
      journey.length === 0
        ? undefined
        : [
            {
              name: `use-${service}`,
              every: "5s",
              timeout: "2s",
              steps: journey.map(({ body, ...step }) => (body === null ? step : { ...step, body })),
            },
          ],
    ...composition.traffic,
    rules: {
      holdMax: span(rules.holdMaxMs),
      holdMaxCount: rules.holdMaxCount,
      tryTimeout: span(rules.tryTimeoutMs),
      retryBudget: rules.retryBudget,
      staleMax: span(rules.staleMaxMs),
      ttl: span(rules.ttlMs),
    },
  };
}

function edgeOf(
  region: ComposedRegion,
  all: readonly ComposedRegion[],
  dataStore: string,
): readonly string[] {
  if (region.edge === undefined) return [];
  const { name, httpPort, adminPort, tcpPort, readsPort, stateDir, httpHost, dnsPort } = region.edge;
  return [
    document("Edge", name, {
      ...locationOf(region, all),
      processes: region.edge.processes,
      tcpTls: region.edge.offersTls ? { required: false } : undefined,
      http: at(region, httpPort, httpHost),
      admin: at(region, adminPort),
      tcp: { [dataStore]: at(region, tcpPort) },
      tcpReads: readsPort === undefined ? undefined : { [dataStore]: at(region, readsPort) },
      stateDir,
      dns: dnsPort === undefined ? undefined : { listen: at(region, dnsPort), answersPerSecond: 0 },
    }),
  ];
}

/** Its names have a TTL of one second, so that a trial is quick. */
function zoneOf(domain: string, service: string, regions: readonly ComposedRegion[]): object {
  return {
    domain,
    servers: regions
      .filter(({ edge }) => edge?.dnsPort !== undefined)
      .map(({ edge, host = "127.0.0.1" }, index) => ({
        name: `ns${index + 1}`,
        edge: edge?.name,
        addresses: [host],
      })),
    regions: Object.fromEntries(
      regions
        .filter(({ servicePort }) => servicePort !== undefined)
        .map(({ name, host = "127.0.0.1", edge }) => [name, [edge?.httpHost ?? host]]),
    ),
    names: { "@": { service } },
    failingTtl: "1s",
  };
}

/** `{ kind: "etcd", endpoints }` -> `{ etcd: { endpoints } }`. */
function keyedByKind({ kind, ...rest }: { readonly kind: string }): object {
  return { [kind]: rest };
}

function at({ host = "127.0.0.1" }: ComposedRegion, port: number | undefined, other = host) {
  return port === undefined ? undefined : formatAddress({ host: other, port });
}

function span(ms: number | undefined) {
  return ms === undefined ? undefined : formatDuration(ms);
}
