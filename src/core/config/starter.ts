/** The first `holdfast.yaml` of a new installation, with comments for the operator who will change it. */
import type { PolicyMode } from "../model/topology.ts";
import { formatAddress } from "./decoding/units.ts";

/** Ports that Holdfast listens on, on the address of a region. Clients use `sql` and `http`. */
export interface StarterPorts {
  readonly agent: number;
  readonly edgeAdmin: number;
  readonly sql: number;
  readonly http: number;
  readonly gate: number;
  readonly postgres: number;
  readonly etcd: number;
  readonly etcdPeer: number;
}

export const starterPorts: StarterPorts = {
  agent: 7400,
  edgeAdmin: 7401,
  sql: 7432,
  gate: 7433,
  postgres: 7434,
  http: 7480,
  etcd: 2379,
  etcdPeer: 2380,
};

/** The layouts of docs/guide/choose-a-layout.md. */
export const layouts = ["synchronous", "zones", "two-regions"] as const;
export type Layout = (typeof layouts)[number];

export const defaultRpo = "5s";
export const defaultReadOnlyMaxAge = "1h";
export const survivesZoneComment =
  "a commit waits for another zone; the loss of the whole region costs at most the last rpo of writes";

export interface StarterRegion {
  readonly name: string;
  readonly host: string;
  /** The addresses of further hosts, each in its own zone. */
  readonly moreHosts?: readonly string[];
  /** A witness: it has no PostgreSQL, and only votes. */
  readonly votesOnly: boolean;
}

/** A directory is on the first host of the second region. */
export type StarterArchive =
  | { readonly kind: "folder"; readonly path: string }
  | { readonly kind: "s3"; readonly fields: Readonly<Record<string, string>> };

/** The field `to` of a `Notification`. */
export interface StarterPager {
  readonly kind: string;
  readonly fields: Readonly<Record<string, string>>;
}

export interface Starter {
  /** The name of the topology, the service and the database. */
  readonly name: string;
  readonly mode: PolicyMode;
  /** `false`: the topology has no data store. */
  readonly postgres?: boolean | undefined;
  /** Defaults to `synchronous`. */
  readonly layout?: Layout | undefined;
  /** In the order of the failover plan. */
  readonly regions: readonly StarterRegion[];
  /** What the loss of a region may cost in the layouts that replicate asynchronously to it. */
  readonly rpo?: string | undefined;
  /** Port of the HTTP service on each host that has data, or null if there is none yet. */
  readonly servicePort: number | null;
  /** The service's `balance.regions`. Without it, edges choose by distance and load. */
  readonly balance?: string | undefined;
  /** `maxAge` of read-only service while there is no primary. Without it, that service is off. */
  readonly readOnlyMaxAge?: string | undefined;
  /** Whether edges replay busy SQL sessions after a failover. */
  readonly sessionContinuity?: boolean | undefined;
  /** The memory of a database host. Without it, `max_connections` is left at its default. */
  readonly memoryBytes?: number;
  readonly archive?: StarterArchive | undefined;
  readonly archiveKeyFile?: string | undefined;
  readonly pager?: StarterPager | undefined;
  /** The URLs of an existing etcd cluster. If empty, the hosts get members. */
  readonly etcd: readonly string[];
  /** Absolute; the same on every host. */
  readonly stateDir: string;
}

export interface StarterHost {
  readonly name: string;
  readonly region: string;
  readonly zone: string;
  readonly address: string;
}

/** The first host has its region's name, as in a region that gained its other hosts later: west, west-b, west-c. */
export function starterHosts({ name, host, moreHosts = [] }: StarterRegion): readonly StarterHost[] {
  return [host, ...moreHosts].map((address, index) => {
    const zone = String.fromCharCode("a".charCodeAt(0) + index);
    return { name: index === 0 ? name : `${name}-${zone}`, region: name, zone, address };
  });
}

