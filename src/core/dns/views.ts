/**
 * Selects a client's view of a zone, and the scope of the response (RFC 7871).
 *
 * Views differ by proximity rules, sovereignty rules and weights. Each view is built on first use and cached.
 */
import type { RegionName } from "../model/id.ts";
import type { RoutingTable } from "../model/routing.ts";
import { type Network, parseIp, parseNetwork } from "../model/traffic/network.ts";
import { type AllowedRegions, compileSovereignty } from "../traffic/sovereignty.ts";
import { formatName, parseName, type WireName } from "./name.ts";
import {
  compileZone,
  isWeighted,
  originOf,
  plainView,
  type ZonePlan,
  type ZoneSource,
} from "./service-zone.ts";
import type { Zone } from "./zone.ts";

/** A client's address, or the subnet that its resolver reports. */
export interface Client {
  readonly address: string;
  /** The prefix length, up to 32 for IPv4 and 128 for IPv6. */
  readonly bits: number;
}

export interface ScopedView {
  readonly zone: Zone;
  /** The prefix length for which the response is valid. 0 means all clients. */
  readonly scopeBits: number;
}

export interface ZoneViews {
  readonly origin: WireName;
  /** The zone without client-specific rules or avoided regions. Secondaries and DNS providers receive it. */
  readonly baseZone: Zone;
  /** The view for all clients, or null if views differ between clients. */
  readonly common: Zone | null;
  viewFor(client: Client): ScopedView;
}

/** Weighted routing spreads queries over this many buckets. Each bucket is a separate view. */
const weightBuckets = 64;
/** Further views are not cached, so that queries from many networks cannot exhaust memory. */
const cachedMax = 1024;

/** `sign` is applied to each view before it is served. */
export function viewsOf(
  source: ZoneSource,
  sign: (zone: Zone) => Zone,
  avoided: ReadonlySet<RegionName> = new Set(),
): ZoneViews {
  const { plan, table } = source;
  const origin = originOf(plan);
  const baseZone = sign(compileZone(source, plainView));
  const defaultZone = avoided.size === 0 ? baseZone : sign(compileZone(source, { ...plainView, avoided }));
  const proximityRules = plan.near.flatMap(({ network, regions }) => {
    const parsed = parseNetwork(network);
    return parsed === null ? [] : [{ network: parsed, regions }];
  });
  const sovereignty = compileNetworkSovereignty(plan, table, origin);
  const hasWeights = Object.values(plan.names).some((entry) => isWeighted(plan, entry, table));
  const networks = [...proximityRules.map(({ network }) => network), ...sovereignty.networks];
  const cache = new Map<string, Zone>();
  let queryCount = 0;

  const viewFor = ({ address, bits }: Client): ScopedView => {
    const words = parseIp(address);
    if (words === null) return { zone: defaultZone, scopeBits: 0 };
    const offset = address.includes(":") ? 0 : 96;
    const prefixBits = Math.min(bits, 128 - offset) + offset;
    const ruleIndex = proximityRules.findIndex(({ network }) => isInside(network, words, prefixBits));
    const allowed = new Map(
      sovereignty.lookups.map(([service, lookup]) => [service, lookup(address)] as const),
    );
    const draw = hasWeights ? reverseBits(queryCount++ % weightBuckets) / weightBuckets : null;
    const key = [ruleIndex, draw, ...[...allowed.values()].map((set) => (set ? [...set].join() : "*"))].join(
      "|",
    );
    let zone = cache.get(key);
    if (zone === undefined) {
      const regions: readonly RegionName[] = proximityRules[ruleIndex]?.regions ?? [];
      const view = {
        near: regions,
        allowed: (service: string) => allowed.get(service) ?? null,
        avoided,
        draw,
      };
      zone = sign(compileZone(source, view));
      if (cache.size < cachedMax) cache.set(key, zone);
    }
    return { zone, scopeBits: Math.max(0, scopeOf(networks, words) - offset) };
  };
  return { origin, baseZone, common: networks.length === 0 && !hasWeights ? defaultZone : null, viewFor };
}

type AllowedRegionsLookup = (address: string) => AllowedRegions | null;

/** DNS knows only the client's address and the host name. The edge enforces all other sovereignty rules. */
function compileNetworkSovereignty(plan: ZonePlan, table: RoutingTable, origin: WireName) {
  const lookups: (readonly [string, AllowedRegionsLookup])[] = [];
  const networks: Network[] = [];
  for (const [label, { service }] of Object.entries(plan.names)) {
    const rules = table.services[service]?.traffic?.sovereignty;
    const cidrs = (rules?.limits ?? []).flatMap(({ when }) => (when.kind === "network" ? [when.cidr] : []));
    if (rules === undefined || cidrs.length === 0) continue;
    const allowedRegionsOf = compileSovereignty(rules);
    const host = formatName(parseName(label, origin) ?? origin);
    lookups.push([service, (client) => allowedRegionsOf({ host, path: "/", headers: [], client })]);
    networks.push(...cidrs.map(parseNetwork).filter((network) => network !== null));
  }
  return { lookups, networks };
}

/** `prefixBits` is the number of known bits of the address. */
function isInside({ words, bits }: Network, address: readonly number[], prefixBits: number): boolean {
  return bits <= prefixBits && bits <= commonBits(words, address);
}

/** The number of leading bits of an address that decide in which networks it is. */
export function scopeOf(networks: readonly Network[], address: readonly number[]): number {
  return networks.reduce((scope, { words, bits }) => {
    const common = commonBits(words, address);
    return Math.max(scope, bits <= common ? bits : common + 1);
  }, 0);
}

function commonBits(one: readonly number[], other: readonly number[]): number {
  for (let index = 0; index < 8; index++) {
    const difference = (one[index] as number) ^ (other[index] as number);
    if (difference !== 0) return 16 * index + Math.clz32(difference) - 16;
  }
  return 128;
}

/** Yields 0, 32, 16, 48, ..., so that even a short run of queries is spread evenly. */
function reverseBits(index: number): number {
  let reversed = 0;
  for (let bit = 1; bit < weightBuckets; bit <<= 1) reversed = (reversed << 1) | (index & bit ? 1 : 0);
  return reversed;
}
