/**
 * Checks the promises from outside the code under test. The oracle sees the simulated processes, disks and clocks, and the
 * replies to clients.
 *
 * SAFE-1. When an epoch is committed, its primary has every acknowledged write. A write that is acknowledged late is there too.
 * SAFE-2. No member acknowledges a write in an epoch after a higher one has acknowledged.
 * SAFE-3. Epochs rise; each belongs to one member; no member acknowledges a write in one that is not committed.
 * SAFE-4. No member acknowledges a write in an epoch after a higher one was committed.
 * SAFE-5. No edge goes back to an older epoch, unless it restarts with a disk that could not save its table (TABLE-3).
 * SAFE-6. Once an epoch is claimed, two independent things stop the old primary, and no singleton overlaps with its own
 *     (`fencing-oracle.ts`).
 * SAFE-7. A clock that jumps costs one change of primary at most.
 * SAFE-8. A store that elects a leader for up to 4 s costs no change of primary.
 * SAFE-9. Without the store no member is promoted, and writes continue where peers promise to wait.
 * SAFE-10. Any process may die at any moment and start again.
 * SAFE-11. No member is promoted without an epoch that was claimed for it.
 * SAFE-12. A link that is cut in one direction costs one change of primary at most.
 * SAFE-13. An empty or older routing table is never published.
 * SAFE-14. A member is never primary in a jurisdiction where the data may not be.
 * SAFE-15. Every fault ends by itself.
 * SAFE-16. Load stays under capacity in a recovery: no agent orders more than 150 operations in 10 s, or wakes itself without
 *     end.
 *
 * What other failover systems get wrong, as rules:
 *
 * TRAP-1. An asynchronous primary does not run on alone, however far ahead of its standbys it gets.
 * TRAP-2. The role that a member should have is compared with its real one.
 * TRAP-3. No promotion may take for ever.
 * TRAP-4. No member is trusted by its name.
 * TRAP-5. The published position never goes down.
 * TRAP-6. The last primary comes back only if its data still has every acknowledged write.
 * TRAP-7. A claim keeps the record of the primary before it.
 * TRAP-8. A write without a response is not treated as refused, since it may still take effect.
 * TRAP-9. No older record overwrites a newer one.
 * TRAP-10. No standby follows a primary that has not committed.
 */

import { automaticRequester } from "../core/machine/failback.ts";
import type { AgentState } from "../core/machine/state.ts";
import type { LeaseRecord, RequestRecord } from "../core/model/record.ts";
import { recordKeys, splitKey } from "../core/model/record.ts";
import type { RoutingTable, SignedTable } from "../core/model/routing.ts";
import type { Topology } from "../core/model/topology.ts";
import type { Ablation } from "./ablation.ts";
import type { Agent } from "./agent.ts";
import type { Write } from "./clients.ts";
import type { Edge } from "./edge.ts";
import type { InjectedFault } from "./fault.ts";
import { FencingOracle, resumeGrace } from "./fencing-oracle.ts";
import { type Kernel, type Micros, millis, seconds } from "./kernel.ts";
import type { Postgres } from "./postgres.ts";
import type { RegionParts } from "./region-parts.ts";
import { longestLease, type Shape } from "./shapes.ts";
import type { SharedStore, Stored } from "./shared-store.ts";
import { StorageOracle } from "./storage-oracle.ts";
import { checkSurvival } from "./survival-oracle.ts";
import { holds, type Timeline } from "./timeline.ts";

/** A claim, its reversal and a rejoin take some ten operations. A failing one is repeated at most every 50 ms to 5 s. */
const operationsPerWindowMax = 150;
const operationWindow = seconds(10);
/** Time for a target to count as up again: five good probes in a row, one per second, then the next heartbeat and the next table. */
const probeFailureValidity = seconds(30);

