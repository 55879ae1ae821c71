/**
 * The HTTP/2 connections to one upstream. The pool opens another connection only when all streams are in use.
 * - HTTP2-6. A request is sent only after the upstream's SETTINGS. The stream limit is then known, and a server that does not
 *   speak HTTP/2 has received no request.
 * - HTTP2-7. A connection that stays silent after a request gets one PING. Without a response it takes no more requests, and
 *   is closed later. gRPC servers close connections that send more PINGs than responses.
 */
import { type ClientHttp2Session, type ClientHttp2Stream, connect, constants } from "node:http2";
import type { Socket } from "node:net";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { dialInstance, type InstanceAddress } from "../../host/instances/instance-dialer.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { Http2Request, type RequestConnection } from "./http2-request.ts";
import { connectTimeoutMs, type ResponseReceiver } from "./upstream-connection.ts";

/** Streams per connection: the minimum that RFC 9113 recommends for servers. With more, one lost packet delays more requests. */
const streamsMax = 100;
/** A connection has 2^30 stream ids for a client. */
const requestsMax = 2 ** 29;
const idleForMs: SpanMs = 60_000;
/** Timeouts of HTTP2-7. `closeAfterMs` equals gRPC's keepalive timeout. */
const pingAfterMs: SpanMs = 1000;
const retireAfterMs: SpanMs = 1000;
const closeAfterMs: SpanMs = 20_000;
/** The same flow-control windows as for clients (`client-session.ts`). */
const streamWindowBytes = 1024 * 1024;
const windowBytes = 4 * streamWindowBytes;
/** Above what all streams can buffer together, because Node resets streams beyond it. */
const sessionMemoryMb = 256;

export interface Http2Owner {
  readonly bounds: { readonly connections: number; readonly pending: number };
  /** A response has begun. */
  onResponse(): void;
}

export class Http2Pool {
  readonly #address: InstanceAddress;
  readonly #owner: Http2Owner;
  readonly #connections = new Set<Http2Connection>();
  readonly #queue = new Set<ResponseReceiver>();

  constructor(address: InstanceAddress, owner: Http2Owner) {
    this.#address = address;
    this.#owner = owner;
  }

