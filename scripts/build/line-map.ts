/** Reduces a source map to the table of `src/host/bundles/stack-traces.ts`. Node's `SourceMap` takes seconds for a build's maps. */
import { zstdCompressSync } from "node:zlib";
import { entryBytes, type LineMapHeader } from "../../src/host/bundles/stack-traces.ts";

const digits = new Uint8Array(128);
for (const [value, digit] of [
  ..."ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/",
].entries())
  digits[digit.charCodeAt(0)] = value;
const [comma, semicolon] = Buffer.from(",;");

/** `mappings` is that field of a source map (ECMA-426): each number is a difference from the one in the segment before. */
export function lineMapOf(header: LineMapHeader, mappings: string): Buffer {
  // A segment has at least four digits and a separator.
  const table = Buffer.alloc(entryBytes * Math.ceil((mappings.length + 1) / 5));
  let [line, column, source, sourceLine] = [0, 0, 0, 0];
  let [field, value, shift, length, previous] = [0, 0, 0, 0, -1];
  for (let at = 0; at < mappings.length; at++) {
    const code = mappings.charCodeAt(at);
    if (code === semicolon) [line, column] = [line + 1, 0];
    if (code === semicolon || code === comma) {
      field = 0;
      continue;
    }
    const digit = digits[code] as number;
    value |= (digit & 31) << shift;
    shift += 5;
    if (digit & 32) continue;
    const difference = value & 1 ? -(value >>> 1) : value >>> 1;
    if (field === 0) column += difference;
    if (field === 1) source += difference;
    if (field === 2) sourceLine += difference;
    if (field === 2 && source * 0x1_0000 + sourceLine !== previous) {
      previous = source * 0x1_0000 + sourceLine;
      // Only the end of a very long string lies beyond the last column. Any other number that does not fit fails the build.
      for (const number of [line, Math.min(column, 0xffff), source, sourceLine])
        length = table.writeUInt16BE(number, length);
    }
    field++;
    value = 0;
    shift = 0;
  }
  return zstdCompressSync(
    Buffer.concat([Buffer.from(`${JSON.stringify(header)}\n`), table.subarray(0, length)]),
  );
}
