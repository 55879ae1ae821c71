/**
 * Makes stack traces name the sources instead of a bundle.
 *
 * Node's `--enable-source-maps` would decode a whole source map on the event loop, which takes longer than an agent may pause.
 * The build therefore reduces each source map to a sorted table, which is read for the first stack trace and searched as it is.
 */
import { readFileSync } from "node:fs";
import { zstdDecompressSync } from "node:zlib";
import type { Bundle } from "./bundle.ts";

/**
 * The first line of `NAME.lines`, which is compressed with zstd. The table follows, with an entry wherever the source's line changes.
 * An entry is four unsigned 16-bit numbers, big endian and counted from 0: line and column in the bundle, index of the source, and
 * line in it.
 */
export interface LineMapHeader {
  /** Of the bundle. An upgrade may replace the map of a running program. */
  readonly checksum: number;
  readonly sources: readonly string[];
}

export const entryBytes = 8;

export const lineMapFileOf = (file: string) => file.replace(/\.js$/, ".lines");

export function mapStackTraces({ file, checksum }: Pick<Bundle, "file" | "checksum">): void {
  const format = Error.prepareStackTrace;
  let position: RegExp | undefined;
  let locate: Locate | undefined;
  Error.prepareStackTrace = (error, frames) => {
    position ??= new RegExp(`${RegExp.escape(file)}:(\\d+):(\\d+)`, "g");
    return String(format(error, frames)).replace(position, (inBundle, line: string, column: string) => {
      locate ??= readLineMap(file, checksum);
      return locate(Number(line) - 1, Number(column) - 1) ?? inBundle;
    });
  };
}

type Locate = (line: number, column: number) => string | null;

function readLineMap(file: string, checksum: number): Locate {
  try {
    const map = zstdDecompressSync(readFileSync(lineMapFileOf(file)));
    const headerEnd = map.indexOf("\n");
    const header = JSON.parse(map.toString("utf8", 0, headerEnd)) as LineMapHeader;
    const table = map.subarray(headerEnd + 1);
    if (header.checksum !== checksum) return () => null;
    return (line, column) => {
      const at = lastEntryUpTo(table, line * 0x1_0000 + Math.min(column, 0xffff));
      return at < 0
        ? null
        : `${header.sources[table.readUInt16BE(at + 4)]}:${table.readUInt16BE(at + 6) + 1}`;
    };
  } catch {
    return () => null;
  }
}

/** Returns the entry's offset, or a negative number if there is none. */
function lastEntryUpTo(table: Buffer, position: number): number {
  let [low, high] = [0, Math.floor(table.length / entryBytes)];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (table.readUInt32BE(middle * entryBytes) <= position) low = middle + 1;
    else high = middle;
  }
  return (low - 1) * entryBytes;
}
