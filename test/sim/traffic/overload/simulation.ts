/** Plays the same users through the production code of edges, and through a balancer without a limit, and compares their timely responses. */
import { Random } from "../../../../src/core/model/primitives/random.ts";
import type { RoutingTable } from "../../../../src/core/model/routing.ts";
import type { Service } from "../../../../src/core/model/topology.ts";
import { unclassified } from "../../../../src/core/traffic/classes.ts";
import { probeEveryMs } from "../../../../src/core/traffic/distance/link-health.ts";
import type { Responder } from "../../../../src/edge/clients/responder.ts";
import { Exchange } from "../../../../src/edge/requests/exchange.ts";
import { compile, topology } from "../../../core/traffic/tables.ts";
import { defaultRules, edgeIn } from "../healthy/edges.ts";
import { Network } from "../healthy/network.ts";
import { VirtualTime } from "../healthy/virtual-time.ts";
import { Server } from "./server.ts";
import { calmMs, type OverloadWorld, slowdownOf, type User, usersOf } from "./world.ts";

/** Returns the function with which the client closes its connection. */
type Balancer = (region: number, user: User, respond: (status: number) => void) => () => void;
export type Start = (world: OverloadWorld, servers: readonly Server[], time: VirtualTime) => Balancer;

const names = ["west", "central", "east"];
const settledAfterMs = 20_000;

/** In a small world, chance moves one run by several points. So a bad run is repeated with other users until the mean is clear. */
const replays = { min: 4, max: 48, standardErrors: 2.5 };

/** All are shares of the timely responses that a fair sample of the users could get. Luck, or dropping slow requests, can exceed 1. */
interface Shares {
  /** From 20 s after the event began. */
  readonly share: number;
  readonly shareWithoutLimit: number;
  /** In the last 30 s. */
  readonly lastShare: number;
  readonly lastShareWithoutLimit: number;
  /** In the ten seconds from 10 s after the end of a stall or a spike. */
  readonly recoveredShare: number;
}

export type WorldResult = Shares & { readonly isCollapsed: boolean; readonly isWorse: boolean };

/** The shares of the result are means, and at most 1. */
export async function judgeWorld(world: OverloadWorld, start?: Start): Promise<WorldResult> {
  const runs: Shares[] = [];
  for (;;) {
    runs.push(await compareWithNoLimit({ ...world, seed: world.seed + runs.length * 2 ** 32 }, start));
    const names = Object.keys(runs[0]!) as (keyof Shares)[];
    const means = names.map((name) => [name, Math.min(1, mean(runs.map((run) => run[name])))]);
    const shares: Shares = Object.fromEntries(means);
    const margins = {
      lastShare: shares.lastShare - 0.5,
      share: shares.share - shares.shareWithoutLimit + 0.02,
    };
    const result = { ...shares, isCollapsed: margins.lastShare < 0, isWorse: margins.share < 0 };
    if (runs.length === 1 && !result.isCollapsed && !result.isWorse) return result;
    const isClear = (name: keyof typeof margins) =>
      replays.standardErrors * standardError(runs.map((run) => run[name])) < Math.abs(margins[name]);
    if (
      runs.length === replays.max ||
      (replays.min <= runs.length && isClear("share") && isClear("lastShare"))
    )
      return result;
  }
}

function mean(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}

function standardError(values: readonly number[]): number {
  const centre = mean(values);
  return Math.sqrt(mean(values.map((value) => (value - centre) ** 2)) / (values.length - 1));
}

export async function compareWithNoLimit(world: OverloadWorld, start?: Start): Promise<Shares> {
  const users = usersOf(world);
  const { afterMs, eventMs } = world;
  const edges = await play(world, users, start);
  const plain = await play(world, users, startWithoutLimit);
  const shareOf = ({ servedAt }: typeof edges, fromMs: number, untilMs: number) =>
    servedAt.filter((at) => fromMs <= at && at < untilMs).length / possible(world, users, fromMs, untilMs);
  return {
    share: shareOf(edges, settledAfterMs, afterMs),
    shareWithoutLimit: shareOf(plain, settledAfterMs, afterMs),
    lastShare: shareOf(edges, afterMs - 30_000, afterMs),
    lastShareWithoutLimit: shareOf(plain, afterMs - 30_000, afterMs),
    recoveredShare: shareOf(edges, eventMs + 10_000, eventMs + 20_000),
  };
}

/** The users of this time whose own work fits into their patience, as far as the workers suffice for a fair sample of all users. */
function possible(world: OverloadWorld, users: readonly User[], fromMs: number, untilMs: number): number {
  const slowdown = slowdownOf(world);
  const regions = world.regions - Number(world.event === "lost-region");
  const [timely, free] = [[] as User[], [] as User[]];
  let workMs = 0;
  for (const user of users) {
    if (user.at < fromMs || untilMs <= user.at) continue;
    if (user.kind === "file") free.push(user);
    else if (user.kind !== "long-poll")
      workMs +=
        user.workMs *
        slowdown *
        (user.kind === "page" && user.patienceMs <= user.workMs * slowdown ? world.tries : 1);
    if (user.kind === "page" && user.workMs * slowdown < user.patienceMs) timely.push(user);
  }
  const availableMs = world.workers * world.instances * regions * (untilMs - fromMs);
  const served = timely.length * (world.server === "unbounded" ? 1 : Math.min(1, availableMs / workMs));
  return Math.max(1, served + free.length);
}

