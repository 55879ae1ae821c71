/**
 * Judges the outages of a large database, from the real rates and positions of its members.
 *
 * SIZE-1. An outage exceeds the shortest possible one by at most one lease plus 20 %. The shortest one ends when the lease is
 *   free, enough members know the end of their WAL for a proof, and the quickest member has replayed every write. For a
 *   switchover it is the shutdown of the primary, and the time until commits have a standby again.
 * SIZE-2. Meanwhile no agent asks an operator to accept the loss of writes.
 */

import { sealsNeeded } from "../../core/model/promotion.ts";
import { type RequestRecord, recordKeys } from "../../core/model/record.ts";
import { type Micros, millis, seconds } from "../kernel.ts";
import type { Plan } from "../plan.ts";
import type { Postgres } from "../postgres.ts";
import type { World } from "../world.ts";

const tolerance = 1.2;
const step = millis(250);
/** Replies that were in flight at the fault have arrived by then. */
const inFlight = millis(200);
const switchoverWithin = seconds(3 * 3600);

/** Runs the world from its last fault until writes continue. */
export function expectShortOutage(world: World): void {
  const { kernel, oracle, topology, store, siteList } = world;
  const faultAt = kernel.now;
  const request = () =>
    store.records.get(recordKeys.request("switchover-1"))?.record as RequestRecord | undefined;
  const shortest = request() ? shortestSwitchover(world, request()) : shortestFailover(world);
  if (!Number.isFinite(shortest)) return kernel.hit("stuck: nothing can be proven");
  const limit = tolerance * shortest + millis(topology.profile.leaseMs);
  let changedAt = faultAt + inFlight;
  while (!kernel.violation && oracle.lastAckAt <= changedAt) {
    const gapFrom = Math.max(faultAt, oracle.lastAckAt);
    kernel.run(Math.min(kernel.now + step, Math.ceil(gapFrom + limit)));
    if (Math.max(faultAt, oracle.lastAckAt) + limit <= kernel.now)
      return kernel.violate(
        "SIZE-1",
        `no write for ${Math.round(limit / 1000)} ms, although the outage could have ended after ${Math.round(shortest / 1000)} ms`,
      );
    for (const { agent } of siteList) {
      const { pendingDecision, waitReason } = agent.state?.dataStores[world.storeName] ?? {};
      if (pendingDecision?.decision.kind === "loss" && pendingDecision.because === waitReason)
        return kernel.violate(
          "SIZE-2",
          `waiting would do, but the agent of ${agent.region} says: ${waitReason}`,
        );
    }
    const { status } = request() ?? {};
    if (status !== "pending" && status !== "running") continue;
    changedAt = kernel.now;
    if (faultAt + switchoverWithin < kernel.now)
      return kernel.violate("liveness", "the switchover does not end");
  }
  kernel.hit("an outage was as short as possible");
  if (seconds(60) < shortest) kernel.hit("replay took over a minute");
}

function shortestSwitchover({ members, oracle }: World, request: RequestRecord | undefined): Micros {
  const { holder = "", durable } = oracle.evidence ?? {};
  const { stopMs = 0, startMs = 0 } = members.get(holder)?.replay?.size ?? {};
  const target = request?.toMember ?? `pg-${request?.toRegion}`;
  const others = (durable?.standbys ?? []).filter(({ member }) => member !== target);
  const streamsAfter = others.map(({ member }) => members.get(member)?.replay?.timeLeft() ?? 0);
  return millis(stopMs) + Math.min(millis(startMs), ...streamsAfter);
}

function shortestFailover(world: World): Micros {
  const { evidence } = world.oracle;
  if (!evidence) return Number.POSITIVE_INFINITY;
  const { durable, holder } = evidence;
  const living = [...world.members.values()].filter(({ region }) => world.site(region).host.up);
  const primary = living.find(({ name }) => name === holder);
  const standbys = living.filter((member) => member !== primary);
  const freeAfter = primary ? 0 : millis(world.topology.profile.leaseMs);
  // A stopped member cannot know whether to follow the primary or to start sealed until the lease is free.
  const replayedAfter = ({ process: server, replay }: Postgres, position?: number) =>
    (server.alive ? 0 : freeAfter) + (replay?.timeLeft(position) ?? 0);
  const sealedAfter = (member: Postgres) => (member.process.alive ? 0 : replayedAfter(member));
  const published = standbys
    .filter(({ name }) => durable.standbys.some(({ member }) => member === name))
    .sort((a, b) => sealedAfter(a) - sealedAfter(b));
  // Any asynchronous standby may have the newest writes.
  const last = published.at(durable.acknowledgements === 0 ? -1 : sealsNeeded(durable) - 1);
  const provenAfter = Math.max(freeAfter, last ? sealedAfter(last) : Number.POSITIVE_INFINITY);
  const end = Math.max(...published.map(({ disk }) => disk.position));
  const servesAfter = (member: Postgres) =>
    Math.max(provenAfter, replayedAfter(member)) +
    Math.max(0, replayedAfter(member, end) - replayedAfter(member));
  return Math.min(
    ...standbys.filter(({ isWalCopy }) => !isWalCopy).map(servesAfter),
    primary ? replayedAfter(primary) : Number.POSITIVE_INFINITY,
  );
}

/** Whether a member starts, replays a backlog or writes a checkpoint. */
export function isWorking({ members }: World): boolean {
  return [...members.values()].some(
    ({ process: server, replay }) => server.running && step < (replay?.timeLeft() ?? 0),
  );
}

/** How long such work may postpone the deadlines of the liveness phase: every member does all of it twice. */
export function workBudget({ options }: World, { faults }: Plan): Micros {
  const bytes = faults.reduce((sum, { kind, size }) => sum + (kind === "batch" ? size : 0), 0);
  const spansMs = (options.size?.members ?? []).map(
    (size) => bytes / size.replayBytesPerMs + size.startMs + size.checkpointMs + size.stopMs,
  );
  return millis(2 * spansMs.reduce((sum, ms) => sum + ms, 0));
}
