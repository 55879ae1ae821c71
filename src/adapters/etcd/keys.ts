/** The keys of a topology's records in etcd: `holdfast/TOPOLOGY/record/KEY`. Other topologies have no keys there. */
import type { StoredRecord } from "../../ports/store.ts";
import type { KeyValue } from "./generated/etcd_pb.js";

const encoder = new TextEncoder();
// Invalid text throws, because an agent must not guess.
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

export interface Keys {
  /** The key that says which schema the topology's records have. */
  readonly schema: Uint8Array;
  /** The range of all records. */
  readonly all: Range;
  of(key: string): Uint8Array;
  under(prefix: string): Range;
  /** The record's key, without the topology's prefix. */
  parse(key: Uint8Array): string;
}

export interface Range {
  readonly key: Uint8Array;
  /** The first key after the range. */
  readonly rangeEnd: Uint8Array;
}

/** The name is encoded, so that it contains no `/`. Otherwise topology `a/record/b` would be part of topology `a`. */
export function keysOf(topology: string): Keys {
  const topologyPrefix = `holdfast/${encodeURIComponent(topology)}/`;
  const recordPrefix = encoder.encode(`${topologyPrefix}record/`);
  const under = (prefix: string): Range => {
    const key = encoder.encode(`${topologyPrefix}record/${prefix}`);
    return { key, rangeEnd: prefixRangeEnd(key) };
  };
  return {
    schema: encoder.encode(`${topologyPrefix}schema`),
    all: under(""),
    of: (key) => encoder.encode(`${topologyPrefix}record/${key}`),
    under,
    parse: (key) => decoder.decode(key.subarray(recordPrefix.length)),
  };
}

/** The first key that does not begin with `prefix`. The prefix is never empty, and text has no byte 0xff. */
function prefixRangeEnd(prefix: Uint8Array): Uint8Array {
  const next = prefix.slice();
  next[next.length - 1] = (next.at(-1) as number) + 1;
  return next;
}

export function toRecord(keys: Keys, { key, value, modRevision }: KeyValue): StoredRecord {
  return { key: keys.parse(key), value: decoder.decode(value), revision: Number(modRevision) };
}

export function encode(text: string): Uint8Array {
  return encoder.encode(text);
}

export function decode(bytes: Uint8Array): string {
  return decoder.decode(bytes);
}
