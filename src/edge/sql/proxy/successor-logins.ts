/**
 * PRELOGIN-4. While a lease is about to expire, a listener logs its clients in at the likely successor, as before a switchover. That saves
 *   each of them four to six round trips after the failover. A session uses the login only if that member becomes primary.
 */
import type { Epoch } from "../../../core/model/id.ts";
import type { LikelySuccessor, NextPrimary } from "../../../core/model/session.ts";
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import { idleLoginsMax } from "../handover/pre-promotion-login.ts";
import { longestWaiting } from "./move-queue.ts";

/** A login takes 15 ms of a core on the host that is about to be promoted. */
const loginEveryMs: SpanMs = 30;
/** The successor's own agent stops naming it with its claim, so the logins must outlast a promotion. */
const keepLoginsMs: SpanMs = 5000;

interface Session {
  /** Whether its client waits for a response, or has a transaction open. */
  readonly isNeeded: boolean;
  readonly waitingSince: InstantMs;
  /** False if a failover would close the session. */
  readonly maySurviveFailover: boolean;
}

/** Logs a session in at the next primary. Null closes that login. */
type Prepare = (next: NextPrimary | null) => void;

export class SuccessorLogins {
  readonly #sessions: ReadonlySet<Session>;
  readonly #prepare = new WeakMap<Session, Prepare>();
  #successor: LikelySuccessor | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(sessions: ReadonlySet<Session>) {
    this.#sessions = sessions;
  }

  get isExpected(): boolean {
    return this.#successor !== undefined;
  }

  register(session: Session, prepare: Prepare): void {
    this.#prepare.set(session, prepare);
  }

  /** `successor` is undefined while the lease is renewed. `epoch` is that of the routing table. */
  expect(successor: LikelySuccessor | undefined, epoch: Epoch | undefined): void {
    const before = this.#successor;
    if (successor && successor.replaces !== epoch) return;
    if (before?.member === successor?.member) return;
    this.stop();
    const closeLogins = () => {
      for (const session of this.#sessions) this.#prepare.get(session)?.(null);
    };
    if (!successor) {
      this.#timer = setTimeout(closeLogins, keepLoginsMs).unref();
      return;
    }
    closeLogins();
    this.#successor = successor;
    const left = new Set(this.#sessions);
    let logins = 0;
    const logInNext = () => {
      const candidates = [...left].filter((one) => this.#sessions.has(one) && one.maySurviveFailover);
      const session =
        longestWaiting(candidates.filter(({ isNeeded }) => isNeeded)) ??
        (logins < idleLoginsMax ? candidates[0] : undefined);
      if (session !== undefined) {
        logins++;
        left.delete(session);
        this.#prepare.get(session)?.(successor);
      }
      this.#timer = setTimeout(logInNext, loginEveryMs).unref();
    };
    logInNext();
  }

  /** Begins no more logins. Each session uses or closes its own. */
  stop(): void {
    clearTimeout(this.#timer);
    this.#successor = undefined;
  }
}
