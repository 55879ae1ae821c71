/**
 * A zone that others serve, changed by RFC 2136: all or nothing, and only if nobody newer was there before.
 *
 * - UPDATE-1. A TXT record beside the names says by which table they go. It is a prerequisite of every change: a writer that was
 *   stopped and goes on later is refused by the server itself, and nothing is changed.
 * - UPDATE-2. Each change takes a name's addresses away and gives it others in one message: it is never empty.
 * - UPDATE-3. Nothing else in the zone is touched.
 * - UPDATE-4. What one request cannot hold comes in several. All but the last leave the mark unfinished: older writers are refused from
 *   the first one on, and any edge with the same table goes on if the writer dies.
 */
import type { RoutingTable } from "../model/routing.ts";
import type { Resource } from "./message.ts";
import type { WireName } from "./name.ts";
import { types, u8, u16, u32 } from "./record.ts";
import type { Zone } from "./zone.ts";

export interface TableVersionMarker extends Pick<RoutingTable, "epoch" | "generation"> {
  /** UPDATE-4. Absent: all names are as in the table. */
  readonly isUnfinished?: boolean;
}

const updateFlags = 5 << 11;
const classes = { in: 1, none: 254, any: 255 } as const;
/** Of the record that says by which table the names go. */
const markLabel = "\x09_holdfast";
export const markTtlSeconds = 60;

export const updateCodes = { ok: 0, exists: 7, absent: 8 } as const;

export function versionMarkerNameOf(origin: WireName): WireName {
  return markLabel + origin;
}

/** null: nobody of ours was there yet, or what stands there is not ours. */
export function readVersionMarker(answers: readonly Resource[]): TableVersionMarker | null {
  return parseMark(answers.find(({ type }) => type === types.TXT)?.data.slice(1) ?? "");
}

/** null: not a mark of ours. */
export function parseMark(text: string): TableVersionMarker | null {
  const found = /^epoch=(\d{1,15}) generation=(\d{1,15})( unfinished)?$/.exec(text);
  if (found === null) return null;
  const mark = { epoch: Number(found[1]), generation: Number(found[2]) };
  return found[3] === undefined ? mark : { ...mark, isUnfinished: true };
}

export function markText({ epoch, generation, isUnfinished = false }: TableVersionMarker): string {
  return `epoch=${epoch} generation=${generation}${isUnfinished ? " unfinished" : ""}`;
}

function markData(mark: TableVersionMarker): string {
  const text = markText(mark);
  return u8(text.length) + text;
}

export interface Update {
  readonly id: number;
  /** The zone as its server knows it: ours, or one above it. */
  readonly zone: WireName;
  /** Names and their records, as they are to be from now on. */
  readonly names: readonly WireName[];
  readonly from: Zone;
  readonly mark: TableVersionMarker;
  /** What stands there now; null: nothing. */
  readonly before: TableVersionMarker | null;
}

/** The longest message over TCP, with room for a signature. */
const messageMax = 65_000;

/** UPDATE-4: as many messages as it takes. */
export function writeUpdates(update: Update): readonly Update[] {
  const { names, mark } = update;
  if (names.length < 2 || writeUpdate(update).length <= messageMax) return [update];
  const middle = Math.ceil(names.length / 2);
  const unfinished = { ...mark, isUnfinished: true };
  const first = writeUpdates({ ...update, names: names.slice(0, middle), mark: unfinished });
  return [...first, ...writeUpdates({ ...update, names: names.slice(middle), before: unfinished })];
}

export function writeUpdate({ id, zone, names, from, mark, before }: Update): string {
  const markName = versionMarkerNameOf(from.origin);
  const prerequisite =
    before === null
      ? record(markName, types.TXT, classes.none, 0, "")
      : record(markName, types.TXT, classes.in, 0, markData(before));
  const changes = [
    record(markName, types.TXT, classes.any, 0, ""),
    record(markName, types.TXT, classes.in, markTtlSeconds, markData(mark)),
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

function record(name: WireName, type: number, ofClass: number, ttl: number, data: string): string {
  return `${name}${u16(type)}${u16(ofClass)}${u32(ttl)}${u16(data.length)}${data}`;
}

/** Negative: `one` is older. */
export function compareVersionMarkers(one: TableVersionMarker, other: TableVersionMarker): number {
  return one.epoch - other.epoch || one.generation - other.generation;
}
