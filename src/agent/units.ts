/** Generates the configurations of all processes of a host from the topology. */

import { mkdirSync, rmSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { reachableAddress } from "../core/config/reachable-address.ts";
import { hostOf, hostsOf } from "../core/model/hosts.ts";
import type { EdgeName, HostName } from "../core/model/id.ts";
import { leaseProfiles } from "../core/model/profile.ts";
import {
  type DnsZone,
  type Edge,
  type Endpoint,
  type Member,
  managesZone,
  type Topology,
  tcpRoutesAt,
  tcpRoutesOf,
} from "../core/model/topology.ts";
import { edgesManagedBy, votersOf } from "../core/model/voters.ts";
import { digest } from "../host/digest.ts";
import { readFileIfAny, replaceFile } from "../host/files/atomic-file.ts";
import type { TrustTexts } from "../host/trust/credentials.ts";
import { preparedConfigFile, writePreparedConfig } from "./prepared-edge.ts";

/** As in the systemd unit: an agent makes little garbage. */
export const agentEnvironment = { NODE_OPTIONS: "--max-semi-space-size=2", MALLOC_ARENA_MAX: "2" };

const longestLeaseMs = Math.max(...Object.values(leaseProfiles).map(({ leaseMs }) => leaseMs));

export interface UnitContext {
  readonly topology: Topology;
  /** The host: `--host`, or `--region` where a region is one host. */
  readonly region: HostName;
  /** The directory in which the agent, the edge and the fencers of this region keep their state. */
  readonly stateDir: string;
}

export function membersIn(topology: Topology, region: string): Member[] {
  return topology.dataStores.flatMap((store) => store.members.filter((member) => hostOf(member) === region));
}

/** Data stores whose newest WAL is kept in `region`. */
export function walCopiesIn({ dataStores }: Topology, region: string) {
  return dataStores.flatMap((store) =>
    store.walCopy && hostOf(store.walCopy) === region ? [{ store, walCopy: store.walCopy }] : [],
  );
}

/** All hosts that a process of this topology may have to reach. */
export function reachedHosts({
  regions,
  dataStores,
  externalStores = [],
  services,
  edges,
  store,
  logs,
}: Topology): ReadonlySet<string> {
  const urls = [
    ...services.flatMap(({ endpoints }) => endpoints.flatMap(listedUrlsOf)),
    ...(store.kind === "etcd" ? store.endpoints : []),
    ...[logs?.collector ?? "", logs?.fallback ?? ""].filter((url) => URL.canParse(url)),
  ];
  const addresses = [
    ...hostsOf({ regions }).map(({ agent }) => agent),
    ...dataStores.flatMap(({ members }) => members.flatMap(({ address, gate }) => [address, gate])),
    ...tcpRoutesOf({ dataStores, externalStores }).flatMap(({ targets, memberTargets = {} }) => [
      ...Object.values(targets),
      ...Object.values(memberTargets),
    ]),
    ...edges.flatMap(({ http, admin, tcp, tcpReads = {} }) => [
      ...(http ? [http] : []),
      admin,
      ...[tcp, tcpReads].flatMap((each) => Object.values(each)),
    ]),
  ];
  // A URL writes an IPv6 address in brackets.
  const named = urls.map((url) => new URL(url).hostname.replace(/^\[|\]$/g, ""));
  return new Set([...named, ...addresses.map(({ host }) => host)]);
}

/** Discovery keeps its own records, and the names of private instances mean nothing in other regions. */
function listedUrlsOf({ url, instances, relays }: Endpoint): readonly string[] {
  if (instances === undefined) return [url];
  return relays ? [] : instances.filter(({ discover }) => !discover).map((one) => one.url);
}

export function fencerSocket(place: Pick<UnitContext, "stateDir">, member: string): string {
  return join(place.stateDir, `fencer-${member}.sock`);
}

/** Writes the configuration of a fencer for `members` to the state directory, and returns its path. */
export function writeFencerConfig(place: UnitContext, members: readonly Member[]): string {
  const { leaseMs } = place.topology.profile;
  const [first, ...more] = members;
  return writeConfig(place, first && more.length === 0 ? `fencer-${first.name}.json` : "fencers.json", {
    members: members.map(({ name, dataDir }) => ({
      member: name,
      region: place.region,
      topology: place.topology.name,
      dataStore: place.topology.dataStores.find((store) => store.members.some((one) => one.name === name))
        ?.name,
      dataDir,
      socket: fencerSocket(place, name),
      stateFile: join(place.stateDir, `fencer-${name}.state.json`),
      graceMs: Math.min(leaseMs, 600_000),
      // The maximum over all profiles, since a running fencer accepts a longer lease without a restart.
      aheadMaxMs: longestLeaseMs,
    })),
  });
}

/**
 * `secrets`: tokens and keys that the edge accepts. `name`: the edge, if the region has several. `clients`: settings for clients that the
 * topology does not have. A setting in both places is an error. `hasOwnAccount`: see `prepared-edge.ts`.
 */
export function writeEdgeConfig(
  place: UnitContext,
  secrets: {
    readonly token: string;
    readonly publicKeys: Readonly<Record<string, string>>;
    /** The edge's initial certificate. If omitted, its agent sends one. */
    readonly certificate?: TrustTexts | undefined;
    /**
     * The paths of the same three PEM texts, which operators replace. If omitted, the agent sends the next
     * certificate.
     */
    readonly certificateFiles?: TrustTexts | undefined;
    /** The PEM account key with which the edge orders client-facing certificates. */
    readonly acmeAccount?: string | null;
  },
  name: string | null,
  clients: object = {},
  hasOwnAccount = false,
): string {
  const { topology, region } = place;
  const edges = topology.edges.filter(
    (edge) => hostOf(edge) === region && (name === null || edge.name === name),
  );
  const edge = edges[0];
  if (!edge || edges.length > 1)
    throw new Error(
      edge
        ? `${region} has ${edges.length} edges (${edges.map((one) => one.name).join(", ")}): name one with --edge`
        : `no edge ${name ?? ""} in region ${region} of topology ${topology.name}`,
    );
  const { processes, tls, tcpTls, cache, concurrency, trustedProxies } = edge;
  const serving = Object.fromEntries(
    Object.entries({ processes, tls, tcpTls, cache, concurrency, trustedProxies }).filter(
      ([, value]) => value !== undefined,
    ),
  );
  const twice = Object.keys(serving).filter((field) => Object.hasOwn(clients, field));
  if (twice.length > 0)
    throw new Error(
      `${twice.join(" and ")} of ${edge.name} is set both in the topology and in the file of --clients: set it in only one of them`,
    );
  const { acmeAccount } = secrets;
  const listeners = Object.values({ ...clients, ...serving }) as readonly { readonly acme?: unknown }[];
  const config = {
    ...clients,
    ...serving,
    ...(topology.tracing && { tracing: topology.tracing }),
    ...(topology.metrics && { metrics: topology.metrics }),
    ...(topology.logs && { logs: topology.logs }),
    name: edge.name,
    region: edge.region,
    ...(edge.hostName && { host: edge.hostName }),
    http: edge.http,
    admin: edge.admin,
    ...sqlOf(topology, edge),
    stateDir: edge.stateDir,
    ...dnsOf(topology, edge),
    names: [...reachedHosts(topology)],
    keys: secrets.publicKeys,
    // The edge only checks the token. With the token itself it could also call agents.
    adminToken: hasOwnAccount ? `sha256:${digest(secrets.token)}` : secrets.token,
    ...(acmeAccount && listeners.some((one) => one?.acme) && { acmeAccount }),
    processTls: {
      topology: topology.name,
      agents: votersOf(topology).filter((voter) =>
        edgesManagedBy(topology, voter).some(({ name }) => name === edge.name),
      ),
      ...(secrets.certificate && { first: secrets.certificate }),
      ...(secrets.certificateFiles && { files: secrets.certificateFiles }),
    },
  };
  const [plainFile, preparedFile] = configFilesOf(place.stateDir, edge);
  const path = saveEdgeConfig(place, hasOwnAccount ? preparedFile : plainFile, config);
  // The agent updates the one that exists.
  if (hasOwnAccount) rmSync(plainFile, { force: true });
  else if (isConfigOf(edge, readFileIfAny(preparedFile))) rmSync(preparedFile);
  return path;
}

function configFilesOf(stateDir: string, { name }: Edge): readonly [plain: string, prepared: string] {
  return [join(stateDir, `${name}.json`), preparedConfigFile(stateDir)];
}

/** The prepared file may be that of another edge of the region. Throws if the text is damaged. */
function isConfigOf({ name }: Edge, text: string | null): text is string {
  return text !== null && ((JSON.parse(text) as { readonly name?: string }).name ?? name) === name;
}

function saveEdgeConfig(place: UnitContext, path: string, config: object): string {
  return path === preparedConfigFile(place.stateDir)
    ? writePreparedConfig(place.stateDir, `${JSON.stringify(config, null, 2)}\n`)
    : writeConfig(place, basename(path), config);
}

/**
 * Updates the SQL client addresses, `cache` and `logs` in the configurations of this host's edges, which apply them without a
 * restart. All other settings are written, and take effect, at an edge's next start.
 */
export function renewEdgeConfigs(place: UnitContext, previous?: Topology): void {
  const { topology, region, stateDir } = place;
  for (const edge of topology.edges.filter((one) => hostOf(one) === region))
    for (const path of configFilesOf(stateDir, edge)) {
      const text = readFileIfAny(path);
      if (!isConfigOf(edge, text)) continue;
      const before = JSON.parse(text) as object;
      // A `cache` that neither topology sets comes from the file of --clients.
      const setsCache = [edge, previous?.edges.find(({ name }) => name === edge.name)].some(
        (one) => one?.cache !== undefined,
      );
      const next = {
        ...before,
        ...sqlOf(topology, edge),
        ...(setsCache && { cache: edge.cache }),
        logs: topology.logs,
      };
      if (JSON.stringify(next) !== JSON.stringify(before)) saveEdgeConfig(place, path, next);
    }
}

/** Fields of an `Edge` that it reads only when it starts. */
const readAtStart = ["http", "tls", "tcpTls", "processes", "concurrency", "trustedProxies", "dns"] as const;

/**
 * Returns, for each edge of this host, the `readAtStart` fields that differ from the configuration file with
 * which it started. Rejects if that file is corrupt.
 */
export async function awaitedByEdges({
  topology,
  region,
  stateDir,
}: UnitContext): Promise<Readonly<Record<EdgeName, readonly string[]>>> {
  const found: Record<EdgeName, readonly string[]> = {};
  for (const edge of topology.edges) {
    if (hostOf(edge) !== region) continue;
    const texts = await Promise.all(
      configFilesOf(stateDir, edge).map((path) => readFile(path, "utf8").catch(() => null)),
    );
    const text = texts.find((one) => isConfigOf(edge, one));
    if (text === undefined) continue;
    const before = JSON.parse(text) as Readonly<Record<string, unknown>>;
    const next: Readonly<Record<string, unknown>> = { ...edge, dns: undefined, ...dnsOf(topology, edge) };
    // A field that the topology lacks may come from the file of --clients.
    const awaited = readAtStart.filter(
      (field) => next[field] !== undefined && plain(next[field]) !== plain(before[field]),
    );
    if (awaited.length > 0) found[edge.name] = awaited;
  }
  return found;
}

/** Omits the service settings that an edge uses only while it has no routing table. */
function plain(config: unknown): string | undefined {
  return JSON.stringify(config, (key, value) => (key === "allow" || key === "runsIn" ? undefined : value));
}

/** Returns the settings that an edge applies without a restart. */
function sqlOf(topology: Topology, edge: Edge): object {
  const { name, tcp } = edge;
  const host = hostOf(edge);
  // The first edge of a host runs its gates.
  const isFirst = topology.edges.find((candidate) => hostOf(candidate) === host)?.name === name;
  const gates = topology.dataStores.flatMap((store) =>
    store.members
      .filter((member) => isFirst && hostOf(member) === host)
      .map((member) => ({
        member: member.name,
        dataStore: store.name,
        listen: member.gate,
        target: member.address,
      })),
  );
  const routes = tcpRoutesAt(topology, name);
  return { tcp, tcpReads: readsOf(topology, edge), gates, tcpRoutes: routes.length > 0 ? routes : undefined };
}

/** Members on its own host and in its own region first, then in the order of preference. */
function readsOf({ dataStores }: Topology, edge: Edge): object {
  const { region, tcpReads = {} } = edge;
  const isHere = (member: Member) => Number(hostOf(member) === hostOf(edge));
  return Object.fromEntries(
    dataStores.flatMap(({ name, members }) => {
      const listen = tcpReads[name];
      if (listen === undefined) return [];
      const [near, far] = [true, false].map((isNear) =>
        members.filter((member) => (member.region === region) === isNear),
      );
      const copies = [...(near ?? []).toSorted((a, b) => isHere(b) - isHere(a)), ...(far ?? [])].map(
        ({ name: member, region: at, gate }) => ({
          member,
          region: at,
          gate,
        }),
      );
      return [[name, { listen, copies }]];
    }),
  );
}

/** Zones that this edge serves, with the settings of their services that a routing table lacks. */
function dnsOf(topology: Topology, { name, region, dns }: Edge): object {
  const { dnsZones = [], services, edges } = topology;
  const zones = dnsZones.filter((zone) => managesZone(zone, name));
  if (zones.length === 0) return {};
  const others = edges.flatMap((other) => {
    const listen = other.http ?? other.tls?.listen;
    if (!listen || other.region === region) return [];
    return [
      { region: other.region, at: reachableAddress(topology, other, listen), isPlain: other.http !== null },
    ];
  });
  const entrances = Object.fromEntries(
    [...Map.groupBy(others, (other) => other.region)].flatMap(([where, all]) => {
      const seen = all.flatMap(({ at, isPlain }) => (at ? [{ ...at, isPlain }] : []));
      // If one of a region's entry points cannot be probed, clients may still be able to connect there.
      return seen.length === all.length ? [[where, seen]] : [];
    }),
  );
  return {
    dns: {
      ...dns,
      entrances,
      zones: zones.map(({ name: _name, names, updates = [], providers = [], ...zone }) => {
        const writtenBy = <T extends { readonly edges: readonly string[] }>(each: readonly T[]) =>
          each
            .filter(({ edges: writers }) => writers.includes(name))
            .map(({ edges: _edges, ...rest }) => rest);
        const written = writtenBy(providers);
        return {
          ...zone,
          updates: writtenBy(updates),
          ...(written.length > 0 && { providers: written }),
          names: servedNames(names, services),
        };
      }),
    },
  };
}

/** Returns a zone's DNS names, with the service settings that an edge needs. */
export function servedNames(names: DnsZone["names"], services: Topology["services"]) {
  return Object.fromEntries(
    Object.entries(names).map(([label, { service }]) => {
      const { allow = [], endpoints = [] } = services.find((one) => one.name === service) ?? {};
      return [label, { service, allow, runsIn: endpoints.map(({ region }) => region) }];
    }),
  );
}

function writeConfig(place: UnitContext, file: string, config: object): string {
  mkdirSync(place.stateDir, { recursive: true });
  const path = join(place.stateDir, file);
  // It contains the token. A running edge reads it every second, so it is replaced as a whole.
  replaceFile(path, `${JSON.stringify(config, null, 2)}\n`);
  return path;
}
