/**
 * One try of a request at one upstream, from the choice of a connection to the end of the response.
 * - An attempt has exactly one outcome: a response head, not sent, or no response.
 * - A small response is buffered until complete, so that a region that fails in mid-response costs only latency.
 * - An HTML page without Content-Length, which template engines send while rendering, is buffered too. It is streamed once it
 *   proves large, or slow at a target that is alive.
 * - An abandoned attempt may linger: it has no further events, but lasts until the service has finished it (OVERLOAD-3).
 */
import type { EdgeFault } from "../../core/model/review/fault.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Lingering } from "../../core/traffic/admission/abandoned-tries.ts";
import type { RetryHint, TryOutcome } from "../../core/traffic/retry.ts";
import type { WaitFacts } from "../../core/traffic/try-timeout.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { ParsedHead } from "../clients/response-head.ts";
import type { WebSocketPeer } from "../clients/websocket.ts";
import type { ResponseReceiver, UpstreamChannel, UpstreamRequest } from "./upstream-connection.ts";
import type { UpstreamPool } from "./upstream-pool.ts";

/**
 * Responses up to this size are buffered until complete. A larger limit costs more memory and latency per response. With a
 * smaller one, more responses can break in the middle.
 */
const bufferedMaxBytes = 64 * 1024;
/** The same for HTML pages without a length. An issue page of Gitea has 92 KB. */
const pageMaxBytes = 256 * 1024;
/**
 * How long a page is buffered. A longer time delays pages that stream on purpose. With a shorter one, more pages can break
 * in the middle.
 */
const pageBufferMs: SpanMs = 500;
const lingerCheckMs: SpanMs = 250;
const livenessPollMs: SpanMs = 25;
/** The rest of an unwanted response is read up to this size, so that the connection can be reused. */
const discardMaxBytes = 64 * 1024;

/** The instance that the attempt goes to. */
export interface AttemptTarget {
  readonly region: string;
  readonly pool: UpstreamPool;
  /** If this field is absent, pages are not buffered. */
  readonly liveness?: { since(then: InstantMs): WaitFacts["target"]; probe(timeoutMs: SpanMs): void };
}

/** The events of an attempt. `ended` is the last one; `head` is followed by chunks, and then by `finished` or `truncated`. */
export interface AttemptListener {
  /** Returns true to discard the response, because the request will be retried. */
  shouldDiscard(status: number, hint: RetryHint, attempt: Attempt): boolean;
  /** Called on timeout. Returns the attempt's extra time, or its outcome. Without this method, the attempt is abandoned. */
  timedOut?(attempt: Attempt): SpanMs | TryOutcome;
  /** An interim response, such as 103 (Early Hints). */
  interim?(head: ParsedHead): void;
  /** The attempt is over without a usable response. */
  ended(attempt: Attempt, end: TryOutcome): void;
  /** A complete, buffered response. */
  complete(attempt: Attempt, head: ParsedHead, body: Buffer | null): void;
  head(attempt: Attempt, head: ParsedHead): void;
  /** Returns false if the client is slow. The attempt then pauses until `resume`. */
  chunk(attempt: Attempt, chunk: Buffer): boolean;
  finished(attempt: Attempt, trailers?: readonly string[]): void;
  /** The upstream has accepted a WebSocket; its socket belongs to the listener now. */
  upgraded?(attempt: Attempt, head: ParsedHead, end: WebSocketPeer, earlyBytes: Buffer | null): void;
  /** The upstream closed the connection in mid-body, or sent a malformed body. */
  truncated(attempt: Attempt, parseError?: string): void;
}

type Phase = "connecting" | "sent" | "buffering" | "streaming" | "discarding" | "lingering" | "done";

export class Attempt implements ResponseReceiver {
  readonly upstream: AttemptTarget;
  readonly request: UpstreamRequest;
  readonly #listener: AttemptListener;
  #timer: NodeJS.Timeout;
  /** Set while an HTML page without Content-Length is buffered. */
  #pageTimer: NodeJS.Timeout | null = null;
  #phase: Phase = "connecting";
  #connection: UpstreamChannel | null = null;
  #head: ParsedHead | null = null;
  #firstChunk: Buffer | null = null;
  #chunks: Buffer[] | null = null;
  #bytes = 0;
  #wasWaitingForClient = false;
  wasClosedWhileIdle = false;

  constructor(
    upstream: AttemptTarget,
    request: UpstreamRequest,
    timeoutMs: number,
    listener: AttemptListener,
  ) {
    this.upstream = upstream;
    this.request = request;
    this.#listener = listener;
    this.#timer = setTimeout(onTimeout, timeoutMs, this);
  }

