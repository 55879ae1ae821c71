/** A random service, its users, and one event that may overload it. */
import { Random } from "../../../../src/core/model/primitives/random.ts";

export const calmMs = 15_000;

export interface OverloadWorld {
  readonly seed: number;
  /** `workers` serve a queue in order, `cpu` shares its cores among all requests, and `unbounded` has no queue. */
  readonly server: "workers" | "cpu" | "unbounded";
  readonly workers: number;
  /** What the service drops when a connection closes. */
  readonly cancels: "nothing" | "queued" | "all";
  /** With `mixed` one request in twenty takes 20 times as long, and with `hidden` it has the same path. `pages` has a path for each page. */
  readonly routes: "even" | "varied" | "mixed" | "hidden" | "pages";
  readonly meanMs: number;
  /** Requests beside the ordinary ones. Only `type-ahead` needs a worker. */
  readonly extra: "none" | "files" | "long-polls" | "type-ahead";
  readonly regions: number;
  /** In each region. */
  readonly instances: number;
  readonly edges: number;
  readonly setting: "default" | "classes" | "bulkhead" | "off";
  /** The load before the event, as a share of the capacity. */
  readonly utilization: number;
  readonly patienceMs: number;
  /** The share of users who wait ten times as long. */
  readonly patientShare: number;
  readonly tries: number;
  /** A `surge` and a `slowdown` last. `factor` multiplies the load, or for a `slowdown` the work. */
  readonly event: "stall" | "spike" | "surge" | "lost-region" | "slowdown";
  readonly factor: number;
  /** Multiplies the work in addition to another event, as a more distant primary does. */
  readonly alsoSlower?: number;
  readonly eventMs: number;
  /** How long the world continues after the event has begun. */
  readonly afterMs: number;
}

export function overloadWorldOf(seed: number): OverloadWorld {
  const random = new Random(seed, "overload");
  const server = random.pick([
    "workers",
    "workers",
    "workers",
    "workers",
    "cpu",
    "cpu",
    "unbounded",
  ] as const);
  const event = random.pick(["stall", "spike", "surge", "surge", "lost-region", "slowdown"] as const);
  const isLarge = server === "workers" && random.chance(0.02);
  const workers =
    server === "cpu" ? random.between(1, 4) : isLarge ? random.skewed(32, 501) : random.skewed(2, 33);
  const regions = event === "lost-region" ? random.between(2, 3) : random.pick([1, 1, 1, 2]);
  const instances = isLarge ? 1 : random.pick([1, 1, 1, 2, 3]);
  // Most worlds are small, so that thousands fit into an hour.
  const perSecond = random.skewed(10, 50) * (isLarge ? 6 : 1);
  const meanMs = Math.min(2000, (1000 * workers * regions * instances) / perSecond);
  const patienceMs = random.pick([1000, 2000, 2000, 5000, 10_000].filter((ms) => 4 * meanMs <= ms));
  const setting =
    server === "workers"
      ? random.pick(["default", "default", "default", "classes", "bulkhead"] as const)
      : "default";
  const extra = random.pick(["none", "none", "none", "files", "long-polls", "type-ahead"] as const);
  return {
    seed,
    server,
    workers,
    cancels: random.pick(["nothing", "nothing", "queued", "all"] as const),
    routes: random.pick(["even", "varied", "mixed", "hidden", "pages"] as const),
    meanMs,
    // A bulkhead counts all requests, so it equals the workers only if all need one.
    extra: setting === "bulkhead" && extra !== "type-ahead" ? "none" : extra,
    regions,
    instances,
    edges: random.pick([1, 1, 2, 3]),
    setting,
    utilization: 0.4 + 0.4 * random.fraction(),
    patienceMs,
    patientShare: random.pick([0, 0, 0.1, 0.5]),
    tries: random.pick([1, 3]),
    event,
    afterMs: patienceMs < 5000 ? 60_000 : 100_000,
    // No limit can help workers whose own time uses up the patience of their users.
    factor: Math.min(
      1.5 + 3.5 * random.fraction(),
      event === "slowdown" && server !== "unbounded" ? patienceMs / 2 / meanMs : 5,
    ),
    eventMs:
      event === "stall"
        ? random.between(2000, 10_000)
        : event === "spike"
          ? random.between(5000, 15_000)
          : event === "lost-region"
            ? 6000
            : 0,
  };
}

/** The factor by which the work has grown after the event. */
export function slowdownOf({ event, factor, alsoSlower = 1 }: OverloadWorld): number {
  return event === "slowdown" ? factor : alsoSlower;
}

export interface User {
  /** Relative to the event. */
  readonly at: number;
  readonly kind: "page" | "file" | "long-poll" | "keystroke";
  readonly path: string;
  readonly workMs: number;
  readonly patienceMs: number;
  readonly region: number;
  readonly edge: number;
}

/** The users in the order of their arrival. */
export function usersOf(world: OverloadWorld): User[] {
  const random = new Random(world.seed, "users");
  const { meanMs, routes, event, extra } = world;
  const calmPerMs = (world.utilization * world.workers * world.instances * world.regions) / meanMs;
  const exponential = () => -Math.log(1 - random.fraction());
  const users: User[] = [];
  for (let at = -calmMs; at < world.afterMs;) {
    const isRaised = 0 <= at && (event === "surge" || (event === "spike" && at < world.eventMs));
    at += exponential() / (calmPerMs * (isRaised ? world.factor : 1));
    const isSlow = (routes === "mixed" || routes === "hidden") && random.chance(0.05);
    const spread = routes === "varied" ? exponential() : 0.6 + 0.8 * random.fraction();
    const page = {
      at,
      kind: "page",
      path:
        routes === "pages"
          ? `/${lettersOf(random.skewed(1, 100_000))}`
          : isSlow && routes === "mixed"
            ? "/report"
            : "/page",
      workMs: meanMs * spread * (routes === "mixed" || routes === "hidden" ? (isSlow ? 20 : 1) / 1.95 : 1),
      patienceMs: world.patienceMs * (random.chance(world.patientShare) ? 10 : 1),
      region: random.below(world.regions),
      edge: random.below(world.edges),
    } as const;
    if (extra === "type-ahead" && random.chance(0.2))
      users.push({
        ...page,
        kind: "keystroke",
        path: "/search",
        workMs: meanMs * spread,
        patienceMs: random.between(100, 400),
      });
    else users.push(page);
    if (extra === "files" && random.chance(0.7))
      users.push({ ...page, kind: "file", path: "/logo.png", workMs: 2 });
    if (extra === "long-polls" && random.chance(0.2))
      users.push({
        ...page,
        kind: "long-poll",
        path: "/events",
        workMs: random.between(1000, 25_000),
        patienceMs: 40_000,
      });
  }
  return users;
}

/** An edge ignores the segments of a path that have a digit. */
function lettersOf(number: number): string {
  return String(number).replaceAll(/\d/g, (digit) => "abcdefghij"[Number(digit)]!);
}
