/**
 * Checks liveness in a run with permanent faults.
 *
 * LIVE-1. Within six leases of the healing, the clients of a majority of regions commit, and each then keeps committing at
 *   least once a lease. Any majority counts, because a broken link does not tell which of its two regions is at fault.
 *   Delayed links lengthen both times by what they add to a commit.
 * LIVE-2. A strict data store may hold writes for its RPO instead, but that majority must still read.
 * LIVE-3. A run passes without service only if no member of the healed regions provably has every write, or all within the
 *   RPO. Such runs, and those of LIVE-2, are a bounded share of a search.
 *
 * An operator acts only where the rules demand one: in mode `approve`, if a failover would lose asynchronous writes, or if a
 * move did not help (MOVE-2, MOVE-3, USABLE-5).
 */

import { unusableAfterMs } from "../../core/model/database/reachability.ts";
import { isVoteQuorum, votersByRegionOf } from "../../core/model/voters.ts";
import { forwardingModeAt } from "../../core/sql/gate.ts";
import { type Fault, forever } from "../fault.ts";
import type { FaultInjector } from "../fault-injector.ts";
import { type Micros, millis, seconds } from "../kernel.ts";
import type { Plan } from "../plan.ts";
import { storeName } from "../shapes.ts";
import type { Site, World } from "../world.ts";

const heldWrites = "a majority read while writes were held for the RPO";
const unprovable = "stuck: nothing can be proven";

/** Each outcome is about 1 % of all runs (LIVE-3). */
const shareMax = { [heldWrites]: 0.025, [unprovable]: 0.025 };
/** In a smaller search, chance alone can exceed those shares. */
const boundedFromRuns = 500;

/** How many of `runs` ended without writes for each accepted reason, and how many may (LIVE-3). */
export function excusedRuns(counts: ReadonlyMap<string, number>, runs: number) {
  return Object.entries(shareMax).map(([outcome, share]) => ({
    outcome,
    count: counts.get(outcome) ?? 0,
    atMost: Math.floor(share * Math.max(boundedFromRuns, runs)),
  }));
}

export function expectService(
  world: World,
  injector: FaultInjector,
  { faults, minority = [] }: Plan,
  hasProofWithout: (lost: ReadonlySet<Site>) => boolean,
): void {
  const { kernel, clients, siteList, topology } = world;
  const voters = votersByRegionOf(topology);
  const lease = millis(unusableAfterMs(topology.profile)) + commitDelay(faults);
  const deadline = kernel.now + 6 * lease;
  const readAt = new Map<string, Micros>();
  const isServed = (lastAt: (host: string) => Micros | undefined) =>
    isVoteQuorum(voters, (host) => kernel.now - lease <= (lastAt(host) ?? 0));
  let writesSince = kernel.now;
  let readsSince = kernel.now;
  while (!kernel.violation && writesSince <= deadline) {
    if (writesSince + 3 * lease <= kernel.now) return kernel.hit("a majority was served while faults lasted");
    kernel.run(kernel.now + seconds(1));
    for (const { region } of clients) if (canRead(world, region)) readAt.set(region, kernel.now);
    if (!isServed((host) => clients.find(({ region }) => region === host)?.committedAt))
      writesSince = kernel.now;
    if (!isServed((host) => readAt.get(host))) readsSince = kernel.now;
    actAsOperator(world, injector);
  }
  const lost = new Set(siteList.filter((_, index) => minority.includes(index)));
  const isHeld = siteList.some((site) => storeAt(site)?.holderState?.frozen === "rpo");
  if (isHeld && topology.dataStores[0]?.strict && readsSince + 3 * lease <= kernel.now)
    return kernel.hit(heldWrites);
  if (!hasProofWithout(lost) && !hasFollowerWithinRpo(world, lost)) return kernel.hit(unprovable);
  const reasons = siteList.flatMap((site) => storeAt(site)?.waitReason || []);
  kernel.violate(
    "LIVE-1",
    `most regions' clients cannot commit; the agents say: ${reasons.join("; ") || "nothing"}`,
  );
}

/** A commit crosses a link up to three times in each direction: once from its client, and twice to a standby. */
function commitDelay(faults: readonly Fault[]): Micros {
  const delays = faults.filter(({ kind, lasts }) => kind === "delay" && forever <= lasts);
  const roundTripMs = ({ a, b }: Fault) =>
    delays
      .filter((other) => [other.a, other.b].includes(a) && [other.a, other.b].includes(b))
      .reduce((sum, { size }) => sum + size, 0);
  return millis(3 * Math.max(0, ...delays.map(roundTripMs)));
}

/** Whether a query of a client on this host would get a response now. */
function canRead(world: World, host: string): boolean {
  const writer = world.writerFor(host);
  if (!writer?.gate?.process.running || !writer.postgres?.isPrimary) return false;
  const passes = forwardingModeAt(writer.gate.state, writer.host.monotonicMs()) === "pass";
  return passes && writer.postgres.process.running && world.network.connects(host, writer.region, "gate");
}

/** Runs the command that the holder's status prints. `scheduleApprovals` approves failovers in mode `approve`. */
function actAsOperator({ kernel, siteList }: World, injector: FaultInjector): void {
  for (const site of siteList) {
    const decision = storeAt(site)?.holderState?.move?.decision;
    if (decision?.kind !== "hold") continue;
    if (decision.code === "would-lose-writes" || decision.code === "did-not-help") {
      kernel.hit(`an operator approved: ${decision.code}`);
      injector.ask("approve", null);
    } else if (decision.code === "mode" && !decision.awaitsApproval) {
      kernel.hit("an operator switched over");
      injector.ask("switchover", null);
    }
  }
}

/** With `survive: zone`, a published follower may take over within the RPO, once the faulty hosts are silent (SURVIVE-4). */
function hasFollowerWithinRpo({ oracle, members, sites, topology }: World, lost: ReadonlySet<Site>): boolean {
  const { rpo, followers = [] } = oracle.evidence?.durable ?? {};
  return followers.some(({ member }) => {
    const postgres = members.get(member);
    const site = postgres && sites.get(postgres.region);
    if (!rpo || !site || lost.has(site)) return false;
    const isHeard = ({ region }: Site) =>
      site.host.monotonicMs() - (site.agent.state?.agents[region]?.seenAt ?? 0) <
      2 * topology.profile.leaseMs;
    return rpo.position <= postgres.disk.position && ![...lost].some(isHeard);
  });
}

function storeAt({ agent }: Site) {
  return agent.process.running ? agent.state?.dataStores[storeName] : undefined;
}
