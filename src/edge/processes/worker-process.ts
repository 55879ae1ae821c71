/** The main process's handle on one worker: its pending requests, its reports and its exit. */

import type { Worker } from "node:cluster";
import type { ServiceCheck } from "../../core/traffic/distance/withdrawal.ts";
import type {
  AboutCancel,
  FromWorker,
  GateCall,
  ToGates,
  Told,
  ToSiblings,
  ToWorker,
  WorkerFailure,
} from "./worker-wire.ts";

export interface WorkerOwner {
  /** The worker can receive messages, and has received none yet. */
  up(worker: WorkerProcess, version: string | undefined): void;
  listening(worker: WorkerProcess, message: FromWorker & { kind: "listening" }): void;
  wentOn(worker: WorkerProcess): void;
  offered(worker: WorkerProcess): void;
  changed(worker: WorkerProcess, keys: readonly string[]): void;
  toSiblings(worker: WorkerProcess, message: ToSiblings): void;
  lines(text: string, lines: number): void;
  ended(worker: WorkerProcess, how: string): void;
}

export class WorkerProcess {
  readonly index: number;
  readonly pid: number;
  readonly startedAt: number;
  readonly #worker: Worker;
  readonly #waiting = new Map<number, (value?: unknown) => void>();
  /** Gate orders that it has not confirmed, oldest first, each with the number of checks since it was sent. */
  readonly #unconfirmed = new Set<{ looks: number }>();
  #ids = 0;
  #silentLooks = 0;
  /** Sequence number of the newest table that the worker uses; 0: none; null: it has not received `begin`. */
  goesBy: number | null = null;
  isListening = false;
  hasEnded = false;
  /** Why the worker could not start. */
  failure: WorkerFailure | null = null;
  last: Told | null = null;
  offered: Readonly<Record<string, number>> = {};

  constructor(worker: Worker, index: number, startedAt: number, owner: WorkerOwner) {
    this.#worker = worker;
    this.index = index;
    this.pid = worker.process.pid ?? 0;
    this.startedAt = startedAt;
    worker.on("message", (message: FromWorker) => this.#hear(message, owner));
    // Waits for both exit and disconnect, because the last messages may arrive after the exit.
    let [how, isCut] = ["", false];
    const over = (): void => {
      if (how === "" || !isCut || this.hasEnded) return;
      this.hasEnded = true;
      for (const settle of this.#waiting.values()) settle();
      this.#waiting.clear();
      owner.ended(this, how);
    };
    worker.on("error", ({ message }) => {
      // A running worker that cannot receive messages is about to exit. One that was never forked reports only this error.
      if (worker.process.pid !== undefined) return;
      [how, isCut] = [`before it began: ${message}`, true];
      over();
    });
    worker.on("exit", (code, signal) => {
      how = signal ? `by ${signal}` : `with code ${code}`;
      over();
    });
    worker.on("disconnect", () => {
      isCut = true;
      over();
    });
  }

  /** Number of checks in a row without a message. A listening worker reports every second. */
  lookAtSilence(): number {
    this.#silentLooks = this.isListening ? this.#silentLooks + 1 : 0;
    return this.#silentLooks;
  }

  /** Number of checks since the oldest gate order that it has not confirmed. */
  lookAtOrders(): number {
    for (const order of this.#unconfirmed) order.looks++;
    const [oldest] = this.#unconfirmed;
    return oldest?.looks ?? 0;
  }

  say(message: ToWorker | ToGates | AboutCancel): void {
    if (this.#worker.isConnected()) this.#worker.send(message);
  }

  /** Resolves when the worker has responded, or after `withinMs`. */
  async ask(kind: "tell" | "reload", withinMs: number): Promise<void> {
    if (this.isListening) await this.#request((id) => ({ kind, id }), withinMs);
  }

  /** Resolves with undefined on timeout. */
  askGate(call: GateCall, withinMs: number): Promise<unknown> {
    return this.#request((id) => ({ kind: "gate-call", id, ...call }), withinMs);
  }

  /** Resolves with a `CancelTarget`, with null if the worker has no such session, or with undefined on timeout. */
  cancel(request: Buffer, withinMs: number): Promise<unknown> {
    return this.#request((id) => ({ kind: "cancel", id, request }), withinMs);
  }

  async checkServices(withinMs: number): Promise<readonly ServiceCheck[]> {
    const checks = await this.#request((id) => ({ kind: "check-services", id }), withinMs);
    return (checks as readonly ServiceCheck[] | undefined) ?? [];
  }

  /** Resolves only when it has applied the order or has exited (WORKER-7). */
  async orderGate(call: GateCall): Promise<void> {
    const order = { looks: 0 };
    this.#unconfirmed.add(order);
    await this.#request((id) => ({ kind: "gate-call", id, ...call }), null);
    this.#unconfirmed.delete(order);
  }

  #request(
    message: (id: number) => ToWorker | ToGates | AboutCancel,
    withinMs: number | null,
  ): Promise<unknown> {
    if (this.hasEnded) return Promise.resolve();
    const id = ++this.#ids;
    return new Promise((resolve) => {
      const settle = (value?: unknown): void => {
        clearTimeout(timer);
        this.#waiting.delete(id);
        resolve(value);
      };
      const timer = withinMs === null ? undefined : setTimeout(settle, withinMs);
      this.#waiting.set(id, settle);
      this.say(message(id));
    });
  }

  kill(): void {
    this.#worker.process.kill("SIGKILL");
  }

  #hear(message: FromWorker, owner: WorkerOwner): void {
    this.#silentLooks = 0;
    switch (message.kind) {
      case "up":
        return owner.up(this, message.version);
      case "listening":
        this.isListening = true;
        return owner.listening(this, message);
      case "failed":
        this.failure = message.error;
        return;
      case "goes-by":
        this.goesBy = message.order;
        return owner.wentOn(this);
      case "told":
        this.last = message.told;
        if (message.id !== null) this.#waiting.get(message.id)?.();
        return;
      case "reloaded":
        this.#waiting.get(message.id)?.();
        return;
      case "result":
        return this.#waiting.get(message.id)?.(message.value);
      case "gate-news":
      case "find-session":
        return owner.toSiblings(this, message);
      case "offered":
        this.offered = message.offered;
        return owner.offered(this);
      case "changed":
        return owner.changed(this, message.keys);
      case "lines":
        return owner.lines(message.text, message.lines);
      default:
        message satisfies never;
    }
  }
}
