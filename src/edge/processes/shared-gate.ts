/**
 * A gate that runs in every worker, as the main process controls it (ADR 0060). Each worker enforces the deadlines itself.
 *
 * - SHAREDGATE-1. An order is confirmed only when every worker has applied it or has exited. A renewal that only postpones the deadlines
 *   does not wait: a worker that misses it stops earlier.
 * - SHAREDGATE-2. A worker that starts later gets the current orders with their original deadlines, before it listens.
 * - SHAREDGATE-3. A cancel request may arrive at any worker. PostgreSQL gets it only after the worker with that session knows of it
 *   (PROOFSQL-1), or after all have responded that they have no such session.
 */
import { createServer } from "node:net";
import type { Epoch, HostName } from "../../core/model/id.ts";
import type { NextPrimary, SessionInfo } from "../../core/model/session.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Address } from "../../core/model/topology.ts";
import { type GateCommand, isRenewal } from "../../core/sql/gate.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { listen } from "../listen.ts";
import type { Signal, SignalOutcome } from "../sql/gate/backend-signals.ts";
import { MemberGate } from "../sql/gate/gate.ts";
import type {
  GateConfig,
  GateControl,
  GateCounts,
  GateUpdate,
  ReaderPlacement,
  ReadersCommand,
} from "../sql/gate/gate-control.ts";
import type { Metrics } from "../telemetry/metrics.ts";
import { findSession } from "./session-search.ts";
import type { GateMethod } from "./worker-messages.ts";
import type { WorkerProcess } from "./worker-process.ts";

type Args<M extends GateMethod> = Parameters<MemberGate[M]>;
type Result<M extends GateMethod> = Awaited<ReturnType<MemberGate[M]>>;

/** Less than the 500 ms that an agent waits for its gate. */
const responseTimeoutMs: SpanMs = 400;
/** Longer than a gate needs to prepare session moves, and shorter than the agent's timeout. */
const prepareTimeoutMs: SpanMs = 19_000;
const listenTimeoutMs: SpanMs = 8000;

export class SharedGate implements GateControl {
  readonly config: GateConfig;
  boundAddress: Address | null = null;
  onLogin: GateControl["onLogin"] = null;
  /** A gate without a listener or sessions. It gets the same orders as the workers' gates, and so mirrors their state. */
  readonly #mirror: MemberGate;
  readonly #workers: () => readonly WorkerProcess[];
  /** Resolves once the port could be bound. Until then, a stopped worker of an earlier main process may hold it and have sessions. */
  readonly #hasPort = Promise.withResolvers<void>();
  /** Resolves when the workers have applied the last order that was not a renewal. */
  #applied: Promise<void> = Promise.resolve();
  #readers: ReaderPlacement | undefined;

  /** `workers` returns the workers that have joined (WORKER-2) and have not exited. */
  constructor(config: GateConfig, metrics: Metrics, workers: () => readonly WorkerProcess[]) {
    this.config = config;
    this.#workers = workers;
    this.#mirror = new MemberGate(config, metrics);
    this.#mirror.onLogin = (epoch) => this.onLogin?.(epoch);
  }

  get state(): GateControl["state"] {
    return this.#mirror.state;
  }

  get positions(): GateControl["positions"] {
    return this.#mirror.positions;
  }

