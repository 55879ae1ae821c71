/**
 * Dynamic updates (RFC 2136) of a zone on an external server. They are atomic, and never overwrite a newer
 * version.
 *
 * - UPDATE-1. A TXT record, the version marker, identifies the routing table behind the records. It is a
 *   prerequisite of every update, so the server itself rejects a stale writer.
 * - UPDATE-2. One message both removes and adds a name's addresses, so the name is never empty.
 * - UPDATE-3. No other record in the zone is changed.
 * - UPDATE-4. A large update is split into several requests. All but the last leave the marker unfinished.
 *   Older writers are rejected from the first request on, and any edge with the same table can finish the
 *   update.
 */
import type { RoutingTable } from "../model/routing.ts";
import type { Resource } from "./message.ts";
import type { WireName } from "./name.ts";
import { types, u8, u16, u32 } from "./record.ts";
import type { Zone } from "./zone.ts";

export interface TableVersionMarker extends Pick<RoutingTable, "epoch" | "generation"> {
  /** Set while a split update is incomplete (UPDATE-4). */
  readonly isUnfinished?: boolean;
}

const updateFlags = 5 << 11;
const classes = { in: 1, none: 254, any: 255 } as const;
/** The label of the version marker. */
const markerLabel = "\x09_holdfast";
export const markTtlSeconds = 60;

export const updateCodes = { ok: 0, exists: 7, absent: 8 } as const;

export function versionMarkerNameOf(origin: WireName): WireName {
  return markerLabel + origin;
}

/** Returns null if there is no TXT record, or Holdfast did not write it. */
export function readVersionMarker(answers: readonly Resource[]): TableVersionMarker | null {
  return parseMark(answers.find(({ type }) => type === types.TXT)?.data.slice(1) ?? "");
}

/** Returns null if the text is not a version marker. */
export function parseMark(text: string): TableVersionMarker | null {
  const match = /^epoch=(\d{1,15}) generation=(\d{1,15})( unfinished)?$/.exec(text);
  if (match === null) return null;
  const mark = { epoch: Number(match[1]), generation: Number(match[2]) };
  return match[3] === undefined ? mark : { ...mark, isUnfinished: true };
}

export function markText({ epoch, generation, isUnfinished = false }: TableVersionMarker): string {
  return `epoch=${epoch} generation=${generation}${isUnfinished ? " unfinished" : ""}`;
}

function markerData(mark: TableVersionMarker): string {
  const text = markText(mark);
  return u8(text.length) + text;
}

export interface Update {
  readonly id: number;
  /** The zone's name on the server: the managed domain or one of its ancestors. */
  readonly zone: WireName;
  /** The names to update with their records in `from`. */
  readonly names: readonly WireName[];
  readonly from: Zone;
  readonly mark: TableVersionMarker;
  /** The server's current marker, if any. */
  readonly before: TableVersionMarker | null;
}

/** The longest message over TCP, with room for a signature. */
const messageMaxBytes = 65_000;

/** Splits an update into messages that fit the size limit (UPDATE-4). */
export function writeUpdates(update: Update): readonly Update[] {
  const { names, mark } = update;
  if (names.length < 2 || writeUpdate(update).length <= messageMaxBytes) return [update];
  const middle = Math.ceil(names.length / 2);
  const unfinished = { ...mark, isUnfinished: true };
  const first = writeUpdates({ ...update, names: names.slice(0, middle), mark: unfinished });
  return [...first, ...writeUpdates({ ...update, names: names.slice(middle), before: unfinished })];
}

export function writeUpdate({ id, zone, names, from, mark, before }: Update): string {
  const markerName = versionMarkerNameOf(from.origin);
  const prerequisite =
    before === null
      ? record(markerName, types.TXT, classes.none, 0, "")
      : record(markerName, types.TXT, classes.in, 0, markerData(before));
  const changes = [
    record(markerName, types.TXT, classes.any, 0, ""),
    record(markerName, types.TXT, classes.in, markTtlSeconds, markerData(mark)),
    ...names.flatMap((name) =>
      [types.A, types.AAAA].flatMap((type) => {
        const set = from.nodes.get(name)?.get(type);
        const added = set?.data.map((data) => record(name, type, classes.in, set.ttlSeconds, data)) ?? [];
        return [record(name, type, classes.any, 0, ""), ...added];
      }),
    ),
  ];
  return (
    `${u16(id)}${u16(updateFlags)}${u16(1)}${u16(1)}${u16(changes.length)}${u16(0)}` +
    `${zone}${u16(types.SOA)}${u16(classes.in)}${prerequisite}${changes.join("")}`
  );
}

function record(name: WireName, type: number, recordClass: number, ttl: number, data: string): string {
  return `${name}${u16(type)}${u16(recordClass)}${u32(ttl)}${u16(data.length)}${data}`;
}

/** Returns a negative number if `one` is older. */
export function compareVersionMarkers(one: TableVersionMarker, other: TableVersionMarker): number {
  return one.epoch - other.epoch || one.generation - other.generation;
}
