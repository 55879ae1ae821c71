/**
 * Sends spans or log records to a collector in batches, one request at a time.
 *
 * - EXPORT-1. No caller waits for a collector. Items that do not fit into the queue, or that no collector accepts, are dropped and counted.
 * - EXPORT-2. A full queue drops the newest items, because the first ones explain an outage.
 * - EXPORT-3. After the first collector has failed, the fallback gets every batch. The first one gets a batch again only once it has
 *   responded to an empty request, so that a collector in a lost region delays the items once.
 * - EXPORT-4. A collector that works gets every item: a batch that is too large is split, and a timeout doubles the next wait.
 * - EXPORT-5. A collector gets no request before its `Retry-After` has passed, and the pause after a failure grows.
 */
import { withoutCredentials } from "../../core/model/address.ts";
import { type Delivery, postTo, type SignalPath } from "./otlp.ts";

export interface ExportQueueOptions {
  readonly path: SignalPath;
  /** Wraps a comma-separated list of items into the body of a request. */
  readonly envelope: (items: string) => string;
  /** The pause after a request. A host that dies loses the items of this time and of one round trip. */
  readonly pauseMs: number;
  /** Whether a batch stays in the queue while the collectors are unavailable. */
  readonly retries: boolean;
  /** The first limit on the wait for a response. */
  readonly timeoutMs?: number;
  /** How often a failing collector is probed while its fallback works. */
  readonly probeEveryMs?: number;
  readonly onDropped: (count: number) => void;
  /** Called when a collector begins to fail, and with an empty `because` when it has recovered. The URL has no credentials. */
  readonly onHealth?: (url: string, because: string) => void;
}

/** A batch may exceed this by one item. Proxies commonly accept 1 MiB, and collectors 4 MiB. */
const batchCharsMax = 2 ** 19;
/** Some 6,000 requests, or 15,000 other records. */
const queueCharsMax = 8 * 2 ** 20;
/** The wait for a collector that has an alternative. A longer one means fewer duplicates, and later records. */
const failoverAfterMs = 2_000;
const retryMs = 1_000;
/** Short, because the queue fills meanwhile. */
const retryMaxMs = 8_000;
const retryAfterMaxMs = 600_000;
const timeoutMaxMs = 20_000;
const defaults = { timeoutMs: 5_000, probeEveryMs: 10_000 };

export class ExportQueue {
  readonly #options: ExportQueueOptions & typeof defaults;
  /** The collector, and its fallback if there is one. */
  #urls: readonly string[] = [];
  readonly #failing = new Set<string>();
  /** The longer waits for collectors that are slow. */
  readonly #timeoutsMs = new Map<string, number>();
  #probeAt = 0;
  readonly #throttledUntil = new Map<string, number>();
  #failures = 0;
  /** Whether the first collector has refused a probe, so that only a batch can show if it works. */
  #isTrialDue = false;
  #batchChars = batchCharsMax;
  #waiting: string[] = [];
  #inFlight: readonly string[] = [];
  /** The size of the waiting items and of the batch in flight. */
  #chars = 0;
  #timer: NodeJS.Timeout | null = null;
  #sending: Promise<boolean> | null = null;

  constructor(options: ExportQueueOptions) {
    this.#options = { ...defaults, ...options };
  }

