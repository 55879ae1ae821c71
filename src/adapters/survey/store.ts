/**
 * Measures how fast a control store responds: linearizable reads, and commits to a scratch key that is
 * removed afterwards.
 */
import { setTimeout as pause } from "node:timers/promises";
import type { Revision } from "../../core/model/id.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Store } from "../../ports/store.ts";

export interface Timings {
  readonly ms: readonly SpanMs[];
  /** How many calls failed or timed out. */
  readonly failed: number;
  /** The last error, or "". */
  readonly because: string;
}

export interface Span {
  readonly forMs: SpanMs;
  readonly everyMs: SpanMs;
  /** The time limit for one call. */
  readonly timeoutMs: SpanMs;
}

/** Agents do not know this prefix, and leave its keys alone. */
const scratch = (id: string) => `doctor/${id}`;

export async function timeReads(store: Store, id: string, span: Span): Promise<Timings> {
  return await timeCalls(span, async (signal) => void (await store.get(scratch(id), signal)));
}

/** Removes the scratch key afterwards. It stays below `doctor/` if the store is lost in the meantime. */
export async function timeCommits(store: Store, id: string, span: Span): Promise<Timings> {
  const key = scratch(id);
  let revision: Revision = 0;
  let count = 0;
  try {
    return await timeCalls(span, async (signal) => {
      count += 1;
      const outcome = await store.compareAndSwap(key, revision, JSON.stringify({ count }), signal);
      if (outcome.kind === "succeeded") revision = outcome.revision;
      else if (outcome.kind === "conflict") {
        // The result of an earlier attempt whose outcome was unknown.
        revision = outcome.current?.revision ?? 0;
        throw new Error("an earlier write that timed out was applied after all");
      } else throw new Error(outcome.because);
    });
  } finally {
    const left = await store.get(key, AbortSignal.timeout(span.timeoutMs)).catch(() => null);
    if (left) await store.compareAndSwap(key, left.revision, null, AbortSignal.timeout(span.timeoutMs));
  }
}

async function timeCalls(
  { forMs, everyMs, timeoutMs }: Span,
  call: (signal: AbortSignal) => Promise<void>,
): Promise<Timings> {
  const ms: SpanMs[] = [];
  let failed = 0;
  let because = "";
  const until = performance.now() + forMs;
  do {
    const at = performance.now();
    try {
      await call(AbortSignal.timeout(timeoutMs));
      ms.push(performance.now() - at);
    } catch (error) {
      failed += 1;
      because = (error as Error).message;
    }
    await pause(Math.max(0, everyMs - (performance.now() - at)));
  } while (performance.now() < until);
  return { ms, failed, because };
}
