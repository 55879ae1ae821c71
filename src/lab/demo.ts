/** The main use in one command: a service in three regions, load, a fault, and the proof that clients noticed nothing. */

import type { ChildProcess } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { loadOrMakeSecrets, makeTrust, trustDirectoryOf } from "../adapters/adapters.ts";
import type { ProfileName } from "../core/model/profile.ts";
import type { PolicyMode, Topology } from "../core/model/topology.ts";
import type { Composition } from "./compose.ts";
import { DrillControl } from "./control.ts";
import { runDemoDrill } from "./demo-drill.ts";
import { DnsClient } from "./dns-client.ts";
import { clientLocationsOf, untilRedundant } from "./drill.ts";
import type { FaultName } from "./faults.ts";
import { mountMemberDisks } from "./hung-disk.ts";
import { compileLayout, layOut, regionNames } from "./layout.ts";
import { measureCapacity, type Rates, ratesWithin } from "./load/capacity.ts";
import { type Load, startLoad } from "./load/load.ts";
import type { LiveStats } from "./load/stats.ts";
import { linksWithRoundTrip, makeDistantNetwork, seedThroughHubMegabytesPerSecond } from "./net/hub.ts";
import { describeNetwork, type Network, removeNetwork, takeSlot } from "./net/network.ts";
import { Observer } from "./observer.ts";
import type { DrillReport } from "./report/report.ts";
import { type DemoResolver, startResolver } from "./resolver.ts";
import { prepareDirectories, seedDelayHistory, World } from "./world.ts";

export interface DemoOptions {
  readonly profile: ProfileName;
  readonly witness: boolean;
  readonly store: "embedded" | "etcd";
  readonly rtoMs: number;
  /** Zero selects synchronous replication, and any other value asynchronous. */
  readonly rpoMs: number;
  /** If null, a temporary directory is created and removed at the end. */
  readonly folder: string | null;
  readonly stateFile: string | null;
  readonly mode?: PolicyMode;
  /** The agents' past scheduling delays, from which the lease is sized. */
  readonly delaysMs?: number;
  /** Whether processes speak TLS to one another. */
  readonly tls?: boolean;
  /** Whether each member gets a volume that can hang. Needs root, and a directory that is removed at the end. */
  readonly withDisks?: boolean;
  /** Between any two regions, which then have networks of their own. Needs root. */
  readonly roundTripMs?: number | undefined;
  /** Gives each edge an address for read-only SQL clients. */
  readonly readLagMaxMs?: number;
  readonly withLoad: boolean;
  /** Whether clients find the service through a DNS name. */
  readonly withNames?: boolean;
  /** Replaces the real DNS resolver in tests. */
  readonly startResolver?: typeof startResolver;
  /** Creates an archive for the data store in the lab's directory. */
  readonly archive?: (root: string) => NonNullable<Composition["archive"]>;
  readonly rates: Rates;
  /** Whether to measure what the machine carries, and lower `rates` to stay well below it. */
  readonly fitsRates?: boolean;
  readonly version: string;
  readonly reportProgress: (text: string) => void;
  /** Lets a benchmark change the topology. */
  readonly compile?: typeof compileLayout;
  readonly signal: AbortSignal;
}

export interface Demo {
  readonly world: World;
  readonly observer: Observer;
  readonly topology: Topology;
  readonly control: DrillControl;
  readonly load: Load | null;
  /** Null unless clients use DNS names. */
  readonly dnsClient: DnsClient | null;
  /** Null if the regions share the loopback interface. */
  readonly network: Network | null;
  /** Between each two regions of `network`. */
  setRoundTrips(ms: readonly (readonly number[])[]): void;
  stats(): LiveStats | null;
  rehearse(drill: {
    readonly fault: FaultName;
    readonly region: string | null;
    readonly durationMs: number | null;
  }): Promise<DrillReport>;
  close(): Promise<void>;
}

/** Resolves when everything runs, with redundancy and routes. If that fails, ends everything and rejects. */
export async function startDemo(options: DemoOptions): Promise<Demo> {
  if (options.roundTripMs === undefined) return startIn(null, options);
  const network = describeNetwork(takeSlot(), regionNames);
  try {
    return await startIn(network, options);
  } catch (error) {
    removeNetwork(network.record);
    throw error;
  }
}

