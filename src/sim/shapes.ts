/** The shapes of simulated worlds: the number of regions, members and voters, and the settings of the data store. */

import type { StoragePolicy } from "../core/model/database/storage.ts";
import { hostLocationOf, hostOf, regionOfHost } from "../core/model/hosts.ts";
import { type LeaseProfile, leaseProfiles, type ProfileName } from "../core/model/profile.ts";
import type { DataStore, PolicyMode, Topology } from "../core/model/topology.ts";
import { votersOf } from "../core/model/voters.ts";

export interface Shape {
  readonly profile: ProfileName;
  readonly mode: PolicyMode;
  /** Number of regions with a member. The first one becomes the first primary. */
  readonly members: number;
  /** Number of regions that only vote. */
  readonly witnesses: number;
  /**
   * Number of witnesses, counted from the last, that are new in the topology file. An agent that has not
   * restarted since uses the file without them. Defaults to none.
   */
  readonly newcomers?: number;
  /** The lease profile of the previous topology, which each agent uses until it restarts. Defaults to `profile`. */
  readonly profileBefore?: ProfileName;
  /** Number of further regions that serve without an agent. Defaults to none. */
  readonly bystanders?: number;
  /** Whether Holdfast fails back by itself after a failover. */
  readonly failsBack?: boolean;
  readonly replication: DataStore["replication"];
  readonly acknowledgements: number;
  readonly strict: boolean;
  readonly rpoMs: number;
  /** Whether the last member's region is in a jurisdiction where the data may not be. */
  readonly foreignRegion: boolean;
  readonly edges: number;
  /** Whether the last witness keeps the newest WAL. Defaults to false. */
  readonly hasWalCopy?: boolean;
  /** If omitted, agents do not measure storage. */
  readonly storage?: StoragePolicy;
  /** Whether agents probe the ports of members. */
  readonly probesPorts?: boolean;
  /** Whether agents and edges support the short deadline of a fitted lease, as from version 0.9.0. */
  readonly hasShortDeadline?: boolean;
  /** Whether agents always want a stopped member for read-only service, which is the worst timing for READONLY-1. */
  readonly hasReadOnlyFallback?: boolean;
  /**
   * The zone of each host, by region, such as `["abc", "ab", "a"]`. All numbers above then count hosts.
   * Defaults to one host per region.
   */
  readonly layout?: readonly string[];
  /**
   * Number of hosts, counted from the last of the first region, that an agent knows only after its restart.
   * Defaults to none.
   */
  readonly addedHosts?: number;
  readonly survive?: "zone";
  /** Whether only the first region votes, and each of its hosts runs a member of etcd (VOTER-6). */
  readonly votesAtHome?: boolean;
  /** Why the second region does not suit the service (CLAIM-4). Omitted if it does. */
  readonly unsuited?: "capacity" | "latency";
}

export const plainShape: Shape = {
  profile: "balanced",
  mode: "auto",
  members: 3,
  witnesses: 0,
  replication: "synchronous",
  acknowledgements: 1,
  strict: false,
  rpoMs: 0,
  foreignRegion: false,
  edges: 2,
};

const regionNames = ["west", "central", "east", "north", "south", "far"];

export const storeName = "orders-db";

/** Returns the topology that the agent of region `index` reads at its start number `bootCount`. */
export function fileOf(shape: Shape, index: number, bootCount: number): Topology {
  const { newcomers = 0, witnesses } = shape;
  const hasNewTopology = bootCount > 1 || index >= shape.members + witnesses - newcomers;
  const profile = bootCount > 1 ? shape.profile : (shape.profileBefore ?? shape.profile);
  const topology = topologyOf({
    ...shape,
    profile,
    witnesses: hasNewTopology ? witnesses : witnesses - newcomers,
  });
  const added = shape.addedHosts ? (topology.regions[0]?.hosts ?? []).slice(-shape.addedHosts) : [];
  const isKnown = (host: string) => !added.some(({ name }) => name === host);
  if (added.length === 0 || bootCount > 1 || !isKnown(votersOf(topology)[index] ?? "")) return topology;
  return {
    ...topology,
    digest: `${topology.digest}-before`,
    regions: topology.regions.map((one) => ({
      ...one,
      hosts: (one.hosts ?? []).filter(({ name }) => isKnown(name)),
    })),
    dataStores: topology.dataStores.map((one) => ({
      ...one,
      members: one.members.filter((member) => isKnown(hostOf(member))),
    })),
  };
}

