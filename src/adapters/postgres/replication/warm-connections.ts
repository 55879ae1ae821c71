/** Keeps an idle, authenticated connection to each member that may be promoted next. */
import { setTimeout as pause } from "node:timers/promises";
import type { Epoch, MemberName } from "../../../core/model/id.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import type { Member } from "../../../core/model/topology.ts";
import type { Upstream } from "../../../ports/database.ts";

/**
 * Pause after a lost connection, doubled each time up to the maximum; and the pause before the distance of a near member is
 * measured again.
 */
const retryMs = 500;
const retryMaxMs = 30_000;
const remeasureAfterMs = 60_000;

export interface WarmConnection {
  /** Measures the round-trip time of one request. */
  roundTrip(): Promise<SpanMs>;
  closed(): Promise<void>;
  close(): void;
}

/** Connects under the standby's name for `epoch`. The signal applies only until the connection is open. */
type Open<Connection> = (member: Member, epoch: Epoch, signal: AbortSignal) => Promise<Connection>;

export class WarmConnections<Connection extends WarmConnection> {
  readonly #open: Open<Connection>;
  readonly #roundTripMinMs: SpanMs;
  #epoch: Epoch = 0;
  #names = "";
  #stopping = new AbortController();
  readonly #ready = new Map<MemberName, Connection>();

  /** A member that is nearer than `roundTripMinMs` gets no connection. */
  constructor(roundTripMinMs: SpanMs, open: Open<Connection>) {
    this.#roundTripMinMs = roundTripMinMs;
    this.#open = open;
  }

  /** Prepares connections for the epoch after `epoch`, to those of `members` that are promotable. */
  maintain(epoch: Epoch, members: readonly Member[]): void {
    const promotable = members.filter((member) => member.promotable);
    const names = promotable.map(({ name }) => name).join();
    if (this.#epoch === epoch && this.#names === names) return;
    this.close();
    this.#epoch = epoch;
    this.#names = names;
    for (const member of promotable)
      void this.#maintainConnection(member, epoch + 1, this.#stopping.signal).catch(() => undefined);
  }

  async #maintainConnection(member: Member, epoch: Epoch, signal: AbortSignal): Promise<void> {
    let waitMs = retryMs;
    while (!signal.aborted) {
      try {
        const connection = await this.#open(member, epoch, signal);
        const hasHighLatency = this.#roundTripMinMs <= (await connection.roundTrip());
        if (hasHighLatency && !signal.aborted) {
          this.#ready.set(member.name, connection);
          waitMs = retryMs;
          await connection.closed();
          if (this.#ready.get(member.name) === connection) this.#ready.delete(member.name);
        } else {
          connection.close();
          waitMs = remeasureAfterMs;
        }
      } catch {
        // The member may be down for hours, and other parts of the agent report that.
      }
      await pause(waitMs, undefined, { signal, ref: false });
      waitMs = Math.min(2 * waitMs, retryMaxMs);
    }
  }

  /** The connection that was prepared for this primary and its epoch. */
  to(upstream: Upstream): Connection | undefined {
    return upstream.epoch === this.#epoch + 1 ? this.#ready.get(upstream.member) : undefined;
  }

  /** Like `to`, but the caller must close the connection. */
  take(upstream: Upstream): Connection | undefined {
    const connection = this.to(upstream);
    if (connection) this.#ready.delete(upstream.member);
    return connection;
  }

  close(): void {
    this.#stopping.abort();
    this.#stopping = new AbortController();
    for (const connection of this.#ready.values()) connection.close();
    this.#ready.clear();
    this.#epoch = 0;
    this.#names = "";
  }
}
