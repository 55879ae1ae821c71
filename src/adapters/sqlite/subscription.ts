/**
 * One watch from its reader's side: a bounded queue of events, which ends with the reader's signal.
 *
 * The change log in the file is the buffer. A reader that falls behind is unsubscribed, reads its queue, and then continues
 * from the last revision in it. So memory is bounded, and no event is missed or repeated.
 */
import type { Revision } from "../../core/model/id.ts";
import type { WatchEvent } from "../../ports/store.ts";

/** The most events in the queue. An event holds 500 changes or 4 MiB at most. */
const QUEUE_MAX = 64;

export interface Feed {
  subscribe(subscription: Subscription, from: Revision): number;
  unsubscribe(id: number): void;
  /** The subscription has ended. */
  forget(subscription: Subscription): void;
}

export class Subscription implements AsyncIterableIterator<WatchEvent, undefined> {
  readonly prefix: string;
  /** When this subscription last received an event or heartbeat. */
  heardAt: number;
  readonly #feed: Feed;
  readonly #signal: AbortSignal;
  readonly #queue: WatchEvent[] = [];
  readonly #readers: ((result: IteratorResult<WatchEvent, undefined>) => void)[] = [];
  /** The revision up to which all events are queued or read. */
  #cursor: Revision;
  /** The subscription's ID in the thread. Null while the reader is behind, or after the watch has ended. */
  #id: number | null = null;
  #lost = false;
  #ended = false;
  readonly #onAbort = () => this.end();

  constructor(feed: Feed, prefix: string, from: Revision, signal: AbortSignal, now: number) {
    this.#feed = feed;
    this.prefix = prefix;
    this.#cursor = from;
    this.#signal = signal;
    this.heardAt = now;
    signal.addEventListener("abort", this.#onAbort, { once: true });
    if (signal.aborted) this.end();
    else this.subscribe(now);
  }

  /** Subscribes after the last event, also at a new thread. */
  subscribe(now: number): void {
    if (this.#ended) return;
    this.heardAt = now;
    this.#id = this.#feed.subscribe(this, this.#cursor);
  }

  /** False while the reader is behind. The subscription then requests nothing, so silence of the store means nothing. */
  get isListening(): boolean {
    return this.#id !== null;
  }

  /** Queues an event, which also counts as a heartbeat. */
  hear(event: Exclude<WatchEvent, { kind: "lost" }>, now: number): void {
    if (this.#ended) return;
    this.heardAt = now;
    this.#lost = false;
    this.#cursor = event.revision;
    this.#push(event);
    if (this.#queue.length < QUEUE_MAX || this.#id === null) return;
    this.#feed.unsubscribe(this.#id);
    this.#id = null;
  }

  /** Reports a lost store once, until the next heartbeat. */
  lose(because: string): void {
    if (this.#ended || this.#lost) return;
    this.#lost = true;
    this.#push({ kind: "lost", because });
  }

  end(): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#signal.removeEventListener("abort", this.#onAbort);
    if (this.#id !== null) this.#feed.unsubscribe(this.#id);
    this.#id = null;
    this.#feed.forget(this);
    this.#queue.length = 0;
    for (const reader of this.#readers.splice(0)) reader({ done: true, value: undefined });
  }

  next(): Promise<IteratorResult<WatchEvent, undefined>> {
    if (this.#ended) return Promise.resolve({ done: true, value: undefined });
    const value = this.#queue.shift();
    if (value === undefined) return new Promise((resolve) => this.#readers.push(resolve));
    if (this.#queue.length === 0 && this.#id === null) this.subscribe(performance.now());
    return Promise.resolve({ done: false, value });
  }

  return(): Promise<IteratorResult<WatchEvent, undefined>> {
    this.end();
    return Promise.resolve({ done: true, value: undefined });
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.end();
  }

  #push(event: WatchEvent): void {
    const reader = this.#readers.shift();
    if (reader !== undefined) {
      reader({ done: false, value: event });
      return;
    }
    // A newer heartbeat replaces an unread one.
    if (event.kind === "progress" && this.#queue.at(-1)?.kind === "progress") this.#queue.pop();
    this.#queue.push(event);
  }
}
