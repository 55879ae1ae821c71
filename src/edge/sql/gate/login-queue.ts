/**
 * Admits the sessions that wait when a gate opens, a few at a time. Each takes a core for 5 to 20 ms, so together they would all finish
 * last.
 *
 * - LOGINQUEUE-1. At first, one session at a time has a permit. The standby needs a core to connect, and no commit completes before it
 *   has. Clients on the primary's host go first, because edges send the first writes there.
 * - LOGINQUEUE-2. New logins and pre-promotion logins take turns. A client whose session the failover has closed has waited the longest,
 *   but arrives last.
 * - LOGINQUEUE-3. Later, new logins need no permit, and pre-promotion logins resume as many at a time as keep the primary busy.
 */
import type { InstantMs } from "../../../core/model/time.ts";
import { concurrentLogins } from "../handover/pre-promotion-login.ts";

/** LOGINQUEUE-1. After this time a standby streams, or will not soon. */
const openingForMs = 500;
/** How long a session may hold a permit, however slow PostgreSQL is. */
const permitMs = 100;
/** How long a permit stays with a silent remote client. Its login takes several round trips, during which PostgreSQL is idle. */
const remoteClientMs = 5;
/** How long a permit stays with a silent local client, which may be busy. A slower one is probably a remote client of the local edge. */
const localClientMs = 20;

export interface QueuedLogin {
  /** The client is on the gate's host, and shares its processors with PostgreSQL. */
  readonly isLocal: boolean;
  /** The session logged in before the promotion, and only its state is still to be restored. */
  readonly isPrePromotion: boolean;
  /** The session should call `tryAcquireLoginPermit` again if it is still waiting. */
  resumeForwarding(): void;
}

interface Permit {
  readonly endsAt: InstantMs;
  timer?: NodeJS.Timeout;
}

export class LoginQueue {
  readonly #local = new Set<QueuedLogin>();
  readonly #remote = new Set<QueuedLogin>();
  readonly #permits = new Map<QueuedLogin, Permit>();
  /** A session waits only once, even if it outlasts its permit. */
  readonly #admitted = new WeakSet<QueuedLogin>();
  /** Set while LOGINQUEUE-1 applies. */
  #openingTimer: NodeJS.Timeout | null = null;
  #wasLastPrePromotion = false;

  open(): void {
    if (this.#openingTimer) clearTimeout(this.#openingTimer);
    this.#openingTimer = setTimeout(() => {
      this.#openingTimer = null;
      for (const login of [...this.#local, ...this.#remote]) if (!login.isPrePromotion) this.#resume(login);
      this.#admitWaiting();
    }, openingForMs).unref();
  }

  /** Returns false if the session must wait, and is resumed when a permit is free. */
  tryAcquireLoginPermit(login: QueuedLogin, now: InstantMs): boolean {
    if (this.#admitted.has(login) || (this.#openingTimer === null && !login.isPrePromotion)) return true;
    if (!this.#hasFreePermit) {
      (login.isLocal ? this.#local : this.#remote).add(login);
      return false;
    }
    this.#admitted.add(login);
    this.#wasLastPrePromotion = login.isPrePromotion;
    this.#permits.set(login, { endsAt: now + permitMs });
    this.#expirePermitIn(login, permitMs);
    return true;
  }

  /** PostgreSQL has responded, and waits for the client. */
  awaitsClient(login: QueuedLogin): void {
    this.#expirePermitIn(login, login.isLocal ? localClientMs : remoteClientMs);
  }

  /** The client has responded in time, and keeps its permit until that expires. */
  awaitsServer(login: QueuedLogin, now: InstantMs): void {
    const permit = this.#permits.get(login);
    if (permit) this.#expirePermitIn(login, Math.max(0, permit.endsAt - now));
  }

  /** The session has logged in or closed, or its permit has expired. */
  remove(login: QueuedLogin): void {
    this.#local.delete(login);
    this.#remote.delete(login);
    clearTimeout(this.#permits.get(login)?.timer);
    if (this.#permits.delete(login)) this.#admitWaiting();
  }

  get #hasFreePermit(): boolean {
    return this.#permits.size < (this.#openingTimer === null ? concurrentLogins : 1);
  }

  #admitWaiting(): void {
    while (this.#hasFreePermit) {
      const waiting = [...(0 < this.#local.size ? this.#local : this.#remote)];
      const next =
        waiting.find(({ isPrePromotion }) => isPrePromotion !== this.#wasLastPrePromotion) ?? waiting[0];
      if (next === undefined) return;
      this.#resume(next);
    }
  }

  #resume(login: QueuedLogin): void {
    this.#local.delete(login);
    this.#remote.delete(login);
    login.resumeForwarding();
  }

  #expirePermitIn(login: QueuedLogin, ms: number): void {
    const permit = this.#permits.get(login);
    if (permit === undefined) return;
    clearTimeout(permit.timer);
    permit.timer = setTimeout(() => this.remove(login), ms);
  }
}
