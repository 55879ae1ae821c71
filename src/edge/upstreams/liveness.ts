/**
 * Tracks the liveness of an upstream. Any response counts as a sign of life. Without other traffic, the edge sends a probe on
 * a separate connection, at most one at a time.
 */
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { WaitFacts } from "../../core/traffic/try-timeout.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { healthRequestOf } from "./health-request.ts";
import { Http2Pool } from "./http2-pool.ts";
import { type ConnectionOwner, type ResponseReceiver, UpstreamConnection } from "./upstream-connection.ts";
import type { UpstreamAddress } from "./upstream-pool.ts";

/** Grace period: a service that resumes after a stall responds to its health check first, and to queued requests shortly after. */
const graceMs: SpanMs = 250;

/** Minimum interval between probes. A thousand waiting requests would otherwise trigger one every millisecond. */
const probeEveryMs: SpanMs = 100;

const noopOwner: ConnectionOwner = {
  idle: () => undefined,
  onResponse: () => undefined,
  closed: () => undefined,
};

export class Liveness {
  readonly #address: UpstreamAddress;
  readonly #path: () => string;
  /** When the upstream last responded, and when it last accepted a connection. */
  #respondedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #connectedAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** When a probe was last sent. With HTTP/2 that follows a handshake, which needs a running process but no free worker. */
  #sentAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** The times of two recent responses, at least `graceMs` apart. */
  #sampleAt: InstantMs = Number.NEGATIVE_INFINITY;
  #previousSampleAt: InstantMs = Number.NEGATIVE_INFINITY;
  #probedAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** When the last probe began that has got a response. */
  #passedProbeAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** When the first probe since the last response was requested. The value is null if no probe was requested. */
  probingSince: InstantMs | null = null;
  #runningProbe: Pick<UpstreamConnection, "abandon"> | null = null;
  /** The delay before the next probe, or the timeout of the running one. */
  #timer: NodeJS.Timeout | null = null;

  constructor(address: UpstreamAddress, path: () => string) {
    this.#address = address;
    this.#path = path;
  }

  recordResponse(): void {
    this.#respondedAt = monotonicNow();
    this.probingSince = null;
    if (this.#respondedAt < this.#sampleAt + graceMs) return;
    this.#previousSampleAt = this.#sampleAt;
    this.#sampleAt = this.#respondedAt;
  }

  /** Whether the upstream has responded since `instant`, and has had `graceMs` after that to respond to other requests. */
  isResponsiveSince(instant: InstantMs): boolean {
    return (
      instant <= this.#previousSampleAt ||
      (instant <= this.#sampleAt && this.#sampleAt + graceMs <= monotonicNow())
    );
  }

  hasPassedProbeSince(instant: InstantMs): boolean {
    return instant <= this.#passedProbeAt;
  }

  /** Whether its process has run since `instant`. A frozen one still accepts connections. */
  hasRunSince(instant: InstantMs): boolean {
    return this.#address.protocol ? this.wasReachedSince(instant) : instant <= this.#respondedAt;
  }

  /** Whether a request or a probe has reached it since `instant`. */
  wasReachedSince(instant: InstantMs): boolean {
    return instant <= Math.max(this.#respondedAt, this.#sentAt);
  }

  /** The strongest sign of life since `instant`: a response (`answers`), an accepted connection (`accepts`), or none (`silent`). */
  since(instant: InstantMs): WaitFacts["target"] {
    if (instant <= this.#respondedAt) return "answers";
    return instant <= this.#connectedAt ? "accepts" : "silent";
  }

  /** Sends a liveness probe with the timeout `timeoutMs`. Any response counts, including an error. */
  probe(timeoutMs: SpanMs): void {
    this.probingSince ??= monotonicNow();
    // A probe that has connected and still waits for a worker counts as a newly accepted connection.
    if (this.#runningProbe !== null && this.#probedAt <= this.#connectedAt)
      this.#connectedAt = monotonicNow();
    if (this.#timer !== null) return;
    const waitMs = this.#probedAt + Math.min(probeEveryMs, timeoutMs / 4) - monotonicNow();
    if (waitMs <= 0) this.#sendProbe(timeoutMs);
    else this.#timer = setTimeout(() => this.#sendProbe(timeoutMs - waitMs), waitMs);
  }

  #sendProbe(timeoutMs: SpanMs): void {
    this.#probedAt = monotonicNow();
    const address = this.#address;
    const request = healthRequestOf(address, this.#path());
    const onConnected = () => {
      this.#connectedAt = monotonicNow();
    };
    const receiver: ResponseReceiver = {
      request: address.protocol
        ? request
        : { ...request, headers: [...request.headers, "connection", "close"] },
      connected: onConnected,
      // An instance that shuts down closes its port, and finishes its requests. Had it died, their connections would be closed too.
      portClosed: onConnected,
      sent: () => {
        onConnected();
        this.#sentAt = this.#connectedAt;
      },
      head: () => {
        this.#passedProbeAt = this.#probedAt;
        this.recordResponse();
        this.close();
      },
      chunk: () => true,
      end: () => undefined,
      upgraded: (_head, { socket }) => socket.destroy(),
      failed: (parseError) => {
        if (parseError !== undefined) this.recordResponse();
        this.close();
      },
    };
    this.#timer = setTimeout(() => this.close(), timeoutMs);
    this.#runningProbe = this.dial(receiver);
  }

  /** Sends a probe on a new connection. */
  dial(receiver: ResponseReceiver): Pick<UpstreamConnection, "abandon"> {
    const address = this.#address;
    if (!address.protocol) return new UpstreamConnection(address, 0, noopOwner, receiver);
    const pool = new Http2Pool(address, { ...noopOwner, bounds: { connections: 1, pending: 0 } });
    const abandon = () => {
      // The failure of this probe must not cancel the next one.
      receiver.failed = () => undefined;
      pool.destroyConnections();
    };
    pool.send(receiver);
    return { abandon };
  }

  close(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    const probe = this.#runningProbe;
    this.#runningProbe = null;
    probe?.abandon();
  }
}