  send(receiver: ResponseReceiver): void {
    if (this.#dispatch(receiver)) return;
    if (this.#queue.size < this.#owner.bounds.pending) this.#queue.add(receiver);
    else receiver.failed();
  }

  cancelQueued(receiver: ResponseReceiver): void {
    this.#queue.delete(receiver);
    for (const { waiting } of this.#connections) waiting.delete(receiver);
  }

  /** To be called once a second. */
  sweep(now: InstantMs): void {
    for (const connection of this.#connections) connection.sweep(now);
  }

  /** Fails the requests that were not sent. Requests in flight may finish. */
  retire(): void {
    const queued = [...this.#queue];
    this.#queue.clear();
    for (const connection of [...this.#connections]) connection.retire();
    for (const receiver of queued) receiver.failed();
  }

  destroyConnections(): void {
    for (const connection of [...this.#connections]) connection.destroy();
  }

  #dispatch(receiver: ResponseReceiver): boolean {
    let connection = this.#findAvailable();
    if (connection === null) {
      if (this.#owner.bounds.connections <= this.#connections.size) return false;
      connection = new Http2Connection(this.#address, this.#events);
      this.#connections.add(connection);
    }
    connection.send(receiver);
    return true;
  }

  #findAvailable(): Http2Connection | null {
    for (const connection of this.#connections) if (connection.hasCapacity) return connection;
    return null;
  }

  readonly #events: ConnectionEvents = {
    onResponse: () => this.#owner.onResponse(),
    ready: (receiver) => this.send(receiver),
    freed: () => {
      for (const receiver of this.#queue) {
        if (this.#findAvailable() === null && this.#owner.bounds.connections <= this.#connections.size)
          return;
        this.#queue.delete(receiver);
        this.#dispatch(receiver);
      }
    },
    closed: (connection) => {
      this.#connections.delete(connection);
      this.#events.freed();
    },
  };
}

interface ConnectionEvents {
  onResponse(): void;
  /** Dispatches a request again that waited for the connection, now that the stream limit is known. */
  ready(receiver: ResponseReceiver): void;
  freed(): void;
  closed(connection: Http2Connection): void;
}

class Http2Connection implements RequestConnection {
  /** Requests that wait for the upstream's SETTINGS (HTTP2-6). */
  readonly waiting = new Set<ResponseReceiver>();
  readonly #events: ConnectionEvents;
  readonly #abortController = new AbortController();
  readonly #connectTimer: NodeJS.Timeout;
  #session: ClientHttp2Session | null = null;
  /** Maximum concurrent streams; null until the upstream's SETTINGS arrive. */
  #limit: number | null = null;
  #streams = 0;
  #requests = 0;
  #isRetired = false;
  #goAway: { readonly code: number; readonly lastStreamId: number } | null = null;
  #idleSince: InstantMs = monotonicNow();
  /** HTTP2-7. When the first request after the last response was sent, and the PING for it. */
  #awaitingResponseSince: InstantMs | null = null;
  #ping: InstantMs | "acknowledged" | null = null;

  constructor(address: InstanceAddress, events: ConnectionEvents) {
    this.#events = events;
    this.#connectTimer = setTimeout(() => this.destroy(), connectTimeoutMs);
    dialInstance(address, "h2", this.#abortController.signal)
      .then((socket) => this.#begin(address.url, socket))
      .catch(() => this.destroy());
  }

  get session(): ClientHttp2Session {
    return this.#session as ClientHttp2Session;
  }

  get hasCapacity(): boolean {
    if (this.#isRetired || this.#session?.closed || this.#session?.destroyed) return false;
    return this.#streams + this.waiting.size < (this.#limit ?? streamsMax);
  }

  send(receiver: ResponseReceiver): void {
    if (this.#limit === null) {
      this.waiting.add(receiver);
      return;
    }
    this.#streams++;
    this.#awaitingResponseSince ??= monotonicNow();
    if (requestsMax <= ++this.#requests) this.#isRetired = true;
    new Http2Request(this, receiver).start();
  }

  sweep(now: InstantMs): void {
    const ping = this.#ping;
    if (this.#limit === null) return;
    if (this.#streams === 0 && this.#idleSince + idleForMs < now) this.retire();
    else if (typeof ping === "number" && ping + closeAfterMs < now) this.destroy();
    else if (typeof ping === "number" && ping + retireAfterMs <= now) this.retire();
    else if (ping === null && (this.#awaitingResponseSince ?? now) + pingAfterMs <= now) this.#sendPing(now);
  }

  retire(): void {
    this.#isRetired = true;
    if (this.#streams === 0) this.destroy();
  }

  destroy(): void {
    if (this.#abortController.signal.aborted) return;
    this.#isRetired = true;
    clearTimeout(this.#connectTimer);
    // Pass an error code, so that no stream looks complete.
    if (this.#streams > 0)
      this.#session?.destroy(new Error("the connection was closed"), constants.NGHTTP2_CANCEL);
    else this.#session?.destroy();
    this.#abortController.abort();
    const waiting = [...this.waiting];
    this.waiting.clear();
    this.#events.closed(this);
    for (const receiver of waiting) receiver.failed();
  }

  // --- RequestConnection ---

  hasRefused({ id = 0, rstCode }: ClientHttp2Stream): boolean {
    if (this.#goAway !== null && this.#goAway.lastStreamId < id) return true;
    // Node gives all streams the code of a GOAWAY.
    return rstCode === constants.NGHTTP2_REFUSED_STREAM && this.#goAway?.code !== rstCode;
  }

  onResponse(isHead: boolean): void {
    this.#awaitingResponseSince = this.#ping = null;
    if (isHead) this.#events.onResponse();
  }

  released(): void {
    if (--this.#streams === 0) this.#idleSince = monotonicNow();
    if (this.#isRetired) this.retire();
    else this.#events.freed();
  }

  #begin(url: string, socket: Socket): void {
    if (this.#abortController.signal.aborted) return;
    for (const receiver of this.waiting) receiver.connected?.();
    const settings = { enablePush: false, initialWindowSize: streamWindowBytes };
    const options = { settings, maxSessionMemory: sessionMemoryMb, maxHeaderListPairs: 2000 };
    const session = connect(url, { ...options, createConnection: () => socket });
    this.#session = session;
    session
      .on("remoteSettings", ({ maxConcurrentStreams = streamsMax }) =>
        this.#applyStreamLimit(maxConcurrentStreams),
      )
      .on("goaway", (code: number, lastStreamId: number) => {
        this.#goAway = { code, lastStreamId };
        this.#isRetired = true;
      })
      .on("error", () => this.destroy())
      .on("close", () => this.destroy());
  }

  #applyStreamLimit(limit: number): void {
    const isFirst = this.#limit === null;
    if (limit === 0 || this.#isRetired) return this.retire();
    this.#limit = Math.min(limit, streamsMax);
    if (!isFirst) return this.#events.freed();
    clearTimeout(this.#connectTimer);
    this.session.setLocalWindowSize(windowBytes);
    for (const receiver of [...this.waiting]) {
      this.waiting.delete(receiver);
      if (this.#streams < this.#limit) this.send(receiver);
      else this.#events.ready(receiver);
    }
  }

  #sendPing(now: InstantMs): void {
    if (this.session.closed || this.session.destroyed) return;
    this.#ping = now;
    this.session.ping((error) => {
      if (error === null && this.#ping === now) this.#ping = "acknowledged";
    });
  }
}
