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

export interface StarterRegion {
  readonly name: string;
  readonly host: string;
  /** A witness: it has no PostgreSQL, and only votes. */
  readonly votesOnly: boolean;
}

export interface Starter {
  /** The name of the topology, the service and the database. */
  readonly name: string;
  readonly mode: PolicyMode;
  /** In the order of the failover plan. */
  readonly regions: readonly StarterRegion[];
  /** Port of the HTTP service on the host of each region that has data, or null if there is none yet. */
  readonly servicePort: number | null;
  /** `maxAge` of read-only service while there is no primary. Without it, that service is off. */
  readonly readOnlyMaxAge?: string | undefined;
  /** Whether edges replay busy SQL sessions after a failover. */
  readonly sessionContinuity?: boolean | undefined;
  /** The URLs of an existing etcd cluster. If empty, each region gets one member. */
  readonly etcd: readonly string[];
  /** Absolute; the same on every host. */
  readonly stateDir: string;
}

/** A name in YAML, where `1`, `0x1f` and `true` are no text without quotes. */
function word(name: string): string {
  return /^(\d.*|true|false|null)$/.test(name) ? `"${name}"` : name;
}

export function starterText(starter: Starter): string {
  const { name, mode, regions, servicePort, stateDir, readOnlyMaxAge } = starter;
  const at = (host: string, port: keyof StarterPorts) => formatAddress({ host, port: starterPorts[port] });
  const endpoints =
    starter.etcd.length > 0 ? starter.etcd : regions.map(({ host }) => `https://${at(host, "etcd")}`);
  const serving = regions.filter(({ votesOnly }) => !votesOnly);
  // Of three members, two are left when one is lost.
  const keeper = serving.length === 2 ? regions.find(({ votesOnly }) => votesOnly) : undefined;
  const document = (kind: string, of: string, lines: readonly string[]) => [
    "---",
    "apiVersion: holdfast/v1",
    `kind: ${kind}`,
    `metadata: { name: ${word(of)} }`,
    "spec:",
    ...lines,
  ];
  const service = (port: number) => [
    ...document("Service", name, [
      "  objectives: { availability: 99.9%, rto: 15s, rpo: 0s }",
      `  dataStores: [${name}-db]`,
      "  endpoints: # each must answer 200 on /healthz while it can serve",
      ...serving.map(
        (one) =>
          `    - { region: ${word(one.name)}, url: "http://${formatAddress({ host: one.host, port })}" }`,
      ),
    ]),
  ];
  const lines = [
    `# Regions, data and services of ${name}.`,
    '# "holdfast config validate" checks a change, "holdfast config check" computes what it means for a failover.',
    '# "holdfast config apply" rolls it out to all hosts, and leaves their files as they are: "holdfast config apply --print" prints the running topology.',
    "# Every field: docs/reference/topology.md in the package.",
    ...document("Topology", name, [
      '  # auto: another region takes over by itself. approve: after an operator has run "holdfast approve".',
      `  mode: ${mode}`,
      "  # true: a host that shuts down cleanly first switches its primary over, without an approval.",
      `  handOverAtShutdown: ${mode === "auto" || mode === "approve"}`,
      "  # Once a data store has an archive: a base backup each week, and sooner when there is much WAL to replay.",
      "  backupSchedule: adaptive",
      "  # The primary's lease lasts 1.9 to 5 s, depending on the delays that the agents measure. For a fixed duration:",
      "  # leaseProfile: fast (1.5 s), balanced (5 s), cautious (15 s)",
      "  store:",
      "    etcd:",
      `      endpoints: [${endpoints.map((url) => `"${url}"`).join(", ")}]`,
    ]).slice(1),
    "",
    "# The order of the regions is the failover plan. A majority of them must be alive for a failover.",
    ...regions.flatMap((region) =>
      document("Region", region.name, [
        "  jurisdiction: home # where its data legally is; a data store or a service may be limited to some",
        ...(region.votesOnly ? ["  role: witness # no database here: it watches and votes"] : []),
        `  agent: "${at(region.host, "agent")}"`,
      ]),
    ),
    "",
    "# PostgreSQL: the first member becomes the first primary, the others copy it.",
    ...document("DataStore", `${name}-db`, [
      "  replication:",
      "    synchronous: { acknowledgements: 1 } # while a standby streams, a commit is on two hosts before it is acknowledged",
      ...(keeper
        ? [
            "  walCopy: # the newest WAL: while one member is away, a commit is still on two hosts",
            `    region: ${word(keeper.name)}`,
            `    folder: ${JSON.stringify(`${stateDir}/wal`)}`,
          ]
        : []),
      "  # Without a primary, serve reads from the local member. They can be stale: docs/guide/read-only-service.md",
      `  ${readOnlyMaxAge ? "" : "# "}readOnlyFallback: { maxAge: ${readOnlyMaxAge ?? "1h"} }`,
      "  # true: busy SQL sessions survive a failover too, by replay of their statements. Its risks: docs/guide/session-continuity.md",
      `  sessionContinuity: ${starter.sessionContinuity === true}`,
      `  databases: [{ name: "${name}" }]`,
      "  # settings: { shared_buffers: 1GB, max_connections: 200 } # the defaults depend on the memory of the host",
      "  members:",
      ...serving.flatMap(({ name: region, host }) => [
        `    - name: pg-${region}`,
        `      region: ${word(region)}`,
        `      address: "${at(host, "postgres")}" # PostgreSQL itself, for Holdfast only`,
        `      gate: "${at(host, "gate")}"`,
        `      dataDir: ${JSON.stringify(`${stateDir}/pg-${region}`)}`,
      ]),
    ]),
    "",
    "# Where clients connect: to the edge of their own region, which routes them to the primary, wherever it is.",
    ...serving.flatMap(({ name: region, host }) =>
      document("Edge", `edge-${region}`, [
        `  region: ${word(region)}`,
        `  tcp: { ${name}-db: "${at(host, "sql")}" } # SQL`,
        "  tcpTls: { required: false } # offers TLS to SQL clients, with a certificate from secrets/trust/authority.pem",
        `  http: "${at(host, "http")}" # your services`,
        `  admin: "${at(host, "edgeAdmin")}" # its agent, other edges and Prometheus`,
        `  stateDir: ${JSON.stringify(`${stateDir}/edge-${region}`)}`,
      ]),
    ),
    "",
    ...(servicePort === null
      ? [
          "# Your HTTP service, for when edges should carry its requests too and hold them during a failover:",
          ...service(8080).map((line) => `# ${line}`),
        ]
      : ["# Your HTTP service: edges hold its requests during a failover.", ...service(servicePort)]),
  ];
  return `${lines.join("\n")}\n`;
}
