/**
 * Checks that each move away from a running primary was justified by the state of the simulated volumes or by an injected
 * fault of its host or links, and stayed within the policy's limits (STORAGE-1 to STORAGE-5, USABLE-1, MOVE-2).
 */

import { probationMs } from "../core/model/database/reachability.ts";
import { type StorageMove, storagePolicyOf } from "../core/model/database/storage.ts";
import type { LeaseRecord, RequestRecord } from "../core/model/record.ts";
import type { Topology } from "../core/model/topology.ts";
import type { FaultKind, InjectedFault } from "./fault.ts";
import { type Kernel, type Micros, millis, seconds } from "./kernel.ts";
import type { Postgres } from "./postgres.ts";
import type { SharedStore } from "./shared-store.ts";

/** The maximum age of the reports and measurements behind an agent's decision, when its write reaches the store. */
const staleMax: Micros = seconds(4);

/** Interruptions add up over 30 s, and evidence of packet loss fades within as long. */
const evidenceMax: Micros = seconds(35);

/** The faults after which a gate or a replication port does not respond. */
const interrupting: readonly FaultKind[] = [
  "kill-region",
  "pause-region",
  "kill-gate",
  "pause-gate",
  "cut",
  "cut-one-way",
  "isolate",
  "delay",
  "loss",
  "flap",
  "gate-blocked",
  "replication-blocked",
];

interface ObservedWorld {
  readonly injected: readonly InjectedFault[];
  readonly kernel: Kernel;
  readonly topology: Topology;
  readonly store: SharedStore;
  readonly members: ReadonlyMap<string, Postgres>;
}

export class StorageOracle {
  readonly #world: ObservedWorld;
  /** The primary changes that no operator approved. */
  readonly #moves: { readonly at: Micros; readonly cause: StorageMove["cause"] }[] = [];

  constructor(world: ObservedWorld) {
    this.#world = world;
  }

  onLease(before: LeaseRecord | null, after: LeaseRecord | null): void {
    if (after?.abandoned && after.abandoned.epoch !== before?.abandoned?.epoch) this.#checkAbandonment(after);
    const movesInEpoch = (lease: LeaseRecord | null) =>
      lease?.storageMoves?.filter(({ epoch }) => epoch === after?.epoch) ?? [];
    const move = movesInEpoch(after).at(-1);
    if (!after || !move || movesInEpoch(after).length <= movesInEpoch(before).length) return;
    const { kernel } = this.#world;
    kernel.hit(`a primary was left for ${move.cause} storage`);
    const [rule, text] = this.#checkCause(move, after) ?? this.#checkMoveLimits(move, after) ?? [];
    if (rule) kernel.violate(rule, `${after.holder} was left for ${move.cause} storage, but ${text}`);
  }

  /** A failover from an unusable primary. */
  #checkAbandonment({ holder }: LeaseRecord): void {
    const { kernel, topology } = this.#world;
    kernel.hit("an unusable primary gave up its lease");
    if (this.#networkFaultsOf(holder).length === 0)
      kernel.violate("USABLE-1", `${holder} was given up, but its gate and its links have no fault`);
    else if (topology.mode !== "auto" && !this.#isApproved())
      kernel.violate("MOVE-2", `${holder} was stopped without an approval in mode ${topology.mode}`);
  }

  /** The kinds of the recent faults that can make this member unusable. */
  #networkFaultsOf(member: string): readonly FaultKind[] {
    const { kernel, members, injected } = this.#world;
    const host = members.get(member)?.region ?? "";
    return injected
      .filter(
        ({ kind, hosts, until }) =>
          kernel.now < until + evidenceMax && (kind === "isolate" || hosts.includes(host)),
      )
      .map(({ kind }) => kind)
      .filter((kind) => kind === "resend" || interrupting.includes(kind));
  }

  #isApproved(): boolean {
    return [...this.#world.store.records.values()].some(
      ({ record }) => (record as RequestRecord | null)?.kind === "approve",
    );
  }

  /** Returns the violated invariant and the reason, or null if a fault justifies the move. */
  #checkCause({ cause }: StorageMove, { holder }: LeaseRecord): readonly [string, string] | null {
    if (cause === "unusable")
      return this.#networkFaultsOf(holder).length === 0
        ? ["USABLE-1", "its gate and its links have no fault"]
        : null;
    const { kernel, members, topology } = this.#world;
    const { volume } = members.get(holder) as Postgres;
    const policy = storagePolicyOf(topology);
    const stallDuration = ({ stall }: Postgres["volume"]) =>
      stall?.cause === "fault" ? kernel.now - stall.since : 0;
    const standbys = [...members.values()].filter(({ name, isWalCopy }) => name !== holder && !isWalCopy);
    if (cause === "slow") {
      // The moving average and the hysteresis outlast the fault.
      const wasSlow = kernel.now - volume.faultEndedAt.slow < millis(policy.slowForMs) + seconds(20);
      if (volume.slow?.cause !== "fault" && !wasSlow) return ["STORAGE-3", "its volume has no fault"];
      const isAsSlow = ({ volume: other }: Postgres) =>
        other.slow !== null && other.slow.ms === volume.slow?.ms;
      return standbys.every(isAsSlow) ? ["STORAGE-4", "all standbys are as slow"] : null;
    }
    const recentStallDuration = kernel.now - volume.faultEndedAt.stalled < staleMax ? volume.lastStall : 0;
    if (Math.max(stallDuration(volume), recentStallDuration) < millis(policy.stalledAfterMs) * 0.98)
      return ["STORAGE-2", "its volume was not stalled for long enough"];
    const isStalled = (other: Postgres) => staleMax < stallDuration(other.volume);
    return standbys.every(isStalled) ? ["STORAGE-4", "all standbys are stalled too"] : null;
  }

  /** Records an unapproved move, and returns a violation if the mode, daily limit or hold-down forbids it. */
  #checkMoveLimits({ cause }: StorageMove, { holder }: LeaseRecord): readonly [string, string] | null {
    const { kernel, topology } = this.#world;
    if (this.#isApproved()) return null;
    const { holdDownMs, perDayMax } = storagePolicyOf(topology);
    const earlier = this.#moves.filter((move) => cause !== "stalled" || move.cause !== "unusable");
    const lastMovedAt = earlier.at(-1)?.at ?? Number.NEGATIVE_INFINITY;
    this.#moves.push({ at: kernel.now, cause });
    if (topology.mode !== "auto") return ["STORAGE-5", `the mode is ${topology.mode}`];
    // USABLE-5: an outage may exceed the limits if the last move has helped, but mere packet loss may not.
    const isOutage = cause === "unusable" && this.#networkFaultsOf(holder).some((kind) => kind !== "resend");
    if (isOutage && millis(probationMs) - staleMax <= kernel.now - lastMovedAt) return null;
    if (perDayMax <= earlier.length) return ["STORAGE-5", "the daily limit was reached"];
    return kernel.now - lastMovedAt < millis(holdDownMs) - staleMax
      ? ["STORAGE-5", "the hold-down had not ended"]
      : null;
  }
}
