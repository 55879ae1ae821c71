/**
 * The control store as agents see it: one linear history of records with revisions, compare-and-swap, a watch
 * for each agent, and every way to lose a response. `embedded` behaves like SQLite on one machine, `etcd`
 * like voters in every region with a changing leader.
 */
import type { SharedRecord, WriteOutcome } from "../core/machine/event.ts";
import type { Random } from "../core/model/primitives/random.ts";
import { type Kernel, type Micros, millis } from "./kernel.ts";
import type { Network } from "./network.ts";
import { Process } from "./process.ts";

export interface Stored {
  readonly key: string;
  readonly revision: number;
  readonly record: SharedRecord | null;
}

/** A compare-and-swap. `over`: a current record that may also be overwritten, at any revision. */
export interface Swap {
  readonly key: string;
  readonly expect: number;
  readonly record: SharedRecord | null;
  readonly over?: SharedRecord | undefined;
}

export interface Watcher {
  readonly region: string;
  readonly process: Process;
  readonly life: number;
  /** Called for each change, in order. */
  readonly onChange: (stored: Stored) => void;
  /** Called when the store is alive and nothing is new. */
  readonly onHeard: () => void;
}

interface OpenWatch extends Watcher {
  /** Index in the log of the next change to send. */
  next: number;
  busy: boolean;
  /** The number of consecutive deliveries that were lost. */
  losses: number;
  deliveredAt: Micros;
}

const logMax = 4096;
const lossesMax = 2;
const heartbeatEvery = millis(300);

export class SharedStore {
  readonly kind: "embedded" | "etcd";
  revision = 0;
  readonly records = new Map<string, Stored>();
  /** The voters of etcd, one per region. */
  readonly voters = new Map<string, Process>();
  leader: string;
  #term = 1;
  /** Earliest time of the next election (etcd), because votes are split or disks are slow. */
  electedFrom: Micros = 0;
  /** Regions to which the store does not respond. */
  readonly deaf = new Set<string>();
  /** Regions whose writes do not arrive, although they receive the changes of others. */
  readonly mute = new Set<string>();
  down = false;
  /** Factor on the store's latency. */
  slowness = 1;
  /** Share of successful writes whose reply is lost. */
  loseReplies = 0;
  readonly #kernel: Kernel;
  readonly #network: Network;
  readonly #regions: readonly string[];
  readonly #isUp: (region: string) => boolean;
  readonly #asText: boolean;
  readonly #random: Random;
  readonly #onApplied: (key: string, before: Stored | undefined, after: Stored) => void;
  #log: Stored[] = [];
  #logStart = 0;
  #watches: OpenWatch[] = [];
  #electing = false;

  constructor(options: {
    readonly kernel: Kernel;
    readonly network: Network;
    readonly kind: "embedded" | "etcd";
    readonly regions: readonly string[];
    readonly isUp: (region: string) => boolean;
    readonly asText: boolean;
    readonly onApplied: (key: string, before: Stored | undefined, after: Stored) => void;
  }) {
    this.#kernel = options.kernel;
    this.#network = options.network;
    this.kind = options.kind;
    this.#regions = options.regions;
    this.#isUp = options.isUp;
    this.#asText = options.asText;
    this.#onApplied = options.onApplied;
    this.#random = options.kernel.chance("store");
    for (const region of options.regions) {
      const voter = new Process();
      voter.start();
      this.voters.set(region, voter);
    }
    this.leader = this.#random.pick(options.regions);
    options.network.watchers.push(() => this.reconsider());
  }

  // ---------------------------------------------------------------- requests of agents

  compareAndSwap(
    region: string,
    swap: Swap,
    reply: (outcome: WriteOutcome, current: Stored | null) => void,
  ): void {
    if (this.mute.has(region)) return;
    const path = this.#path(region);
    if (path === null) {
      // A proposal to a voter without a leader is usually lost, but may be applied when there is a leader again.
      if (this.#random.chance(0.1)) this.#applyLater(region, swap, millis(5000), false);
      return;
    }
    const extraDelay =
      this.slowness > 1 && this.#random.chance(0.3) ? millis(this.#random.skewed(10, 4000)) : 0;
    this.#kernel.after(path.there + extraDelay, () => {
      if (this.#path(region) === null && this.#random.chance(0.7)) {
        if (this.#random.chance(0.3)) this.#applyLater(region, swap, millis(3000), true);
        return;
      }
      const current = this.records.get(swap.key) ?? null;
      const written = this.#matches(swap) ? this.#apply(swap.key, swap.record) : null;
      if (written && this.loseReplies > 0 && this.#random.chance(this.loseReplies)) {
        this.#kernel.hit("a reply of a successful write was lost");
        return;
      }
      const end = this.#logStart + this.#log.length;
      this.#kernel.after(path.back, () => {
        if (this.#path(region) === null) {
          if (written) this.#kernel.hit("a reply of a successful write was lost");
          return;
        }
        const term = this.kind === "etcd" && { term: this.#term };
        if (written) reply({ kind: "succeeded", revision: written.revision, ...term }, null);
        else reply({ kind: "conflict", revision: current?.record ? current.revision : 0 }, current);
        // The voter that replied has all earlier changes, so a flapping link cannot starve only the watch.
        for (const watch of this.#watches)
          if (watch.region === region && lossesMax <= watch.losses) this.#deliver(watch, end);
      });
    });
  }