  /** Waiting items go to the new collectors. Without any, they are dropped. */
  sendTo(urls: readonly string[]): void {
    if (urls.join() === this.#urls.join()) return;
    this.#failing.clear();
    this.#timeoutsMs.clear();
    this.#throttledUntil.clear();
    this.#batchChars = batchCharsMax;
    this.#urls = urls;
  }

  get isEmpty(): boolean {
    return this.#chars === 0;
  }

  get unsent(): readonly string[] {
    return [...this.#inFlight, ...this.#waiting];
  }

  /** `item`: JSON. */
  push(item: string): void {
    if (queueCharsMax < this.#chars + item.length) {
      this.#options.onDropped(1);
      return;
    }
    this.#waiting.push(item);
    this.#chars += item.length;
    if (this.#timer === null && this.#sending === null) this.#sendAfter(0);
  }

  /** Sends the waiting items without pauses. Gives up after `withinMs`, or when the collectors are unavailable. */
  async flush(withinMs: number): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    const deadline = new Promise<false>((resolve) => {
      timer = setTimeout(resolve, withinMs, false);
    });
    while (!this.isEmpty && (await Promise.race([this.#send(), deadline])));
    clearTimeout(timer);
  }

  #sendAfter(ms: number): void {
    this.#timer = setTimeout(() => {
      this.#timer = null;
      if (!this.isEmpty) void this.#send();
    }, ms).unref();
  }

  /** Resolves with false if the collectors are unavailable, and the batch is back in the queue. */
  #send(): Promise<boolean> {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    this.#sending ??= this.#sendBatch().then((isDone) => {
      this.#sending = null;
      const pauseMs = this.#chars < this.#batchChars ? this.#options.pauseMs : 0;
      const backoffMs = Math.min(retryMaxMs, retryMs * 1.5 ** this.#failures) * (1 - Math.random() / 4);
      this.#failures = isDone ? 0 : this.#failures + 1;
      this.#sendAfter(isDone ? pauseMs : backoffMs);
      return isDone;
    });
    return this.#sending;
  }

  async #sendBatch(): Promise<boolean> {
    let [count, chars] = [0, 0];
    do chars += this.#waiting[count++]?.length ?? 0;
    while (count < this.#waiting.length && chars < this.#batchChars);
    const batch = this.#waiting.splice(0, count);
    this.#inFlight = batch;
    const delivery = await this.#deliver(this.#options.envelope(batch.join(",")));
    this.#inFlight = [];
    // EXPORT-4
    const isSplit = delivery.kind === "too-large" && 1 < count;
    if (delivery.kind === "too-large")
      this.#batchChars = isSplit ? Math.min(this.#batchChars, chars) / 2 : batchCharsMax;
    if (isSplit || (isRetryable(delivery) && this.#options.retries)) {
      this.#waiting = batch.concat(this.#waiting);
      return isSplit;
    }
    this.#chars -= chars;
    const dropped = delivery.kind === "accepted" ? Math.min(count, delivery.rejected) : count;
    if (0 < dropped) this.#options.onDropped(dropped);
    return true;
  }

  async #deliver(body: string): Promise<Delivery> {
    const [first, fallback] = this.#urls;
    if (first === undefined) return { kind: "refused", because: "there is no collector" };
    if (fallback === undefined) return this.#post(first, body);
    // EXPORT-3
    const isTrial = this.#isTrialDue;
    this.#isTrialDue = false;
    const usesFallback = !isTrial && this.#failing.has(first) && !this.#failing.has(fallback);
    if (usesFallback && this.#probeAt <= performance.now()) {
      this.#probeAt = performance.now() + this.#options.probeEveryMs;
      void this.#post(first, this.#options.envelope(""), failoverAfterMs).then(({ kind }) => {
        this.#isTrialDue = kind === "refused";
      });
    }
    // If both are slow, each gets the full time.
    const timeoutMs = isTrial || this.#failing.size === 0 ? failoverAfterMs : undefined;
    const delivery = await this.#post(usesFallback ? fallback : first, body, timeoutMs);
    if (isWorking(delivery)) return delivery;
    this.#probeAt = performance.now() + this.#options.probeEveryMs;
    const second = await this.#post(usesFallback ? first : fallback, body);
    return second.kind === "refused" ? delivery : second;
  }

  async #post(url: string, body: string, timeoutMs?: number): Promise<Delivery> {
    const waitMs = timeoutMs ?? this.#timeoutsMs.get(url) ?? this.#options.timeoutMs;
    const sentAt = performance.now();
    if (sentAt < (this.#throttledUntil.get(url) ?? 0))
      return { kind: "unavailable", because: "it has asked for a pause" };
    const delivery = await postTo(url, this.#options.path, body, waitMs);
    if (!this.#urls.includes(url)) return delivery;
    if (delivery.kind === "unavailable" && delivery.retryAfterMs)
      this.#throttledUntil.set(url, performance.now() + Math.min(retryAfterMaxMs, delivery.retryAfterMs));
    // EXPORT-4
    if (delivery.kind === "timed-out" && timeoutMs === undefined)
      this.#timeoutsMs.set(url, Math.min(2 * waitMs, timeoutMaxMs));
    else if (performance.now() - sentAt < this.#options.timeoutMs / 4) this.#timeoutsMs.delete(url);
    if (this.#failing.has(url) !== isWorking(delivery)) return delivery;
    if (!this.#failing.delete(url)) this.#failing.add(url);
    const because = delivery.kind === "accepted" || isWorking(delivery) ? "" : delivery.because;
    this.#options.onHealth?.(withoutCredentials(url), because);
    return delivery;
  }
}

const isWorking = ({ kind }: Delivery) => kind === "accepted" || kind === "too-large";
const isRetryable = ({ kind }: Delivery) => kind === "unavailable" || kind === "timed-out";
