/**
 * One client's HTTP/2 connection. `node:http2` (nghttp2) handles the frames, and the edge handles the requests.
 *
 * Limits against resource exhaustion by a client:
 * - headers: `maxHeaderListPairs` and `maxHeaderListSize`, 32 KiB as with HTTP/1.1;
 * - CONTINUATION frames (CVE-2024-27316): nghttp2 accepts eight per header block (`NGHTTP2_DEFAULT_MAX_CONTINUATIONS`), and
 *   Node closes the session when a block exceeds `maxHeaderListPairs` or the session's memory (CVE-2024-27983);
 * - rapid reset (CVE-2023-44487): `streamResetBurst` and `streamResetRate`, beyond which nghttp2 sends GOAWAY;
 * - SETTINGS: 32 entries per frame (`maxSettings`), and 1000 unread acknowledgements (nghttp2's outbound queue);
 * - PING: the same queue; invalid frames: `maxSessionInvalidFrames`;
 * - memory: the budgets for request and response bodies below. Beyond `maxSessionMemory` Node resets streams, so it is above
 *   what `streamsMax` valid requests can use;
 * - time: CLIENT-3 of `client-connection.ts`, for the session and for each stream.
 */
import {
  constants,
  performServerHandshake,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from "node:http2";
import type { Socket } from "node:net";
import type { Readable } from "node:stream";
import { type ClientLimits, fieldsMax, headMaxBytes } from "./client-limits.ts";
import type { ClientPeer } from "./client-peer.ts";
import { ClientStream, type StreamOwner } from "./client-stream.ts";
import { backlogDeadline, windowMaxBytes } from "./outgoing-body.ts";
import type { RequestHead } from "./request-head.ts";
import type { RequestHandler, Responder } from "./responder.ts";

export interface Http2Limits {
  /**
   * The maximum number of concurrent streams. A higher limit allows more throughput per connection, but lets one client
   * tie up more resources.
   */
  readonly streamsMax: number;
  /** Streams that a client may reset at once, and then per second. A browser that leaves a page resets all that are open. */
  readonly resetBurst: number;
  readonly resetsPerSecond: number;
}

export interface SessionOwner extends RequestHandler {
  readonly limits: ClientLimits;
  readonly http2: Http2Limits;
  readonly coarseNow: number;
  closed(session: ClientSession): void;
}

/** `:method`, `:scheme`, `:authority` and `:path`. */
const pseudoFields = 4;
/** Buffered bodies per connection. Further ones are streamed, and can be sent only once. */
const bodiesMaxBytes = 4 * 1024 * 1024;
/**
 * Flow-control windows. The stream window allows 20 MB/s at a round trip of 50 ms. The connection window is larger, so
 * that one stalled upload does not block the others. Smaller windows slow down uploads over long links, and larger ones
 * use more memory.
 */
const streamWindowBytes = 1024 * 1024;
const windowBytes = 4 * streamWindowBytes;
/**
 * The streams that are sending share this many unwritten bytes (BODY-1), and so take turns. A new response waits behind about as
 * much. The minimum share bounds the number of writes, and adds up to 4 MB for 1000 streams.
 */
const unwrittenBytes = 4 * windowMaxBytes;
const shareMinBytes = 4 * 1024;
/** Node's default, for its tables and buffers. */
const baseMemoryMb = 10;
/** Above any head that the edge accepts from a service. nghttp2's default is 64 KiB, beyond which Node closes the session. */
const responseHeadMaxBytes = 512 * 1024;
/** HTTP/2 adds this to the size of each field (RFC 9113 section 6.5.2), and browsers send each cookie as a field. */
const fieldOverheadBytes = 32;

export class ClientSession implements StreamOwner {
  readonly #session: ServerHttp2Session;
  readonly #socket: Socket;
  readonly #owner: SessionOwner;
  readonly #streams = new Set<ClientStream>();
  readonly sending = new Set<ClientStream>();
  #bufferedBytes = 0;
  #idleUntil: number;

  constructor(socket: Socket, peer: ClientPeer, owner: SessionOwner) {
    this.#socket = socket;
    this.#owner = owner;
    this.#idleUntil = owner.coarseNow + owner.limits.headWithinMs;
    const { streamsMax, resetBurst, resetsPerSecond } = owner.http2;
    const options = {
      settings: {
        maxConcurrentStreams: streamsMax,
        maxHeaderListSize: headMaxBytes + fieldsMax * fieldOverheadBytes,
        enablePush: false,
        initialWindowSize: streamWindowBytes,
      },
      maxHeaderListPairs: fieldsMax + pseudoFields,
      maxSendHeaderBlockLength: responseHeadMaxBytes,
      maxSessionMemory: baseMemoryMb + Math.ceil((streamsMax * (headMaxBytes + shareMinBytes)) / 1e6),
      maxSessionInvalidFrames: 100,
      maxSessionRejectedStreams: 100,
      streamResetBurst: resetBurst,
      streamResetRate: resetsPerSecond,
    };
    this.#session = performServerHandshake(socket, options);
    this.#session
      .on("stream", (stream: ServerHttp2Stream, _headers: unknown, flags: number, fields: string[]) => {
        stream.on("error", () => undefined);
        // The client has already reset the stream. In a rapid-reset attack most streams end here.
        if (stream.closed || stream.destroyed) return;
        const clientStream = new ClientStream(stream, peer, this);
        this.#streams.add(clientStream);
        clientStream.read(fields, (flags & constants.NGHTTP2_FLAG_END_STREAM) === 0);
      })
      .on("error", () => this.destroy())
      .on("close", () => {
        // No response can follow, even if the client has only half-closed.
        socket.destroy();
        owner.closed(this);
      });
    // The plain listener allows half-closed connections, on which the streams would wait for their deadlines.
    socket.on("end", () => this.destroy());
    this.#session.setLocalWindowSize(windowBytes);
  }

  get isIdle(): boolean {
    return this.#streams.size === 0;
  }

  /** Sends GOAWAY. Streams in progress may finish. */
  end(): void {
    if (!this.#session.closed) this.#session.close();
  }

  destroy(): void {
    if (!this.#session.destroyed) this.#session.destroy();
    // Node would wait without a limit for the client to read the rest and, after a GOAWAY, to close its side.
    setImmediate(() => this.#socket.destroy());
  }

  sweep(now: number): void {
    if (this.isIdle && this.#idleUntil < now) {
      // BODY-3. After a close, the client's next WINDOW_UPDATE would make the kernel drop the rest of the last response.
      this.#idleUntil = backlogDeadline(this.#socket, this);
      if (this.#idleUntil < now) this.destroy();
    }
    if (0 < this.sending.size) this.#shareProgress(now);
    for (const stream of this.#streams) stream.sweep(now);
  }

  /** A stream that waits for its turn on a connection that makes progress has not stalled. */
  #shareProgress(now: number): void {
    const waiting = [...this.sending].filter(({ deadline }) => deadline <= now + this.limits.takenWithinMs);
    let until = waiting.some(({ deadline }) => deadline < now) ? backlogDeadline(this.#socket, this) : 0;
    if (this.#session.state.remoteWindowSize === 0)
      for (const { deadline } of waiting) until = Math.max(until, deadline);
    for (const stream of waiting) stream.deadline = Math.max(stream.deadline, until);
  }

  // --- StreamOwner ---

  get limits(): ClientLimits {
    return this.#owner.limits;
  }

  get coarseNow(): number {
    return this.#owner.coarseNow;
  }

  get shareBytes(): number {
    const share = Math.floor(unwrittenBytes / Math.max(1, this.sending.size));
    return Math.max(shareMinBytes, Math.min(windowMaxBytes, share));
  }

  get canBuffer(): boolean {
    return this.#bufferedBytes < bodiesMaxBytes;
  }

  addBuffered(bytes: number): void {
    this.#bufferedBytes += bytes;
  }

  closed(stream: ClientStream): void {
    this.#streams.delete(stream);
    this.sending.delete(stream);
    this.#idleUntil = this.#owner.coarseNow + this.#owner.limits.idleForMs;
  }

  serve(head: RequestHead, body: Buffer | Readable | null, responder: Responder): void {
    this.#owner.serve(head, body, responder);
  }

  refuse(status: number, because: string, responder: Responder): void {
    this.#owner.refuse(status, because, responder);
  }
}
