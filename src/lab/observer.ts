/** The lab's view of the control store, for waiting and for reports. */

import { openStore, systemClock } from "../adapters/adapters.ts";
import { decodeRecord } from "../agent/store/decode.ts";
import { timing } from "../core/machine/timing.ts";
import type { AgentRecord, LeaseRecord, RequestRecord } from "../core/model/record.ts";
import { recordKeys, splitKey } from "../core/model/record.ts";
import type { DrillBody } from "../core/model/review/drill.ts";
import type { SignedTable } from "../core/model/routing.ts";
import type { Topology } from "../core/model/topology.ts";
import type { IncidentRecord } from "../core/review/incident.ts";
import { createDrillRecords } from "../features/drills/record.ts";
import { monotonicNow } from "../host/monotonic.ts";
import type { Store, StoredRecord } from "../ports/store.ts";

export interface ObservedState {
  readonly leases: ReadonlyMap<string, LeaseRecord>;
  readonly agents: ReadonlyMap<string, AgentRecord>;
  /** Region -> when its agent last rewrote its record, by CLOCK_MONOTONIC in milliseconds. */
  readonly beatAt: ReadonlyMap<string, number>;
  readonly requests: ReadonlyMap<string, RequestRecord>;
  readonly incidents: ReadonlyMap<string, IncidentRecord>;
  readonly table: SignedTable | null;
}

/** A change of the lease, with the time at which the lab saw it. */
export interface LeaseChange {
  /** By CLOCK_MONOTONIC in milliseconds. */
  readonly at: number;
  readonly record: LeaseRecord;
}

export class Observer {
  readonly #store: Store;
  readonly #stopping = new AbortController();
  readonly #watching: Promise<void>;
  readonly #leases = new Map<string, LeaseRecord>();
  readonly #agents = new Map<string, AgentRecord>();
  readonly #beatAt = new Map<string, number>();
  readonly #requests = new Map<string, RequestRecord>();
  readonly #incidents = new Map<string, IncidentRecord>();
  #table: SignedTable | null = null;
  #waiting = new Set<() => void>();
  /** Changes of epoch, phase or handover, without renewals. */
  readonly turns: LeaseChange[] = [];
  /** Called with each new entry of `turns`. */
  onTurn: ((turn: LeaseChange) => void) | null = null;

  constructor(store: Store) {
    this.#store = store;
    this.#watching = this.#watch();
  }

  static async open(topology: Topology, secretsDir: string): Promise<Observer> {
    return new Observer(await openStore(topology, secretsDir, timing(topology.profile).storeTimeoutMs));
  }

  get seen(): ObservedState {
    return {
      leases: this.#leases,
      agents: this.#agents,
      beatAt: this.#beatAt,
      requests: this.#requests,
      incidents: this.#incidents,
      table: this.#table,
    };
  }

  /** Resolves when `holds` returns true. After `timeoutMs` it rejects with the last state. */
  until(
    what: string,
    timeoutMs: number,
    holds: (seen: ObservedState) => boolean,
    signal?: AbortSignal,
  ): Promise<void> {
    return this.untilPassing(what, timeoutMs, (seen) => (holds(seen) ? null : ""), signal);
  }

  /** Like `until`, for a function that names the check that fails. The error then has that name too. */
  async untilPassing(
    what: string,
    timeoutMs: number,
    failedCheck: (seen: ObservedState) => string | null,
    signal?: AbortSignal,
  ): Promise<void> {
    const deadline = AbortSignal.timeout(timeoutMs);
    const both = signal ? AbortSignal.any([deadline, signal]) : deadline;
    for (let failed = failedCheck(this.seen); failed !== null; failed = failedCheck(this.seen)) {
      if (both.aborted) {
        if (signal?.aborted) throw signal.reason;
        throw new Error(
          `timed out after ${timeoutMs / 1000} s waiting for ${what}${failed && `: ${failed}`}; ${this.describe()}`,
        );
      }
      await new Promise<void>((resolve) => {
        const done = () => {
          clearTimeout(timer);
          this.#waiting.delete(done);
          resolve();
        };
        const timer = setTimeout(done, 250);
        this.#waiting.add(done);
      });
    }
  }