/** The first host has the name of its region, and runs the region's service and its member of etcd. */
function hostsFor(region: string, zones: string) {
  return zones.split("").map((zone, index) => {
    const name = index === 0 ? region : `${region}-${index + 1}`;
    return { name, zone, agent: { host: name, port: 7000 } };
  });
}

/** Returns the longer lease profile of the two topology files that agents may have. */
export function longestLease({ profile, profileBefore = profile }: Shape): LeaseProfile {
  const [one, other] = [leaseProfiles[profile], leaseProfiles[profileBefore]];
  return one.leaseMs < other.leaseMs ? other : one;
}

export function topologyOf(shape: Shape): Topology {
  const count = shape.layout?.length ?? shape.members + shape.witnesses;
  const regions = regionNames.slice(0, count).map((name, index) => ({
    name,
    jurisdiction: shape.foreignRegion && index === shape.members - 1 ? "elsewhere" : "here",
    role: index < shape.members ? ("active" as const) : ("witness" as const),
    failureDomains: {},
    capacityRps: shape.unsuited === "capacity" && index === 1 ? 50 : 0,
    agent: { host: name, port: 7000 },
    ...(shape.votesAtHome && index > 0 && { votes: false as const }),
    ...(shape.layout && { hosts: hostsFor(name, shape.layout[index] ?? "") }),
  }));
  const locationOf = (hostName: string) =>
    hostLocationOf({ region: regionOfHost({ regions }, hostName), hostName });
  const bystanders = Array.from({ length: shape.bystanders ?? 0 }, (_, index) => ({
    name: `bystander-${index + 1}`,
    jurisdiction: "here",
    role: "active" as const,
    failureDomains: {},
    capacityRps: 0,
  }));
  const memberHosts = votersOf({ regions }).slice(0, shape.members);
  const walCopyRegion = shape.hasWalCopy ? regions.at(-1)?.name : undefined;
  const serving = [
    ...new Set(memberHosts.map((host) => locationOf(host).region)),
    ...bystanders.map(({ name }) => name),
  ];
  const dataStore: DataStore = {
    name: storeName,
    engine: "postgresql",
    replication: shape.replication,
    acknowledgements: shape.replication === "synchronous" ? shape.acknowledgements : 0,
    strict: shape.strict,
    rpoMs: shape.rpoMs,
    ...(shape.survive && { survive: shape.survive }),
    jurisdictions: shape.foreignRegion ? ["here"] : [],
    ...(walCopyRegion && {
      walCopy: {
        name: `wal-${walCopyRegion}`,
        region: walCopyRegion,
        host: walCopyRegion,
        folder: "/var/lib/holdfast/wal",
      },
    }),
    members: memberHosts.map((region) => ({
      name: `pg-${region}`,
      ...locationOf(region),
      address: { host: region, port: 5432 },
      gate: { host: region, port: 6432 },
      dataDir: `/var/lib/holdfast/${region}`,
      promotable: true,
    })),
  };
  return {
    name: "simulated",
    digest: `simulated-${shape.members}-${shape.witnesses}-${shape.profile}`,
    mode: shape.mode,
    profile: leaseProfiles[shape.profile],
    store: { kind: "embedded", path: "/var/lib/holdfast/store.db" },
    failback: { mode: shape.failsBack ? "auto" : "manual", stableForMs: 5000, perDayMax: 1 },
    ...(shape.storage && { storageFailover: shape.storage }),
    regions: [...regions, ...bystanders],
    dataStores: [dataStore],
    services: [
      {
        name: "orders",
        tier: 0,
        objectives: { availability: 0.999, rtoMs: 30_000, rpoMs: shape.rpoMs },
        dataStores: [storeName],
        allow: serving,
        demandRps: shape.unsuited ? 100 : 0,
        ...(shape.unsuited && { classes: [{ name: "all", priority: "standard", latencyTargetMs: 100 }] }),
        endpoints: serving.map((region) => ({
          region,
          url: `http://${region}:8080`,
          healthPath: "/health",
          weight: 1,
        })),
        journeys: [],
        rules: {
          holdMaxMs: 10_000,
          holdMaxCount: 1000,
          tryTimeoutMs: 2000,
          retryBudget: 0.2,
          staleMaxMs: 0,
          ttlMs: 5000,
        },
      },
    ],
    edges: votersOf({ regions })
      .slice(0, shape.edges)
      .map((region) => ({
        name: `edge-${region}`,
        ...locationOf(region),
        http: { host: region, port: 8443 },
        admin: { host: region, port: 7001 },
        tcp: { [storeName]: { host: region, port: 5433 } },
        stateDir: `/var/lib/holdfast/edge-${region}`,
      })),
  };
}
