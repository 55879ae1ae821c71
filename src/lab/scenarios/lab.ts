/** Starts and stops a lab with real networks between regions: namespaces, etcd, PostgreSQL, agents, fencers, edges and the service. */

import type { ChildProcess } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import {
  discover,
  findOsUser,
  loadOrMakeSecrets,
  makeTrust,
  trustDirectoryOf,
} from "../../adapters/adapters.ts";
import { parseDuration } from "../../core/config/decoding/units.ts";
import { defaultRpo, type Layout } from "../../core/config/starter.ts";
import type { ProfileName } from "../../core/model/profile.ts";
import type { Topology } from "../../core/model/topology.ts";
import { untilRedundant } from "../drill.ts";
import { archiveIn, untilBackedUp } from "../dropped-table.ts";
import { hostsWith, regionNameOf } from "../hosts.ts";
import { compileLayout, type LabLayout, labHosts, layOut } from "../layout.ts";
import { type LabDisks, makeDisk, removeDisksBelow, syncDisk } from "../net/disk.ts";
import { assignHostNames } from "../net/host-names.ts";
import { areLinksPlain, makeDistantNetwork, seedThroughHubMegabytesPerSecond } from "../net/hub.ts";
import { zoneRoundTripMs } from "../net/hub-line.ts";
import {
  describeNetwork,
  makeNetwork,
  type Network,
  removeNetwork,
  takeSlot,
  unusedAddress,
} from "../net/network.ts";
import type { NetworkSite } from "../net/site.ts";
import { type LabState, writeState } from "../net/state-file.ts";
import { asPlainUser, currentUserNamespace, ownUserId } from "../net/user-namespace.ts";
import {
  clockPrefix,
  findFaketime,
  removeOrphanedClocks,
  setClock,
  wrapPostgres,
} from "../net/wall-clock.ts";
import { Observer } from "../observer.ts";
import { prepareDirectories, seedDelayHistory, World } from "../world.ts";
import { clockFileOf } from "./inject-fault.ts";
import { claim, directoryPrefix, makeLabsDirectory, stateFileOf } from "./labs.ts";
import type { Scenario } from "./scenario.ts";

const storeStartTimeoutMs = 180_000;

/** Options that bring a lab closer to a production installation. */
export interface InstallationOptions {
  /** Whether it has what `holdfast init` sets up: mutual TLS, TLS for SQL clients, and the default rules of a service. */
  readonly withDefaults?: boolean;
  /** Whether the first region has a second host, in another zone. */
  readonly withZones?: boolean;
  /** Default: 1. */
  readonly edgeProcesses?: number;
}

/** With a `layout`, take the other fields from `topologyOfLayout`. */
export type LabTopology = Scenario["topology"] & {
  readonly layout?: Layout;
  readonly sessionContinuity?: true;
};

/** What `holdfast init --layout` installs. `rpo` has no effect on the layout `synchronous`. */
export function topologyOfLayout(layout: Layout, rpo = Number(parseDuration(defaultRpo))) {
  const replication = layout === "synchronous" ? layout : "zones";
  return { layout, witness: layout !== "two-regions", replication, rpo } as const;
}

export interface LabOptions {
  readonly installed?: InstallationOptions | undefined;
  readonly topology: LabTopology;
  readonly links: Scenario["links"];
  /**
   * The rate limit for cloning a standby over delayed links. It may exceed the default if no standby is
   * cloned under load.
   */
  readonly seedMegabytesPerSecond?: number | undefined;
  /** The directories that get disks with fault injection, or null for none. */
  readonly disks: LabDisks | null;
  /** Whether clock skew can be injected into regions. */
  readonly withClocks: boolean;
  /** Whether the topology uses host names, whose resolution can fail. */
  readonly withNames: boolean;
  /** Whether the topology has backups, for scenarios that take and test them. */
  readonly withBackups?: boolean;
  /** The RTO of the service in the topology. */
  readonly rtoMs: number;
  readonly reportProgress: (text: string) => void;
  /** Lets a benchmark change the topology. */
  readonly compile?: typeof compileLayout;
  readonly signal: AbortSignal;
}

