/** Load on several routes, in turns so short that all of them see the same machine conditions. */
import { execFile } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { promisify } from "node:util";
import { folder } from "../../test/edge/parts/edges.ts";
import { password } from "../../test/edge/parts/postgres.ts";
import { median } from "../shared/median.ts";

export interface Route {
  /** Each route has its own database, because a paused client keeps its row locks. */
  readonly database: string;
  readonly name: string;
  readonly port: number;
  /** The proxy's process IDs. */
  readonly pids: readonly number[];
}

/** The measurement of one route in one round. */
export interface Sample {
  readonly name: string;
  readonly perSecond: number;
  /** CPU time of the proxy per transaction. */
  readonly proxyUs: number;
}

export interface Turns {
  readonly rounds: number;
  /** For each route in each round. */
  readonly seconds: number;
}

const turnMs = 100;

/** Keeps one pgbench per route connected, and pauses all but one. A first round is not counted: sessions begin, and caches fill. */
export async function pgbenchInTurns(
  routes: readonly Route[],
  flags: readonly string[],
  { rounds, seconds }: Turns,
  sslMode?: string,
): Promise<Sample[]> {
  using logs = folder();
  using running = new DisposableStack();
  const loads = routes.map((route) => {
    const log = join(logs.path, route.name);
    // pgbench ends in order, and completes its log, at the alarm that -T sets.
    const done = run("pgbench", route, ["-n", "-T", "3600", "-l", `--log-prefix=${log}`, ...flags], sslMode);
    running.defer(() => done.child.kill("SIGKILL"));
    done.catch(() => undefined);
    done.child.kill("SIGSTOP");
    return { route, done, log: `${log}.${done.child.pid}` };
  });
  const measured = [];
  for (let round = 0; round <= rounds; round++) {
    const from = Date.now();
    const shares = loads.map((load) => ({ load, activeMs: 0, cpuBefore: cpuUs(load.route) }));
    for (let spentMs = 0; spentMs < seconds * 1000; spentMs += turnMs)
      for (const share of shares) {
        const since = performance.now();
        share.load.done.child.kill("SIGCONT");
        await pause(turnMs);
        share.load.done.child.kill("SIGSTOP");
        share.activeMs += performance.now() - since;
      }
    const to = Date.now();
    if (round > 0)
      measured.push(
        ...shares.map((one) => ({ ...one, from, to, us: cpuUs(one.load.route) - one.cpuBefore })),
      );
  }
  const ends = new Map<Route, readonly number[]>();
  for (const { done } of loads) for (const signal of ["SIGALRM", "SIGCONT"] as const) done.child.kill(signal);
  for (const { route, done, log } of loads) {
    await done;
    const lines = readFileSync(log, "latin1").matchAll(/ (\d+) (\d+)\n/g);
    ends.set(
      route,
      Array.from(lines, ([, s, us]) => Number(s) * 1000 + Number(us) / 1000),
    );
  }
  return measured.map(({ load: { route }, activeMs, from, to, us }) => {
    const count = ends.get(route)?.filter((at) => from <= at && at < to).length ?? 0;
    return { name: route.name, perSecond: (1000 * count) / activeMs, proxyUs: us / count };
  });
}

/** Medians by route. `ratio`: of its rate to that of `reference`, round by round. */
export function summarize(samples: readonly Sample[], reference: string) {
  const of = (route: string) => samples.filter(({ name }) => name === route);
  const rowOf = (all: readonly Sample[]) => {
    const ratios = of(reference).map(({ perSecond }, at) => (all[at]?.perSecond ?? 0) / perSecond);
    return {
      perSecond: Math.round(median(all.map(({ perSecond }) => perSecond))),
      proxyUs: Number(median(all.map(({ proxyUs }) => proxyUs)).toFixed(1)),
      ...(ratios.length > 0 && {
        ratio: Number(median(ratios).toFixed(2)),
        range: `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`,
      }),
    };
  };
  return Object.fromEntries(samples.map(({ name }) => [name, rowOf(of(name))]));
}

export function run(
  program: string,
  { database, port }: Pick<Route, "database" | "port">,
  flags: readonly string[],
  PGSSLMODE = "disable",
) {
  const env = { ...process.env, LC_ALL: "C", PGPASSWORD: password, PGSSLMODE };
  return promisify(execFile)(
    program,
    ["-h", "127.0.0.1", "-p", String(port), "-U", "test", ...flags, database],
    {
      env,
    },
  );
}

/** Of all threads. `schedstat` counts nanoseconds, where `stat` counts ticks of 10 ms. */
export function cpuUs({ pids }: Route): number {
  return pids
    .flatMap((pid) => readdirSync(`/proc/${pid}/task`).map((task) => `/proc/${pid}/task/${task}/schedstat`))
    .reduce((sum, file) => sum + Number.parseInt(readFileSync(file, "utf8"), 10) / 1000, 0);
}
