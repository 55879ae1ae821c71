/** The ports to one region's member, fencer, gate, edge and peers, on the models of the simulator. */

import type { AgentParts, MemberParts } from "../../../src/agent/parts.ts";
import { createPlanes } from "../../../src/agent/planes.ts";
import { ownVersionInfo } from "../../../src/core/model/formats.ts";
import type { MemberInspection } from "../../../src/core/model/inspection.ts";
import type { Clock } from "../../../src/ports/clock.ts";
import { millis } from "../../../src/sim/kernel.ts";
import { raiseFloor } from "../../../src/sim/member/disk.ts";
import type { Timeline } from "../../../src/sim/timeline.ts";
import type { Site, World } from "../../../src/sim/world.ts";
import { simulatedDatabase } from "./database.ts";
import { simulatedRouter } from "./router.ts";
import type { Life } from "./store.ts";

/** Data that was restored beside a member. It is on the host's disk, and survives its agent. */
export interface Restored extends NonNullable<MemberInspection["restored"]> {
  readonly timeline: Timeline;
  readonly position: number;
}

export interface HostDisk {
  restored?: Restored | undefined;
}

/** The host name of an endpoint that never responds. */
export const brokenHost = "broken";

export function hostParts(world: World, site: Site, disk: HostDisk, life: Life, clock: Clock) {
  const { kernel } = world;
  const { region, postgres, operations, fencer, gate, edge } = site;
  if (!postgres || !operations || !fencer || !gate || !edge) throw new Error(`${region} lacks a part`);

  /** A call that reaches its target after a millisecond, unless the agent is dead. */
  const call = <T>(act: (reply: (result: T) => void) => void) =>
    new Promise<T>((resolve) => {
      if (life.isAlive()) kernel.after(millis(1), () => act((result) => life.deliver(() => resolve(result))));
    });
  const ask = <T>(respond: () => T) => call<T>((reply) => reply(respond()));

  const database = simulatedDatabase({
    postgres,
    operations,
    call,
    members: world.members,
    isAgentAlive: life.isAlive,
    onOperation: () => site.agent.operations++,
  });

  /** Puts the restored data in the place of the member's own. `initialize` then starts it. */
  const swapInRestored = (epoch: number) => {
    const { restored } = disk;
    if (!restored?.isReady || postgres.disk.ledEpoch === epoch) return;
    const { timeline: parent, position } = restored;
    postgres.kill();
    postgres.eraseData();
    raiseFloor(postgres.disk, epoch);
    const own = {
      id: -epoch,
      number: 100 + epoch,
      member: postgres.name,
      epoch,
      acknowledged: -1,
      recent: [],
    };
    const timeline = { ...own, parent, forkedAt: position };
    const incarnation = postgres.newIncarnation();
    Object.assign(postgres.disk, { incarnation, ledEpoch: epoch, timeline, position: position + 100 });
    disk.restored = undefined;
    world.oracle.lossAcceptedEpoch = epoch;
    world.oracle.onPromoted(postgres, epoch);
  };

  const member = {
    database: {
      ...database,
      inspect: () =>
        ask(() => ({ ...postgres.inspect(), ...(disk.restored && { restored: disk.restored }) })),
      initialize(request: { readonly epoch: number; readonly restores?: true }, signal: AbortSignal) {
        if (request.restores && life.isAlive()) swapInRestored(request.epoch);
        return database.initialize(request, signal);
      },
      onLost() {},
      expect() {},
      roleKeys: async () => ({ storedKeys: { app: "key" } }),
      queryScalar: async () => "",
      remember: ({ epoch, publication }: { readonly epoch: number; readonly publication: number }) =>
        ask(() => {
          if (postgres.disk.floor === epoch)
            postgres.disk.publication = Math.max(postgres.disk.publication, publication);
        }),
    } as unknown as MemberParts["database"],
    fencer: {
      keepAlive: ({ epoch, deadline, singletonsAfter = 0 }) =>
        ask(() => fencer.keepAlive(epoch, deadline, singletonsAfter)),
      disarm: ({ epoch }) => ask(() => fencer.disarm(epoch)),
      whyUnguarded: async () => "the simulator has no singletons",
      state: () =>
        ask(() => ({
          reads: [],
          version: ownVersionInfo.version,
          armed: fencer.kind === "armed",
          epoch: fencer.epoch,
          deadline: fencer.deadlineMs,
          firedEpoch: fencer.firedEpoch,
          fired: 0,
          lastFiring: "",
        })),
      close: async () => {},
    },
    gate: {
      order: (order) => ask(() => gate.order(order)).then(() => true),
      drain: () => ask(() => gate.drain()).then(() => 0),
      sessions: async () => [],
      close: async () => {},
    },
  } satisfies MemberParts;

  const router = simulatedRouter(edge, ask, ({ table }) => {
    for (const route of Object.values(table.stores).filter(({ external }) => !external))
      if (route.writer?.region !== region) gate.see(route.epoch);
    return true;
  });

  const probe = (url: string) =>
    ask(() => {
      const { hostname, pathname } = new URL(url);
      if (hostname === brokenHost) world.oracle.onProbeFailed(region, pathname.split("/")[1] ?? "");
      const ok = hostname !== brokenHost && world.serves(region, hostname);
      return { ok, tookMs: 1, problem: ok ? "" : "no response", certificateEndsAt: null };
    });

  return {
    members: new Map([[postgres.name, member]]),
    planes: createPlanes({
      region,
      clock,
      log() {},
      planes: [{ name: `edge-${region}`, kind: "edge", router }],
    }),
    prober: { http: probe, journey: probe, dependency: probe, close: async () => {} },
    peers: {
      requestPromise: (to, question) =>
        call((reply) => {
          if (!world.sites.has(to)) return reply({ kind: "refused", because: "the host has not joined" });
          world.askPeer(region, to, question, (promised, because) =>
            reply(promised ? { kind: "promised" } : { kind: "refused", because }),
          );
        }),
      sendSeal: (to, { member, ...told }) =>
        ask(() => {
          if (world.sites.has(to)) world.sendToPeer(region, to, { kind: "seal-told", member, told });
        }),
      readWal: () => Promise.reject(new Error("there is no copy of the WAL")),
      readHotPages: async () => [],
      refreshCopy: () => Promise.reject(new Error("there is no following state")),
      topUpCache: async () => ({ isDone: true }),
      readUpgradePiece: async () => Buffer.alloc(0),
      keepConnectionsWarm: async () => {},
      close: async () => {},
    },
  } satisfies Partial<AgentParts>;
}
