/** The main process's handle on one worker: its pending requests, its reports and its exit. */

import type { Worker } from "node:cluster";
import type { ServiceCheck } from "../../core/traffic/distance/withdrawal.ts";
import type {
  CancelMessage,
  FromWorker,
  GateCall,
  ToGates,
  ToSiblings,
  ToWorker,
  WorkerFailure,
  WorkerReport,
} from "./worker-messages.ts";

export interface WorkerOwner {
  /** The worker can receive messages, and has received none yet. */
  started(worker: WorkerProcess, version: string | undefined): void;
  /** A worker is ready to listen. */
  initialized(): void;
  listening(worker: WorkerProcess, message: FromWorker & { kind: "listening" }): void;
  tableApplied(worker: WorkerProcess): void;
  loadReported(worker: WorkerProcess): void;
  cacheInvalidated(worker: WorkerProcess, keys: readonly string[]): void;
  relayToSiblings(worker: WorkerProcess, message: ToSiblings): void;
  writeAccessLog(text: string, lines: number): void;
  exited(worker: WorkerProcess, exitReason: string): void;
}

export class WorkerProcess {
  readonly index: number;
  readonly pid: number;
  readonly startedAt: number;
  readonly #worker: Worker;
  readonly #pendingRequests = new Map<number, (value?: unknown) => void>();
  /** Gate orders that the worker has not confirmed, oldest first, each with the number of checks since it was sent. */
  readonly #unconfirmed = new Set<{ checks: number }>();
  #lastRequestId = 0;
  #checksWithoutMessage = 0;
  #startChecks = 0;
  /**
   * The sequence number of the oldest table that the worker may serve with. It is 0 if the worker has no table, and null if the
   * worker has not been sent `listen`.
   */
  tableSequence: number | null = null;
  /** The sequence number of the table that the worker started with: 0 without one, and null until it is ready to listen. */
  initialSequence: number | null = null;
  isListening = false;
  hasExited = false;
  /** The main process killed it because it did not respond in time. */
  wasTooSlow = false;
  /** Why the worker could not start. */
  failure: WorkerFailure | null = null;
  lastReport: WorkerReport | null = null;
  rpsByService: Readonly<Record<string, number>> = {};

