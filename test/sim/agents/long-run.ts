/**
 * Three whole agents with traffic, failures and an operator, for weeks or years of virtual time.
 *
 * Simulating every second of a month takes hours. The quiet time between two events is therefore skipped: all wall clocks
 * advance, and the monotonic clocks do not.
 */
import { join } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { openStoredHistory } from "../../../src/agent/process/stored-history.ts";
import type { AlertRecord } from "../../../src/core/model/notification.ts";
import { type LeaseRecord, recordKeys } from "../../../src/core/model/record.ts";
import { type EdgeReading, latencyBoundsMs } from "../../../src/core/model/review/outcomes.ts";
import { subjectsOf } from "../../../src/core/review/outcomes/tracker.ts";
import type { OutcomeSources } from "../../../src/ports/outcomes.ts";
import { type FaultKind, fault } from "../../../src/sim/fault.ts";
import { FaultInjector } from "../../../src/sim/fault-injector.ts";
import { millis } from "../../../src/sim/kernel.ts";
import { plainShape, storeName, topologyOf } from "../../../src/sim/shapes.ts";
import { World } from "../../../src/sim/world.ts";
import { auditTrails } from "./audit-trail.ts";
import { type Hooks, WholeAgent } from "./whole-agent.ts";

const [hourMs, dayMs] = [3_600_000, 86_400_000];
const shape = { ...plainShape, edges: 3 };
const topology = topologyOf(shape);
const stepMs = 10;
const asked = { by: "operator", why: "routine work on the primary's host" };

/** The host whose agent never restarts, so that a restart cannot hide a leak. */
export const lastingHost = "east";

export class LongRun {
  readonly world: World;
  readonly agents: WholeAgent[] = [];
  readonly #root: string;
  readonly #trails: ReturnType<typeof auditTrails>;
  readonly #injector: FaultInjector;
  #isWoken = false;
  #events = 0;
  #turns = 0;