export function starterText(starter: Starter): string {
  const { name, servicePort, layout, pager } = starter;
  const lines = [
    `# Regions, data and services of ${name}.`,
    '# "holdfast config validate" checks a change, "holdfast config check" computes what it means for a failover.',
    '# "holdfast config apply" rolls it out to all hosts, and leaves their files as they are: "holdfast config apply --print" prints the running topology.',
    "# Every field: docs/reference/topology.md in the package.",
    ...topologyDocument(starter).slice(1),
    "",
    layout === "two-regions"
      ? "# The order of the regions is the failover plan. Most hosts of the first one must be alive for a failover."
      : "# The order of the regions is the failover plan. A majority of them must be alive for a failover.",
    ...starter.regions.flatMap((region, index) =>
      regionDocument(region, layout !== "two-regions" || index === 0),
    ),
    "",
    ...(starter.postgres === false
      ? [
          "# Holdfast runs no database here. To let it fail yours over, add an ExternalDataStore: docs/guide/external-databases.md",
        ]
      : [
          "# PostgreSQL: the first member becomes the first primary, the others copy it.",
          ...dataStoreDocument(starter),
        ]),
    "",
    "# Where clients connect: to the edge of their own region, which routes them to the primary, wherever it is.",
    ...databaseHosts(starter).flatMap((host) => edgeDocument(starter, host)),
    "",
    ...(pager
      ? [
          '# Who is paged: "holdfast incident notify on-call" sends a test.',
          ...document("Notification", "on-call", [`  to: { ${pager.kind}: ${mapping(pager.fields)} }`]),
          "",
        ]
      : []),
    ...(servicePort === null
      ? [
          "# Your HTTP service, for when edges should carry its requests too and hold them during a failover:",
          ...serviceDocument(starter, 8080).map((line) => `# ${line}`),
        ]
      : [
          "# Your HTTP service: edges hold its requests during a failover.",
          ...serviceDocument(starter, servicePort),
        ]),
  ];
  return `${lines.join("\n")}\n`;
}

function topologyDocument({ name, mode, layout, regions, etcd }: Starter): readonly string[] {
  const etcdHosts =
    layout === "two-regions"
      ? regions
          .flatMap(starterHosts)
          .slice(0, 3)
          .map(({ address }) => address)
      : regions.map(({ host }) => host);
  const endpoints = etcd.length > 0 ? etcd : etcdHosts.map((host) => `https://${at(host, "etcd")}`);
  return document("Topology", name, [
    '  # auto: another region takes over by itself. approve: after an operator has run "holdfast approve".',
    `  mode: ${mode}`,
    "  # true: a host that shuts down cleanly first switches its primary over, without an approval.",
    `  handOverAtShutdown: ${mode === "auto" || mode === "approve"}`,
    "  # An archive gets a base backup each day. For one each week, and sooner when there is much WAL to replay:",
    "  # backupSchedule: adaptive",
    "  # The primary's lease lasts 1.9 to 5 s, depending on the delays that the agents measure. For a fixed duration:",
    "  # leaseProfile: fast (1.5 s), balanced (5 s), cautious (15 s)",
    "  store:",
    "    etcd:",
    `      endpoints: [${endpoints.map((url) => `"${url}"`).join(", ")}]`,
  ]);
}

function regionDocument(region: StarterRegion, votes: boolean): readonly string[] {
  const hosts = starterHosts(region);
  return document("Region", region.name, [
    "  jurisdiction: home # where its data legally is; a data store or a service may be limited to some",
    ...(region.votesOnly ? ["  role: witness # no database here: it watches and votes"] : []),
    ...(votes
      ? []
      : ['  votes: false # its loss stops nothing; it takes over after "holdfast server store recover"']),
    ...(hosts.length === 1
      ? [`  agent: "${at(region.host, "agent")}"`]
      : [
          "  hosts:",
          ...hosts.map(
            ({ name, zone, address }) =>
              `    - { name: ${word(name)}, zone: ${zone}, agent: "${at(address, "agent")}" }`,
          ),
        ]),
  ]);
}

/**
 * Fifty for each GiB: at 10 MB each, they fill half of the memory. The topology states the number, because a standby needs at least as
 * many as its primary, whatever its own memory is.
 */
function maxConnectionsFor(memoryBytes: number): number {
  return Math.min(2000, Math.max(100, 50 * Math.round(memoryBytes / 2 ** 30)));
}

function dataStoreDocument(starter: Starter): readonly string[] {
  const { name, stateDir, readOnlyMaxAge } = starter;
  return document("DataStore", `${name}-db`, [
    ...replicationLines(starter),
    "  # Without a primary, serve reads from the local member. They can be stale: docs/guide/read-replicas.md#read-only-service-without-a-primary",
    `  ${readOnlyMaxAge ? "" : "# "}readOnlyFallback: { maxAge: ${readOnlyMaxAge ?? defaultReadOnlyMaxAge} }`,
    "  # true: busy SQL sessions survive a failover too, by replay of their statements. Its risks: docs/guide/sql-connections.md#session-continuity",
    `  sessionContinuity: ${starter.sessionContinuity === true}`,
    ...archiveLines(starter),
    `  databases: [{ name: "${name}" }]`,
    "  # Other settings, such as shared_buffers, default to what suits each host's memory.",
    starter.memoryBytes === undefined
      ? "  # settings: { max_connections: 200 }"
      : `  settings: { max_connections: ${maxConnectionsFor(starter.memoryBytes)} }`,
    "  members:",
    ...databaseHosts(starter).flatMap((host) => [
      `    - name: pg-${host.name}`,
      ...placementLines(host).map((line) => `      ${line}`),
      `      address: "${at(host.address, "postgres")}" # PostgreSQL itself, for Holdfast only`,
      `      gate: "${at(host.address, "gate")}"`,
      `      dataDir: ${JSON.stringify(`${stateDir}/pg-${host.name}`)}`,
    ]),
  ]);
}