  constructor(worker: Worker, index: number, startedAt: number, owner: WorkerOwner) {
    this.#worker = worker;
    this.index = index;
    this.pid = worker.process.pid ?? 0;
    this.startedAt = startedAt;
    worker.on("message", (message: FromWorker) => this.#onMessage(message, owner));
    // Waits for both exit and disconnect, because the last messages may arrive after the exit.
    let [exitReason, isDisconnected] = ["", false];
    const finishIfExited = (): void => {
      if (exitReason === "" || !isDisconnected || this.hasExited) return;
      this.hasExited = true;
      for (const settle of this.#pendingRequests.values()) settle();
      this.#pendingRequests.clear();
      owner.exited(this, exitReason);
    };
    worker.on("error", ({ message }) => {
      // A running worker that cannot receive messages is about to exit. One that was never forked reports only this error.
      if (worker.process.pid !== undefined) return;
      [exitReason, isDisconnected] = [`before it started: ${message}`, true];
      finishIfExited();
    });
    worker.on("exit", (code, signal) => {
      exitReason = signal ? `by ${signal}` : `with code ${code}`;
      finishIfExited();
    });
    worker.on("disconnect", () => {
      isDisconnected = true;
      finishIfExited();
    });
  }

  /** Number of checks since the fork. It is 0 while the worker waits for the others, and once it listens. */
  countStartCheck(): number {
    const isWaiting = this.initialSequence !== null && this.tableSequence === null;
    return this.isListening || isWaiting ? 0 : ++this.#startChecks;
  }

  /** Number of checks in a row without a message. A listening worker reports every second. */
  countCheckWithoutMessage(): number {
    this.#checksWithoutMessage = this.isListening ? this.#checksWithoutMessage + 1 : 0;
    return this.#checksWithoutMessage;
  }

  /** Number of checks since the oldest gate order that it has not confirmed. */
  countUnconfirmedCheck(): number {
    for (const order of this.#unconfirmed) order.checks++;
    const [oldest] = this.#unconfirmed;
    return oldest?.checks ?? 0;
  }

  send(message: ToWorker | ToGates | CancelMessage): void {
    if (this.#worker.isConnected()) this.#worker.send(message);
  }

  /** Requests a report or a reload. Resolves when the worker has responded, or after `timeoutMs`. */
  async request(kind: "get-report" | "reload", timeoutMs: number): Promise<void> {
    if (this.tableSequence !== null) await this.#request((id) => ({ kind, id }), timeoutMs);
  }

  /** Resolves with undefined on timeout. */
  callGate(call: GateCall, timeoutMs: number): Promise<unknown> {
    return this.#request((id) => ({ kind: "gate-call", id, ...call }), timeoutMs);
  }

  /** Resolves with a `CancelTarget`, with null if the worker has no such session, or with undefined on timeout. */
  cancel(request: Buffer, timeoutMs: number): Promise<unknown> {
    return this.#request((id) => ({ kind: "cancel", id, request }), timeoutMs);
  }

  async checkServices(timeoutMs: number): Promise<readonly ServiceCheck[]> {
    const checks = await this.#request((id) => ({ kind: "check-services", id }), timeoutMs);
    return (checks as readonly ServiceCheck[] | undefined) ?? [];
  }

  /** Resolves with false on timeout. */
  async purgeCache(service: string | null, timeoutMs: number): Promise<boolean> {
    return (await this.#request((id) => ({ kind: "cache-purge", id, service }), timeoutMs)) === true;
  }

  /** Resolves only when the worker has applied the order or has exited (WORKER-7). */
  async sendGateMode(call: GateCall): Promise<void> {
    const order = { checks: 0 };
    this.#unconfirmed.add(order);
    await this.#request((id) => ({ kind: "gate-call", id, ...call }), null);
    this.#unconfirmed.delete(order);
  }

  #request(
    message: (id: number) => ToWorker | ToGates | CancelMessage,
    timeoutMs: number | null,
  ): Promise<unknown> {
    if (this.hasExited) return Promise.resolve();
    const id = ++this.#lastRequestId;
    return new Promise((resolve) => {
      const settle = (value?: unknown): void => {
        clearTimeout(timer);
        this.#pendingRequests.delete(id);
        resolve(value);
      };
      const timer = timeoutMs === null ? undefined : setTimeout(settle, timeoutMs);
      this.#pendingRequests.set(id, settle);
      this.send(message(id));
    });
  }

  kill(): void {
    this.#worker.process.kill("SIGKILL");
  }

  #onMessage(message: FromWorker, owner: WorkerOwner): void {
    this.#checksWithoutMessage = 0;
    switch (message.kind) {
      case "up":
        return owner.started(this, message.version);
      case "initialized":
        this.initialSequence = message.sequence;
        return owner.initialized();
      case "listening":
        this.isListening = true;
        return owner.listening(this, message);
      case "failed":
        this.failure = message.error;
        return;
      case "table-applied":
        this.tableSequence = message.sequence;
        return owner.tableApplied(this);
      case "report":
        this.lastReport = message.report;
        if (message.id !== null) this.#pendingRequests.get(message.id)?.();
        return;
      case "reloaded":
        this.#pendingRequests.get(message.id)?.();
        return;
      case "result":
        return this.#pendingRequests.get(message.id)?.(message.value);
      case "busy":
      case "gate-update":
      case "read-position":
      case "announce-signal":
      case "find-session":
        return owner.relayToSiblings(this, message);
      case "load-report":
        this.rpsByService = message.rpsByService;
        return owner.loadReported(this);
      case "cache-invalidated":
        return owner.cacheInvalidated(this, message.keys);
      case "access-log":
        return owner.writeAccessLog(message.text, message.lines);
      default:
        message satisfies never;
    }
  }
}