  /** Each host's state directory is `root/HOST`. */
  constructor(root: string, startsAt: number, auditBytesMax?: number) {
    this.#root = root;
    this.#trails = auditTrails(root, topology, auditBytesMax);
    const hooks: Hooks = {
      topology,
      ...this.#trails.hooks,
      onWoken: () => {
        this.#isWoken = true;
      },
      onWrite() {},
      effects: (agent, life) => {
        // Node keeps the killed predecessor in memory until its signals have aborted.
        if (1 < agent.boots) void agent.running.rest();
        const outcomes = { sources: this.#outcomeSources(), savedLedger: this.#historyOf(agent).ledger };
        return { kept: this.#trails.start(agent, life), outcomes };
      },
    };
    this.world = new World({
      seed: 1,
      shape,
      store: "etcd",
      clients: 1,
      thinkMs: 500,
      tellStory: false,
      drift: 0,
      oneWayMs: 35,
      ablation: { fencer: false, gate: false, seal: false, synchronousSet: false },
      createAgent: (options) =>
        this.agents[this.agents.push(new WholeAgent(options, hooks)) - 1] as WholeAgent,
    });
    this.#injector = new FaultInjector(this.world);
    this.#skip(startsAt - this.now);
  }

  get now(): number {
    return this.world.site(lastingHost).host.wallMs();
  }

  get observer(): WholeAgent {
    return this.agents.find(({ region }) => region === lastingHost) as WholeAgent;
  }

  /** The control store's records, as text. */
  records(): ReadonlyMap<string, string> {
    const all = [...this.world.store.records.values()];
    return new Map(
      all.flatMap(({ key, record }) => (record ? [[key, JSON.stringify(record)] as const] : [])),
    );
  }

  /** Each event is a change of primary. Switchovers, crashes and lost regions take turns, and each alert is reviewed. */
  async live(days: number, eventsPerDay: number): Promise<void> {
    const until = this.now + days * dayMs;
    await this.#untilHealthy(1);
    while (this.now < until) {
      const next = this.now + dayMs / eventsPerDay;
      await this.#event(this.#events++);
      this.#skip(Math.min(next, until) - this.now);
    }
    for (const agent of this.agents) await this.#historyOf(agent).save(agent.running, "all");
  }

  /** Runs until old records have left the store, and its model has just compacted its log, so that heaps are comparable. */
  async settle(): Promise<void> {
    await this.run(620_000);
    const { store } = this.world;
    for (let length = 0; length <= store.logLength; await this.run(500)) length = store.logLength;
    // The model remembers deleted keys for watches that lag.
    for (const { key, record } of store.records.values()) if (!record) store.records.delete(key);
  }

  async run(ms: number): Promise<void> {
    const { kernel } = this.world;
    const { fileOperations } = this.#trails;
    for (let done = 0; done < ms; done += stepMs) {
      kernel.run(kernel.now + millis(stepMs));
      if (kernel.violation) throw new Error(JSON.stringify(kernel.violation));
      while (this.#isWoken || fileOperations.size > 0) {
        this.#isWoken = false;
        await Promise.all(fileOperations);
        await nextTurn();
      }
    }
  }

  async #event(number: number): Promise<void> {
    const { running, clock } = this.observer;
    const { epoch, holder } = this.#read<LeaseRecord>(recordKeys.lease(storeName));
    const from = holder.replace("pg-", "");
    const strike = (kind: FaultKind, lastsMs: number) => {
      const a = this.agents.findIndex(({ region }) => region === from);
      this.#injector.inflict(fault(kind, this.world.kernel.now, { a, lasts: millis(lastsMs) }));
    };
    const turn = from === lastingHost ? 0 : this.#turns++ % 3;
    if (turn === 0) {
      const toRegion = from === "west" ? "central" : "west";
      const body = { kind: "switchover", dataStore: storeName, toRegion, ifEpoch: 0, ...asked } as const;
      void running.planning.ordering.submit(`request-${number}`, body, clock.timeout(2000));
    } else if (turn === 1) strike("kill-postgres", 0);
    else strike("kill-region", 12_000);
    await this.#untilHealthy(epoch + 1);
    // Requests that are refused are stored too.
    for (const count of [1, 2]) {
      const body = { kind: "approve", dataStore: storeName, toRegion: null, ifEpoch: 0, ...asked } as const;
      void running.planning.ordering.submit(`approval-${number}-${count}`, body, clock.timeout(2000));
    }
    await this.run(3000);
    // The quiet period of an alert passes, and the agents file their evidence.
    const alert = this.#read<AlertRecord | undefined>(recordKeys.alarm);
    if (alert?.closedAt !== null) return;
    this.#skip(hourMs / 10);
    await this.run(8000);
    const note = { add: "note", text: "The host lost power, and the failover worked." } as const;
    void running.reviews.change(alert.id, note, asked.by, clock.timeout(2000));
    await this.run(1000);
  }

  async #untilHealthy(epochMin: number): Promise<void> {
    const isHealthy = () => {
      const lease = this.#read<LeaseRecord | undefined>(recordKeys.lease(storeName));
      if (lease?.phase !== "committed" || lease.epoch < epochMin) return false;
      const isRunning = this.agents.every(({ state, process }) => process.running && state?.storeLoaded);
      const others = [...this.world.members.values()].filter(({ name }) => name !== lease.holder);
      return isRunning && lease.durable.standbys.length === 2 && others.every(({ streaming }) => streaming);
    };
    for (let waitedMs = 0; !isHealthy(); waitedMs += 500) {
      if (180_000 < waitedMs) throw new Error(`no healthy epoch ${epochMin} after event ${this.#events}`);
      await this.run(500);
    }
  }

  #skip(ms: number): void {
    for (const { host } of this.world.siteList) host.wallShiftMs += ms;
  }

  #read<R>(key: string): R {
    return (this.world.store.records.get(key)?.record ?? undefined) as R;
  }

  #historyOf({ region }: WholeAgent) {
    return openStoredHistory(join(this.#root, region));
  }

  /** Each edge has served a hundred requests for every acknowledged write of the simulated client. */
  #outcomeSources(): OutcomeSources {
    const readingOf = (edge: string): EdgeReading => {
      const { kernel, oracle } = this.world;
      const served = 100 * oracle.acknowledged;
      const counts = { served, failed: 0, abandoned: 0, slow: 0, sumMs: 5 * served, waiting: 0 };
      const slowerThan = latencyBoundsMs.map(() => 0);
      const counters = subjectsOf(topology).map(({ kind, name }) => ({
        kind,
        name,
        ...counts,
        slowerThan,
        oneClientErrors: 0,
      }));
      return { edge, boot: "first", uptimeMs: Math.floor(kernel.now / 1000), counters };
    };
    return {
      readEdge: async (edge) => readingOf(edge),
      readWrites: () => Promise.reject(new Error("not used")),
      readAgent: async (_host, edges) => ({ readings: edges.map(readingOf), unsupported: [], checks: [] }),
      close: async () => {},
    };
  }
}