  /** Writes a request as the API does. The holder's agent handles it. */
  async submit(request: Omit<RequestRecord, "schema" | "status" | "detail">): Promise<void> {
    const record: RequestRecord = { schema: 1, ...request, status: "pending", detail: "" };
    const outcome = await this.#store.compareAndSwap(
      recordKeys.request(request.id),
      0,
      JSON.stringify(record),
      AbortSignal.timeout(5000),
    );
    if (outcome.kind !== "succeeded") throw new Error(`cannot write request ${request.id}: ${outcome.kind}`);
  }

  /** Removes the drain of a service at once, so that the next drill finds all regions serving. */
  async removeDrain(region: string, service: string): Promise<void> {
    const [key, signal] = [recordKeys.drain(`${region}/${service}`), AbortSignal.timeout(5000)];
    const found = await this.#store.get(key, signal);
    if (found) await this.#store.compareAndSwap(key, found.revision, null, signal);
  }

  /** Files a drill as the API does, so that the agents of the lab know of it. */
  async file(drill: DrillBody): Promise<void> {
    const because = await createDrillRecords({ store: this.#store, clock: systemClock }).file(
      drill,
      "drill",
      AbortSignal.timeout(5000),
    );
    if (because !== "") throw new Error(because);
  }

  describe(): string {
    const leases = [...this.#leases].map(
      ([name, lease]) =>
        `${name}: epoch ${lease.epoch} ${lease.phase} by ${lease.holder} (${lease.because}), copies ${lease.durable.standbys.map((copy) => copy.member).join("+") || "none"}`,
    );
    const agents = [...this.#agents].map(([name, agent]) => {
      const members = Object.entries(agent.members).map(
        ([member, report]) =>
          `${member} ${report.state}${report.streaming ? " streaming" : ""} epoch ${report.epoch}`,
      );
      const holding = Object.values(agent.holding).join("; ");
      return `${name}: ${members.join(", ")}${holding ? ` [${holding}]` : ""}, table ${agent.applied}`;
    });
    return ["seen last:", ...leases, ...agents].join("\n  ");
  }

  async close(): Promise<void> {
    this.#stopping.abort();
    await this.#watching;
    await this.#store.close();
  }

  async #watch(): Promise<void> {
    for await (const event of this.#store.watch("", 0, this.#stopping.signal)) {
      if (event.kind === "snapshot") for (const record of event.records) this.#take(record);
      if (event.kind === "changes")
        for (const change of event.changes) if (change.kind === "put") this.#take(change.record);
      for (const done of [...this.#waiting]) done();
    }
  }

  #take({ key, value }: StoredRecord): void {
    const decoded = decodeRecord(key, value);
    if (decoded.kind !== "decoded") return;
    const [room, name] = splitKey(key);
    if (room === "lease") {
      const record = decoded.record as LeaseRecord;
      const before = this.#leases.get(name);
      if (
        before?.epoch !== record.epoch ||
        before.phase !== record.phase ||
        before.handover?.to !== record.handover?.to
      ) {
        const turn = { at: monotonicNow(), record };
        this.turns.push(turn);
        this.onTurn?.(turn);
      }
      this.#leases.set(name, record);
    } else if (room === "agent") this.#takeAgent(name, decoded.record as AgentRecord);
    else if (room === "request") this.#requests.set(name, decoded.record as RequestRecord);
    else if (room === "incident") this.#incidents.set(name, decoded.record as IncidentRecord);
    else if (room === "routing") this.#table = decoded.record as SignedTable;
  }

  /** Only a changed heartbeat is a sign of life, because a snapshot also repeats the records of dead agents. */
  #takeAgent(region: string, record: AgentRecord): void {
    const before = this.#agents.get(region);
    if (before && (before.beat !== record.beat || before.boot !== record.boot))
      this.#beatAt.set(region, monotonicNow());
    this.#agents.set(region, record);
  }
}