/** Without `network`, the regions share the loopback interface. */
async function startIn(network: Network | null, options: DemoOptions): Promise<Demo> {
  const { reportProgress, signal } = options;
  const root = options.folder ?? mkdtempSync(join(tmpdir(), "holdfast-"));
  const layout = await layOut({
    root,
    profile: options.profile,
    witness: options.witness,
    store: options.store,
    rtoMs: options.rtoMs,
    rpoMs: options.rpoMs,
    mode: options.mode ?? "auto",
    withNames: options.withNames ?? false,
    ...(options.readLagMaxMs !== undefined && { readLagMaxMs: options.readLagMaxMs }),
    ...(options.archive && { archive: options.archive(root) }),
    ...(network && {
      networks: Object.fromEntries(network.regions.map((place) => [place.name, place])),
      seedMegabytesPerSecondMax: seedThroughHubMegabytesPerSecond,
    }),
  });
  prepareDirectories(layout);
  if (options.delaysMs !== undefined) await seedDelayHistory(layout, options.delaysMs);
  const topology = (options.compile ?? compileLayout)(layout.topologyText, layout.topologyFile);
  const secrets = loadOrMakeSecrets(layout.secretsDir);
  if (options.tls) await makeTrust(trustDirectoryOf(layout.secretsDir), topology.name);
  const control = new DrillControl();
  const controlUrl = await control.listen();
  if (options.stateFile) mkdirSync(dirname(options.stateFile), { recursive: true });
  const world = new World({
    layout,
    topology,
    secrets: { token: secrets.token, publicKeys: secrets.publicKeys, appPassword: secrets.postgres.app },
    withService: true,
    stateFile: options.stateFile,
    control: controlUrl,
    removeFolder: options.folder === null,
    ...(network && { network: network.record }),
  });
  let hub: ChildProcess | null = null;
  let observer: Observer | null = null;
  let load: Load | null = null;
  let resolver: DemoResolver | null = null;
  let dnsClient: DnsClient | null = null;
  const close = async () => {
    await load?.[Symbol.asyncDispose]();
    await dnsClient?.[Symbol.asyncDispose]();
    await resolver?.[Symbol.asyncDispose]();
    await observer?.close();
    await control.close();
    await world.close();
    hub?.kill("SIGKILL");
    if (network) removeNetwork(network.record);
    if (options.folder !== null) rmSync(join(root, "state.json"), { force: true });
  };
  try {
    reportProgress(`starting three regions in ${root}`);
    const links = linksWithRoundTrip(options.roundTripMs ?? 0);
    if (network) hub = await makeDistantNetwork(network, links, join(root, "hub.json"));
    if (options.withDisks) mountMemberDisks(layout);
    await world.start(signal);
    observer = await Observer.open(topology, layout.secretsDir);
    reportProgress("all processes run; creating the first primary and its standbys");
    await untilRedundant(observer, topology, 120_000, signal);
    const lease = observer.seen.leases.get(topology.dataStores[0]?.name ?? "");
    reportProgress(
      `ready: ${lease?.holder} is primary (epoch ${lease?.epoch}), every standby streams, all edges have a routing table`,
    );
    if (layout.names) {
      resolver = await (options.startResolver ?? startResolver)(root, layout.names);
      const { domain, resolverPort } = layout.names;
      reportProgress(
        `DNS: ${domain} resolves to ${(await resolver.addresses()).join(" and ")} with a TTL of one second; clients query unbound on port ${resolverPort}`,
      );
      const [place] = clientLocationsOf(world);
      if (place) dnsClient = new DnsClient(place);
    }
    let { rates } = options;
    if (options.fitsRates) {
      const capacity = await measureCapacity(clientLocationsOf(world), signal);
      rates = ratesWithin(rates, capacity);
      reportProgress(
        `this machine carries about ${Math.round(capacity)} requests/s; the demo sends ${rates.orders + rates.reads}, to leave room for a failover (--orders and --reads set the load)`,
      );
    }
    control.serve({ world, observer, topology, token: secrets.token, signal, reportProgress });
    if (options.withLoad)
      load = startLoad({
        run: "demo",
        places: clientLocationsOf(world),
        ordersPerSecond: rates.orders,
        readsPerSecond: rates.reads,
        recordFile: join(root, "demo-load.json"),
      });
    world.publish();
    const watching = observer;
    let latest: LiveStats | null = null;
    return {
      world,
      observer,
      topology,
      control,
      load,
      dnsClient,
      network,
      setRoundTrips: (ms) => void hub?.stdin?.write(`${JSON.stringify(ms)}\n`),
      stats: () => load?.latest() ?? latest,
      rehearse: (drill) =>
        runDemoDrill({
          world,
          observer: watching,
          topology,
          ...drill,
          rates,
          version: options.version,
          reportProgress,
          signal,
          onLive: (stats) => {
            latest = stats;
          },
        }),
      close,
    };
  } catch (error) {
    const failure = signal.aborted ? error : world.withLogs(error);
    await close();
    throw failure;
  }
}

/** Writes a report in one call. */
export function writeReport(file: string, text: string): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
}
