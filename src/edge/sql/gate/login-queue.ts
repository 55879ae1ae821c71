/**
 * Admits sessions to PostgreSQL one at a time when a gate has just opened.
 *
 * Otherwise all waiting sessions would start in the same millisecond. Each takes a core for 5 to 20 ms, just when the standby needs one
 * to connect, and no commit completes before it has. With a single login permit, the first write returns sooner and the last
 * session hardly later. Clients on the primary's host go first, because edges send the first writes there.
 */
import type { InstantMs } from "../../../core/model/time.ts";

/** After this time from the gate's opening, all sessions are admitted at once. By then a standby streams, or will not soon. */
const queueingForMs = 500;
/** How long a session may hold the permit, however slow PostgreSQL is. */
const permitMs = 100;
/** How long the permit stays with a silent remote client. Its login takes several round trips, during which PostgreSQL is idle. */
const remoteClientMs = 5;
/** How long the permit stays with a silent local client, which may be busy. A slower one is probably a remote client of the local edge. */
const localClientMs = 20;

export interface QueuedLogin {
  /** The client is on the gate's host, and shares its processors with PostgreSQL. */
  readonly isLocal: boolean;
  /** The session should call `tryAcquireLoginPermit` again if it is still waiting. */
  resumeForwarding(): void;
}

export class LoginQueue {
  readonly #local = new Set<QueuedLogin>();
  readonly #remote = new Set<QueuedLogin>();
  #openedAt: InstantMs = Number.NEGATIVE_INFINITY;
  #permitHolder: QueuedLogin | null = null;
  #permitEndsAt: InstantMs = Number.NEGATIVE_INFINITY;
  #permitTimer: NodeJS.Timeout | null = null;

  open(now: InstantMs): void {
    this.#openedAt = now;
  }

  /** Returns false if the session must wait, and is resumed when the permit is free. */
  tryAcquireLoginPermit(login: QueuedLogin, now: InstantMs): boolean {
    if (this.#openedAt + queueingForMs <= now || this.#permitHolder === login) return true;
    if (this.#permitHolder !== null) {
      (login.isLocal ? this.#local : this.#remote).add(login);
      return false;
    }
    this.#permitHolder = login;
    this.#permitEndsAt = now + permitMs;
    this.#expirePermitIn(login, permitMs);
    return true;
  }

  /** PostgreSQL has responded, and waits for the client. */
  awaitsClient(login: QueuedLogin): void {
    if (this.#permitHolder === login)
      this.#expirePermitIn(login, login.isLocal ? localClientMs : remoteClientMs);
  }

  /** The client has responded in time, and keeps the permit until it expires. */
  awaitsServer(login: QueuedLogin, now: InstantMs): void {
    if (this.#permitHolder === login) this.#expirePermitIn(login, Math.max(0, this.#permitEndsAt - now));
  }

  /** The session has logged in or closed, or its permit has expired. */
  remove(login: QueuedLogin): void {
    this.#local.delete(login);
    this.#remote.delete(login);
    if (this.#permitHolder !== login) return;
    this.#stopTimer();
    this.#permitHolder = null;
    for (const waiting of [this.#local, this.#remote])
      for (const next of waiting) {
        if (this.#permitHolder !== null) return;
        waiting.delete(next);
        next.resumeForwarding();
      }
  }

  #expirePermitIn(login: QueuedLogin, ms: number): void {
    this.#stopTimer();
    this.#permitTimer = setTimeout(() => this.remove(login), ms);
  }

  #stopTimer(): void {
    if (this.#permitTimer) clearTimeout(this.#permitTimer);
  }
}
