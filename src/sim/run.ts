/** Runs a plan: the faults take place, then everything is healed, and the service must recover. */

import type { LeaseRecord } from "../core/model/record.ts";
import { recordKeys } from "../core/model/record.ts";
import { regionOf } from "../core/model/topology.ts";
import { hasNonVotingRegion } from "../core/model/voters.ts";
import type { Coverage } from "./coverage.ts";
import { forever } from "./fault.ts";
import { FaultInjector } from "./fault-injector.ts";
import { type Micros, millis, seconds, type TraceLine, type Violation } from "./kernel.ts";
import { detectLoss } from "./liveness/loss-detection.ts";
import { expectService } from "./liveness/oracle.ts";
import { replaceSlowLeaders } from "./liveness/store-leader.ts";
import type { Plan } from "./plan.ts";
import type { Postgres } from "./postgres.ts";
import { storeName } from "./shapes.ts";
import { expectShortOutage, isWorking, workBudget } from "./size/oracle.ts";
import { type Site, World } from "./world.ts";

export interface RunResult {
  readonly seed: number;
  readonly violation: Violation | null;
  readonly digest: number;
  readonly acts: number;
  /** In virtual time. */
  readonly span: Micros;
  readonly acknowledged: number;
  /** The number of changes of primary. */
  readonly changes: number;
  /** Longest time between two acknowledged writes. */
  readonly longestGap: Micros;
  readonly inflicted: ReadonlyMap<string, number>;
  readonly sometimes: ReadonlyMap<string, number>;
  readonly story: readonly TraceLine[];
}

/** The deadlines after healing for writes to resume, and for all members to be back. */
const resumeWithin = seconds(60);
const fullRecoveryWithin = seconds(180);

export function run(plan: Plan, coverage?: Coverage): RunResult {
  const world = new World({ ...plan.world, ...(coverage ? { coverage } : {}) });
  const { kernel, oracle } = world;
  const injector = new FaultInjector(world);
  injector.plan(plan.faults);
  if (plan.minority) {
    for (const site of world.siteList) replaceSlowLeaders(world, site);
    detectLoss(world);
  }
  scheduleApprovals(world, injector);
  if (plan.keepsSessionsFrom !== undefined) expectSessionsKept(world, plan.keepsSessionsFrom, plan.healAt);
  if (plan.resumesWithin !== null) expectWrites(world, plan.resumesWithin.after, plan.resumesWithin.span);
  try {
    kernel.run(plan.healAt);
    if (plan.staysLocal) expectLocal(world);
    if (plan.minority)
      expectService(world, injector, plan, (lost) => findProvenCandidate(world, lost) !== "");
    else if (plan.boundsOutage) expectShortOutage(world);
    else if (!kernel.violation) runLivenessPhase(world, injector, plan);
    if (plan.expects && !kernel.sometimes.has(plan.expects.event))
      kernel.violate(plan.expects.rule, `this did not happen: ${plan.expects.event}`);
    const changes = oracle.committedEpochs - 1;
    if (plan.changesMax !== null && changes > plan.changesMax)
      kernel.violate(
        "SAFE-12",
        `the primary changed ${changes} times for one fault, but ${plan.changesMax} would be enough`,
      );
  } catch (error) {
    // A failed invariant of the core. In production the agent would exit here, and another would take over.
    kernel.violate("crash", (error as Error).stack ?? String(error));
  }
  return {
    seed: plan.world.seed,
    violation: kernel.violation,
    digest: kernel.digest >>> 0,
    acts: kernel.acts,
    span: kernel.now,
    acknowledged: oracle.acknowledged,
    changes: Math.max(0, oracle.committedEpochs - 1),
    longestGap: oracle.longestGap,
    inflicted: injector.inflicted,
    sometimes: kernel.sometimes,
    story: kernel.story ?? [],
  };
}

/** In mode `approve`, after a cold start (COLD-1), and for a second hang (BUSY-2), an operator checks every few seconds, and approves. */
function scheduleApprovals(world: World, injector: FaultInjector): void {
  const approvesAll = world.options.shape.mode === "approve" || hasNonVotingRegion(world.topology);
  world.kernel.after(seconds(3), () => {
    const awaitsApproval = world.siteList.some(({ agent }) => {
      const { pendingDecision, waitReason, holderState } = agent.state?.dataStores[storeName] ?? {};
      if (!approvesAll && holderState?.move?.cause !== "unresponsive") return false;
      return pendingDecision?.decision.kind === "approval" && pendingDecision.because === waitReason;
    });
    if (awaitsApproval) {
      world.kernel.hit("a person approved");
      injector.ask("approve", null);
    }
    scheduleApprovals(world, injector);
  });
}

