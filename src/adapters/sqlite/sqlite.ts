/**
 * The control store for one machine: the port `store`, implemented by a SQLite file that several processes share.
 *
 * The caller's thread only exchanges messages (see `thread.ts`), so no disk, lock or other process can block it. The caller's
 * signal sets the deadlines, and this side enforces them.
 */

import type { FSWatcher } from "node:fs";
import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from "node:worker_threads";
import type { Revision } from "../../core/model/id.ts";
import { programFile } from "../../host/program-file.ts";
import type { CasOutcome, Store, StoredRecord, StoreError, WatchEvent } from "../../ports/store.ts";
import { closed, ended, limitFailure, overloaded, pendingMax, timedOut, toError } from "./client-failure.ts";
import { wakeOnCommits } from "./commit-watch.ts";
import {
  abandonTicket,
  type Failure,
  type FromThread,
  newTicket,
  newWakeSignal,
  type Request,
  type ThreadOptions,
  type ThreadResponse,
  type ToThread,
  type WakeSignal,
  wakeThread,
} from "./protocol.ts";
import { Subscription } from "./subscription.ts";

export interface SqliteStoreOptions {
  /** Path of the file, which is created if it is missing. Its directory must exist. */
  readonly path: string;
  /**
   * Name of the topology that the file belongs to. It is written when the file is created, and checked each time it is opened.
   */
  readonly topology: string;
  /** How long `openSqliteStore` waits for locks of other processes. Default 5,000. */
  readonly openTimeoutMs?: number;
  /**
   * How many revisions the change log keeps, 1 or more. A watch that is further behind begins with a snapshot. Default 10,000:
   * more than 10 minutes of 5 agents that write three times a second. A higher value needs more disk space: each revision takes
   * as much as its value.
   */
  readonly keepRevisions?: number;
}

/** After this silence, the watch reports `lost`. The thread sends a heartbeat every 400 ms. */
const SILENCE_MAX_MS = 1000;
/** The check interval once a silence has lasted half that long. */
const SILENCE_CHECK_MS = 100;
/** How long the thread may take to close before it is ended by force, for example when a disk hangs. */
const CLOSE_TIMEOUT_MS = 2000;
/** Pause before a thread that died is restarted. */
const RESTART_MS = 250;

/** Rejects with `StoreError` if the file cannot be opened, or belongs to another topology. */
export async function openSqliteStore(options: SqliteStoreOptions): Promise<Store> {
  const store = new SqliteStore(options);
  const failure = await store.opened;
  if (failure === null) return store;
  throw toError(failure, "begin", options.path);
}

interface Pending {
  readonly resolve: (response: ThreadResponse) => void;
}

class SqliteStore implements Store {
  /** Resolves with the reason why the file cannot be opened, or null. */
  readonly opened: Promise<Failure | null>;
  readonly #options: SqliteStoreOptions;
  readonly #pending = new Map<number, Pending>();
  readonly #subscriptions = new Set<Subscription>();
  readonly #ids = new Map<number, Subscription>();
  readonly #closed = Promise.withResolvers<void>();
  #lastId = 0;
  #worker!: Worker;
  #port!: MessagePort;
  #wakeSignal!: WakeSignal;
  #everOpened = false;
  #closing = false;
  #watchdog: NodeJS.Timeout | null = null;
  #commitWatcher: FSWatcher | null = null;
  #restart: NodeJS.Timeout | null = null;