  list(region: string, reply: (records: readonly Stored[], next: number) => void): void {
    const path = this.#path(region);
    if (path === null) return;
    this.#kernel.after(path.there + path.back, () => {
      if (this.#path(region) === null) return;
      reply([...this.records.values()], this.#logStart + this.#log.length);
    });
  }

  watch(watcher: Watcher, from: number): void {
    const open: OpenWatch = { ...watcher, next: from, busy: false, losses: 0, deliveredAt: this.#kernel.now };
    this.#watches.push(open);
    this.#pump(open);
    this.#progress(open);
  }

  /** Writes at once, for the tools of operators and for the setup of the world. */
  put(key: string, record: SharedRecord | null): Stored {
    return this.#apply(key, record);
  }

  /** A copy of all records, like a backup. */
  snapshot(): { readonly records: readonly Stored[]; readonly revision: number } {
    return { records: [...this.records.values()], revision: this.revision };
  }

  /** Restores a backup, which lowers the revisions too. There are no watches meanwhile. */
  restore(backup: { readonly records: readonly Stored[]; readonly revision: number }): void {
    this.records.clear();
    for (const stored of backup.records) this.records.set(stored.key, stored);
    this.revision = backup.revision;
    this.#log = [];
    this.#logStart = 0;
    this.#watches = [];
  }

  // ---------------------------------------------------------------- the store itself

  /** The number of changes that are kept for watches. */
  get logLength(): number {
    return this.#log.length;
  }

  hasQuorum(): boolean {
    return this.kind === "embedded" ? !this.down : !this.down && this.#canLead(this.leader);
  }

  /** Elects another leader after a while if the current one has lost its majority and another can lead. */
  reconsider(): void {
    for (const watch of this.#watches) this.#pump(watch);
    if (this.kind === "embedded" || this.#electing || this.#canLead(this.leader)) return;
    this.#electing = true;
    const span = Math.max(millis(this.#random.between(500, 1500)), this.electedFrom - this.#kernel.now);
    this.#kernel.after(span, () => {
      this.#electing = false;
      if (this.#canLead(this.leader)) return;
      const candidates = this.#regions.filter((region) => this.#canLead(region));
      if (candidates.length === 0) return;
      const leader = this.#random.pick(candidates);
      this.#kernel.hit("the store's leader changed");
      this.#kernel.dispatch("part", "store", `${leader} leads the store`);
      this.changeLeader(leader);
    });
  }

  changeLeader(leader: string): void {
    this.leader = leader;
    this.#term++;
    this.reconsider();
  }

  #canLead(region: string): boolean {
    if (!this.#isVoterRunning(region)) return false;
    let voters = 0;
    for (const other of this.#regions)
      if (this.#isVoterRunning(other) && (other === region || this.#network.both(region, other))) voters++;
    return voters > this.#regions.length / 2;
  }

  #isVoterRunning(region: string): boolean {
    return this.#isUp(region) && (this.voters.get(region)?.running ?? false);
  }

  #path(region: string): { readonly there: Micros; readonly back: Micros } | null {
    if (this.down || this.deaf.has(region)) return null;
    const random = this.#random;
    if (this.kind === "embedded") {
      const span = millis(0.15 + random.fraction() ** 4 * 4) * this.slowness;
      return { there: Math.round(span), back: 50 };
    }
    if (!this.#canLead(this.leader)) return null;
    const network = this.#network;
    // The nearest voters that make a majority must have written the change to disk.
    const disk = millis(0.5 + random.fraction() ** 4 * 10) * this.slowness;
    const votes = this.#regions
      .filter(
        (other) => other !== this.leader && this.#isVoterRunning(other) && network.both(this.leader, other),
      )
      .map((other) => network.delay(this.leader, other) + network.delay(other, this.leader))
      .sort((a, b) => a - b);
    const commit = disk + (votes[Math.floor(this.#regions.length / 2) - 1] ?? 0);
    const canRelay = (voter: string) =>
      this.#isVoterRunning(voter) &&
      (voter === region || network.both(region, voter)) &&
      (voter === this.leader || network.both(voter, this.leader));
    const voter = canRelay(region) ? region : this.#regions.find(canRelay);
    if (voter === undefined) return null;
    const leg = (from: string, to: string) => (from === to ? 0 : network.delay(from, to));
    return {
      there: Math.round(leg(region, voter) + leg(voter, this.leader) + commit),
      back: leg(this.leader, voter) + leg(voter, region) + 100,
    };
  }

  #applyLater(
    region: string,
    swap: Swap,
    within: Micros,
    /** Whether the proposal has already reached a voter. */
    arrived: boolean,
  ): void {
    this.#kernel.after(this.#random.below(within), () => {
      if (!this.hasQuorum() || (!arrived && this.#path(region) === null)) return;
      if (!this.#matches(swap)) return;
      this.#kernel.hit("an unknown write was applied later");
      this.#kernel.dispatch(
        "part",
        "store",
        `applies a write of ${region} to ${swap.key} after its caller stopped waiting`,
      );
      this.#apply(swap.key, swap.record);
    });
  }

  #matches({ key, expect, over }: Swap): boolean {
    const current = this.records.get(key);
    if ((current?.record ? current.revision : 0) === expect) return true;
    if (over === undefined || JSON.stringify(current?.record) !== JSON.stringify(over)) return false;
    this.#kernel.hit("a write went over one whose outcome nobody had waited for");
    return true;
  }

  #apply(key: string, input: SharedRecord | null): Stored {
    const before = this.records.get(key);
    const record = this.#asText ? (JSON.parse(JSON.stringify(input)) as SharedRecord | null) : input;
    const stored = { key, revision: ++this.revision, record };
    this.records.set(key, stored);
    this.#log.push(stored);
    this.#onApplied(key, before, stored);
    for (const watch of this.#watches) this.#pump(watch);
    if (this.#log.length > logMax) {
      this.#logStart += this.#log.length - logMax / 2;
      this.#log = this.#log.slice(this.#log.length - logMax / 2);
    }
    return stored;
  }

  #pump(watch: OpenWatch): void {
    if (watch.busy) return;
    const end = this.#logStart + this.#log.length;
    if (watch.next >= end) return;
    if (watch.process.life !== watch.life) return void this.#close(watch);
    const path = this.#path(watch.region);
    if (path === null) return;
    watch.busy = true;
    this.#kernel.after(path.back + Math.round(this.#random.below(3000) * this.slowness), () => {
      watch.busy = false;
      if (watch.process.life !== watch.life) return void this.#close(watch);
      if (this.#path(watch.region) === null) watch.losses++;
      else this.#deliver(watch, end);
    });
  }

  #deliver(watch: OpenWatch, end: number): void {
    watch.losses = 0;
    watch.deliveredAt = this.#kernel.now;
    if (watch.next < this.#logStart) {
      // The log no longer has the changes that the watch needs, so it gets all records.
      this.#kernel.hit("a watch began again from a snapshot");
      const records = [...this.records.values()].sort((a, b) => a.revision - b.revision);
      watch.next = this.#logStart + this.#log.length;
      for (const stored of records) watch.process.deliverTo(watch.life, () => watch.onChange(stored));
      return;
    }
    for (; watch.next < end; watch.next++) {
      const stored = this.#log[watch.next - this.#logStart] as Stored;
      watch.process.deliverTo(watch.life, () => watch.onChange(stored));
    }
    this.#pump(watch);
  }

  #progress(watch: OpenWatch): void {
    this.#kernel.after(heartbeatEvery, () => {
      if (watch.process.life !== watch.life) return;
      if (this.#kernel.now - watch.deliveredAt >= heartbeatEvery) {
        this.#pump(watch);
        if (!watch.busy && this.#sendsHeartbeat(watch.region))
          watch.process.deliverTo(watch.life, watch.onHeard);
      }
      this.#progress(watch);
    });
  }

  /** A voter of etcd reports that nothing is new even if it is cut off from the changes. */
  #sendsHeartbeat(region: string): boolean {
    if (this.kind === "embedded" || this.deaf.has(region)) return this.#path(region) !== null;
    return this.#isVoterRunning(region) || this.#path(region) !== null;
  }

  #close(watch: OpenWatch): void {
    this.#watches = this.#watches.filter((other) => other !== watch);
  }
}
