/** One outage in the simulator: its clock, its timeline, and what operators can do in it. */
import { hostOfMember } from "../../core/model/hosts.ts";
import type { RegionName } from "../../core/model/id.ts";
import { type RequestRecord, recordKeys } from "../../core/model/record.ts";
import type { StatusView } from "../../core/model/status.ts";
import type { SpanMs } from "../../core/model/time.ts";
import { createLossWatch } from "../../features/plans/after-failover.ts";
import { createStandbyWatch } from "../../features/plans/standby-demand.ts";
import { fault, forever } from "../../sim/fault.ts";
import { FaultInjector } from "../../sim/fault-injector.ts";
import { type Micros, millis, seconds } from "../../sim/kernel.ts";
import type { Site } from "../../sim/world.ts";
import type { HostFault, Outage } from "./outages.ts";
import { Pager } from "./pager.ts";
import { etcdHostsOf, type TabletopWorld } from "./world.ts";

export interface TimelineEvent {
  /** Counted from the fault. */
  readonly atMs: SpanMs;
  readonly who: "fault" | "holdfast" | "operator";
  readonly what: string;
}

const tick: Micros = millis(500);
/** Longer than the pause of a switchover. */
const stoppedAfter: Micros = seconds(2);
/** The agents fit their lease, and the watches of plans are armed, before the fault. */
const settleSeconds = 15;
/** Longer than any automatic failover. */
const playOutMs: SpanMs = 60_000;
/** While writes succeed, a break must not take minutes to simulate. */
const thinkingMaxMs: SpanMs = 120_000;
export const exerciseMaxMs: SpanMs = 3_600_000;
/** Long enough for an operator to prefer a failover to waiting. */
export const repairMs: SpanMs = 300_000;

export class Exercise {
  readonly world: TabletopWorld;
  readonly outage: Outage;
  readonly pager: Pager;
  readonly events: TimelineEvent[] = [];
  /** The plans that started by themselves. */
  readonly automaticPlans: string[] = [];
  repair: "none" | "ordered" | "done" = "none";
  isStoreRecovered = false;
  /** Whether another member has been the primary. */
  hasMoved = false;
  #beganAt: Micros | null = null;
  #epoch = 0;
  #firstPrimary: string | undefined;
  #isServed = true;
  #requests = 0;
  readonly #faults: FaultInjector;
  readonly #duePlans: () => readonly string[];