  /** Tries the address first: a worker that cannot listen exits. */
  async listen(): Promise<Address> {
    const testServer = createServer((client) => client.destroy());
    const address = await listen(testServer, this.config.listen, `the gate of ${this.config.member}`);
    await new Promise((resolve) => testServer.close(resolve));
    this.boundAddress = address;
    this.#hasPort.resolve();
    await Promise.all(this.#workers().map((worker) => this.openIn(worker)));
    return address;
  }

  /** Opens the gate in a worker, with the current orders (SHAREDGATE-2). */
  async openIn(worker: WorkerProcess): Promise<void> {
    if (this.boundAddress === null) return;
    const config = { ...this.config, listen: this.boundAddress };
    worker.send({ kind: "gate-add", config, orders: this.#mirror.orders });
    const args: Args<"follow"> = [0, false, this.#readers];
    if (this.#readers)
      worker.send({ kind: "gate-call", id: null, member: config.member, method: "follow", args });
    await worker.callGate({ member: config.member, method: "listen", args: [] }, listenTimeoutMs);
  }

  async order(command: GateCommand, lostHosts: readonly HostName[]): Promise<string> {
    // Send to the workers first, because `onLogin` sends clients to their gates.
    if (isRenewal(this.state, command, monotonicNow())) this.#broadcast("order", [command, lostHosts]);
    else this.#applied = this.#callAndConfirm("order", [command, lostHosts]);
    const refusal = this.#mirror.order(command);
    await this.#applied;
    return refusal;
  }

  async orderReaders(order: ReadersCommand): Promise<string> {
    const [refusal] = await Promise.all([
      this.#mirror.orderReaders(order),
      this.#callAndConfirm("orderReaders", [order]),
    ]);
    return refusal;
  }

  /** Applies a routing table's epoch. A worker gets it before the table, so confirming the table confirms both (WORKER-1). */
  follow(epoch: Epoch, isChanging: boolean, readers?: ReaderPlacement): void {
    this.#readers = readers;
    this.#broadcast("follow", [epoch, isChanging, readers]);
    this.#mirror.follow(epoch, isChanging);
  }

  /** A worker that does not respond counts as a busy session. */
  async drain(waitMs: SpanMs): Promise<number> {
    void this.#mirror.drain(0);
    return sum(await this.#callAll("drain", [waitMs], waitMs + responseTimeoutMs), (busy) => busy ?? 1);
  }

  async prepareMoves(next: NextPrimary): Promise<number> {
    return sum(await this.#callAll("prepareMoves", [next], prepareTimeoutMs), (prepared) => prepared ?? 0);
  }

  async counts(): Promise<GateCounts> {
    const all = await this.#callAll("counts", [], responseTimeoutMs);
    const total = (name: keyof GateCounts) => sum(all, (item) => item?.[name] ?? 0);
    return { sessions: total("sessions"), busy: total("busy"), readers: total("readers") };
  }

  async sessions(): Promise<readonly SessionInfo[]> {
    return (await this.#callAll("sessions", [], responseTimeoutMs)).flatMap((sessions) => sessions ?? []);
  }

  broadcastUpdate(from: WorkerProcess, update: GateUpdate): void {
    this.#broadcast("learn", [update], from);
  }

  /** SHAREDGATE-3. Resolves with the cancel request to forward, or null if it must be dropped. */
  async resolveCancelRequest(request: Buffer): Promise<Buffer | null> {
    const call = { member: this.config.member, method: "cancel", args: [request] } as const;
    const found = await findSession(this.#workers(), (worker, timeoutMs) => worker.callGate(call, timeoutMs));
    return found === undefined ? null : ((found as Buffer | null) ?? request);
  }

  /** SIGNAL-1, SIGNAL-2 */
  async announceSignal(signal: Signal): Promise<SignalOutcome> {
    const call = { member: this.config.member, method: "noteSignal", args: [signal] } as const;
    const found = await findSession(this.#workers(), (worker, timeoutMs) => worker.callGate(call, timeoutMs));
    if (found === undefined) return "unheard";
    return found ? "outdated" : "announced";
  }

  async close(): Promise<void> {
    const wasOpen = this.boundAddress !== null;
    this.boundAddress = null;
    await this.#mirror.close();
    if (wasOpen) await this.#callAndConfirm("close", []);
  }

  #broadcast<M extends GateMethod>(method: M, args: Args<M>, except?: WorkerProcess): void {
    for (const worker of this.#workers())
      if (worker !== except)
        worker.send({ kind: "gate-call", id: null, member: this.config.member, method, args });
  }

  /** Calls every worker. A worker's result is undefined if it has not responded. */
  #callAll<M extends GateMethod>(method: M, args: Args<M>, timeoutMs: SpanMs) {
    const call = { member: this.config.member, method, args };
    return Promise.all(
      this.#workers().map((worker) => worker.callGate(call, timeoutMs) as Promise<Result<M> | undefined>),
    );
  }

  /** Resolves when every worker has applied the call or has exited (SHAREDGATE-1). */
  async #callAndConfirm<M extends GateMethod>(method: M, args: Args<M>): Promise<void> {
    const call = { member: this.config.member, method, args };
    await Promise.all([this.#hasPort.promise, ...this.#workers().map((worker) => worker.sendGateMode(call))]);
  }
}

function sum<T>(all: readonly T[], count: (item: T) => number): number {
  return all.reduce((total, item) => total + count(item), 0);
}
