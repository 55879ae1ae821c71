/**
 * A change of a row as a CloudEvent (specification 1.0, structured JSON, with the extension "sequence").
 *
 * EVENT-1. The same state of a row has the same `id` wherever it is sent from, and a later one a greater `sequence`.
 */
import type { VersionVector } from "./version.ts";

export interface RowEvent {
  readonly dataStore: string;
  readonly table: string;
  readonly key: readonly string[];
  readonly seen: VersionVector;
  /** The time of the write, in RFC 3339 format. */
  readonly time: string;
  /** The row as JSON, or null if it was deleted. */
  readonly row: string | null;
}

/** Digits of the greatest version, and of the sum of 31 of them. */
const digits = { newest: 16, sum: 18 };

export function eventText({ dataStore, table, key, seen, time, row }: RowEvent): string {
  const subject = key.map(encodeURIComponent).join("/");
  const newest = seen[0] ?? 0;
  const sum = seen.reduce((total, version) => total + BigInt(version), 0n);
  const attributes = {
    specversion: "1.0",
    id: `${subject}@${seen.join(".")}`,
    source: `/holdfast/${encodeURIComponent(dataStore)}/${encodeURIComponent(table)}`,
    type: row === null ? "holdfast.row.removed" : "holdfast.row.written",
    subject,
    time,
    // EVENT-1. Two regions' writes may be merged after the newer of them was sent.
    sequence: `${String(newest).padStart(digits.newest, "0")}.${String(sum).padStart(digits.sum, "0")}`,
    datacontenttype: "application/json",
  };
  // Splice in the row's JSON unparsed, because its numbers may exceed JavaScript's precision.
  return `${JSON.stringify(attributes).slice(0, -1)},"data":${row ?? "null"}}`;
}