export async function play(world: OverloadWorld, users: readonly User[], start: Start = startEdges) {
  using time = new VirtualTime(new Random(world.seed, "edges"));
  const servers = names
    .slice(0, world.regions)
    .flatMap((_, region) =>
      Array.from({ length: world.instances }, (_, index) => new Server(world, time, region, index)),
    );
  const send = start(world, servers, time);
  const isLost = (region: number) => world.event === "lost-region" && region === 0 && calmMs <= time.now;
  time.after(calmMs, () => {
    for (const server of servers) server.isListening = !isLost(server.region);
  });
  /** When users got a response. Keystrokes and long polls only disturb the measurements of the edge. */
  const servedAt: number[] = [];
  const refusedAfterMs: number[] = [];
  const attempt = (user: User, triesLeft: number): void => {
    const sentAt = time.now;
    const retryAfter = (ms: number) => {
      if (0 < triesLeft) time.after(ms, () => attempt(user, triesLeft - 1));
    };
    const timer = time.after(user.patienceMs, () => {
      timer.run = null;
      close();
      retryAfter(0);
    });
    const region = isLost(user.region) ? 1 + Math.floor(Math.random() * (world.regions - 1)) : user.region;
    const close = send(region, user, (status) => {
      if (timer.run === null) return;
      timer.run = null;
      if (status !== 200) {
        refusedAfterMs.push(time.now - sentAt);
        return retryAfter(1000);
      }
      if (user.kind === "page" || user.kind === "file") servedAt.push(time.now - calmMs);
    });
  };
  const arrive = (index: number): void => {
    const user = users[index];
    if (!user) return;
    time.after(Math.max(0, calmMs + user.at - time.now), () => {
      attempt(user, user.kind === "keystroke" ? 0 : world.tries - 1);
      arrive(index + 1);
    });
  };
  arrive(0);
  time.after(calmMs + world.afterMs, () => undefined);
  await time.runUntil(() => calmMs + world.afterMs <= time.now);
  // The end of the world closes the requests that still wait.
  return { servedAt, refusedAfterMs: [...refusedAfterMs] };
}

const startWithoutLimit: Start = (world, servers) => (region, user, respond) => {
  let isOpen = true;
  const server = servers[region * world.instances + Math.floor(Math.random() * world.instances)]!;
  const close = server.send(region, user, () => isOpen && respond(200));
  return () => {
    isOpen = false;
    close();
  };
};

const startEdges: Start = (world, servers, time) => {
  const network = new Network(servers, time);
  let table: RoutingTable = tableOf(world, servers, "calm");
  const edges = names
    .slice(0, world.regions)
    .flatMap((name, region) =>
      Array.from({ length: world.edges }, () => ({ region, ...edgeIn(name, () => table) })),
    );
  const apply = (phase: Phase) => {
    table = tableOf(world, servers, phase);
    for (const { region, backends, context } of edges) {
      backends.applyTable(table);
      for (const upstream of backends.upstreams) network.connect(region, upstream);
      if (phase === "promoted") {
        backends.named("orders")!.primaryChanged(time.now);
        context.outages.ended("orders-db");
      }
      context.outages.applyTable(table);
      context.holdQueues.wakeAll();
    }
  };
  apply("calm");
  if (world.event === "lost-region") {
    time.after(calmMs + 1000, () => apply("changing"));
    time.after(calmMs + world.eventMs, () => apply("promoted"));
  }
  for (const { backends } of edges)
    backends.busy.onReport = (instance) =>
      time.after(probeEveryMs, () => {
        for (const other of edges) other.backends.busy.receive([instance], time.now);
      });
  return (region, user, respond) => {
    const { backends, context } = edges[region * world.edges + user.edge]!;
    const upstream = {
      method: "GET",
      path: user.path,
      headers: [],
      body: null,
      bodyLength: null,
      simulated: user,
    };
    const request = {
      upstream,
      host: "orders",
      requestId: "",
      safe: true,
      idempotent: true,
      client: "10.0.0.1",
    };
    const responder = { respond } as unknown as Responder;
    const sent = { ...request, caller: null, call: null, record: null, span: null };
    new Exchange(context, backends.named("orders")!, sent, unclassified, responder).proceed();
    return () => responder.onAbort?.();
  };
};

type Phase = "calm" | "changing" | "promoted";

/** The data store is an external one, because the edge learns of its failover from the table alone. */
function tableOf(world: OverloadWorld, servers: readonly Server[], phase: Phase): RoutingTable {
  const regions = names.slice(Number(phase === "promoted"), world.regions);
  const endpoints = regions.map((region) => {
    const listed = servers.flatMap(({ url, region: at }) =>
      names[at] === region ? { url, healthPath: "/healthz", weight: 1 } : [],
    );
    return { ...listed[0]!, region, ...(1 < listed.length && { instances: listed }) };
  });
  const bulkhead = { requests: world.workers, connections: 512, pending: 1024 };
  const service: Service = {
    ...topology.services[0]!,
    endpoints,
    rules: defaultRules,
    ...(world.setting === "classes" && {
      classes: [{ name: "crawlers", priority: "sheddable", paths: ["/robots*"] }],
    }),
    ...(world.setting === "off" && { traffic: { allowsOverload: true } }),
    ...(world.setting === "bulkhead" && { traffic: { bulkhead } }),
  };
  const active = topology.regions.map((one) => ({ ...one, role: "active" as const }));
  const table = compile({ topology: { ...topology, regions: active, services: [service] } });
  const writer = { member: "pg", region: regions[0]!, gate: { host: "pg", port: 1 } };
  const store = {
    epoch: 1 + Number(phase === "promoted"),
    writer,
    changing: phase === "changing",
    external: "open" as const,
  };
  return { ...table, stores: { "orders-db": store } };
}