  constructor(options: SqliteStoreOptions) {
    this.#options = options;
    this.opened = new Promise((resolve) => this.#start(true, resolve));
  }

  async get(key: string, signal: AbortSignal): Promise<StoredRecord | null> {
    const response = await this.#request({ kind: "get", key }, signal);
    if (response.kind === "record") return response.record;
    throw this.#toError(response, `read ${JSON.stringify(key)}`);
  }

  async list(
    prefix: string,
    signal: AbortSignal,
  ): Promise<{ readonly records: readonly StoredRecord[]; readonly revision: Revision }> {
    const response = await this.#request({ kind: "list", prefix }, signal);
    if (response.kind === "records") return { records: response.records, revision: response.revision };
    throw this.#toError(response, `list ${JSON.stringify(prefix)}`);
  }

  async compareAndSwap(
    key: string,
    expect: Revision,
    value: string | null,
    signal: AbortSignal,
    orValue?: string,
  ): Promise<CasOutcome> {
    const response = await this.#request({ kind: "compare-and-swap", key, expect, value, orValue }, signal);
    if (response.kind === "swap") return response.outcome;
    const { message } = this.#toError(response, `write ${JSON.stringify(key)}`);
    const certain = response.kind === "failed" && response.certain;
    const because = `${message} (${certain ? "certainly not" : "perhaps"} written)`;
    const lasting =
      response.kind === "failed" &&
      (!response.failure.retryable || response.failure.code === "HOLDFAST_STORE_FULL");
    return { kind: "unknown", because, lasting };
  }

  watch(prefix: string, from: Revision, signal: AbortSignal): AsyncIterable<WatchEvent> {
    const now = performance.now();
    const ended = this.#closing ? AbortSignal.abort() : signal;
    return new Subscription(this.#feed, prefix, from, ended, now);
  }

  close(): Promise<void> {
    if (this.#closing) return this.#closed.promise;
    this.#closing = true;
    for (const subscription of this.#subscriptions) subscription.end();
    this.#send({ kind: "close" });
    if (this.#restart !== null) {
      clearTimeout(this.#restart);
      this.#ended();
      return this.#closed.promise;
    }
    const force = setTimeout(() => void this.#worker.terminate(), CLOSE_TIMEOUT_MS);
    void this.#closed.promise.then(() => clearTimeout(force));
    return this.#closed.promise;
  }

  #start(mayCreate: boolean, onOpened: (failure: Failure | null) => void): void {
    const { port1, port2 } = new MessageChannel();
    const bell = newWakeSignal();
    const options: ThreadOptions = {
      path: this.#options.path,
      topology: this.#options.topology,
      openTimeoutMs: this.#options.openTimeoutMs ?? 5000,
      keepRevisions: this.#options.keepRevisions ?? 10_000,
      bell,
      mayCreate,
    };
    this.#wakeSignal = bell;
    this.#port = port1;
    const receive = (message: FromThread) => {
      // A watch also gets a snapshot when another file has taken the place of the one before.
      if (message.kind === "opened" || message.kind === "snapshot") {
        this.#commitWatcher?.close();
        this.#commitWatcher = wakeOnCommits(this.#options.path, bell);
      }
      if (message.kind === "opened") {
        this.#everOpened = true;
        onOpened(null);
      } else if (message.kind === "refused") onOpened(message.failure);
      else this.#receive(message);
    };
    port1.on("message", receive);
    this.#worker = new Worker(programFile("src/adapters/sqlite/thread.ts"), {
      name: "holdfast-store",
      workerData: { options, port: port2 },
      transferList: [port2],
      execArgv: [],
      // The thread holds only one answer at a time.
      resourceLimits: { maxYoungGenerationSizeMb: 4, maxOldGenerationSizeMb: 256 },
    });
    let because = "the thread of the control store exited";
    this.#worker.on("error", (error: Error) => {
      because = `the thread of the control store exited: ${error.message}`;
    });
    this.#worker.on("exit", () => {
      // The thread's last messages may still be on their way.
      for (;;) {
        const last = receiveMessageOnPort(port1) as { message: FromThread } | undefined;
        if (last === undefined) break;
        receive(last.message);
      }
      port1.close();
      const failure = ended(because);
      onOpened(failure);
      this.#threadEnded(failure);
    });
  }

  /** Answers all waiting calls, and starts a new thread. The file itself is unaffected. */
  #threadEnded(failure: Failure): void {
    for (const { resolve } of this.#pending.values()) resolve({ kind: "failed", failure, certain: false });
    this.#pending.clear();
    this.#ids.clear();
    if (this.#closing || !this.#everOpened) {
      this.#ended();
      return;
    }
    for (const subscription of this.#subscriptions) subscription.lose(failure.problem);
    this.#restart = setTimeout(() => {
      this.#restart = null;
      this.#start(false, () => {});
      for (const subscription of this.#subscriptions)
        if (subscription.isListening) subscription.subscribe(performance.now());
    }, RESTART_MS);
  }

  #ended(): void {
    this.#closing = true;
    this.#commitWatcher?.close();
    if (this.#watchdog !== null) clearTimeout(this.#watchdog);
    this.#closed.resolve();
  }

  #receive(message: Exclude<FromThread, { kind: "opened" | "refused" }>): void {
    const now = performance.now();
    switch (message.kind) {
      case "answers":
        for (const [id, response] of message.answers) this.#pending.get(id)?.resolve(response);
        return;
      case "changes":
        this.#ids
          .get(message.id)
          ?.hear({ kind: "changes", changes: message.changes, revision: message.revision }, now);
        return;
      case "snapshot":
        this.#ids
          .get(message.id)
          ?.hear({ kind: "snapshot", records: message.records, revision: message.revision }, now);
        return;
      case "progress":
        for (const [id, revision] of message.upTo)
          this.#ids.get(id)?.hear({ kind: "progress", revision }, now);
        return;
      case "trouble":
        for (const id of message.ids)
          this.#ids.get(id)?.lose(toError(message.failure, "watch", this.#options.path).message);
        return;
      case "closed":
        return;
      default:
        message satisfies never;
    }
  }

  readonly #feed = {
    subscribe: (subscription: Subscription, from: Revision): number => {
      this.#lastId += 1;
      const id = this.#lastId;
      this.#ids.set(id, subscription);
      this.#subscriptions.add(subscription);
      this.#send({ kind: "subscribe", id, prefix: subscription.prefix, from });
      this.#armWatchdog();
      return id;
    },
    unsubscribe: (id: number): void => {
      this.#ids.delete(id);
      this.#send({ kind: "unsubscribe", id });
    },
    forget: (subscription: Subscription): void => {
      this.#subscriptions.delete(subscription);
      if (0 < this.#subscriptions.size || this.#watchdog === null) return;
      clearTimeout(this.#watchdog);
      this.#watchdog = null;
    },
  };

  /** The disk may block the thread, so its silence is measured here. */
  #armWatchdog(): void {
    if (this.#watchdog !== null) return;
    const listening = () => [...this.#subscriptions].filter(({ isListening }) => isListening);
    const armedAt = performance.now();
    const heardAt = Math.min(armedAt, ...listening().map((one) => one.heardAt));
    const inMs = Math.max(SILENCE_CHECK_MS, Math.ceil(heardAt + SILENCE_MAX_MS / 2 - armedAt));
    this.#watchdog = setTimeout(() => {
      this.#watchdog = null;
      const now = performance.now();
      // Time in which this process itself was stopped does not count as silence of the store.
      const asleepMs = Math.max(0, now - armedAt - inMs - SILENCE_CHECK_MS);
      for (const subscription of listening()) {
        subscription.heardAt += asleepMs;
        if (SILENCE_MAX_MS < now - subscription.heardAt)
          subscription.lose(`control store ${this.#options.path} has not answered for ${SILENCE_MAX_MS} ms`);
      }
      if (0 < this.#subscriptions.size) this.#armWatchdog();
    }, inMs);
  }

  /** Never rejects. Resolves with `failed` and a timeout if the signal aborts first. */
  #request(request: Request, signal: AbortSignal): Promise<ThreadResponse> {
    const refusal = this.#refuse(request, signal);
    if (refusal !== null) return Promise.resolve({ kind: "failed", failure: refusal, certain: true });
    this.#lastId += 1;
    const id = this.#lastId;
    const ticket = newTicket();
    return new Promise((resolve) => {
      const settle = (response: ThreadResponse) => {
        signal.removeEventListener("abort", onAbort);
        this.#pending.delete(id);
        resolve(response);
      };
      const onAbort = () =>
        settle({
          kind: "failed",
          failure: timedOut,
          certain: abandonTicket(ticket) || request.kind !== "compare-and-swap",
        });
      signal.addEventListener("abort", onAbort, { once: true });
      this.#pending.set(id, { resolve: settle });
      this.#send({ kind: "request", id, request, ticket });
    });
  }

  #refuse(request: Request, signal: AbortSignal): Failure | null {
    if (this.#closing) return closed;
    if (signal.aborted) return timedOut;
    if (this.#restart !== null) return ended("the thread of the control store is restarting");
    if (pendingMax <= this.#pending.size) return overloaded;
    return limitFailure(request);
  }

  #send(message: ToThread): void {
    this.#port.postMessage(message);
    // After the caller's other requests, so that the thread finds them all and commits once.
    queueMicrotask(() => wakeThread(this.#wakeSignal));
  }

  #toError(response: ThreadResponse, attempt: string): StoreError {
    const failure =
      response.kind === "failed" ? response.failure : ended("the store's thread sent an unexpected response");
    return toError(failure, attempt, this.#options.path);
  }
}
