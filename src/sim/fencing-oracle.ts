/**
 * Checks SAFE-6 on the simulated processes. From the claim of an epoch on, for every primary of an earlier one that still runs:
 *
 * - Its gate passes no read and no acknowledgement, and its TCP routes have stopped.
 * - No later primary's gate grants a lock while its sessions may still rely on theirs (GATE-8).
 * - It runs only because its lease had a short deadline. The claim loses no write, and from the promotion on, too many of its standbys
 *   are sealed for a commit.
 * - No agent starts a singleton, because its fencer kills the old ones only together with it.
 *
 * Locks and singletons are compared between all hosts, except across a split that the scenario declares (`areSplit`).
 */

import { singletonAction } from "../core/machine/singletons/singletons.ts";
import type { AgentState } from "../core/machine/state.ts";
import { type LeaseRecord, shortDeadlineOf } from "../core/model/record.ts";
import { fencedAt, forwardingModeAt } from "../core/sql/gate.ts";
import type { Ablation } from "./ablation.ts";
import type { Agent } from "./agent.ts";
import { type Kernel, millis } from "./kernel.ts";
import type { Postgres } from "./postgres.ts";
import type { RegionParts } from "./region-parts.ts";

/** Time for a fencer that resumes to check the clock and kill its member, which takes 25 ms. */
export const resumeGrace = millis(100);

interface FencedWorld {
  readonly kernel: Kernel;
  readonly storeName: string;
  readonly options: {
    readonly ablation: Ablation;
    readonly areSplit?: (host: string, other: string) => boolean;
  };
  readonly members: ReadonlyMap<string, Postgres>;
  readonly siteList: readonly RegionParts[];
}

export class FencingOracle {
  readonly #world: FencedWorld;
  readonly #violate: (text: string) => void;
  #claimedEpoch = 0;
  /** The epochs that were replaced while their lease had a short deadline. */
  readonly #cutShort = new Set<number>();

  constructor(world: FencedWorld, violate: (text: string) => void) {
    this.#world = world;
    this.#violate = violate;
  }

  onClaimed(before: LeaseRecord, after: LeaseRecord): void {
    const { kernel } = this.#world;
    this.#claimedEpoch = after.epoch;
    if (shortDeadlineOf(before) !== undefined) this.#cutShort.add(before.epoch);
    this.checkOldGates();
    for (const old of this.#survivors(after.epoch)) {
      const claim = `epoch ${after.epoch} was claimed while ${old.name} still runs as a primary`;
      if (!this.#cutShort.has(old.disk.ledEpoch)) return this.#violate(`${claim} (epoch ${before.epoch})`);
      kernel.hit("an epoch was claimed while the old primary ran");
      if (after.lossAt === after.epoch) return this.#violate(`${claim}, and the claim may lose writes`);
    }
  }

  /** `areDisksIntact`: no fault has removed a seal from a disk. */
  onPromoted(epoch: number, areDisksIntact: boolean): void {
    if (!areDisksIntact || this.#world.options.ablation.seal) return;
    const old = this.#survivors(epoch).find((one) => this.#canCommit(one));
    if (old)
      this.#violate(`epoch ${epoch} has a primary while the standbys of ${old.name} can confirm a commit`);
  }

  /** SHORT-2: the gate would hold in time, even if no further order reached it. */
  onRenewed(lease: LeaseRecord): void {
    const deadlineMs = shortDeadlineOf(lease);
    if (deadlineMs === undefined) return;
    const { gate, host } = this.#world.siteList.find(({ postgres }) => postgres?.name === lease.holder) ?? {};
    if (gate && host && host.monotonicMs() + deadlineMs < fencedAt(gate.state))
      this.#violate(
        `the gate of ${lease.holder} would outlast the short deadline of ${deadlineMs} ms in its lease`,
      );
  }

  checkOldGates(): void {
    if (this.#world.options.ablation.gate) return;
    for (const { postgres, gate, host } of this.#world.siteList) {
      if (!postgres?.isPrimary || !gate?.process.running || this.#claimedEpoch <= postgres.disk.ledEpoch)
        continue;
      const now = host.monotonicMs();
      const claimed = `epoch ${this.#claimedEpoch} is claimed, and the gate of ${postgres.name}`;
      if (!["hold", "cut"].includes(forwardingModeAt(gate.state, now)))
        this.#violate(`${claimed} is still open`);
      else if (now < fencedAt(gate.state)) this.#violate(`${claimed} keeps its TCP routes`);
    }
    this.checkLocks();
  }

  checkLocks(): void {
    const { siteList, options, kernel } = this.#world;
    if (options.ablation.gate) return;
    const primaries = siteList.filter(({ postgres, gate }) => postgres?.isPrimary && gate?.process.running);
    for (const { gate: old, postgres, region } of primaries.length < 2 ? [] : primaries) {
      const next = primaries.find(
        ({ gate, region: other }) =>
          old?.keepsLocks &&
          gate?.admits() &&
          old.state.epoch < gate.state.epoch &&
          !options.areSplit?.(region, other),
      );
      if (next?.gate?.grantsLocks)
        this.#violate(
          `${next.postgres?.name} grants locks while sessions of ${postgres?.name} still hold theirs`,
        );
      else if (next) kernel.hit("locks waited for the old lease");
    }
  }

  /** An agent of this release must wait by itself. One of an earlier release is stopped by its fencer. */
  onTransition(agent: Agent, state: AgentState): void {
    const current = state.dataStores[this.#world.storeName];
    if (!current?.holderState) return;
    this.checkLocks();
    const { epoch } = current.holderState;
    const { options, siteList } = this.#world;
    const old = this.#survivors(epoch).find((one) =>
      siteList.some(({ postgres, region }) => postgres === one && !options.areSplit?.(region, agent.region)),
    );
    const site = old && siteList.find(({ region }) => region === agent.region);
    if (!site || (!agent.runsThisRelease && !site.fencer?.confirmsSingleton(epoch))) return;
    if (singletonAction(current, site.host.monotonicMs()).kind === "run")
      this.#violate(`${agent.region} starts its singletons while those of ${old.name} still run`);
  }

  /** The primaries of earlier epochs that run, although their fencers could have killed them. */
  #survivors(epoch: number): readonly Postgres[] {
    const { kernel, options, siteList } = this.#world;
    if (options.ablation.fencer) return [];
    return siteList.flatMap(({ postgres, fencer, wokeAt }) => {
      if (!postgres?.isPrimary || epoch <= postgres.disk.ledEpoch) return [];
      const isResuming = kernel.now - wokeAt < resumeGrace;
      return isResuming || !postgres.process.running || !fencer?.process.running || postgres.diskHung
        ? []
        : postgres;
    });
  }

  #canCommit({ name, disk }: Postgres): boolean {
    const following = disk.standbys.filter((standby) => {
      const member = this.#world.members.get(standby);
      return member?.disk.upstream === name && member.disk.sealedBasis === 0;
    });
    return !disk.frozen && disk.acknowledgements <= following.length;
  }
}
