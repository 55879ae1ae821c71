/**
 * Tracks the liveness of an upstream. Any response counts as a sign of life. Without other traffic, the edge sends a probe on
 * a separate connection, at most one at a time.
 */
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Waited } from "../../core/traffic/patience.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { healthRequestOf } from "./health-request.ts";
import { Http2Pool } from "./http2-pool.ts";
import { type ConnectionOwner, type ResponseReceiver, UpstreamConnection } from "./upstream-connection.ts";
import type { UpstreamAddress } from "./upstream-pool.ts";

/** Grace period: a service that resumes after a stall responds to its health check first, and to queued requests shortly after. */
const momentMs: SpanMs = 250;

/** Minimum interval between probes. A thousand waiting requests would otherwise trigger one every millisecond. */
const askEveryMs: SpanMs = 100;

const nobody: ConnectionOwner = { idle: () => undefined, heard: () => undefined, closed: () => undefined };

export class Pulse {
  readonly #address: UpstreamAddress;
  readonly #path: string;
  /** When the upstream last responded, and when it last accepted a connection. */
  #heardAt: InstantMs = Number.NEGATIVE_INFINITY;
  #reachedAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** When it last completed an HTTP/2 handshake, which needs no free worker. */
  #greetedAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** The times of two recent responses, at least `momentMs` apart. */
  #notedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #notedBefore: InstantMs = Number.NEGATIVE_INFINITY;
  #askedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #asked: Pick<UpstreamConnection, "abandon"> | null = null;
  /** The delay before the next probe, or the timeout of the running one. */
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

  /** Whether the upstream has responded since `then`, and has had `momentMs` after that to respond to other requests. */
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

  /** Sends a liveness probe with the timeout `withinMs`. Any response counts, including an error. */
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
      // The failure of this probe must not cancel the next one.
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