export interface Lab {
  readonly network: Network;
  readonly world: World;
  readonly observer: Observer;
  readonly topology: Topology;
  /** File that describes the running lab. */
  readonly stateFile: string;
  /**
   * Sets the round trip between each pair of hosts, in layout order. It has no effect unless links are
   * emulated.
   */
  setRoundTrips(roundTripsMs: readonly (readonly number[])[]): void;
  /** Stops all processes, and removes the lab's network, disks and files. */
  close(): Promise<void>;
}

/**
 * Resolves when all processes run and standbys and routes are ready. On failure, tears the lab down and
 * rejects.
 */
export async function startLab(options: LabOptions): Promise<Lab> {
  const { reportProgress, signal } = options;
  const { installed = {} } = options;
  const shape = shapeOf(options.topology, installed);
  const hosts = labHosts(shape);
  makeLabsDirectory();
  const userNamespace = currentUserNamespace();
  const slot = userNamespace ? takeSlot(claim) : takeSlot();
  const stateFile = stateFileOf(slot);
  const network = describeNetwork(
    slot,
    hosts.map(({ name }) => name),
  );
  const root = mkdtempSync(join(tmpdir(), directoryPrefix));
  const isolation = { network: network.record, ...(userNamespace ? { enclosure: userNamespace.id } : {}) };
  writeState(stateFile, emptyState(isolation, root, options.topology.profile));
  let world: World | null = null;
  let observer: Observer | null = null;
  let hub: ChildProcess | null = null;
  const setRoundTrips: Lab["setRoundTrips"] = (matrix) =>
    void hub?.stdin?.write(`${JSON.stringify(matrix)}\n`);
  const close = async () => {
    await observer?.close();
    await world?.close();
    hub?.kill("SIGKILL");
    removeNetwork(network.record);
    removeDisksBelow(root);
    removeOrphanedClocks();
    rmSync(root, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
    rmSync(stateFile, { force: true });
  };
  try {
    if (areLinksPlain(options.links)) makeNetwork(network);
    else hub = await makeDistantNetwork(network, options.links, join(root, "hub.json"));
    const namedSites = options.withNames
      ? assignHostNames(network.regions, unusedAddress(slot), root)
      : network.regions;
    const sitesWithUser = userNamespace
      ? namedSites.map((site) => ({ ...site, prefix: [...site.prefix, ...asPlainUser] }))
      : namedSites;
    const sites = options.withClocks ? await withFakeClocks(sitesWithUser, root) : sitesWithUser;
    const serving = new Set(hostsWith("postgres", hosts).map(regionNameOf));
    const layout = await layOut({
      ...shape,
      root,
      rtoMs: options.rtoMs,
      withBackups: options.withBackups ?? false,
      ...(options.topology.archive && {
        archive: archiveIn(root, [...serving]),
      }),
      ...(hub
        ? { seedMegabytesPerSecondMax: options.seedMegabytesPerSecond ?? seedThroughHubMegabytesPerSecond }
        : {}),
      networks: Object.fromEntries(sites.map((site) => [site.name, site])),
    });
    if (hosts.some(({ neighbourOf }) => neighbourOf)) setRoundTrips(roundTripsOf(layout, options));
    prepareDirectories(layout);
    if (options.topology.delays !== undefined) await seedDelayHistory(layout, options.topology.delays);
    const { disks: diskOptions } = options;
    const disks = layout.regions.flatMap(({ member, dir }) => {
      if (diskOptions?.of === "regions") return dir;
      return diskOptions && member ? dirname(member.dataDir) : [];
    });
    for (const disk of disks) makeDisk(disk, diskOptions?.canBeSlow, diskOptions?.sizeMb);
    const topology = (options.compile ?? compileLayout)(layout.topologyText, layout.topologyFile);
    const secrets = loadOrMakeSecrets(layout.secretsDir);
    if (installed.withDefaults) await makeTrust(trustDirectoryOf(layout.secretsDir), topology.name);
    world = new World({
      layout,
      topology,
      secrets: { token: secrets.token, publicKeys: secrets.publicKeys, appPassword: secrets.postgres.app },
      withService: true,
      isInstalled: installed.withDefaults === true,
      stateFile,
      control: "",
      removeFolder: true,
      ...isolation,
    });
    // Syncs what the lab wrote to the disks, because after a power cut nothing would write it again.
    for (const disk of disks) syncDisk(disk);
    reportProgress(
      `${hosts.length} hosts: ${network.regions.map(({ name, address }) => `${name} ${address}`).join(", ")}`,
    );
    await world.start(signal);
    observer = await openObserverWithRetry(withEtcdAddresses(topology, layout), layout.secretsDir, signal);
    reportProgress("all processes run; creating the first primary and its standbys");
    await untilRedundant(observer, topology, 300_000, signal);
    await untilBackedUp(topology, AbortSignal.any([signal, AbortSignal.timeout(300_000)]));
    world.publish();
    return { network, world, observer, topology, stateFile, setRoundTrips, close };
  } catch (error) {
    const failure = signal.aborted || !world ? error : world.withLogs(error);
    await close();
    throw failure;
  }
}

/** The options of `layOut` that decide the hosts and the replication. */
export function shapeOf(topology: LabTopology, installed: InstallationOptions) {
  const { layout, profile, witness, replication, rpo } = topology;
  const survivesZone = replication === "zones";
  return {
    ...installed,
    ...(survivesZone && { withZones: true }),
    layout,
    ...(topology.sessionContinuity && { sessionContinuity: true }),
    profile,
    witness,
    store: "etcd",
    rpoMs: replication === "synchronous" ? 0 : rpo,
    survivesZone,
  } as const;
}

/** The hub's matrix of round trips between hosts. The published figures of the layouts have no delay between zones. */
function roundTripsOf({ regions: hosts }: LabLayout, { topology, links }: LabOptions): number[][] {
  const regions = hosts.map(regionNameOf);
  const localMs = topology.layout ? 0 : zoneRoundTripMs;
  return regions.map((from) => regions.map((to) => (from === to ? localMs : 2 * links.delay)));
}

/** Returns the sites with libfaketime in their command prefix, so that their wall clocks can be skewed. */
async function withFakeClocks(sites: readonly NetworkSite[], root: string): Promise<readonly NetworkSite[]> {
  const library = findFaketime();
  if (library === null)
    throw new Error("wrong wall clocks need libfaketime, which is not installed (Debian: libfaketime)");
  const { found, advice } = await discover({ account: accountOfMembers() });
  if (found === null) throw new Error(advice);
  return sites.map((site) => {
    const file = clockFileOf({ root }, site.name);
    setClock(file, 0);
    const prefix = clockPrefix(library, file);
    const programs = wrapPostgres(join(root, `${site.name}.pg`), found.binDir, prefix);
    return { ...site, prefix: [...site.prefix, ...prefix, `HOLDFAST_PG_BIN=${programs}`] };
  });
}

/** The operating-system user of the members, found in the same way as their agents do. */
function accountOfMembers() {
  return currentUserNamespace() === null
    ? findOsUser(undefined)
    : { name: String(ownUserId()), uid: ownUserId(), gid: -1, switches: false };
}

/** Uses addresses, because the host names are known only inside the regions. */
function withEtcdAddresses(topology: Topology, layout: LabLayout): Topology {
  const endpoints = hostsWith("etcd", layout.regions).map(
    ({ host, ports }) => `http://${host}:${ports.etcdClient}`,
  );
  return { ...topology, store: { kind: "etcd", endpoints } };
}

/** Retries, because on a busy machine etcd needs a while for its first election. */
async function openObserverWithRetry(topology: Topology, secretsDir: string, signal: AbortSignal) {
  const deadline = performance.now() + storeStartTimeoutMs;
  for (;;) {
    try {
      return await Observer.open(topology, secretsDir);
    } catch (error) {
      if (signal.aborted || deadline < performance.now()) throw error;
      await sleep(500);
    }
  }
}

function emptyState(
  isolation: Pick<LabState, "network" | "enclosure">,
  root: string,
  profile: ProfileName,
): LabState {
  return {
    schema: 1,
    pid: process.pid,
    topologyFile: join(root, "holdfast.yaml"),
    profile,
    control: "",
    tokenFile: join(root, "secrets", "token"),
    ...isolation,
    regions: [],
    members: [],
    processes: [],
  };
}
