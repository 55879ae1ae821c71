/**
 * Compiles the served zone from its configuration and a routing table.
 *
 * - Regions are chosen by the edge's rules (`traffic/choose.ts`), so clients are not sent where their
 *   requests would fail.
 * - A service's name always has addresses. If no region is healthy, all permitted ones are returned, so that
 *   clients find the first to recover.
 * - A region that may not serve the service is never returned (SAFE-14).
 * - The serial follows the table's epoch and generation, so it never decreases.
 */

import type { RegionName } from "../model/id.ts";
import type { RoutingTable, Target } from "../model/routing.ts";
import type { SpanMs } from "../model/time.ts";
import type { DnsZone, ProximityRule } from "../model/topology.ts";
import { drainedTargets, orderTargets, weightFor } from "../traffic/choose.ts";
import type { AllowedRegions } from "../traffic/sovereignty.ts";
import { withoutHints } from "./address-hints.ts";
import { ancestorsOf, parseName, type WireName } from "./name.ts";
import { addressBytes, readU32, types, u32 } from "./record.ts";
import { type Zone, zoneOf } from "./zone.ts";
import type { ZoneRecord } from "./zone-file.ts";

/** The configuration of a zone for an edge, which has no topology. */
export interface ZonePlan extends Pick<DnsZone, "domain" | "servers" | "regions" | "failingTtlMs"> {
  readonly near: readonly ProximityRule[];
  readonly secondaries: readonly { readonly name?: string | undefined }[];
  readonly names: Readonly<Record<string, NamedService>>;
}

interface NamedService {
  readonly service: string;
  /** The regions that may serve the service, used while the routing table does not list it. */
  readonly allow: readonly RegionName[];
  /** The regions in which the service normally runs. */
  readonly runsIn: readonly RegionName[];
}

/** The properties of a client that affect the response. */
export interface View {
  /** Preferred regions, nearest first. Empty if unknown. */
  readonly near: readonly RegionName[];
  /** The regions that sovereignty rules allow for this client, or null if no rule applies. */
  readonly allowed: (service: string) => AllowedRegions | null;
  /** Regions that this edge considers unreachable. They are ranked last. */
  readonly avoided: ReadonlySet<RegionName>;
  /** A number in [0, 1) that selects one region if weights differ. Null selects all regions. */
  readonly draw: number | null;
}

/**
 * An entry of `View.avoided` for a region that is known not to serve a service. Even an unreachable region
 * ranks before it.
 */
export function withdrawnKey(region: RegionName, service: string): string {
  return `${region}/${service}`;
}

/** The view of secondaries, and of all clients when no rule distinguishes them. */
export const plainView: View = { near: [], allowed: () => null, avoided: new Set(), draw: null };

/** The TTL of records that change only with the topology. */
const staticTtlSeconds = 300;
/**
 * SOA refresh, retry and expire. The first two are short because a NOTIFY may be lost. A secondary keeps
 * serving for two weeks without a primary.
 */
const soaTimers = [60, 15, 1_209_600] as const;
/** How long resolvers cache the absence of a name. */
const negativeTtlSeconds = 5;

/** The inputs from which a zone is compiled. */
export interface ZoneSource {
  readonly plan: ZonePlan;
  /** The zone file's records. */
  readonly records: readonly ZoneRecord[];
  readonly table: RoutingTable;
  /** Added to the serial (`edge/dns/served-zone.ts`). */
  readonly serialOffset: number;
}

