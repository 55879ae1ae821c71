/**
 * Who asks in, the zone that they see and for whom it holds out (RFC 7871).
 *
 * Clients see different zones where networks are near to regions, where limits say whose requests may be served where, and where
 * weights differ. Each is made when it is asked for first, and kept.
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

/** An address, or the part of it that a resolver tells. */
export interface Client {
  readonly address: string;
  /** Of 32 for IPv4, of 128 for IPv6. */
  readonly bits: number;
}

export interface ScopedView {
  readonly zone: Zone;
  /** For how much of the client's address the answer holds; 0: for everybody. */
  readonly scopeBits: number;
}

export interface ZoneViews {
  readonly origin: WireName;
  /** What secondaries get. */
  readonly plain: Zone;
  /** What everybody sees, where nothing makes a difference; else null. */
  readonly common: Zone | null;
  see(client: Client): ScopedView;
}

/** Shares are as exact as one in so many; each is a zone of its own. */
const draws = 64;
/** Further views are computed for each question, so that no client can fill the memory with networks. */
const keptMax = 1024;

/** `sign`: what becomes of each zone before it is served. */
export function viewsOf(
  source: ZoneSource,
  sign: (zone: Zone) => Zone,
  shut: ReadonlySet<RegionName> = new Set(),
): ZoneViews {
  const { plan, table } = source;
  const origin = originOf(plan);
  const plain = sign(compileZone(source, plainView));
  const usual = shut.size === 0 ? plain : sign(compileZone(source, { ...plainView, shut }));
  const near = plan.near.flatMap(({ network, regions }) => {
    const parsed = parseNetwork(network);
    return parsed === null ? [] : [{ network: parsed, regions }];
  });
  const limits = limitsOf(plan, table, origin);
  const isShared = Object.values(plan.names).some((named) => isWeighted(plan, named, table));
  const networks = [...near.map(({ network }) => network), ...limits.networks];
  const kept = new Map<string, Zone>();
  let asked = 0;

  const see = ({ address, bits }: Client): ScopedView => {
    const words = parseIp(address);
    if (words === null) return { zone: usual, scopeBits: 0 };
    const offset = address.includes(":") ? 0 : 96;
    const known = Math.min(bits, 128 - offset) + offset;
    const rule = near.findIndex(({ network }) => isInside(network, words, known));
    const allowed = new Map(limits.of.map(([service, of]) => [service, of(address)] as const));
    const draw = isShared ? reversed(asked++ % draws) / draws : null;
    const key = [rule, draw, ...[...allowed.values()].map((set) => (set ? [...set].join() : "*"))].join("|");
    let zone = kept.get(key);
    if (zone === undefined) {
      const regions: readonly RegionName[] = near[rule]?.regions ?? [];
      const view = { near: regions, allowed: (service: string) => allowed.get(service) ?? null, shut, draw };
      zone = sign(compileZone(source, view));
      if (kept.size < keptMax) kept.set(key, zone);
    }
    return { zone, scopeBits: Math.max(0, scopeOf(networks, words) - offset) };
  };
  return { origin, plain, common: networks.length === 0 && !isShared ? usual : null, see };
}

type LimitOfClient = (address: string) => AllowedRegions | null;

/** Of a request only the client and the host are known here: every other limit is the edge's to keep. */
function limitsOf(plan: ZonePlan, table: RoutingTable, origin: WireName) {
  const of: (readonly [string, LimitOfClient])[] = [];
  const networks: Network[] = [];
  for (const [label, { service }] of Object.entries(plan.names)) {
    const rules = table.services[service]?.traffic?.sovereignty;
    const marks = (rules?.limits ?? []).flatMap(({ when }) => (when.kind === "network" ? [when.cidr] : []));
    if (rules === undefined || marks.length === 0) continue;
    const limitOf = compileSovereignty(rules);
    const host = formatName(parseName(label, origin) ?? origin);
    of.push([service, (client) => limitOf({ host, path: "/", headers: [], client })]);
    networks.push(...marks.map(parseNetwork).filter((network) => network !== null));
  }
  return { of, networks };
}

/** `known`: how many bits of the address the client gives. */
function isInside({ words, bits }: Network, address: readonly number[], known: number): boolean {
  return bits <= known && bits <= commonBits(words, address);
}

/** The number of leading bits of an address that decide in which networks it is. */
export function scopeOf(networks: readonly Network[], address: readonly number[]): number {
  return networks.reduce((scope, { words, bits }) => {
    const common = commonBits(words, address);
    return Math.max(scope, bits <= common ? bits : common + 1);
  }, 0);
}

function commonBits(one: readonly number[], other: readonly number[]): number {
  for (let at = 0; at < 8; at++) {
    const difference = (one[at] as number) ^ (other[at] as number);
    if (difference !== 0) return 16 * at + Math.clz32(difference) - 16;
  }
  return 128;
}

/** 0, 32, 16, 48, ...: so that few questions in a row are shared as well as many. */
function reversed(index: number): number {
  let found = 0;
  for (let bit = 1; bit < draws; bit <<= 1) found = (found << 1) | (index & bit ? 1 : 0);
  return found;
}