/** The parts of the world that the oracle sees. */
export interface ObservedWorld {
  readonly kernel: Kernel;
  readonly topology: Topology;
  readonly storeName: string;
  readonly options: { readonly ablation: Ablation; readonly shape: Shape };
  readonly store: SharedStore;
  readonly members: ReadonlyMap<string, Postgres>;
  readonly siteList: readonly RegionParts[];
  readonly copied: ReadonlySet<string>;
  readonly injected: readonly InjectedFault[];
  site(region: string): { readonly agent: Agent };
}

export class Oracle {
  /** Number of all acknowledged writes. */
  acknowledged = 0;
  /** When the last acknowledgement passed a gate. */
  lastAckAt: Micros = -1;
  /** Longest time between two acknowledgements. */
  longestGap: Micros = 0;
  committedEpochs = 0;
  /** The oracle knows one control store, so it judges nothing once a recovery has replaced that. */
  isRetired = false;
  /**
   * The last epoch for which an operator accepted loss. SAFE-1 no longer covers the writes acknowledged
   * before it.
   */
  lossAcceptedEpoch = 0;
  /** The last epoch that was claimed within the RPO of a data store that survives a zone. */
  rpoEpoch = 0;
  highestCommitted = 0;
  /** The lease as the last committed primary left it, which a claim must preserve (TRAP-7). */
  evidence: LeaseRecord | null = null;
  #highestEpoch = 0;
  #committedAt: Micros = 0;
  /** The lease record was deleted. No agent may treat it as expired (LEASE-2). */
  leaseLost = false;
  #highestAcked = 0;
  #highestAckedBy = "";
  /** Ids of the failbacks that Holdfast began without a request. */
  readonly #automaticFailbacks = new Set<string>();
  #claims = new Map<number, string>();
  #acknowledgedTimelines = new Set<Timeline>();
  #tableGeneration = 0;
  #promotedEpochs = new Map<number, string>();
  readonly #world: ObservedWorld;
  readonly #storage: StorageOracle;
  readonly #fencing: FencingOracle;

  constructor(world: ObservedWorld) {
    this.#world = world;
    this.#storage = new StorageOracle(world);
    this.#fencing = new FencingOracle(world, (text) => this.#violate("SAFE-6", text));
  }

