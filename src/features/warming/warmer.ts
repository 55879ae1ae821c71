/** Loads the pages that the primary uses into the cache of one standby, in passes over the primary's list. */
import { coldCacheKey, type MemberDiagnostic } from "../../core/model/member-diagnostic.ts";
import { describeSize } from "../../core/model/primitives/describe.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { chunkBytes, type HotFile, type PageCache, type WarmingProgress } from "../../ports/page-cache.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { retry, sleep } from "../../runtime/waiting.ts";
import { missingRuns, pauseAfter, sampleLoaded, unionOf } from "./decisions.ts";

export interface WarmerOptions {
  readonly name: string;
  /** Null while the member must not be read. */
  readonly member: () => {
    readonly cache: PageCache;
    readonly incarnation: string;
    readonly isPrimary: boolean;
  } | null;
  /** Null unless another member is primary. */
  readonly fetchHot: () => Promise<readonly HotFile[]> | null;
}

export type Warmer = ReturnType<typeof startWarmer>;

const passEveryMs: SpanMs = 30_000;
const firstPassMs: SpanMs = 10_000;
/** The kernel evicts chunks, as during a backup. If a tenth of a sample is gone, all are read again. */
const sampleSize = 50;
/** On a host that cannot keep them, that must not go on all the time. */
const reloadPauseMs: SpanMs = 600_000;
/** How long one request of a switchover waits, and for how long it lifts the rate limit. */
const topUpMs = { waits: 500, lasts: 3000 };
/** Shorter pauses are added up, because each timer wakes the agent. */
const pauseMinMs: SpanMs = 20;
/** A pass that has read this much from the disk shows in the status. */
const coldBytes = 64e6;

export function startWarmer({ clock, every, signal }: Runtime, { name, member, fetchHot }: WarmerOptions) {
  let loaded = { incarnation: "", files: new Map<string, Uint8Array>() };
  let progress: { bytes: number; diskBytes: number } | null = null;
  let hurryUntil: InstantMs = Number.NEGATIVE_INFINITY;
  let topUp: { readonly request: string; isDone: boolean } | null = null;
  let owedMs: SpanMs = 0;
  let reloadedAt: InstantMs = Number.NEGATIVE_INFINITY;
  let samples = 0;
  /** The data that a whole pass has covered, or that clients have used as the primary. */
  let warmIncarnation = "";

  const isEvicted = async (cache: PageCache, hot: ReadonlyMap<string, Uint8Array>) => {
    if (hurryUntil < clock.now() && clock.now() < reloadedAt + reloadPauseMs) return false;
    const sample = sampleLoaded(hot, loaded.files, sampleSize, samples++);
    let evicted = 0;
    for (const { path, chunk } of sample)
      if ((await cache.load(path, chunk * chunkBytes, chunkBytes)).diskBytes > 0) evicted += 1;
    return sample.length < 10 * evicted;
  };

  const pass = async () => {
    const own = member();
    if (own?.isPrimary) warmIncarnation = own.incarnation;
    const files = own && (await fetchHot());
    if (!own || !files) return;
    const { cache, incarnation } = own;
    const bitmaps = new Map(files.map(({ path, chunks }) => [path, Buffer.from(chunks, "base64")]));
    const isReload = await isEvicted(cache, bitmaps);
    if (isReload || loaded.incarnation !== incarnation) loaded = { incarnation, files: new Map() };
    // Without this, the entries of dropped tables would add up.
    for (const path of loaded.files.keys()) if (!bitmaps.has(path)) loaded.files.delete(path);
    progress = { bytes: 0, diskBytes: 0 };
    for (const [path, hot] of bitmaps) {
      let isComplete = true;
      for (const { first, count } of missingRuns(hot, loaded.files.get(path))) {
        // What a smaller host has no memory for counts as loaded, or the next pass would evict busier pages for it.
        if (cache.budgetBytes <= progress.bytes) break;
        if (signal.aborted || member()?.incarnation !== incarnation) return;
        const startedAt = clock.now();
        const { bytes, diskBytes } = await cache.load(path, first * chunkBytes, count * chunkBytes);
        progress.bytes += bytes;
        progress.diskBytes += diskBytes;
        await pace(pauseAfter(diskBytes, clock.now() - startedAt));
        isComplete = bytes > 0;
        if (!isComplete) break;
      }
      if (isComplete) loaded.files.set(path, unionOf(hot, loaded.files.get(path)));
    }
    warmIncarnation = incarnation;
    if (isReload) reloadedAt = clock.now();
  };

  /** A member that was promoted during a pass finishes it at full speed: its clients need the same pages, in far smaller reads. */
  const pace = async (pauseMs: SpanMs) => {
    if (clock.now() < hurryUntil || member()?.isPrimary) return;
    owedMs += pauseMs;
    if (owedMs < pauseMinMs) return;
    await sleep(clock, owedMs, signal);
    owedMs = 0;
  };

  const round = async () => {
    const requested = topUp;
    try {
      await pass();
    } finally {
      progress = null;
      if (requested) requested.isDone = true;
    }
  };
  const loop = every(`warming ${name}`, passEveryMs, round, firstPassMs);

  return {
    /** Loads the primary's current list at full speed. The switchover `request` repeats the call until it is done. */
    async topUp(request: string): Promise<WarmingProgress> {
      hurryUntil = clock.now() + topUpMs.lasts;
      if (topUp?.request !== request) {
        topUp = { request, isDone: false };
        loop.wake();
      }
      const requested = topUp;
      await retry(
        clock,
        pauseMinMs,
        clock.timeout(topUpMs.waits, signal),
        () => requested.isDone || undefined,
      );
      return { isDone: requested.isDone };
    },
    remarks(): readonly MemberDiagnostic[] {
      if (!progress || progress.diskBytes < coldBytes) {
        const own = member();
        if (!own || own.isPrimary || own.incarnation === warmIncarnation) return [];
        const text = "its cache may be cold: it has not loaded the pages that clients use yet";
        return [{ key: coldCacheKey, urgency: null, text }];
      }
      const text = `its cache is still cold: it has loaded ${describeSize(progress.bytes)} of the pages that clients use so far`;
      return [{ key: coldCacheKey, urgency: null, text }];
    },
  };
}
