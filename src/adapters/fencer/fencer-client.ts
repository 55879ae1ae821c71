/** Client of a member's fencer over its unix socket, with a timeout for every request. */

import { connect, type Socket } from "node:net";
import type { KeepAliveRequest } from "../../core/model/database/keepalive.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { Epoch } from "../../core/model/id.ts";
import { NEVER, type SpanMs } from "../../core/model/time.ts";
import { firstVersion } from "../../core/model/version.ts";
import type { Fencer, FencerState } from "../../ports/fencer.ts";
import type { FencerReply, FencerRequest } from "./wire.ts";

export interface FencerClientOptions {
  readonly socketPath: string;
  /**
   * The request timeout, by default 500 ms. A response usually takes 0.1 ms, but arming waits for an fsync. A
   * longer timeout tolerates a slow disk, and a shorter one detects a dead fencer sooner.
   */
  readonly timeoutMs?: SpanMs;
}

/** Unanswered requests at most; with more the fencer is considered dead. */
const waitingMax = 256;

type RequestBody = FencerRequest extends infer Q ? (Q extends unknown ? Omit<Q, "id"> : never) : never;

/**
 * `keepAlive` and `disarm` resolve with the fencer's response. Without one they reject with
 * HOLDFAST_FENCER_UNREACHABLE (retryable), and the outcome is unknown. The client reconnects with the next
 * request.
 */
export class FencerClient implements Fencer {
  readonly #path: string;
  readonly #timeoutMs: SpanMs;
  readonly #waiting = new Map<number, PendingRequest>();
  #socket: Socket | null = null;
  #lastId = 0;
  #closed = false;
  /** Reason of the last refusal, for the log; empty if the last request was accepted. */
  lastRefusal = "";

  constructor(options: FencerClientOptions) {
    this.#path = options.socketPath;
    this.#timeoutMs = options.timeoutMs ?? 500;
  }

  async keepAlive(request: KeepAliveRequest): Promise<boolean> {
    // Without this field, a fencer of 0.9.0 would delay the singletons (FENCER-6).
    const { singletonsAfter = 0 } = request;
    const reply = await this.#request({ ask: "pet", ...request, singletonsAfter }, this.#timeoutMs);
    this.lastRefusal = reply.because;
    return reply.done;
  }

  async disarm(request: { readonly epoch: Epoch }): Promise<boolean> {
    const reply = await this.#request({ ask: "disarm", ...request }, this.#timeoutMs);
    this.lastRefusal = reply.because;
    return reply.done;
  }

  async whyUnguarded(request: { readonly epoch: Epoch; readonly name: string }): Promise<string> {
    return (await this.#request({ ask: "guards", ...request }, this.#timeoutMs)).because;
  }

  async state(timeoutMs: SpanMs): Promise<FencerState> {
    const { state, version = firstVersion, reads = [] } = await this.#request({ ask: "state" }, timeoutMs);
    const { burntEpoch: firedEpoch, ...known } = state;
    return {
      ...known,
      firedEpoch,
      version,
      reads,
      deadline: state.deadline ?? (state.armed ? NEVER : Number.NEGATIVE_INFINITY),
    };
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#drop("the client was closed");
  }

  #request(body: RequestBody, timeoutMs: SpanMs): Promise<FencerReply> {
    if (this.#closed) return Promise.reject(this.#unreachable(body.ask, "the client was closed"));
    if (waitingMax <= this.#waiting.size) this.#drop(`${waitingMax} requests without an answer`);
    this.#lastId += 1;
    const id = this.#lastId;
    return new Promise((resolve, reject) => {
      const timer = setTimeout(
        () => this.#settle(id)?.reject(this.#unreachable(body.ask, `no answer within ${timeoutMs} ms`)),
        timeoutMs,
      );
      this.#waiting.set(id, { ask: body.ask, resolve, reject, timer });
      this.#open().write(`${JSON.stringify({ id, ...body })}\n`);
    });
  }

  #open(): Socket {
    if (this.#socket !== null) return this.#socket;
    const socket = connect(this.#path);
    this.#socket = socket;
    let rest = "";
    socket.setEncoding("utf8");
    socket.on("data", (chunk: string) => {
      rest += chunk;
      for (let end = rest.indexOf("\n"); 0 <= end; end = rest.indexOf("\n")) {
        const reply = JSON.parse(rest.slice(0, end)) as FencerReply;
        rest = rest.slice(end + 1);
        this.#settle(reply.id)?.resolve(reply);
      }
    });
    const lost = (because: string) => {
      if (this.#socket === socket) this.#drop(because);
    };
    socket.on("error", (error) => lost(error.message));
    socket.on("close", () => lost("the connection was closed"));
    // An open connection must not keep the agent's process alive.
    socket.unref();
    return socket;
  }

  #settle(id: number): PendingRequest | undefined {
    const waiting = this.#waiting.get(id);
    this.#waiting.delete(id);
    if (waiting !== undefined) clearTimeout(waiting.timer);
    return waiting;
  }

  #drop(because: string): void {
    this.#socket?.destroy();
    this.#socket = null;
    for (const [id, { ask }] of this.#waiting) this.#settle(id)?.reject(this.#unreachable(ask, because));
  }

  #unreachable(ask: string, because: string): HoldfastError {
    return new HoldfastError(
      "HOLDFAST_FENCER_UNREACHABLE",
      `the fencer at ${this.#path} does not answer (${ask === "pet" ? "keepalive" : ask}): ${because}; check that its process runs`,
    );
  }
}

interface PendingRequest {
  readonly ask: string;
  readonly resolve: (reply: FencerReply) => void;
  readonly reject: (error: HoldfastError) => void;
  readonly timer: NodeJS.Timeout;
}