export function compileZone(source: ZoneSource, view: View): Zone {
  const { plan, records, table } = source;
  const origin = originOf(plan);
  const generated: ZoneRecord[] = [soaRecord(source), ...serverRecords(plan, origin)];
  for (const [label, entry] of Object.entries(plan.names)) {
    const name = parseName(label, origin);
    if (name === null) continue;
    const ttlSeconds = ttlOf(plan, entry, table, view);
    for (const region of regionsFor(plan, entry, table, view))
      generated.push(...addressRecords(name, ttlSeconds, plan.regions[region] ?? []));
  }
  const generatedNames = new Set(generated.map(({ name }) => name));
  const generatedAncestors = new Set([...generatedNames].flatMap((name) => ancestorsOf(name, origin)));
  const fileRecords = records.filter(
    ({ name, type }) =>
      type !== types.SOA &&
      // Generated addresses replace the file's, and a CNAME cannot coexist with other records.
      !(generatedNames.has(name) && (type === types.A || type === types.AAAA || type === types.CNAME)) &&
      !(type === types.DNAME && generatedAncestors.has(name)),
  );
  const dynamicNames = new Set(serviceNamesOf(plan));
  return zoneOf(origin, [...generated, ...withoutHints(withoutOccluded(fileRecords, origin), dynamicNames)]);
}

/** A DNAME occludes all names below it (RFC 6672 section 2.4). */
function withoutOccluded(records: readonly ZoneRecord[], origin: WireName): readonly ZoneRecord[] {
  const redirects = new Set(records.filter(({ type }) => type === types.DNAME).map(({ name }) => name));
  if (redirects.size === 0) return records;
  return records.filter(({ name }) => !ancestorsOf(name, origin).some((ancestor) => redirects.has(ancestor)));
}

export function originOf({ domain }: Pick<ZonePlan, "domain">): WireName {
  return parseName(`${domain}.`) as WireName;
}

/** Names that point to services. */
export function serviceNamesOf(plan: Pick<ZonePlan, "domain" | "names">): readonly WireName[] {
  const origin = originOf(plan);
  return Object.keys(plan.names).flatMap((label) => parseName(label, origin) ?? []);
}

/** Whether the service's regions have different weights. */
export function isWeighted(plan: ZonePlan, { service }: NamedService, table: RoutingTable): boolean {
  const weights = (table.services[service]?.targets ?? [])
    .filter(({ region, weight, isTrial }) => weight > 0 && !isTrial && hasAddresses(plan, region))
    .map(weightFor);
  return new Set(weights).size > 1;
}

/**
 * Allows a million tables per epoch, or 65,536 if the zone has secondaries, in case generations restart at 0.
 * The serial wraps around after 4096 failovers (RFC 1982).
 */
export function serialFor(
  { epoch, generation }: Pick<RoutingTable, "epoch" | "generation">,
  serialOffset: number,
) {
  return (epoch * 2 ** 20 + generation + serialOffset) % 2 ** 32;
}

function soaRecord({ plan, records, table, serialOffset }: ZoneSource): ZoneRecord {
  const origin = originOf(plan);
  const fileSoa = records.find(({ name, type }) => name === origin && type === types.SOA);
  if (fileSoa !== undefined) {
    const numbers = fileSoa.data.length - 20;
    const serial = serialFor(table, readU32(fileSoa.data, numbers) + serialOffset);
    // Cap the file's timers, which were chosen for static records. A secondary that missed a NOTIFY would
    // otherwise point to a lost region for hours.
    const [refresh, retry] = [4, 8].map((at, index) =>
      Math.min(readU32(fileSoa.data, numbers + at), soaTimers[index] as number),
    ) as [number, number];
    return {
      ...fileSoa,
      data: `${fileSoa.data.slice(0, numbers)}${[serial, refresh, retry].map(u32).join("")}${fileSoa.data.slice(numbers + 12)}`,
    };
  }
  const [first] = plan.servers;
  const [primary, contact] = [parseName(first?.name ?? "ns", origin), parseName("hostmaster", origin)];
  const numbers = [serialFor(table, serialOffset), ...soaTimers, negativeTtlSeconds].map(u32).join("");
  return {
    name: origin,
    type: types.SOA,
    ttlSeconds: staticTtlSeconds,
    data: `${primary}${contact}${numbers}`,
  };
}