  start(): void {
    this.upstream.pool.send(this);
  }

  /** Starts the attempt with the fault of a drill: it is sent late, or gets status 500 without reaching the upstream. */
  startWithFault({ fails, delayMs }: Pick<EdgeFault, "fails" | "delayMs">): void {
    const proceed = () => {
      if (this.#phase !== "connecting") return;
      if (!fails) return this.start();
      this.head({
        status: 500,
        headers: ["content-length", "0", "x-holdfast-drill", "region-errors"],
        hint: "none",
        contentLength: 0,
        chunked: false,
        keepAlive: true,
        keepAliveMs: null,
      });
      this.end();
    };
    setTimeout(proceed, fails ? 0 : delayMs);
  }

  /** Ends the attempt without further events. */
  abandon(hasTimedOut = false): void {
    if (this.#phase === "done" || this.#phase === "lingering") return;
    if (this.#phase === "connecting") this.upstream.pool.cancelQueued(this);
    const lingering = this.#phase === "sent" ? this.beginLingering(hasTimedOut) : null;
    this.#finish();
    if (lingering !== "open") this.#connection?.abandon();
    if (lingering === null) return;
    this.#phase = "lingering";
    this.#timer = setTimeout(onTimeout, lingerCheckMs, this);
  }

  /** Called when a request is abandoned that the upstream has not responded to. Returns null if it ends at once. */
  protected beginLingering(_hasTimedOut: boolean): Lingering | null {
    return null;
  }

  protected keepsLingering(): boolean {
    return false;
  }

  /** `status` is null without a response. */
  protected lingered(_status: number | null): void {
    // Only subclasses linger.
  }

  /** Ends the attempt as if its connection had broken. */
  destroy(): void {
    if (this.#phase === "done") return;
    this.failed();
    this.#connection?.abandon();
  }

  resume(): void {
    this.#connection?.resume();
  }

  /** Whether any byte of the request was sent. */
  get wasSent(): boolean {
    return this.#connection !== null;
  }

  /** Whether any part of the request or response body was transferred since the last call. */
  hasProgressed(): boolean {
    return this.#connection?.hasProgressed() ?? false;
  }

  /** Whether the target is waiting for more of the client's request body. */
  get isWaitingForClient(): boolean {
    return this.#phase === "done"
      ? this.#wasWaitingForClient
      : (this.#connection?.isWaitingForClient ?? false);
  }

  /** Called on timeout. Does nothing once a long response is streaming. */
  onTimeout(): void {
    if (this.#phase === "done" || this.#phase === "streaming") return;
    if (this.#phase === "discarding") {
      this.abandon();
      return;
    }
    if (this.#phase === "lingering") {
      if (this.keepsLingering()) this.#timer = setTimeout(onTimeout, lingerCheckMs, this);
      else this.destroy();
      return;
    }
    const next = this.#listener.timedOut?.(this) ?? this.timeoutOutcome;
    if (typeof next === "number") {
      this.#timer = setTimeout(onTimeout, next, this);
      return;
    }
    this.#wasWaitingForClient = this.isWaitingForClient;
    this.abandon(true);
    this.#listener.ended(this, next);
  }

  /** The attempt's outcome if it is abandoned now. */
  get timeoutOutcome(): TryOutcome {
    return { kind: this.wasSent ? "no-answer" : "not-sent" };
  }

  // --- ResponseReceiver ---

  sent(connection: UpstreamChannel): void {
    // The attempt was abandoned while the connection was being made, so no byte is sent.
    if (this.#phase === "done") {
      connection.abandon();
      return;
    }
    this.#connection = connection;
    this.#phase = "sent";
  }

  interim(head: ParsedHead): void {
    if (this.#phase === "sent") this.#listener.interim?.(head);
  }

  head(head: ParsedHead): void {
    const { status, hint, contentLength } = head;
    if (this.#phase === "lingering") {
      this.#phase = "discarding";
      this.lingered(status);
    } else if (500 <= status && this.#listener.shouldDiscard(status, hint, this)) {
      // The timer keeps running, because nothing else would abort a response that stalls midway.
      this.#phase = "discarding";
      this.#listener.ended(this, { kind: "answered", status, hint });
    } else if (this.#isWithoutBody(status) || (contentLength !== null && contentLength <= bufferedMaxBytes)) {
      this.#phase = "buffering";
      this.#head = head;
    } else if (this.request.method === "GET" && this.upstream.liveness && isHtmlWithoutLength(head)) {
      this.#phase = "buffering";
      this.#head = head;
      const slowAt = monotonicNow() + pageBufferMs;
      this.#pageTimer = setTimeout(() => this.#streamIfAlive(slowAt), pageBufferMs);
    } else this.#stream(head);
  }

  /** The page stays buffered while the target is unresponsive, so that the request can still be retried elsewhere. */
  #streamIfAlive(since: InstantMs): void {
    const { liveness } = this.upstream;
    if (liveness?.since(since) === "answers") return void this.#stream(this.#head as ParsedHead);
    liveness?.probe(pageBufferMs);
    this.#pageTimer = setTimeout(() => this.#streamIfAlive(since), livenessPollMs);
  }

  /** Forwards the head and the buffered body. Returns false on backpressure from the client. */
  #stream(head: ParsedHead): boolean {
    const body = this.#body;
    this.#firstChunk = this.#chunks = null;
    this.#clearTimers();
    this.#phase = "streaming";
    this.#listener.head(this, head);
    return body === null || this.chunk(body);
  }

  get #body(): Buffer | null {
    return this.#chunks === null ? this.#firstChunk : Buffer.concat(this.#chunks);
  }

  chunk(bytes: Buffer): boolean {
    switch (this.#phase) {
      case "buffering":
        if (this.#firstChunk === null) this.#firstChunk = bytes;
        else if (this.#chunks === null) this.#chunks = [this.#firstChunk, bytes];
        else this.#chunks.push(bytes);
        this.#bytes += bytes.length;
        return this.#bytes <= pageMaxBytes || this.#stream(this.#head as ParsedHead);
      case "streaming":
        return this.#listener.chunk(this, bytes);
      case "discarding":
        this.#bytes += bytes.length;
        if (discardMaxBytes < this.#bytes) this.abandon();
        return true;
      default:
        return true;
    }
  }

  end(trailers?: readonly string[]): void {
    const phase = this.#phase;
    this.#finish();
    if (phase === "streaming") this.#listener.finished(this, trailers);
    if (phase !== "buffering") return;
    const head = this.#head as ParsedHead;
    const body = this.#body;
    if (trailers === undefined) {
      if (this.#pageTimer !== null) head.headers.push("content-length", String(this.#bytes));
      this.#listener.complete(this, head, body);
      return;
    }
    this.#listener.head(this, head);
    if (body !== null) this.#listener.chunk(this, body);
    this.#listener.finished(this, trailers);
  }

  refused(): void {
    if (this.#phase === "lingering") this.failed();
    if (this.#phase !== "sent") return;
    this.#finish();
    this.#listener.ended(this, { kind: "not-sent" });
  }

  upgraded(head: ParsedHead, end: WebSocketPeer, earlyBytes: Buffer | null): void {
    this.#finish();
    if (this.#listener.upgraded) this.#listener.upgraded(this, head, end, earlyBytes);
    else end.socket.destroy();
  }

  failed(parseError?: string): void {
    const phase = this.#phase;
    this.wasClosedWhileIdle =
      phase === "sent" && parseError === undefined && this.#connection?.wasClosedWhileIdle === true;
    this.#finish();
    if (parseError !== undefined && phase === "sent")
      this.#listener.ended(this, { kind: "unreadable", because: parseError });
    else if (phase === "connecting") this.#listener.ended(this, { kind: "not-sent" });
    else if (phase === "sent" || phase === "buffering") this.#listener.ended(this, { kind: "no-answer" });
    else if (phase === "streaming") this.#listener.truncated(this, parseError);
    else if (phase === "lingering") this.lingered(null);
  }

  #isWithoutBody(status: number): boolean {
    return this.request.method === "HEAD" || status === 204 || status === 304;
  }

  #finish(): void {
    this.#clearTimers();
    this.#phase = "done";
  }

  #clearTimers(): void {
    clearTimeout(this.#timer);
    if (this.#pageTimer !== null) clearTimeout(this.#pageTimer);
  }
}

/** HTML without a length. A service opts out with `X-Accel-Buffering: no`, as with nginx. */
function isHtmlWithoutLength({ contentLength, headers }: ParsedHead): boolean {
  const has = (name: string, value: RegExp) =>
    headers.some(
      (field, at) => at % 2 === 0 && field.toLowerCase() === name && value.test(headers[at + 1] ?? ""),
    );
  return (
    contentLength === null && has("content-type", /^text\/html\b/i) && !has("x-accel-buffering", /^no$/i)
  );
}

function onTimeout(attempt: Attempt): void {
  attempt.onTimeout();
}
