/** Plans the regions, ports, front edge and topology of `holdfast dev`. */
import { basename, join } from "node:path";
import { findFreePorts } from "../../adapters/adapters.ts";
import { type DatabaseSpec, defaultRole } from "../../core/model/database/postgres.ts";
import type { ProfileName } from "../../core/model/profile.ts";
import type { DataStore, Service, Topology } from "../../core/model/topology.ts";
import { composeTopology } from "../compose.ts";
import { type LabLayout, layOutRegions, type RegionLayout, regionNames } from "../layout.ts";
import type { ServiceProxyConfig } from "./service-proxy.ts";

/** The region of the front edge. It has no agent, and is never a fault's target. */
export const frontRegion = "clients";

export interface DevLayout {
  readonly layout: LabLayout;
  readonly proxies: Readonly<Record<string, ServiceProxyConfig>>;
  readonly front: {
    readonly http: number;
    readonly admin: number;
    readonly sql: number;
    readonly accessLog: string;
  };
  readonly service: string;
}

export interface LayoutOptions {
  readonly root: string;
  /** The service's directory. */
  readonly folder: string;
  /** The topology from the project's `holdfast.yaml`, if it has one. */
  readonly own: Topology | null;
  readonly sessionContinuity?: boolean | undefined;
  readonly front: number;
  readonly healthPath: string | null;
  readonly client: { readonly role: string; readonly database: string };
  /** A random ID that marks processes, and prefixes the service proxies' control paths. */
  readonly id: string;
}

export async function planLayout(options: LayoutOptions): Promise<DevLayout> {
  const { root, own: userTopology, id, client } = options;
  const ownService = serviceIn(userTopology);
  const [ownStore] = storesIn(userTopology);
  const [first, ...others] = databasesIn(userTopology);
  const databases = [
    { name: client.database, extensions: first?.extensions ?? [] },
    ...others.filter(({ name }) => name !== client.database),
  ];
  const names = regionsOf(userTopology);
  const regions = await layOutRegions({ root, names, witness: false });
  const [admin = 0, sql = 0, ...proxyPorts] = await findFreePorts(2 + 2 * regions.length);
  const service = ownService?.name ?? nameFrom(basename(options.folder));
  const profile = userTopology?.profile.name ?? "balanced";
  const storeFile = join(root, "control", "store.db");
  const ownPath = `/.holdfast-${id}`;
  const proxies = Object.fromEntries(
    regions.map(({ name, dir, ports }, at): [string, ServiceProxyConfig] => [
      name,
      {
        http: ports.service,
        port: proxyPorts[2 * at] as number,
        sql: { listen: proxyPorts[2 * at + 1] as number, target: ports.edgeTcp },
        mark: `${id}-${name}`,
        ownPath,
        folder: dir,
        healthPath: options.healthPath ?? ownService?.endpoints[0]?.healthPath ?? null,
      },
    ]),
  );
  const topologyText = composeTopology({
    name: service,
    service,
    dataStore: ownStore?.shared?.of ?? ownStore?.name ?? `${service}-db`,
    mode: "auto",
    profile: profile as ProfileName,
    store: { kind: "embedded", path: storeFile },
    healthPath: `${ownPath}/health`,
    databases: {
      databases: databases.map(({ name, extensions }) => ({ name, owner: client.role, extensions })),
      ...(client.role !== "app" && { roles: [{ name: client.role }] }),
    },
    sessionContinuity:
      options.sessionContinuity ?? (ownStore !== undefined && ownStore.sessionContinuity !== false),
    // Long enough for a failover, and for a service that connects again after it.
    rules: { holdMaxMs: 15_000, ...ownService?.rules },
    // Pins each client to one region, like a user who lives near it.
    traffic: { balance: { regions: "shared" }, affinity: { client: {} } },
    comment: "Written by `holdfast dev`: a service in three regions of one machine.",
    regions: [
      ...regions.map((region) => composedRegion(region)),
      {
        name: frontRegion,
        edge: {
          name: `edge-${frontRegion}`,
          httpPort: options.front,
          adminPort: admin,
          tcpPort: sql,
          stateDir: join(root, frontRegion, "edge"),
        },
      },
    ],
  });
  return {
    layout: {
      root,
      profile: profile as ProfileName,
      topologyFile: join(root, "holdfast.yaml"),
      topologyText,
      secretsDir: join(root, "secrets"),
      storeFile,
      regions,
    },
    proxies,
    front: { http: options.front, admin, sql, accessLog: join(root, frontRegion, "access.jsonl") },
    service,
  };
}

function serviceIn(userTopology: Topology | null): Service | undefined {
  return userTopology?.services.find(({ dataStores }) => dataStores.length > 0) ?? userTopology?.services[0];
}

/**
 * Returns the service's data stores and one part of each active-active store. Falls back to the first store.
 */
function storesIn(userTopology: Topology | null): readonly DataStore[] {
  const all = userTopology?.dataStores ?? [];
  const named = (serviceIn(userTopology)?.dataStores ?? []).flatMap((wanted) =>
    all.filter(({ name }) => name === wanted),
  );
  const parts = all.filter(({ shared, members }) => shared?.members[0]?.name === members[0]?.name);
  return named.length + parts.length > 0 ? [...named, ...parts] : all.slice(0, 1);
}

/**
 * Lists the service's databases in a `holdfast.yaml`. The first is for DATABASE_URL, and is null if the file
 * names none. Any other data store without `databases` gets one named after the store.
 */
export function databasesIn(
  userTopology: Topology | null,
): readonly [DatabaseSpec | null, ...DatabaseSpec[]] {
  const [main, ...stores] = storesIn(userTopology);
  const [first = null, ...additional] = main?.databases ?? [];
  const others = stores.flatMap(
    ({ name, shared, databases }) =>
      databases ?? { name: shared?.of ?? name, owner: defaultRole, extensions: [] },
  );
  return [first, ...new Map([...additional, ...others].map((one) => [one.name, one])).values()];
}

/** Lists the databases in the topology of `planLayout`, except the one for DATABASE_URL. */
export function additionalDatabases({ dataStores }: Topology): readonly string[] {
  return (dataStores[0]?.databases ?? []).slice(1).map(({ name }) => name);
}

function composedRegion({ name, dir, ports, member }: RegionLayout) {
  return {
    name,
    agentPort: ports.agent,
    member: {
      name: member?.name ?? name,
      port: ports.postgres,
      gatePort: ports.gate,
      dataDir: member?.dataDir ?? join(dir, "data"),
    },
    servicePort: ports.service,
    edge: {
      name: `edge-${name}`,
      httpPort: ports.edge,
      adminPort: ports.edgeAdmin,
      tcpPort: ports.edgeTcp,
      stateDir: join(dir, "edge"),
    },
  };
}

/** Returns three region names, preferring the user's own. */
function regionsOf(userTopology: Topology | null): readonly string[] {
  const named =
    userTopology?.regions.filter(({ role, agent }) => role !== "witness" && agent).map(({ name }) => name) ??
    [];
  return [...named, ...regionNames.filter((name) => !named.includes(name))].slice(0, regionNames.length);
}

/** Converts a directory name to a valid topology name: lower-case letters, digits and hyphens. */
function nameFrom(directory: string): string {
  const name = directory
    .toLowerCase()
    .replace(/[^a-z0-9]+/g, "-")
    .replace(/^[^a-z]+|-+$/g, "")
    .slice(0, 40);
  return name === "" ? "app" : name;
}
