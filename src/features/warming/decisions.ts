/** Decides what a standby reads to become warm, and how fast. */
import type { SpanMs } from "../../core/model/time.ts";

/** Adjacent chunks of one file. */
export interface ChunkRun {
  readonly first: number;
  readonly count: number;
}

/** 1 MiB: a longer read would delay a WAL flush behind it. */
const chunksPerRead = 4;
/** A quarter of the smallest common cloud volume's throughput, which the standby's WAL shares. */
const bytesPerMs = 32_000;

/** The chunks of the bitmap `hot` that are not in `loaded`, in file order. */
export function missingRuns(hot: Uint8Array, loaded: Uint8Array = new Uint8Array()): readonly ChunkRun[] {
  const runs: { first: number; count: number }[] = [];
  hot.forEach((byte, index) => {
    const missing = byte & ~(loaded[index] ?? 0);
    for (let bit = 0; missing !== 0 && bit < 8; bit++) {
      if ((missing & (0x80 >> bit)) === 0) continue;
      const [chunk, last] = [8 * index + bit, runs.at(-1)];
      if (last && last.first + last.count === chunk && last.count < chunksPerRead) last.count += 1;
      else runs.push({ first: chunk, count: 1 });
    }
  });
  return runs;
}

/** Up to `count` chunks that are both hot and loaded, spread over all files. Each `turn` yields others. */
export function sampleLoaded(
  hot: ReadonlyMap<string, Uint8Array>,
  loaded: ReadonlyMap<string, Uint8Array>,
  count: number,
  turn: number,
): readonly { readonly path: string; readonly chunk: number }[] {
  const forEachByte = (visit: (path: string, index: number, bits: number) => void) => {
    for (const [path, bitmap] of hot)
      loaded.get(path)?.forEach((byte, index) => {
        const bits = byte & (bitmap[index] ?? 0);
        if (bits !== 0) visit(path, index, bits);
      });
  };
  let [total, position] = [0, turn];
  forEachByte(() => total++);
  const sample: { path: string; chunk: number }[] = [];
  forEachByte((path, index, bits) => {
    if (position++ % Math.ceil(total / count) === 0)
      sample.push({ path, chunk: 8 * index + Math.clz32(bits) - 24 });
  });
  return sample;
}

export function unionOf(one: Uint8Array, other: Uint8Array = new Uint8Array()): Uint8Array {
  return new Uint8Array(Math.max(one.length, other.length)).map(
    (_, index) => (one[index] ?? 0) | (other[index] ?? 0),
  );
}

/** The pause after a read. Reads take at most a third of the time, so they slow down when replay or WAL flushes keep the disk busy. */
export function pauseAfter(diskBytes: number, tookMs: SpanMs): SpanMs {
  return Math.max(2 * tookMs, diskBytes / bytesPerMs - tookMs);
}