/** P1, P2: writes resume within the promised time after one plain fault. */
function expectWrites(world: World, after: Micros, span: Micros): void {
  const { kernel, oracle } = world;
  kernel.at(after + span, () => {
    if (oracle.lastAckAt <= after + millis(100))
      kernel.violate("P1", `no write was acknowledged within ${span / 1000} ms of the fault`);
    else kernel.hit("writes resumed in time");
  });
}

function expectSessionsKept({ kernel, siteList: [first] }: World, from: Micros, until: Micros): void {
  kernel.at(from, () => {
    const sessions = first?.gate?.sessions;
    kernel.at(until, () => {
      if (first?.gate?.sessions !== sessions)
        kernel.violate("GATE-7", "the primary's gate closed its sessions");
    });
  });
}

function expectLocal({
  kernel,
  oracle,
  topology: {
    dataStores: [store],
  },
}: World): void {
  const holder = oracle.evidence?.holder ?? "";
  if (oracle.rpoEpoch > 0)
    kernel.violate("SURVIVE-4", `${holder} took over with a loss that could be avoided`);
  else if (store && regionOf(store, holder) !== store.members[0]?.region)
    kernel.violate("CLAIM-3", `${holder} took over although a member in the primary's region could have`);
}

/** The liveness phase, in steps, so that a run ends soon after it has recovered. */
function runLivenessPhase(world: World, injector: FaultInjector, plan: Plan): void {
  const { kernel, oracle } = world;
  const { broken } = plan;
  kernel.dispatch("fault", "heal", broken ? "all is healed but one region" : "everything is healed");
  if (broken) injector.healAllBut({ ...broken, at: 0, lasts: forever });
  else injector.healAll();
  const { lost } = injector;
  let healedAt = kernel.now;
  let hasAcceptedLoss = false;
  const worksUntil = kernel.now + workBudget(world, plan);
  for (;;) {
    kernel.run(kernel.now + seconds(plan.world.shape.layout || plan.world.size ? 0.5 : 2));
    if (kernel.violation) return;
    const sinceHealed = kernel.now - healedAt;
    const writing = oracle.lastAckAt > kernel.now - seconds(1) && oracle.lastAckAt > healedAt;
    if (writing && incompleteRecoveryReason(world, lost) === "") return;
    if (kernel.now < worksUntil && isWorking(world)) healedAt = Math.max(healedAt, kernel.now - seconds(1));
    const reason = waitReasons(world);
    if (oracle.storeRestored && sinceHealed > resumeWithin && reason !== "") {
      kernel.hit("stuck: the store was restored");
      if (!reason.includes("accept the loss of writes")) return;
      if (hasAcceptedLoss) {
        if (!hasSurvivingData(world, lost)) return kernel.hit("stuck: no copy is in reach");
        return kernel.violate(
          "liveness",
          `the store was restored, an operator accepted the loss, and there is no primary; the agents say: ${reason}`,
        );
      }
      hasAcceptedLoss = true;
      kernel.hit("a person accepted loss");
      injector.ask("allow-data-loss", null);
      healedAt = kernel.now;
      continue;
    }
    if (!writing && sinceHealed > resumeWithin) {
      if (reason.includes("has no lease of") && oracle.leaseLost)
        return kernel.hit("stuck: the lease was deleted");
      const proven = findProvenCandidate(world, lost);
      if (!proven && reason.includes("accept the loss of writes")) {
        kernel.hit("stuck: nothing can be proven");
        if (hasAcceptedLoss) {
          if (!hasSurvivingData(world, lost)) return kernel.hit("stuck: no copy is in reach");
          return kernel.violate(
            "liveness",
            `an operator accepted the loss, and there is no primary; the agents say: ${reason}`,
          );
        }
        hasAcceptedLoss = true;
        kernel.hit("a person accepted loss");
        injector.ask("allow-data-loss", null);
        healedAt = kernel.now;
        continue;
      }
      if (!proven && reason !== "") return kernel.hit("stuck: nothing can be proven");
      return kernel.violate(
        "liveness",
        `no write for ${Math.round((kernel.now - Math.max(oracle.lastAckAt, healedAt)) / 1e6)} s after the faults ended${proven ? ` although ${proven} may become primary` : ""}; the agents say: ${reason || "nothing"}`,
      );
    }
    if (sinceHealed > fullRecoveryWithin)
      return kernel.violate(
        "liveness",
        `not fully recovered ${Math.round(sinceHealed / 1e6)} s after the faults ended: ${incompleteRecoveryReason(world, lost)}; the agents say: ${reason || "nothing"}`,
      );
  }
}

