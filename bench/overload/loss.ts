/** Two regions under more load than either can serve alone, and the loss of the first. */
import { setTimeout as pause } from "node:timers/promises";
import { benchTable, startEdge } from "../shared/edge.ts";
import { get, type LoadResult, runLoad } from "../shared/open-loop.ts";
import { startService } from "./service.ts";
import { classes } from "./shed.ts";

const lostAtMs = 6000;
const forMs = 16_000;
const lookEveryMs = 50;
/** Requests admitted before the limit fell stay in flight for a moment longer. */
const limitHoldsMs = 500;

export interface RegionLoss {
  readonly how: "kill" | "freeze";
  readonly offeredPerSecond: number;
  /** The highest ratio of edge attempts to client requests in any second. */
  readonly ratioMost: number;
  /** That ratio for each second. */
  readonly ratios: readonly number[];
  /**
   * The most requests in flight at the surviving region, by its own count; and the edge's limit at that
   * moment.
   */
  readonly underMost: number;
  readonly limitThen: number;
  /** Samples in which the region had more requests in flight than the limit. */
  readonly overLimit: number;
  /**
   * Successful responses per second as a share of one region's capacity, from the third second after the
   * loss.
   */
  readonly answeredShare: number;
}

export async function loseRegion(order: {
  readonly folder: string;
  readonly capacity: number;
  readonly how: "kill" | "freeze";
}): Promise<RegionLoss> {
  const west = await startService();
  const central = await startService();
  const edge = await startEdge(order.folder);
  try {
    await edge.apply(
      benchTable({
        west: west.port,
        central: central.port,
        healthPath: "/healthz",
        classes,
        rules: { holdMaxMs: 1000, tryTimeoutMs: 500 },
      }),
    );
    const offeredPerSecond = 1.5 * order.capacity;
    const load = runLoad({
      host: "127.0.0.1",
      port: edge.httpPort,
      // The critical class alone stays below one region's capacity.
      streams: [
        { request: get("/", "x-class: critical"), perSecond: offeredPerSecond * 0.3 },
        { request: get("/", "x-class: standard"), perSecond: offeredPerSecond * 0.2 },
        { request: get("/", "x-class: sheddable"), perSecond: offeredPerSecond * 0.5 },
      ],
      forMs,
      timeoutMs: 2000,
    });
    await pause(lostAtMs);
    west.signal(order.how === "kill" ? "SIGKILL" : "SIGSTOP");
    let underMost = 0;
    let limitThen = 0;
    let overLimit = 0;
    const limitOf = async () =>
      (await edge.state()).upstreams.find(({ region }) => region === "central")?.limit ?? 0;
    const limits: { readonly at: number; readonly limit: number }[] = [];
    await central.counts();
    for (let until = performance.now() + forMs - lostAtMs; performance.now() < until;) {
      await pause(lookEveryMs);
      const now = performance.now();
      limits.push({ at: now, limit: await limitOf() });
      const counts = await central.counts();
      limits.push({ at: now, limit: await limitOf() });
      const highest = Math.max(
        ...limits.filter(({ at }) => now - limitHoldsMs <= at).map(({ limit }) => limit),
      );
      // Between two samples the limit may have grown and shrunk by a step or two
      // (`core/traffic/admission/concurrency`).
      const allowed = highest + Math.ceil(0.4 * Math.sqrt(highest));
      if (allowed < counts.underMost) overLimit++;
      if (underMost < counts.underMost) [underMost, limitThen] = [counts.underMost, highest];
    }
    const result = await load;
    const all = ratios(result);
    return {
      how: order.how,
      offeredPerSecond,
      ratioMost: Math.max(...all),
      ratios: all,
      underMost,
      limitThen,
      overLimit,
      answeredShare: answeredAfter(result, lostAtMs + 3000) / order.capacity,
    };
  } finally {
    await edge.stop();
    await west.stop();
    await central.stop();
  }
}

/**
 * Grouped by the second in which requests were due. A request without a response reports no attempts, so it
 * counts with the highest number seen.
 */
function ratios(result: LoadResult): readonly number[] {
  const triesMost = result.tries.reduce((most, each) => Math.max(most, each), 1);
  const tries = new Float64Array(forMs / 1000);
  const requests = new Float64Array(forMs / 1000);
  for (let at = 0; at < result.count; at++) {
    const second = Math.floor((result.dueMs[at] as number) / 1000);
    requests[second] = (requests[second] as number) + 1;
    tries[second] =
      (tries[second] as number) + (result.status[at] === 0 ? triesMost : (result.tries[at] as number));
  }
  return [...tries].map((sum, second) => sum / (requests[second] as number));
}

function answeredAfter(result: LoadResult, fromMs: number): number {
  let answered = 0;
  for (let at = 0; at < result.count; at++)
    if (fromMs <= (result.dueMs[at] as number) && result.status[at] === 200) answered++;
  return (answered / (forMs - fromMs)) * 1000;
}
