/**
 * A delegated zone and a routing table in, the zone that is served out.
 *
 * - The regions of a name are chosen by the rules of an edge (`traffic/choose.ts`): nobody is sent where a request would
 *   not be served.
 * - A name of a service is never empty: with nobody left all regions that may serve it are named, since one that comes back
 *   is found at once.
 * - A region that may not serve it is never named (SAFE-14).
 * - The serial number follows epoch and generation of the table: a later table never has a lower one.
 */

import type { RegionName } from "../model/id.ts";
import type { RoutingTable, Target } from "../model/routing.ts";
import type { SpanMs } from "../model/time.ts";
import type { DnsZone, ProximityRule } from "../model/topology.ts";
import { orderTargets, weightFor } from "../traffic/choose.ts";
import type { AllowedRegions } from "../traffic/sovereignty.ts";
import { withoutHints } from "./address-hints.ts";
import { namesAbove, parseName, type WireName } from "./name.ts";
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
  /** Regions that may serve it, for tables that do not know it yet. */
  readonly allow: readonly RegionName[];
  /** Regions in which it runs while all is well. */
  readonly runsIn: readonly RegionName[];
}

/** Who asks, as far as it changes the answer. */
export interface View {
  /** The nearest region first; empty: nothing is known. */
  readonly near: readonly RegionName[];
  /** By limits on whose requests may be served where; null: no limit speaks of them. */
  readonly allowed: (service: string) => AllowedRegions | null;
  /** Regions that people do not get into, as this edge sees it: named last. */
  readonly shut: ReadonlySet<RegionName>;
  /** 0 or more, below 1: which region it is where weights differ. null: all of them. */
  readonly draw: number | null;
}

/** What secondaries get, and everybody while nothing makes a difference. */
/** An entry of `View.shut` for a region that is known not to serve a service. Even an unreachable region is named before it. */
export function withdrawnKey(region: RegionName, service: string): string {
  return `${region}/${service}`;
}

export const plainView: View = { near: [], allowed: () => null, shut: new Set(), draw: null };

/** For what changes with the topology only. */
const steadyTtlSeconds = 300;
/** Refresh and retry are short, since a NOTIFY may be lost; a secondary goes on for two weeks with nobody alive. */
const soaSpans = [60, 15, 1_209_600] as const;
/** How long a name that was asked for too early stays hidden. */
const negativeTtlSeconds = 5;

/** All that a zone is made of. */
export interface ZoneSource {
  readonly plan: ZonePlan;
  /** Of the zone file. */
  readonly records: readonly ZoneRecord[];
  readonly table: RoutingTable;
  /** What the serial number rises by besides (`edge/dns/served-zone.ts`). */
  readonly more: number;
}

export function compileZone(source: ZoneSource, view: View): Zone {
  const { plan, records, table } = source;
  const origin = originOf(plan);
  const found: ZoneRecord[] = [soaRecord(source), ...serverRecords(plan, origin)];
  for (const [label, named] of Object.entries(plan.names)) {
    const name = parseName(label, origin);
    if (name === null) continue;
    const ttlSeconds = ttlOf(plan, named, table, view);
    for (const region of regionsFor(plan, named, table, view))
      found.push(...addressRecords(name, ttlSeconds, plan.regions[region] ?? []));
  }
  const ours = new Set(found.map(({ name }) => name));
  const aboveOurs = new Set([...ours].flatMap((name) => namesAbove(name, origin)));
  const others = records.filter(
    ({ name, type }) =>
      type !== types.SOA &&
      // What we say ourselves is not said twice; an alias beside anything else is no zone.
      !(ours.has(name) && (type === types.A || type === types.AAAA || type === types.CNAME)) &&
      !(type === types.DNAME && aboveOurs.has(name)),
  );
  const moving = new Set(serviceNamesOf(plan));
  return zoneOf(origin, [...found, ...withoutHints(withoutHidden(others, origin), moving)]);
}

/** Below a DNAME record there is nothing (RFC 6672 section 2.4). */
function withoutHidden(records: readonly ZoneRecord[], origin: WireName): readonly ZoneRecord[] {
  const redirects = new Set(records.filter(({ type }) => type === types.DNAME).map(({ name }) => name));
  if (redirects.size === 0) return records;
  return records.filter(({ name }) => !namesAbove(name, origin).some((above) => redirects.has(above)));
}

export function originOf({ domain }: Pick<ZonePlan, "domain">): WireName {
  return parseName(`${domain}.`) as WireName;
}

/** Names that lead to services. */
export function serviceNamesOf(plan: Pick<ZonePlan, "domain" | "names">): readonly WireName[] {
  const origin = originOf(plan);
  return Object.keys(plan.names).flatMap((label) => parseName(label, origin) ?? []);
}