  constructor(world: TabletopWorld, outage: Outage) {
    this.world = world;
    this.outage = outage;
    this.pager = new Pager(world);
    this.#faults = new FaultInjector(world);
    const clock = { now: () => world.kernel.now / 1000, wall: () => world.kernel.now / 1000 };
    const afterLoss = createLossWatch(world.topology, clock);
    const forStandby = createStandbyWatch(world.topology, clock, () => this.status() as StatusView);
    this.#duePlans = () => {
      const state = this.#vantage()?.agent.state;
      if (!state) return [];
      const due = [...afterLoss({ ...state, lastStoreWriteAt: clock.now() }), ...forStandby()];
      return due.map(({ plan }) => plan);
    };
  }

  /** Runs the healthy system, and then injects the outage. Returns false if the system never became healthy. */
  begin(): boolean {
    const { world } = this;
    const members = [...world.members.values()];
    const isHealthy = () => this.isServed() && members.every((one) => one.isPrimary || one.streaming);
    if (!this.advance(120_000, isHealthy)) return false;
    this.advance(1000 * settleSeconds);
    this.#beganAt = world.kernel.now;
    this.#epoch = world.lease()?.epoch ?? 0;
    this.#firstPrimary = world.lease()?.holder;
    this.pager.pages.length = 0;
    world.longestGap = 0;
    for (const one of this.outage.faults)
      world.kernel.after(seconds(one.afterSeconds ?? 0), () => this.#inject(one));
    this.note("fault", this.outage.cause);
    return true;
  }

  #inject({ kind, hosts }: HostFault): void {
    if (this.repair === "done") return;
    const { siteList, kernel, cutOff } = this.world;
    const inflict = (a: number, b = 0) =>
      this.#faults.inflict(fault(kind, kernel.now, { a, b, lasts: forever - 1 }));
    for (const [a, { region }] of siteList.entries()) {
      if (!hosts.includes(region)) continue;
      if (kind === "cut") cutOff.add(region);
      if (kind !== "cut") inflict(a);
      else for (const [b, other] of siteList.entries()) if (!hosts.includes(other.region)) inflict(a, b);
    }
  }

  /** The time since the fault. */
  elapsedMs(at: Micros = this.world.kernel.now): SpanMs {
    return Math.round((at - (this.#beganAt ?? at)) / 1000);
  }

  note(who: TimelineEvent["who"], what: string): void {
    this.events.push({ atMs: this.elapsedMs(), who, what });
  }

  isServed(): boolean {
    const { kernel, servedAt } = this.world;
    return servedAt > 0 && kernel.now - servedAt < stoppedAfter;
  }

  /** Runs until `isDone`, at most for `ms`. Returns whether it is done. */
  advance(ms: SpanMs, isDone: () => boolean = () => false): boolean {
    const { kernel } = this.world;
    for (const end = kernel.now + millis(ms); kernel.now < end && !kernel.violation;) {
      kernel.run(kernel.now + tick);
      this.pager.tick();
      const due = this.#duePlans();
      if (this.#beganAt !== null) this.#noteChanges(due);
      if (isDone()) return true;
    }
    return false;
  }

  /** Runs for the time that the players have taken. All of it counts while writes are stopped. */
  think(ms: SpanMs): void {
    this.advance(Math.min(thinkingMaxMs, ms));
    const restMs = Math.min(ms - thinkingMaxMs, exerciseMaxMs - this.elapsedMs());
    if (!this.isServed()) this.advance(restMs, () => this.isServed());
  }

  /** Whether every fault of the outage has struck, and had time to stop writes. */
  hasUnfolded(): boolean {
    const lastSeconds = Math.max(...this.outage.faults.map(({ afterSeconds = 0 }) => afterSeconds));
    return seconds(lastSeconds) + stoppedAfter < millis(this.elapsedMs());
  }

  /** Runs on without an operator, so that an early end neither avoids a fault nor cuts a failover short. */
  playOut(): void {
    const isOver = () => this.hasUnfolded() && this.isServed();
    if (!isOver()) this.advance(playOutMs, isOver);
  }

  #noteChanges(due: readonly string[]): void {
    const { phase, epoch = 0, holder = "" } = this.world.lease() ?? {};
    if (phase === "committed" && epoch !== this.#epoch) {
      this.#epoch = epoch;
      this.hasMoved ||= holder !== this.#firstPrimary;
      this.note("holdfast", `${holder} on ${hostOfMember(this.world.dataStore, holder)} is the primary`);
    }
    if (this.#isServed !== this.isServed()) {
      this.#isServed = !this.#isServed;
      this.note("holdfast", this.#isServed ? "writes succeed again" : "writes have stopped");
    }
    for (const plan of due) if (!this.automaticPlans.includes(plan)) this.automaticPlans.push(plan);
  }

  /** The first agent that an operator reaches. */
  #vantage(): Site | undefined {
    const { siteList, cutOff } = this.world;
    return siteList.find(({ agent, region }) => agent.state && agent.process.running && !cutOff.has(region));
  }

  /** Returns null if no agent responds. */
  status(): StatusView | null {
    const site = this.#vantage();
    return site ? this.pager.statusOf(site) : null;
  }

  /** Whether an operator's command can be stored. */
  canOrder(): boolean {
    const { store, topology, cutOff } = this.world;
    const members = topology.store.kind === "etcd" && !this.isStoreRecovered ? etcdHostsOf(topology) : [];
    const isCutOff = members.length < 2 * members.filter((host) => cutOff.has(host)).length;
    return store.hasQuorum() && !isCutOff && this.#vantage() !== undefined;
  }

  /** Submits a request as its command does, and waits for the agents' decision. */
  request(
    kind: RequestRecord["kind"],
    toRegion: RegionName | null = null,
  ): { isDone: boolean; text: string } {
    const { world } = this;
    if (!this.canOrder()) return { isDone: false, text: "the control store does not respond" };
    const id = `${kind}-${++this.#requests}`;
    const at = Math.floor(this.#vantage()?.host.wallMs() ?? 0);
    const ifEpoch = world.lease()?.epoch ?? 0;
    const origin = { by: "operator", why: "tabletop", at };
    world.request({
      schema: 1,
      id,
      kind,
      dataStore: world.storeName,
      toRegion,
      ifEpoch,
      ...origin,
      status: "pending",
      detail: "",
    });
    const current = () =>
      world.store.records.get(recordKeys.request(id))?.record as RequestRecord | null | undefined;
    // An approval waits for the old primary's lease to expire.
    this.advance(world.topology.profile.leaseMs + 5000, () => current()?.status !== "pending");
    if (current()?.status === "running") this.advance(60_000, () => current()?.status !== "running");
    const { status = "unknown", detail = "" } = current() ?? {};
    return {
      isDone: status === "succeeded",
      text: `${status}: ${detail || "no agent can act on the request yet"}`,
    };
  }

  orderRepair(): void {
    this.repair = "ordered";
    this.world.kernel.after(millis(repairMs), () => {
      // Hosts that a recovery has excluded return only by `holdfast join`, which is not simulated.
      if (this.isStoreRecovered) return;
      this.repair = "done";
      this.world.cutOff.clear();
      this.#faults.healAll();
      this.note("fault", "the fault is repaired");
    });
  }

  /** Powers off the hosts that do not respond, as an operator must before a recovery. Returns their names. */
  powerOffSilentHosts(): readonly string[] {
    const hosts = this.silentHosts();
    this.#inject({ kind: "kill-region", hosts });
    return hosts;
  }

  silentHosts(): readonly string[] {
    const { siteList, cutOff } = this.world;
    return siteList.flatMap(({ agent, region }) =>
      agent.process.running && !cutOff.has(region) ? [] : region,
    );
  }
}