function replicationLines(starter: Starter): readonly string[] {
  const { regions, stateDir } = starter;
  const rpo = rpoOf(starter);
  if (rpo !== null)
    return [
      `  replication: # ${survivesZoneComment}`,
      `    synchronous: { acknowledgements: 1, survive: zone, rpo: ${rpo} }`,
    ];
  // Of three members, two are left when one is lost.
  const serving = regions.filter(({ votesOnly }) => !votesOnly);
  const keeper = serving.length === 2 ? regions.find(({ votesOnly }) => votesOnly) : undefined;
  return [
    "  replication:",
    "    synchronous: { acknowledgements: 1 } # while a standby streams, a commit is on two hosts before it is acknowledged",
    ...(keeper
      ? [
          "  walCopy: # the newest WAL: while one member is away, a commit is still on two hosts",
          `    region: ${word(keeper.name)}`,
          `    folder: ${JSON.stringify(`${stateDir}/wal`)}`,
        ]
      : []),
  ];
}

/** Null if commits wait for another region. */
function rpoOf({ layout = "synchronous", rpo = defaultRpo }: Starter): string | null {
  return layout === "synchronous" ? null : rpo;
}

function archiveLines({ archive, archiveKeyFile, regions }: Starter): readonly string[] {
  if (!archive) return [];
  const fields =
    archive.kind === "s3"
      ? { ...archive.fields, jurisdiction: "home" }
      : { region: regions[1]?.name ?? "", path: archive.path };
  return [
    "  archive: # base backups and WAL: docs/guide/backups.md",
    ...(archiveKeyFile
      ? [
          `    keyFile: ${JSON.stringify(archiveKeyFile)} # nothing can be restored without it; the recovery kit has it`,
        ]
      : []),
    "    places:",
    `      - { name: main, to: { ${archive.kind}: ${mapping(fields)} } }`,
  ];
}

function edgeDocument({ name, stateDir, postgres }: Starter, host: StarterHost): readonly string[] {
  return document("Edge", `edge-${host.name}`, [
    ...placementLines(host).map((line) => `  ${line}`),
    ...(postgres === false
      ? []
      : [
          `  tcp: { ${name}-db: "${at(host.address, "sql")}" } # SQL`,
          "  tcpTls: { required: false } # offers TLS to SQL clients, with a certificate from secrets/trust/authority.pem",
        ]),
    `  http: "${at(host.address, "http")}" # your services`,
    `  admin: "${at(host.address, "edgeAdmin")}" # its agent, other edges and Prometheus`,
    `  stateDir: ${JSON.stringify(`${stateDir}/edge-${host.name}`)}`,
  ]);
}

function serviceDocument(starter: Starter, port: number): readonly string[] {
  const { name, balance } = starter;
  return document("Service", name, [
    `  objectives: { availability: 99.9%, rto: 15s, rpo: ${rpoOf(starter) ?? "0s"} }`,
    ...(starter.postgres === false ? [] : [`  dataStores: [${name}-db]`]),
    ...(balance
      ? [`  balance: { regions: ${balance} } # docs/guide/traffic-failover.md#where-a-request-goes`]
      : []),
    "  endpoints: # each must answer 200 on /healthz while it can serve",
    ...databaseHosts(starter).map(
      ({ region, address }) =>
        `    - { region: ${word(region)}, url: "http://${formatAddress({ host: address, port })}" }`,
    ),
  ]);
}

function databaseHosts({ regions }: Starter): readonly StarterHost[] {
  return regions.filter(({ votesOnly }) => !votesOnly).flatMap(starterHosts);
}

function placementLines({ name, region }: StarterHost): readonly string[] {
  return [`region: ${word(region)}`, ...(name === region ? [] : [`host: ${word(name)}`])];
}

function document(kind: string, name: string, lines: readonly string[]): readonly string[] {
  return [
    "---",
    "apiVersion: holdfast/v1",
    `kind: ${kind}`,
    `metadata: { name: ${word(name)} }`,
    "spec:",
    ...lines,
  ];
}

function at(host: string, port: keyof StarterPorts): string {
  return formatAddress({ host, port: starterPorts[port] });
}

function mapping(fields: Readonly<Record<string, string>>): string {
  const entries = Object.entries(fields).map(([key, value]) => `${key}: ${JSON.stringify(value)}`);
  return `{ ${entries.join(", ")} }`;
}

/** A name in YAML, where `1`, `0x1f` and `true` are no text without quotes. */
function word(name: string): string {
  return /^(\d.*|true|false|null)$/.test(name) ? `"${name}"` : name;
}
