/**
 * Checks that each change of primary caused by a storage fault was justified by the actual state of the
 * simulated volumes, and stayed within the policy's limits (STORAGE-1 to STORAGE-5).
 */

import { probationMs } from "../core/model/database/reachability.ts";
import { type StorageMove, storagePolicyOf } from "../core/model/database/storage.ts";
import type { LeaseRecord, RequestRecord } from "../core/model/record.ts";
import type { Topology } from "../core/model/topology.ts";
import { type Kernel, type Micros, millis, seconds } from "./kernel.ts";
import type { Postgres } from "./postgres.ts";
import type { SharedStore } from "./shared-store.ts";

/** The maximum age of the reports and measurements behind an agent's decision, when its write reaches the store. */
const staleMax: Micros = seconds(4);

interface ObservedWorld {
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
    const movesInEpoch = (lease: LeaseRecord | null) =>
      lease?.storageMoves?.filter(({ epoch }) => epoch === after?.epoch) ?? [];
    const move = movesInEpoch(after).at(-1);
    if (!after || !move || movesInEpoch(after).length <= movesInEpoch(before).length) return;
    const { kernel } = this.#world;
    kernel.hit(`a primary was left for ${move.cause} storage`);
    const [rule, text] = this.#checkVolumeFault(move, after) ?? this.#checkMoveLimits(move) ?? [];
    if (rule) kernel.violate(rule, `${after.holder} was left for ${move.cause} storage, but ${text}`);
  }

  /** Returns the violated invariant and the reason, or null if the state of the volumes justifies the move. */
  #checkVolumeFault({ cause }: StorageMove, { holder }: LeaseRecord): readonly [string, string] | null {
    if (cause === "unusable") return null;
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
  #checkMoveLimits({ cause }: StorageMove): readonly [string, string] | null {
    const { kernel, store, topology } = this.#world;
    const isApproved = [...store.records.values()].some(
      ({ record }) => (record as RequestRecord | null)?.kind === "approve",
    );
    if (isApproved) return null;
    const { holdDownMs, perDayMax } = storagePolicyOf(topology);
    const earlier = this.#moves.filter((move) => cause !== "stalled" || move.cause !== "unusable");
    const lastMovedAt = earlier.at(-1)?.at ?? Number.NEGATIVE_INFINITY;
    this.#moves.push({ at: kernel.now, cause });
    if (topology.mode !== "auto") return ["STORAGE-5", `the mode is ${topology.mode}`];
    // Simulated links report no packet loss, so this cause is always an outage (USABLE-5).
    if (cause === "unusable" && millis(probationMs) - staleMax <= kernel.now - lastMovedAt) return null;
    if (perDayMax <= earlier.length) return ["STORAGE-5", "the daily limit was reached"];
    return kernel.now - lastMovedAt < millis(holdDownMs) - staleMax
      ? ["STORAGE-5", "the hold-down had not ended"]
      : null;
  }
}