function leaseOf(world: World): LeaseRecord | null {
  return (world.store.records.get(recordKeys.lease(storeName))?.record ?? null) as LeaseRecord | null;
}

/**
 * A member that may become primary, judged by the lease of the last committed primary and by the disks of the
 * living members. Empty if there is no proof for any.
 */
function findProvenCandidate(world: World, lost: ReadonlySet<Site>): string {
  const lease = world.oracle.evidence;
  const store = world.topology.dataStores[0];
  if (!lease || !store) return "";
  const living = livingMembers(world, lost);
  const published = living.filter((member) =>
    lease.durable.standbys.some(
      ({ member: name, incarnation, flushed = 0 }) =>
        name === member.name &&
        incarnation === member.disk.incarnation &&
        flushed <= (member.disk.ownEnd ?? member.disk.position),
    ),
  );
  const needed = lease.durable.standbys.length - lease.durable.acknowledgements + 1;
  const walCopy = published.find((member) => member.isWalCopy);
  for (const member of living) {
    const { disk, name } = member;
    const canUseWalCopy = walCopy?.disk.timeline !== undefined && member.couldTakeFrom(walCopy);
    const position = Math.max(disk.position, canUseWalCopy ? walCopy.disk.position : 0);
    if (!isAllowed(world, member) || position < lease.durable.position) continue;
    // WAL fetched from the WAL copy does not prove that the member kept its own writes.
    const ownPosition = disk.ownEnd ?? disk.position;
    const isLastPrimary = lease.primary?.member === name && lease.primary.incarnation === disk.incarnation;
    if (isLastPrimary && ownPosition >= lease.durable.position) return name;
    if ((!published.includes(member) && !canUseWalCopy) || disk.damage) continue;
    if (lease.durable.final || store.replication === "asynchronous") return name;
    const behind = published.filter((other) => other.disk.position <= position);
    if (lease.durable.acknowledgements > 0 && behind.length >= needed) return name;
  }
  return "";
}

/** Whether any data is left for a primary, in a region that is not lost and where the data may be. */
function hasSurvivingData(world: World, lost: ReadonlySet<Site>): boolean {
  return livingMembers(world, lost).some(
    (member) => member.disk.incarnation !== null && isAllowed(world, member),
  );
}

function livingMembers(world: World, lost: ReadonlySet<Site>): readonly Postgres[] {
  return [...world.members.values()].filter((member) => !lost.has(world.site(member.region)));
}

function isAllowed({ topology }: World, member: Postgres): boolean {
  if (member.isWalCopy) return false;
  const { jurisdictions = [] } = topology.dataStores[0] ?? {};
  const region = topology.regions.find((candidate) => candidate.name === member.region);
  return jurisdictions.length === 0 || jurisdictions.includes(region?.jurisdiction ?? "");
}

function incompleteRecoveryReason(world: World, lost: ReadonlySet<Site>): string {
  const lease = leaseOf(world);
  if (lease?.phase !== "committed") return `the lease is ${lease?.phase ?? "missing"}`;
  for (const member of world.members.values()) {
    if (lost.has(world.site(member.region))) continue;
    if (member.name === lease.holder) {
      if (!member.isPrimary) return `${member.name} holds the lease but is not primary`;
    } else if (!member.isStandby || !member.streaming) return `${member.name} does not stream`;
  }
  return "";
}

function waitReasons(world: World): string {
  const reasons: string[] = [];
  for (const { agent } of world.siteList) {
    const waitReason = agent.state?.dataStores[storeName]?.waitReason;
    if (waitReason) reasons.push(`${agent.region}: ${waitReason}`);
  }
  return reasons.join("; ");
}
