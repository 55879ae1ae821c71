/** Random worlds without a fault: applications with worker pools and regional sessions, their users, and a rolling deployment. */
import { Random } from "../../../../src/core/model/primitives/random.ts";

export const durationMs = 120_000;

export interface Call {
  readonly method: "GET" | "POST";
  readonly path: string;
  readonly workMs: number;
  /** Round trips to the primary, which is in region 0. */
  readonly queries: number;
}

export interface Visit {
  readonly region: number;
  readonly at: number;
  /** A member logs in first. A crawler exceeds its rate limit. */
  readonly kind: "member" | "guest" | "crawler";
  readonly steps: readonly { readonly call: Call; readonly thinkMs: number }[];
}

export interface HealthyWorld {
  readonly seed: number;
  /** Regions lie on a line, and the difference of two positions is their round trip. */
  readonly positionsMs: readonly number[];
  /** The instances of each region, and the workers of each instance. */
  readonly instances: number;
  readonly workers: number;
  /** The share of time for which the farthest region's workers would be busy with its own users. */
  readonly load: number;
  readonly page: Call;
  /** The time of the slowest route, or 0 if the application has none. */
  readonly exportMs: number;
  /** How long each instance is away in the deployment, or 0 if there is none. */
  readonly restartMs: number;
  readonly visits: readonly Visit[];
}

export function healthyWorldOf(seed: number): HealthyWorld {
  const random = new Random(seed, "healthy world");
  const spanMs = random.pick([0, 20, 80, 140]);
  const positionsMs = random.chance(0.5) ? [0, spanMs] : [0, spanMs / 2, spanMs];
  const instances = random.pick([1, 1, 2, 3]);
  const workers = random.pick([2, 4, 8]);
  const queries = random.pick([0, 2, 5, 20]);
  const page: Call = { method: "GET", path: "/page", workMs: random.skewed(20, 1000), queries };
  const exportMs = random.chance(0.5) ? random.skewed(2000, 30_000) : 0;
  const routes: readonly (readonly [upTo: number, Call])[] = [
    [exportMs === 0 ? 0 : 0.01, { ...page, path: "/export", workMs: exportMs }],
    [0.2, { ...page, path: "/icon", workMs: 1, queries: 0 }],
    [0.3, { ...page, method: "POST", path: "/order" }],
  ];
  const meanMs = 0.8 * (page.workMs + queries * spanMs) + 0.01 * exportMs;
  const capacityRps = (1000 * instances * workers) / meanMs;
  // More requests would cost time, and show nothing new.
  const rate = Math.min(8, (0.1 + 0.7 * random.fraction()) * capacityRps);
  const memberShare = random.pick([0, 0.5, 1]);
  const length = random.pick([3, 10]);
  const pauseMs = (mean: number) => -mean * Math.log(1 - random.fraction());
  const step = () => {
    const point = random.fraction();
    const call = routes.find(([upTo]) => point < upTo)?.[1] ?? page;
    return {
      call: { ...call, workMs: call.workMs * (0.7 + 0.6 * random.fraction()) },
      thinkMs: pauseMs(2000),
    };
  };
  const visits: Visit[] = [];
  for (const region of positionsMs.keys())
    for (let at = pauseMs(1000); at < durationMs; at += pauseMs((1000 * length) / rate)) {
      const kind = random.chance(memberShare) ? "member" : "guest";
      visits.push({
        region,
        at,
        kind,
        steps: Array.from({ length: length - Number(kind === "member") }, step),
      });
    }
  if (random.chance(0.25)) {
    const steps = Array.from({ length: 200 }, () => ({ call: page, thinkMs: 100 }));
    visits.push({ region: random.below(positionsMs.length), at: durationMs / 4, kind: "crawler", steps });
  }
  const restartMs = 1 < instances && random.chance(0.5) ? random.between(1000, 10_000) : 0;
  return {
    seed,
    positionsMs,
    instances,
    workers,
    load: rate / capacityRps,
    page,
    exportMs,
    restartMs,
    visits,
  };
}
