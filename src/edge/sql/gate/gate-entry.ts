/**
 * Admits sessions to PostgreSQL one at a time when a gate has just opened.
 *
 * Otherwise all waiting sessions would start in the same millisecond. Each takes a core for 5 to 20 ms, just when the standby needs one
 * to connect, and no commit completes before it has. With one login at a time (a "turn"), the first write returns sooner and the last
 * session hardly later. Clients on the primary's host go first, because edges send the first writes there.
 */
import type { InstantMs } from "../../../core/model/time.ts";

/** After this time from the gate's opening, all sessions are admitted at once. By then a standby streams, or will not soon. */
const orderlyMs = 500;
/** The longest turn, however slow PostgreSQL is. */
const turnMs = 100;
/** How long a turn waits for a remote client. Its login takes several round trips, during which PostgreSQL is idle. */
const farClientMs = 5;
/** How long a turn waits for a local client, which may be busy. A slower one is probably a remote client of the local edge. */
const nearClientMs = 20;

export interface Entrant {
  /** The client is on the gate's host, and shares its processors with PostgreSQL. */
  readonly isNear: boolean;
  /** The session should call `mayEnter` again if it is still waiting. */
  release(): void;
}

export class GateEntry {
  readonly #near = new Set<Entrant>();
  readonly #far = new Set<Entrant>();
  #openedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #entering: Entrant | null = null;
  #turnEndsAt: InstantMs = Number.NEGATIVE_INFINITY;
  #turnTimer: NodeJS.Timeout | null = null;

  open(now: InstantMs): void {
    this.#openedAt = now;
  }

  /** Returns false if the session must wait, and is released when its turn comes. */
  mayEnter(entrant: Entrant, now: InstantMs): boolean {
    if (this.#openedAt + orderlyMs <= now || this.#entering === entrant) return true;
    if (this.#entering !== null) {
      (entrant.isNear ? this.#near : this.#far).add(entrant);
      return false;
    }
    this.#entering = entrant;
    this.#turnEndsAt = now + turnMs;
    this.#endTurnIn(entrant, turnMs);
    return true;
  }

  /** PostgreSQL has responded, and waits for the client. */
  awaitsClient(entrant: Entrant): void {
    if (this.#entering === entrant) this.#endTurnIn(entrant, entrant.isNear ? nearClientMs : farClientMs);
  }

  /** The client has responded in time, and keeps the rest of its turn. */
  awaitsServer(entrant: Entrant, now: InstantMs): void {
    if (this.#entering === entrant) this.#endTurnIn(entrant, Math.max(0, this.#turnEndsAt - now));
  }

  /** The session has logged in, has closed, or has used up its turn. */
  leave(entrant: Entrant): void {
    this.#near.delete(entrant);
    this.#far.delete(entrant);
    if (this.#entering !== entrant) return;
    this.#stopTimer();
    this.#entering = null;
    for (const waiting of [this.#near, this.#far])
      for (const next of waiting) {
        if (this.#entering !== null) return;
        waiting.delete(next);
        next.release();
      }
  }

  #endTurnIn(entrant: Entrant, ms: number): void {
    this.#stopTimer();
    this.#turnTimer = setTimeout(() => this.leave(entrant), ms);
  }

  #stopTimer(): void {
    if (this.#turnTimer) clearTimeout(this.#turnTimer);
  }
}
