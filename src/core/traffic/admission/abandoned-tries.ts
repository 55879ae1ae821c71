/**
 * OVERLOAD-3: The requests that an instance may still work on, although their client or the edge has given up.
 *
 * Most services execute a request even if its connection has closed, so while requests queue, an abandoned one keeps its place. Most lose
 * their connection, so that a service that cancels can drop them. A queue is served in order, so those have finished when a later request
 * gets its response. While no client gets one, some stay open to provide that response. A request that prompt ones have overtaken is
 * slow or hangs, but is in no queue. It stops counting, and so do all after a long silence.
 */
import type { InstantMs, SpanMs } from "../../model/time.ts";
import { parameters } from "./parameters.ts";

const { openEvery, openMax, backoff, silenceMaxMs } = parameters.abandoned;

export type Lingering = "open" | "closed";

export class AbandonedTries {
  open = 0;
  closed = 0;
  #total = 0;
  /** The requests abandoned since the last response that a client waited for, and the time of that response. */
  #inRow = 0;
  #wantedAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** The latency of the last response. */
  tookMs: SpanMs = 0;
  #respondedAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** When the latest request was sent that has got a response, and the latest that has got a prompt one. */
  #servedSentAt: InstantMs = Number.NEGATIVE_INFINITY;
  #promptSentAt: InstantMs = Number.NEGATIVE_INFINITY;

  /** How long a full instance gets no further request, while none succeeds and an open one will show when its queue has ended. */
  get backoffMs(): SpanMs {
    return this.open === 0 ? 0 : Math.min(backoff.maxMs, backoff.minMs * 2 ** this.#inRow);
  }

  add(sentAt: InstantMs): Lingering {
    const isBlind = 0 < this.#inRow++ && this.#wantedAt < sentAt;
    const isDue = isBlind && (this.#total++ % openEvery === 0 || this.open === 0);
    const kind = isDue && this.open < openMax ? "open" : "closed";
    this[kind]++;
    return kind;
  }

  remove(kind: Lingering): void {
    this[kind]--;
  }

  /** Records a response to any request in the queue. */
  responded(sentAt: InstantMs, isPrompt: boolean, isWanted: boolean, now: InstantMs): void {
    if (isWanted) {
      this.#inRow = 0;
      this.#wantedAt = now;
    }
    this.#respondedAt = now;
    this.tookMs = now - sentAt;
    if (this.#servedSentAt < sentAt) this.#servedSentAt = sentAt;
    if (isPrompt && this.#promptSentAt < sentAt) this.#promptSentAt = sentAt;
  }

  /** Whether a request has got a response that was sent in the second half of this one's wait. */
  wasOvertaken(sentAt: InstantMs, now: InstantMs): boolean {
    return (sentAt + now) / 2 < this.#servedSentAt;
  }

  wasOvertakenPromptly(sentAt: InstantMs, now: InstantMs): boolean {
    return (sentAt + now) / 2 < this.#promptSentAt;
  }

  /** `leftAt`: when it was abandoned. `targetMs`: the latency of its route up to which a response is prompt. */
  stillCounts(
    kind: Lingering,
    sentAt: InstantMs,
    leftAt: InstantMs,
    targetMs: SpanMs,
    now: InstantMs,
  ): boolean {
    // Without an open one, no response may follow that shows its end.
    if (this.open === 0 && leftAt + Math.max(this.tookMs, targetMs) < now) return false;
    if (kind === "closed" && sentAt < this.#servedSentAt) return false;
    return (
      this.#promptSentAt <= sentAt + targetMs &&
      now < Math.max(sentAt, this.#respondedAt) + silenceMaxMs + this.tookMs
    );
  }
}
