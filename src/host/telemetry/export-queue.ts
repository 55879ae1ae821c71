/**
 * Sends spans or log records to a collector in batches, one request at a time.
 *
 * - EXPORT-1. No caller waits for a collector. Items that do not fit into the queue, or that no collector accepts, are dropped and counted.
 * - EXPORT-2. A full queue drops the newest items, because the first ones explain an outage.
 * - EXPORT-3. After the first collector has failed, the fallback gets every batch. Only empty requests probe the first one, so that a
 *   collector in a lost region delays the items once.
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
  readonly onDropped: (count: number) => void;
  /** Called when a collector begins to fail, and with an empty `because` when it has recovered. The URL has no credentials. */
  readonly onHealth?: (url: string, because: string) => void;
}

/** Well below the 4 MiB that collectors and log stores commonly accept. */
const batchCharsMax = 2 ** 20;
/** Some 6,000 requests, or 15,000 other records. */
const queueCharsMax = 8 * 2 ** 20;
/** The wait for a collector that has an alternative. A longer one means fewer duplicates, and later records. */
const failoverAfterMs = 2_000;
const retryMs = 1_000;
const probeEveryMs = 10_000;

export class ExportQueue {
  readonly #options: ExportQueueOptions;
  /** The collector, and its fallback if there is one. */
  #urls: readonly string[] = [];
  readonly #failing = new Set<string>();
  #probeAt = 0;
  #waiting: string[] = [];
  #inFlight: readonly string[] = [];
  /** The size of the waiting items and of the batch in flight. */
  #chars = 0;
  #timer: NodeJS.Timeout | null = null;
  #sending: Promise<boolean> | null = null;

  constructor(options: ExportQueueOptions) {
    this.#options = options;
  }

  /** Waiting items go to the new collectors. Without any, they are dropped. */
  sendTo(urls: readonly string[]): void {
    if (urls.join() !== this.#urls.join()) this.#failing.clear();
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

  /** Resolves with false if the batch is back in the queue. */
  #send(): Promise<boolean> {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    this.#sending ??= this.#sendBatch().then((isDone) => {
      this.#sending = null;
      const pauseMs = this.#chars < batchCharsMax ? this.#options.pauseMs : 0;
      this.#sendAfter(isDone ? pauseMs : retryMs);
      return isDone;
    });
    return this.#sending;
  }

  async #sendBatch(): Promise<boolean> {
    let [count, chars] = [0, 0];
    while (count < this.#waiting.length && chars < batchCharsMax)
      chars += this.#waiting[count++]?.length ?? 0;
    const batch = this.#waiting.splice(0, count);
    this.#inFlight = batch;
    const delivery = await this.#deliver(this.#options.envelope(batch.join(",")));
    this.#inFlight = [];
    if (delivery.kind === "unavailable" && this.#options.retries) {
      this.#waiting = batch.concat(this.#waiting);
      return false;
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
    const usesFallback = this.#failing.has(first) && !this.#failing.has(fallback);
    if (usesFallback && this.#probeAt <= performance.now()) {
      this.#probeAt = performance.now() + probeEveryMs;
      void this.#post(first, this.#options.envelope(""), failoverAfterMs);
    }
    // If both are slow, each gets the full time.
    const timeoutMs = this.#failing.size === 0 ? failoverAfterMs : undefined;
    const delivery = await this.#post(usesFallback ? fallback : first, body, timeoutMs);
    if (delivery.kind === "accepted") return delivery;
    this.#probeAt = performance.now() + probeEveryMs;
    const second = await this.#post(usesFallback ? first : fallback, body);
    return second.kind === "refused" ? delivery : second;
  }

  async #post(url: string, body: string, timeoutMs?: number): Promise<Delivery> {
    const delivery = await postTo(url, this.#options.path, body, timeoutMs);
    const because = delivery.kind === "accepted" ? "" : delivery.because;
    if (!this.#urls.includes(url) || this.#failing.has(url) === (delivery.kind !== "accepted"))
      return delivery;
    if (!this.#failing.delete(url)) this.#failing.add(url);
    this.#options.onHealth?.(withoutCredentials(url), because);
    return delivery;
  }
}