/** Whether regions share this service's people unequally. */
export function isWeighted(plan: ZonePlan, { service }: NamedService, table: RoutingTable): boolean {
  const weights = (table.services[service]?.targets ?? [])
    .filter(({ region, weight, isTrial }) => weight > 0 && !isTrial && hasEntrance(plan, region))
    .map(weightFor);
  return new Set(weights).size > 1;
}

/**
 * Room for a million tables in each epoch, or 65,536 if the zone has secondaries, in case generations begin at 0 again. After 4096 failovers it goes in a circle, as serial
 * numbers do (RFC 1982). `more`: what the zone file and `ZoneSource.more` add.
 */
export function serialFor({ epoch, generation }: Pick<RoutingTable, "epoch" | "generation">, more: number) {
  return (epoch * 2 ** 20 + generation + more) % 2 ** 32;
}

function soaRecord({ plan, records, table, more }: ZoneSource): ZoneRecord {
  const origin = originOf(plan);
  const written = records.find(({ name, type }) => name === origin && type === types.SOA);
  if (written !== undefined) {
    const numbers = written.data.length - 20;
    const serial = serialFor(table, readU32(written.data, numbers) + more);
    // Written for names that do not move: a copy that misses a NOTIFY would lead to a lost region for hours.
    const [refresh, retry] = [4, 8].map((at, index) =>
      Math.min(readU32(written.data, numbers + at), soaSpans[index] as number),
    ) as [number, number];
    return {
      ...written,
      data: `${written.data.slice(0, numbers)}${[serial, refresh, retry].map(u32).join("")}${written.data.slice(numbers + 12)}`,
    };
  }
  const [first] = plan.servers;
  const [primary, contact] = [parseName(first?.name ?? "ns", origin), parseName("hostmaster", origin)];
  const numbers = [serialFor(table, more), ...soaSpans, negativeTtlSeconds].map(u32).join("");
  return {
    name: origin,
    type: types.SOA,
    ttlSeconds: steadyTtlSeconds,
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
      .map((data) => ({ name: origin, type: types.NS, ttlSeconds: steadyTtlSeconds, data })),
    ...servers.flatMap(({ name, addresses }) => {
      const host = parseName(name, origin);
      return host === null ? [] : addressRecords(host, steadyTtlSeconds, addresses);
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

function hasEntrance(plan: ZonePlan, region: RegionName): boolean {
  return Object.hasOwn(plan.regions, region);
}

function ttlOf(plan: ZonePlan, named: NamedService, table: RoutingTable, { shut }: View): number {
  const route = table.services[named.service];
  const usualMs: SpanMs = route?.rules.ttlMs ?? plan.failingTtlMs;
  const isWell = named.runsIn.every((region) => {
    const state = table.regions[region];
    return (
      !shut.has(region) &&
      !shut.has(withdrawnKey(region, named.service)) &&
      (state === "active" || state === "standby") &&
      route?.targets.some((target) => target.region === region)
    );
  });
  return Math.ceil((isWell ? usualMs : Math.min(usualMs, plan.failingTtlMs)) / 1000);
}

function regionsFor(
  plan: ZonePlan,
  named: NamedService,
  table: RoutingTable,
  view: View,
): readonly RegionName[] {
  const route = table.services[named.service];
  const limit = view.allowed(named.service);
  const allow = (route?.allow ?? named.allow).filter((region) => hasEntrance(plan, region));
  const narrowed = allow.filter((region) => limit === null || limit.has(region));
  // A client that no region may serve gets its refusal from any edge.
  const permitted = narrowed.length > 0 ? narrowed : allow;
  const serving = permitted.filter((region) => !view.shut.has(withdrawnKey(region, named.service)));
  const allowed = serving.length > 0 ? serving : permitted;
  const targets = orderTargets({
    table,
    targets: route?.targets ?? [],
    allow: allowed,
    ownRegion: "",
    isEjected: ({ region }) => view.shut.has(region),
  });
  const [first] = targets;
  if (first === undefined) return allowed;
  const best = targets.filter(
    ({ region }) =>
      table.regions[region] === table.regions[first.region] &&
      view.shut.has(region) === view.shut.has(first.region),
  );
  const nearest = view.near.find((region) => best.some((target) => target.region === region));
  if (nearest !== undefined) return [nearest];
  return view.draw === null ? best.map(({ region }) => region) : drawn(best, view.draw);
}

function drawn(targets: readonly Target[], draw: number): readonly RegionName[] {
  if (new Set(targets.map(weightFor)).size < 2) return targets.map(({ region }) => region);
  let left = draw * targets.reduce((sum, target) => sum + weightFor(target), 0);
  for (const target of targets) {
    const weight = weightFor(target);
    if (left < weight) return [target.region];
    left -= weight;
  }
  return [(targets.at(-1) as Target).region];
}
