/**
 * Whether an upstream lives: it does while it answers anything at all. If nothing else is under way there, a question on a connection of
 * its own finds out, at most one at a time.
 */
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Waited } from "../../core/traffic/patience.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { healthRequestOf } from "./health-request.ts";
import { Http2Pool } from "./http2-pool.ts";
import { type ConnectionOwner, type ResponseReceiver, UpstreamConnection } from "./upstream-connection.ts";
import type { UpstreamAddress } from "./upstream-pool.ts";

/** A service that has just woken answers its health check first, and what waited for it a moment later. */
const momentMs: SpanMs = 250;

/** Between two questions at least: of a thousand requests that wait, one looks each millisecond. */
const askEveryMs: SpanMs = 100;

const nobody: ConnectionOwner = { idle: () => undefined, heard: () => undefined, closed: () => undefined };

export class Pulse {
  readonly #address: UpstreamAddress;
  readonly #path: string;
  /** When it last answered, and when it last took a connection. */
  #heardAt: InstantMs = Number.NEGATIVE_INFINITY;
  #reachedAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** When it last completed an HTTP/2 handshake, which needs no free worker. */
  #greetedAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** Two of its answers, at least a moment apart. */
  #notedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #notedBefore: InstantMs = Number.NEGATIVE_INFINITY;
  #askedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #asked: Pick<UpstreamConnection, "abandon"> | null = null;
  /** Until the next question, or for the answer. */
  #timer: NodeJS.Timeout | null = null;

  constructor(address: UpstreamAddress, path: string) {
    this.#address = address;
    this.#path = path;
  }

  heard(): void {
    this.#heardAt = monotonicNow();
    if (this.#heardAt < this.#notedAt + momentMs) return;
    this.#notedBefore = this.#notedAt;
    this.#notedAt = this.#heardAt;
  }

  /** Whether it has answered since `then`, and has had a moment for others after it. */
  hasLived(then: InstantMs): boolean {
    return then <= this.#notedBefore || (then <= this.#notedAt && this.#notedAt + momentMs <= monotonicNow());
  }

  /** Whether its process has run since `then`. A frozen one still accepts connections. */
  hasRunSince(then: InstantMs): boolean {
    return then <= Math.max(this.#heardAt, this.#greetedAt);
  }

  since(then: InstantMs): Waited["target"] {
    if (then <= this.#heardAt) return "answers";
    return then <= this.#reachedAt ? "accepts" : "silent";
  }

  /** Asks for a sign of life, which counts if it comes `withinMs`. Any answer is one, an error too. */
  ask(withinMs: SpanMs): void {
    if (this.#timer !== null) return;
    const waitMs = this.#askedAt + Math.min(askEveryMs, withinMs / 4) - monotonicNow();
    if (waitMs <= 0) this.#ask(withinMs);
    else this.#timer = setTimeout(() => this.#ask(withinMs - waitMs), waitMs);
  }

  #ask(withinMs: SpanMs): void {
    this.#askedAt = monotonicNow();
    const address = this.#address;
    const request = healthRequestOf(address, this.#path);
    const reached = () => {
      this.#reachedAt = monotonicNow();
    };
    const receiver: ResponseReceiver = {
      request: address.protocol
        ? request
        : { ...request, headers: [...request.headers, "connection", "close"] },
      connected: reached,
      sent: () => {
        reached();
        if (address.protocol) this.#greetedAt = this.#reachedAt;
      },
      head: () => {
        this.heard();
        this.close();
      },
      chunk: () => true,
      end: () => undefined,
      switched: (_head, { socket }) => socket.destroy(),
      failed: (unreadable) => {
        if (unreadable !== undefined) this.heard();
        this.close();
      },
    };
    this.#timer = setTimeout(() => this.close(), withinMs);
    if (!address.protocol) {
      this.#asked = new UpstreamConnection(address, 0, nobody, receiver);
      return;
    }
    const pool = new Http2Pool(address, { ...nobody, bounds: { connections: 1, pending: 0 } });
    const abandon = () => {
      // Its failure must not end the next question.
      receiver.failed = () => undefined;
      pool.cut();
    };
    this.#asked = { abandon };
    pool.send(receiver);
  }

  close(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    const asked = this.#asked;
    this.#asked = null;
    asked?.abandon();
  }
}
