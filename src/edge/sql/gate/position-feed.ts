/**
 * Gets a member's WAL position from its agent, which keeps a request open here. Concurrent callers share one query, and each gets a
 * position that was read after its call (OWNWRITES-1).
 */
import { randomInt } from "node:crypto";
import type { MemberPosition } from "../../../core/model/database/lsn.ts";
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import { monotonicNow } from "../../../host/monotonic.ts";

/** Longer than the agent's timeout for its query. An agent that has not called for this long counts as absent. */
const agentTimeoutMs: SpanMs = 500;
/** Shorter than the agent's timeout for its request. */
const idleMs: SpanMs = 5000;

interface Query extends PromiseWithResolvers<MemberPosition | null> {
  readonly id: number;
}

export class PositionFeed {
  /** The query that the agent has not been asked for yet, and the one that it runs. */
  #next: Query | null = null;
  #running: Query | null = null;
  /** Responds to the agent's open request. */
  #respond: ((id: number | null) => void) | null = null;
  #respondedAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** Random, so that a reading for an earlier process matches no query. */
  #lastId = randomInt(2 ** 40);

  /** Resolves with null if the agent or its member does not respond. */
  read(): Promise<MemberPosition | null> {
    if (this.#respond === null && this.#respondedAt + agentTimeoutMs < monotonicNow())
      return Promise.resolve(null);
    this.#next ??= this.#createQuery();
    const { promise } = this.#next;
    this.#dispatch();
    return promise;
  }

  /** Takes the agent's last reading. Resolves with the id of its next query, or with null if none was needed for a while. */
  nextRequest(
    reading: { readonly id: number; readonly position: MemberPosition | null } | null,
  ): Promise<number | null> {
    this.#running?.resolve(reading?.id === this.#running.id ? reading.position : null);
    this.#running = null;
    this.#respond?.(null);
    return new Promise((resolve) => {
      const timer = setTimeout(() => this.#respond?.(null), idleMs).unref();
      this.#respond = (id) => {
        clearTimeout(timer);
        this.#respond = null;
        this.#respondedAt = monotonicNow();
        resolve(id);
      };
      this.#dispatch();
    });
  }

  close(): void {
    this.#respond?.(null);
  }

  #createQuery(): Query {
    const query = { id: ++this.#lastId, ...Promise.withResolvers<MemberPosition | null>() };
    const timer = setTimeout(() => {
      if (this.#next === query) this.#next = null;
      query.resolve(null);
    }, agentTimeoutMs);
    void query.promise.then(() => clearTimeout(timer));
    return query;
  }

  #dispatch(): void {
    if (this.#next === null || this.#respond === null) return;
    this.#running = this.#next;
    this.#next = null;
    this.#respond(this.#running.id);
  }
}