function serverRecords({ servers, secondaries }: ZonePlan, origin: WireName): readonly ZoneRecord[] {
  const delegated = [
    ...servers.map(({ name }) => parseName(name, origin)),
    ...secondaries.map(({ name }) => (name === undefined ? null : parseName(`${name}.`))),
  ];
  return [
    ...delegated
      .filter((data) => data !== null)
      .map((data) => ({ name: origin, type: types.NS, ttlSeconds: staticTtlSeconds, data })),
    ...servers.flatMap(({ name, addresses }) => {
      const host = parseName(name, origin);
      return host === null ? [] : addressRecords(host, staticTtlSeconds, addresses);
    }),
  ];
}

function addressRecords(
  name: WireName,
  ttlSeconds: number,
  addresses: readonly string[],
): readonly ZoneRecord[] {
  return addresses.flatMap((address) => {
    const family = address.includes(":") ? 6 : 4;
    const data = addressBytes(address, family);
    return data === null ? [] : [{ name, type: family === 4 ? types.A : types.AAAA, ttlSeconds, data }];
  });
}

function hasAddresses(plan: Pick<ZonePlan, "regions">, region: RegionName): boolean {
  return Object.hasOwn(plan.regions, region);
}

function ttlOf(plan: ZonePlan, entry: NamedService, table: RoutingTable, { avoided }: View): number {
  const route = table.services[entry.service];
  const healthyTtlMs: SpanMs = route?.rules.ttlMs ?? plan.failingTtlMs;
  const isHealthy = entry.runsIn.every((region) => {
    const state = table.regions[region];
    return (
      !avoided.has(region) &&
      !avoided.has(withdrawnKey(region, entry.service)) &&
      (state === "active" || state === "standby") &&
      route?.targets.some((target) => target.region === region)
    );
  });
  return Math.ceil((isHealthy ? healthyTtlMs : Math.min(healthyTtlMs, plan.failingTtlMs)) / 1000);
}

export function regionsFor(
  plan: Pick<ZonePlan, "regions">,
  entry: NamedService,
  table: RoutingTable,
  view: View,
): readonly RegionName[] {
  const route = table.services[entry.service];
  const limit = view.allowed(entry.service);
  const allow = (route?.allow ?? entry.allow).filter((region) => hasAddresses(plan, region));
  const narrowed = allow.filter((region) => limit === null || limit.has(region));
  // A client that no region may serve gets its refusal from any edge.
  const permitted = narrowed.length > 0 ? narrowed : allow;
  const serving = permitted.filter((region) => !view.avoided.has(withdrawnKey(region, entry.service)));
  const allowed = serving.length > 0 ? serving : permitted;
  const targets = orderTargets({
    table,
    targets: route?.targets ?? [],
    allow: allowed,
    ownRegion: "",
    isEjected: ({ region }) => view.avoided.has(region),
  });
  const [first] = targets;
  if (first === undefined) return allowed;
  if (route && view.avoided.has(first.region)) {
    // DRAIN-5
    const drained = drainedTargets(table, route).map(({ region }) => region);
    const lastResort = allowed.filter((region) => drained.includes(region) && !view.avoided.has(region));
    if (0 < lastResort.length) return lastResort;
  }
  const best = targets.filter(
    ({ region }) =>
      table.regions[region] === table.regions[first.region] &&
      view.avoided.has(region) === view.avoided.has(first.region),
  );
  const nearest = view.near.find((region) => best.some((target) => target.region === region));
  if (nearest !== undefined) return [nearest];
  return view.draw === null ? best.map(({ region }) => region) : pickWeighted(best, view.draw);
}

function pickWeighted(targets: readonly Target[], draw: number): readonly RegionName[] {
  if (new Set(targets.map(weightFor)).size < 2) return targets.map(({ region }) => region);
  let remaining = draw * targets.reduce((sum, target) => sum + weightFor(target), 0);
  for (const target of targets) {
    const weight = weightFor(target);
    if (remaining < weight) return [target.region];
    remaining -= weight;
  }
  return [(targets.at(-1) as Target).region];
}