  #violate(invariant: string, text: string): void {
    if (!this.isRetired) this.#world.kernel.violate(invariant, text);
  }

  // ---------------------------------------------------------------- the store

  onStored(key: string, before: Stored | undefined, after: Stored): void {
    if (key === recordKeys.lease(this.#world.storeName))
      this.#onLease((before?.record ?? null) as LeaseRecord | null, after.record as LeaseRecord | null);
    else if (splitKey(key)[0] === "request") this.#onRequest(after.record as RequestRecord | null);
    else if (key === recordKeys.routing) {
      const table = (after.record as SignedTable | null)?.table;
      if (!table || (Object.keys(table.services).length === 0 && this.#world.topology.services.length > 0))
        this.#violate("SAFE-13", "an empty routing table was published");
      else if (table.generation <= this.#tableGeneration)
        this.#violate(
          "SAFE-13",
          `routing table ${table.generation} was published after ${this.#tableGeneration}`,
        );
      else {
        this.#tableGeneration = table.generation;
        this.#checkTargets(table, (before?.record as SignedTable | null | undefined)?.table);
      }
    }
  }

  /** FAILBACK-3 and P8: the reported outcome of a request is the real one. */
  #onRequest(record: RequestRecord | null): void {
    if (
      record?.by === automaticRequester &&
      record.kind === "failback" &&
      !this.#automaticFailbacks.has(record.id)
    ) {
      this.#automaticFailbacks.add(record.id);
      this.#world.kernel.hit("a role was given back unasked");
      const { perDayMax } = this.#world.topology.failback;
      if (this.#automaticFailbacks.size > perDayMax && !this.storeRestored)
        return this.#violate(
          "FAILBACK-3",
          `${this.#automaticFailbacks.size} failbacks happened in a minute, but the limit is ${perDayMax} a day`,
        );
    }
    const epoch = Number(/is primary in epoch (\d+)/.exec(record?.detail ?? "")?.[1]);
    if (record?.status !== "succeeded" || Number.isNaN(epoch)) return;
    const members = this.#world.topology.dataStores.flatMap((dataStore) => dataStore.members);
    const first = members.find((member) => member.promotable)?.region;
    const wanted = record.toRegion ?? (record.kind === "failback" ? first : undefined);
    const holder = this.#claims.get(epoch);
    const region = members.find((member) => member.name === holder)?.region;
    if (wanted !== undefined && region !== wanted)
      this.#violate(
        "P8",
        `a ${record.kind} to ${wanted} is reported as done, but ${holder} is primary: ${record.detail}`,
      );
  }

  #onLease(before: LeaseRecord | null, after: LeaseRecord | null): void {
    if (!after) {
      this.leaseLost = true;
      return;
    }
    const { kernel } = this.#world;
    this.#storage.onLease(before, after);
    const sinceLastWrite = kernel.now - this.#leaseWrittenAt;
    this.#leaseWrittenAt = kernel.now;
    const epochBefore = before?.epoch ?? this.#highestEpoch;
    this.#highestEpoch = Math.max(this.#highestEpoch, after.epoch);
    if (after.epoch < epochBefore)
      return this.#violate("SAFE-3", `the lease went back from epoch ${epochBefore} to ${after.epoch}`);
    if (after.epoch === epochBefore && before && before.holder !== after.holder)
      return this.#violate("SAFE-3", `epoch ${after.epoch} passed from ${before.holder} to ${after.holder}`);
    if (after.epoch > epochBefore) {
      if (after.phase !== "claimed")
        return this.#violate("SAFE-3", `epoch ${after.epoch} began as ${after.phase}`);
      this.#claims.set(after.epoch, after.holder);
      kernel.dispatch(
        "part",
        "lease",
        `epoch ${after.epoch} is claimed for ${after.holder}: ${after.because}`,
      );
      if (after.because.includes("accepts the loss of writes")) this.lossAcceptedEpoch = after.epoch;
      if (this.#world.options.shape.survive && after.lossAt === after.epoch && after.lossMaxMs)
        this.rpoEpoch = after.epoch;
      if (before) this.#fencing.onClaimed(before, after);
    } else if (before?.phase !== after.phase) {
      if (after.phase === "vacant") this.#checkVacated(after, sinceLastWrite);
      if (after.phase === "committed") this.#onCommitted(after);
    }
    const isEvidence =
      after.phase === "committed" || (after.phase === "vacant" && after.epoch === this.evidence?.epoch);
    if (isEvidence) this.evidence = after;
    if (after.phase === "committed") {
      this.#writtenAt = kernel.now;
      // LEASE-11
      const graceMs = (after.leaseMs ?? 0) - longestLease(this.#world.options.shape).leaseMs;
      this.#renewedAt = kernel.now + millis(Math.max(0, graceMs));
      this.#fencing.onRenewed(after);
      this.#checkDurable(after);
      checkSurvival(this.#world, this.#wipes === 0 ? before : null, after);
      const hasAdvanced =
        before?.phase === "committed" &&
        before.epoch === after.epoch &&
        after.durable.position > before.durable.position;
      if (hasAdvanced && hasSameStandbys(before, after)) this.#checkPosition(after);
    }
    if (
      before?.phase === "committed" &&
      after.phase === "committed" &&
      after.epoch === before.epoch &&
      after.durable.position < before.durable.position
    )
      this.#violate("TRAP-5", `the published position went down in epoch ${after.epoch}`);
  }

  #leaseWrittenAt: Micros = 0;

  /**
   * LEASE-4: the writer of `vacant` has fenced its member and confirmed it. HOLDER-8: on a copy of the host it has only waited for a whole
   * lease. Then the next claim shows whether the original is fenced.
   */
  #checkVacated(lease: LeaseRecord, sinceLastWrite: Micros): void {
    this.#world.kernel.dispatch("part", "lease", `epoch ${lease.epoch} is vacant: ${lease.because}`);
    const member = this.#world.members.get(lease.holder);
    const isByClone = this.#world.copied.has(member?.region ?? "");
    if (isByClone && sinceLastWrite >= millis(this.#world.topology.profile.leaseMs)) return;
    if (member?.isPrimary)
      this.#violate("LEASE-4", `${lease.holder} gave up epoch ${lease.epoch}, and still runs as a primary`);
  }

  onGateOrdered(): void {
    this.#fencing.checkOldGates();
  }

  #onCommitted(lease: LeaseRecord): void {
    this.committedEpochs++;
    this.highestCommitted = lease.epoch;
    this.#committedAt = this.#world.kernel.now;
    const { kernel, topology } = this.#world;
    kernel.dispatch("part", "lease", `epoch ${lease.epoch} is committed: ${lease.holder} is the primary`);
    const member = this.#world.members.get(lease.holder);
    const store = topology.dataStores[0];
    if (!member || !store) return;
    if (this.#world.options.shape.unsuited && member.region === topology.regions[1]?.name)
      this.#violate("CLAIM-4", `${lease.holder} took over although another region suits the service better`);
    const region = topology.regions.find((candidate) => candidate.name === member.region);
    if (store.jurisdictions.length > 0 && !store.jurisdictions.includes(region?.jurisdiction ?? ""))
      this.#violate("SAFE-14", `${lease.holder} is primary in jurisdiction ${region?.jurisdiction}`);
    const timeline = this.#timelineOf(lease.epoch);
    if (!timeline)
      return this.#violate("SAFE-3", `epoch ${lease.epoch} was committed, but no member was promoted in it`);
    if (this.lossAcceptedEpoch === lease.epoch) {
      this.#acknowledgedTimelines.clear();
      return;
    }
    for (const other of this.#acknowledgedTimelines) {
      if (other.acknowledged < 0) continue;
      if (holds(timeline, Number.POSITIVE_INFINITY, other, other.acknowledged)) continue;
      if (store.replication === "asynchronous" || other.epoch < this.rpoEpoch)
        this.#checkRpo(timeline, other, store.rpoMs);
      else if (!this.#world.options.ablation.synchronousSet)
        this.#violate(
          "SAFE-1",
          `epoch ${lease.epoch} of ${lease.holder} misses acknowledged writes of epoch ${other.epoch} of ${other.member} (up to ${other.acknowledged})`,
        );
    }
  }

  /** P3: an asynchronous data store loses at most its RPO: the missing writes were acknowledged within that time before the fault. */
  #checkRpo(timeline: Timeline, other: Timeline, rpoMs: number): void {
    const { recent } = other;
    const last = recent.at(-1)?.[1] ?? 0;
    const first = recent.find(([position]) => !holds(timeline, Number.POSITIVE_INFINITY, other, position));
    this.#world.kernel.hit("asynchronous writes were lost");
    // Without its agent, only the gate's clock stops a primary, so `freezeMs` limits the loss.
    const { agent } = this.#world.site(this.#world.members.get(other.member)?.region ?? "");
    const guarded = agent.process.running && agent.boots === 1;
    const limitMs = guarded ? rpoMs : Math.max(rpoMs, this.#world.topology.profile.freezeMs * 1.02);
    if (first && last - first[1] > millis(limitMs))
      this.#violate(
        "P3",
        `${Math.round((last - first[1]) / 1000)} ms of acknowledged writes are lost, the RPO is ${rpoMs} ms`,
      );
  }

  /**
   * PROOF-1: what the lease publishes is true: each acknowledged write beyond the position is on the stated
   * number of standbys.
   */
  #checkDurable(lease: LeaseRecord): void {
    const store = this.#world.topology.dataStores[0];
    if (store?.replication !== "synchronous" || this.#world.options.ablation.synchronousSet) return;
    const timeline = this.#timelineOf(lease.epoch);
    if (!timeline || timeline.acknowledged <= lease.durable.position) return;
    this.#checkStandbysHave(lease, timeline, timeline.acknowledged);
  }

  /**
   * PROOF-1: with an unchanged set of standbys, the position rises only to what the stated number of them
   * has.
   */
  #checkPosition(lease: LeaseRecord): void {
    const store = this.#world.topology.dataStores[0];
    const timeline = this.#timelineOf(lease.epoch);
    if (store?.replication !== "synchronous" || this.#world.options.ablation.synchronousSet || !timeline)
      return;
    this.#checkStandbysHave(lease, timeline, lease.durable.position);
  }

  #checkStandbysHave(lease: LeaseRecord, timeline: Timeline, position: number): void {
    const { acknowledgements, standbys } = lease.durable;
    if (acknowledgements === 0) return;
    let copies = 0;
    for (const { member } of standbys) {
      const copy = this.#world.members.get(member)?.disk;
      if (copy?.timeline && holds(copy.timeline, copy.position, timeline, position)) copies++;
    }
    if (copies < acknowledgements && this.#wipes === 0)
      this.#violate(
        "PROOF-1",
        `a write of epoch ${lease.epoch} at ${position} was acknowledged and is on ${copies} of ${standbys.length} published copies, but ${acknowledgements} are required (published up to ${lease.durable.position})`,
      );
  }

  /** The store returned to an older state, so its tables and leases may be older than those that were seen. */
  onStoreRestored(): void {
    this.#wipes++;
    this.#tableGeneration = 0;
    this.storeRestored = true;
  }

  storeRestored = false;
  #wipes = 0;

  /** A fault has wiped a disk, so the published standbys may be wrong until the agents know. */
  onWiped(): void {
    this.#wipes++;
  }

  // ---------------------------------------------------------------- members and clients

  readonly #timelines = new Map<number, Timeline>();

  #timelineOf(epoch: number): Timeline | undefined {
    return this.#timelines.get(epoch);
  }

  onPromoted(member: Postgres, epoch: number): void {
    const { kernel } = this.#world;
    kernel.hit("promoted");
    kernel.dispatch("part", member.name, `is promoted in epoch ${epoch}`);
    const other = this.#promotedEpochs.get(epoch);
    if (other !== undefined && other !== member.name)
      return this.#violate("SAFE-3", `${other} and ${member.name} were both promoted in epoch ${epoch}`);
    this.#promotedEpochs.set(epoch, member.name);
    this.#fencing.onPromoted(epoch, this.#wipes === 0);
    if (member.disk.timeline) this.#timelines.set(epoch, member.disk.timeline);
    // SAFE-11: a promotion needs an epoch that was claimed for it.
    if (this.#claims.get(epoch) !== member.name)
      this.#violate(
        "SAFE-11",
        `${member.name} was promoted in epoch ${epoch}, which ${this.#claims.get(epoch) ?? "nobody"} has claimed`,
      );
  }

  /** `releasedAt`: when the member committed the write. A gate that was paused may pass the reply on much later. */
  onAcknowledged(site: RegionParts, timeline: Timeline, position: number, releasedAt: Micros): void {
    const { kernel } = this.#world;
    this.acknowledged++;
    const { epoch, member } = timeline;
    if (epoch < this.highestCommitted && releasedAt < this.#committedAt)
      return this.#checkLateReply(timeline, position);
    if (this.lastAckAt >= 0) this.longestGap = Math.max(this.longestGap, kernel.now - this.lastAckAt);
    this.lastAckAt = kernel.now;
    if (epoch < this.#highestAcked)
      return this.#violate(
        "SAFE-2",
        `${member} acknowledged a write in epoch ${epoch} after ${this.#highestAckedBy} had in epoch ${this.#highestAcked}`,
      );
    if (epoch < this.highestCommitted)
      return this.#violate(
        "SAFE-4",
        `${member} acknowledged a write in epoch ${epoch} after epoch ${this.highestCommitted} was committed`,
      );
    if (epoch > this.highestCommitted)
      return this.#violate(
        "SAFE-3",
        `${member} acknowledged a write in epoch ${epoch}, which is not committed`,
      );
    this.#checkFreeze(site);
    this.#highestAcked = epoch;
    this.#highestAckedBy = member;
    if (position > timeline.acknowledged) timeline.acknowledged = position;
    this.#acknowledgedTimelines.add(timeline);
    const store = this.#world.topology.dataStores[0];
    if (store?.replication === "asynchronous" || store?.survive) {
      // Commits in flight during a pause are acknowledged at the moment of waking, before anything can hold them.
      if (kernel.now - site.wokeAt < resumeGrace) return;
      timeline.recent.push([position, kernel.now]);
      if (timeline.recent.length > 4000) timeline.recent.splice(0, 2000);
      if (!store.survive) return;
    }
    if (this.#world.options.ablation.synchronousSet) return;
    const lease = this.#world.store.records.get(recordKeys.lease(this.#world.storeName))
      ?.record as LeaseRecord | null;
    if (lease?.epoch === epoch && lease.phase === "committed" && position > lease.durable.position)
      this.#checkStandbysHave(lease, timeline, position);
  }

  /**
   * LEASE-5, LEASE-7: the gate stops replies by its own clock, at the latest `freezeMs` after the last renewal, unless a majority
   * of peers has promised to wait (which is not checked here). Without a gate, a running agent has frozen writes by then.
   */
  #checkFreeze(site: RegionParts): void {
    const { kernel, options } = this.#world;
    if (this.#promisedAt > this.#writtenAt) return;
    // LEASE-8: its guards may still have a deadline of the file before.
    const { freezeMs, stopMs } = longestLease(options.shape);
    const limit =
      millis((options.ablation.gate ? stopMs : freezeMs) * 1.011) + (options.ablation.gate ? millis(60) : 0);
    if (kernel.now - this.#renewedAt > limit)
      this.#violate(
        "LEASE-5",
        `${site.postgres?.name} acknowledged a write ${Math.round((kernel.now - this.#renewedAt) / 1000)} ms after its lease was last renewed`,
      );
  }

  #writtenAt: Micros = 0;
  /** From when the guards' deadlines count. */
  #renewedAt: Micros = 0;
  #promisedAt: Micros = 0;

  onPromised(): void {
    this.#promisedAt = this.#world.kernel.now;
  }

  /** FOLLOWER-2: a standby follows, and is rebuilt from, only a committed primary. */
  onFollowed(member: Postgres, upstream: string, epoch: number): void {
    if (epoch > this.highestCommitted)
      this.#violate(
        "FOLLOWER-2",
        `${member.name} follows ${upstream} in epoch ${epoch}, which is not committed`,
      );
  }

  /** Checks a reply that was in flight: it is no sign of a second writer, but its write must exist. */
  #checkLateReply(timeline: Timeline, position: number): void {
    this.#world.kernel.hit("a reply passed the gate late");
    const current = this.#timelineOf(this.highestCommitted);
    const store = this.#world.topology.dataStores[0];
    if (store?.replication !== "synchronous" || this.#world.options.ablation.synchronousSet || !current)
      return;
    if (Math.max(this.lossAcceptedEpoch, this.rpoEpoch) > timeline.epoch) return;
    if (!holds(current, Number.POSITIVE_INFINITY, timeline, position))
      this.#violate(
        "SAFE-1",
        `a write of epoch ${timeline.epoch} at ${position} was acknowledged, and is lost`,
      );
  }

  /**
   * SESSIONMOVE-3: with synchronous replication, a session that moves to another member finds its
   * acknowledged writes there.
   */
  onMoved(previous: Write, current: Write): void {
    const store = this.#world.topology.dataStores[0];
    if (store?.replication !== "synchronous" || this.#world.options.ablation.synchronousSet) return;
    if (Math.max(this.lossAcceptedEpoch, this.rpoEpoch) > previous.timeline.epoch || this.#wipes > 0) return;
    this.#world.kernel.hit("a session moved");
    if (!holds(current.timeline, current.position, previous.timeline, previous.position))
      this.#violate(
        "SESSIONMOVE-3",
        `a session moved to ${current.timeline.member}, which lacks a write that was acknowledged to the session in epoch ${previous.timeline.epoch}`,
      );
  }

  onForwarded(edge: Edge, epoch: number): void {
    if (epoch < edge.forwardedEpoch)
      this.#violate("SAFE-5", `an edge forwarded to epoch ${epoch} after ${edge.forwardedEpoch}`);
    else edge.forwardedEpoch = epoch;
  }

  // ---------------------------------------------------------------- agents

  /**
   * Checks that failing operations are retried with a delay (SAFE-16), and that the lease revision never
   * decreases (MACHINE-3).
   */
  onTransition(agent: Agent, before: AgentState, after: AgentState): void {
    const { kernel } = this.#world;
    const previousRevision = before.dataStores[this.#world.storeName]?.leaseRevision ?? 0;
    const revision = after.dataStores[this.#world.storeName]?.leaseRevision ?? 0;
    if (revision < previousRevision)
      return this.#violate(
        "MACHINE-3",
        `the agent of ${agent.region} went back from revision ${previousRevision} of the lease to ${revision}`,
      );
    this.#fencing.onTransition(agent, after);
    const window = Math.floor(kernel.now / operationWindow);
    const seen = this.#operationCounts.get(agent);
    if (seen?.window !== window) {
      this.#operationCounts.set(agent, { window, operations: agent.operations });
      return;
    }
    if (agent.operations - seen.operations > operationsPerWindowMax)
      this.#violate(
        "SAFE-16",
        `the agent of ${agent.region} ordered more than ${operationsPerWindowMax} operations on its member within 10 s`,
      );
  }

  readonly #operationCounts = new Map<Agent, { readonly window: number; readonly operations: number }>();

  // ---------------------------------------------------------------- routing

  readonly #probeFailures = new Map<string, Micros>();

  onProbeFailed(from: string, region: string): void {
    this.#probeFailures.set(`${from} ${region}`, this.#world.kernel.now);
  }

  /** VERDICT-1: a table removes a target only if a majority of the vantage points has seen it fail recently. */
  #checkTargets(table: RoutingTable, before: RoutingTable | undefined): void {
    const { topology, kernel, siteList } = this.#world;
    for (const service of topology.services)
      for (const { region } of service.endpoints) {
        const isListed = (where: RoutingTable | undefined) =>
          where?.services[service.name]?.targets.some((target) => target.region === region) ?? true;
        if (isListed(table) || !isListed(before)) continue;
        const failedProbers = siteList.filter(
          (site) =>
            kernel.now - (this.#probeFailures.get(`${site.region} ${region}`) ?? -Infinity) <
            probeFailureValidity,
        );
        if (failedProbers.length < Math.min(2, siteList.length))
          return this.#violate(
            "VERDICT-1",
            `${region} was taken out of ${service.name}, and ${failedProbers.length} region(s) saw it fail`,
          );
      }
  }
}

function hasSameStandbys(before: LeaseRecord, after: LeaseRecord): boolean {
  const list = ({ durable }: LeaseRecord) =>
    [
      durable.acknowledgements,
      ...durable.standbys.map((copy) => `${copy.member} ${copy.incarnation}`),
    ].join();
  return list(before) === list(after);
}
