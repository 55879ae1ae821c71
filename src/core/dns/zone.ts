/** A served zone, indexed by name and record type. */
import { parentOf, type WireName } from "./name.ts";
import { type RecordSet, readU32, recordSet, types } from "./record.ts";
import type { ZoneRecord } from "./zone-file.ts";

/** RRsets by type. An empty map is an empty non-terminal. */
export type ZoneNode = ReadonlyMap<number, RecordSet>;

export interface Zone {
  readonly origin: WireName;
  readonly nodes: ReadonlyMap<WireName, ZoneNode>;
  /** Names that have an NSEC record, in canonical order. Empty in an unsigned zone. */
  readonly chain: readonly WireName[];
}

/** If the TTLs in an RRset differ, the lowest applies (RFC 2181 section 5.2). */
export function zoneOf(origin: WireName, records: readonly ZoneRecord[]): Zone {
  const grouped = new Map<WireName, Map<number, { ttl: number; data: string[] }>>();
  for (const { name, type, ttlSeconds, data } of records) {
    const node = grouped.get(name) ?? new Map<number, { ttl: number; data: string[] }>();
    const set = node.get(type) ?? { ttl: ttlSeconds, data: [] };
    set.ttl = Math.min(set.ttl, ttlSeconds);
    set.data.push(data);
    grouped.set(name, node.set(type, set));
  }
  const nodes = new Map<WireName, ZoneNode>();
  for (const [name, sets] of grouped)
    nodes.set(name, new Map([...sets].map(([type, { ttl, data }]) => [type, recordSet(type, ttl, data)])));
  for (const name of grouped.keys())
    for (let ancestor = name; ancestor !== origin; ancestor = parentOf(ancestor))
      if (!nodes.has(ancestor)) nodes.set(ancestor, new Map());
  return { origin, nodes, chain: [] };
}

export function soaOf(zone: Zone): RecordSet {
  return zone.nodes.get(zone.origin)?.get(types.SOA) as RecordSet;
}

/** The size of the five numbers at the end of SOA RDATA. */
const soaNumbersBytes = 20;

export function serialOf(zone: Zone): number {
  const data = soaOf(zone).data[0] as string;
  return readU32(data, data.length - soaNumbersBytes);
}

/** The negative caching TTL (RFC 2308 section 5). */
export function negativeTtlOf(zone: Zone): number {
  const { ttlSeconds, data } = soaOf(zone);
  const soa = data[0] as string;
  return Math.min(ttlSeconds, readU32(soa, soa.length - 4));
}

/** Returns the highest delegation point at or above `name`, excluding the apex. */
export function cutAbove(zone: Zone, name: WireName): WireName | null {
  let cut: WireName | null = null;
  for (let ancestor = name; ancestor !== zone.origin; ancestor = parentOf(ancestor))
    if (zone.nodes.get(ancestor)?.has(types.NS)) cut = ancestor;
  return cut;
}
