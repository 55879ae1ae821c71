/** One watch stream of etcd, with a heartbeat, because a stopped member keeps its connection open but sends nothing. */
import { create } from "@bufbuild/protobuf";
import type { Clients } from "./connections.ts";
import { EtcdFailure } from "./failure.ts";
import { type WatchRequest, WatchRequestSchema, type WatchResponse } from "./generated/etcd_pb.js";
import type { Range } from "./keys.ts";

/**
 * How often a `WatchProgressRequest` is sent while no event arrives. etcd sometimes leaves one unanswered. The renewals of the
 * shortest fitted lease come more often, and so need none.
 */
const HEARTBEAT_MS = 320;
/**
 * A timeout passes in such slices, so that a stall of this process counts as only one. The process sends no heartbeat during a stall,
 * and a local member has probably stalled too. A move to a distant endpoint would delay a failover by more than a second.
 */
const SLICE_MS = 100;

export class WatchStream implements Disposable {
  readonly #stop = new AbortController();
  readonly #responses: AsyncIterator<WatchResponse>;
  readonly #heartbeatTimer: NodeJS.Timeout;
  readonly #outbox: WatchRequest[] = [];
  #wakeSender: () => void = () => {};
  #pending: Promise<IteratorResult<WatchResponse>> | null = null;
  readonly #closeSignal: AbortSignal;
  readonly #onClose = () => this[Symbol.dispose]();

  constructor(
    clients: Clients,
    headers: Record<string, string>,
    range: Range,
    startRevision: number,
    closeSignal: AbortSignal,
  ) {
    // Dispose on abort, because a consumer that cancels its watch may never resume the generator.
    this.#closeSignal = closeSignal;
    closeSignal.addEventListener("abort", this.#onClose, { once: true });
    this.#send(
      create(WatchRequestSchema, {
        requestUnion: { case: "createRequest", value: { ...range, startRevision: BigInt(startRevision) } },
      }),
    );
    const signal = this.#stop.signal;
    this.#responses = clients.watch.watch(this.#requests(), { headers, signal })[Symbol.asyncIterator]();
    this.#heartbeatTimer = setInterval(() => {
      if (this.#pending === null) return;
      this.#send(create(WatchRequestSchema, { requestUnion: { case: "progressRequest", value: {} } }));
    }, HEARTBEAT_MS);
  }

  /** Rejects if the stream ends, if nothing arrives within `timeoutMs`, or if the signal aborts. */
  async next(timeoutMs: number, signal: AbortSignal): Promise<WatchResponse> {
    this.#pending ??= this.#responses.next();
    const result = await this.#withTimeout(this.#pending, timeoutMs, signal);
    this.#pending = null;
    if (result.done) throw streamFailure("the stream ended");
    if (result.value.events.length > 0) this.#heartbeatTimer.refresh();
    return result.value;
  }

  [Symbol.dispose](): void {
    this.#closeSignal.removeEventListener("abort", this.#onClose);
    clearInterval(this.#heartbeatTimer);
    this.#pending?.catch(() => {});
    this.#stop.abort();
    this.#wakeSender();
  }

  #withTimeout<T>(promise: Promise<T>, ms: number, signal: AbortSignal): Promise<T> {
    return new Promise((resolve, reject) => {
      // When a stopped process wakes up, its timers run first. Data that arrived meanwhile takes precedence.
      const onTimeout = () =>
        setImmediate(() => setImmediate(settle, () => reject(streamFailure("an endpoint does not respond"))));
      let timer: NodeJS.Timeout;
      const wait = (leftMs: number) => {
        timer = setTimeout(
          leftMs <= SLICE_MS ? onTimeout : () => wait(leftMs - SLICE_MS),
          Math.min(leftMs, SLICE_MS),
        );
      };
      wait(ms);
      const onAbort = () => settle(() => reject(streamFailure("the watch was ended")));
      const settle = (finish: () => void) => {
        clearTimeout(timer);
        signal.removeEventListener("abort", onAbort);
        finish();
      };
      signal.addEventListener("abort", onAbort, { once: true });
      if (signal.aborted) onAbort();
      promise.then(
        (value) => settle(() => resolve(value)),
        (error: unknown) => settle(() => reject(error as Error)),
      );
    });
  }

  #send(request: WatchRequest): void {
    this.#outbox.push(request);
    this.#wakeSender();
  }

  async *#requests(): AsyncGenerator<WatchRequest> {
    while (!this.#stop.signal.aborted) {
      const request = this.#outbox.shift();
      if (request !== undefined) yield request;
      else await new Promise<void>((resolve) => (this.#wakeSender = resolve));
    }
  }
}

function streamFailure(problem: string): EtcdFailure {
  return new EtcdFailure({
    code: "HOLDFAST_STORE_UNREACHABLE",
    retryable: true,
    problem,
    advice: "the watch continues at another endpoint",
    certain: true,
    next: "elsewhere",
  });
}
