/**
 * Tells a busy server from a hung one, by /proc alone.
 *
 * Example: with 200 table scans on one core, the backend of an inspection waits a second for its turn, like every other. Clients still
 * get their results, and the next primary would get the same load. A hung server uses no CPU time and sends no WAL.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { SpanMs } from "../../../../core/model/time.ts";
import { findPostmaster, treePathsOf } from "./postmaster.ts";
import { cpuUseOf, findTree, isStopped, titleOf } from "./process-tree.ts";

/** The background processes of an idle or hung server use less than a hundredth of a core. */
const busyShare = 0.1;
/** CPU time is counted in ticks of 10 ms, so a single one proves nothing. */
const busyMinMs: SpanMs = 20;
/** How long a sign of work is believed, because a scan of hundreds of processes takes 20 ms. */
const believedForMs: SpanMs = 1000;

/** The title of a backend of the agent that waits for another session's lock, as during `VACUUM FULL` of a catalog. */
const blockedAgent = / holdfast \S+ \[local\] .* waiting[\s\0]*$/;

interface Sample {
  readonly at: number;
  readonly processes: ReadonlyMap<number, { isRunnable: boolean; cpuMs: number; title: string }>;
}

export class WorkWatch {
  readonly #dataDir: string;
  #last: Sample | null = null;
  #workedAt = Number.NEGATIVE_INFINITY;

  constructor(dataDir: string) {
    this.#dataDir = dataDir;
  }

  /** Whether the server has shown a sign of work just now. */
  get hasWorked(): boolean {
    return performance.now() < this.#workedAt + believedForMs;
  }

  /** Watches the server for `forMs`. `backendPid` is the backend whose response is late, if it is known. */
  async watch(forMs: SpanMs, backendPid: number | null): Promise<boolean> {
    if (!this.hasWorked && backendPid !== null && cpuUseOf(backendPid).isRunnable)
      this.#workedAt = performance.now();
    const isRecent = this.#last !== null && performance.now() < this.#last.at + believedForMs;
    const before = this.hasWorked ? null : isRecent ? this.#last : this.#sample();
    await sleep(forMs);
    if (before !== null && showsWork(before, this.#sample())) this.#workedAt = performance.now();
    // Its backends may still run, but no client can log in.
    const postmaster = findPostmaster(this.#dataDir);
    if (postmaster === null || isStopped(postmaster.pid)) this.#workedAt = Number.NEGATIVE_INFINITY;
    else if (before === null) return true;
    return this.hasWorked;
  }

  #sample(): Sample {
    const processes = findTree(treePathsOf(this.#dataDir)).map(
      ({ pid }) => [pid, { ...cpuUseOf(pid), title: titleOf(pid) }] as const,
    );
    this.#last = { at: performance.now(), processes: new Map(processes) };
    return this.#last;
  }
}

/** New processes do not count, because clients keep logging in to a hung server. */
function showsWork(before: Sample, after: Sample): boolean {
  let cpuMs = 0;
  for (const [pid, now] of after.processes) {
    if (blockedAgent.test(now.title)) return true;
    const then = before.processes.get(pid);
    if (!then) continue;
    if (then.isRunnable && now.isRunnable) return true;
    // The title of a WAL sender ends with the position that it has sent.
    if (then.title !== now.title && [then, now].every(({ title }) => title.includes(" walsender ")))
      return true;
    cpuMs += now.cpuMs - then.cpuMs;
  }
  return Math.max(busyMinMs, busyShare * (after.at - before.at)) <= cpuMs;
}
