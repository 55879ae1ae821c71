/**
 * Schedules the state reports of a gate's sessions, so that a change of primary finds little left to do.
 *
 * - IDLEREPORT-1. A session is reported soon after it has become idle, so that it survives a failover. A report costs PostgreSQL some
 *   milliseconds, so they run one at a time, and on average for at most half of the time. If they cannot keep up, those that will stay
 *   current the longest go first: in order of arrival, each would be made just before its session's next statement.
 * - IDLEREPORT-2. Before a switchover, only the sessions that are likely to speak during the pause log in at the next primary (PRELOGIN-1).
 * - IDLEREPORT-3. Beyond those, sessions that have long been idle give up their backends, so that the pause does not include the exit of
 *   thousands of processes.
 */
import { setTimeout as pause } from "node:timers/promises";
import type { NextPrimary } from "../../../core/model/session.ts";
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import { idleLoginsMax } from "../handover/pre-promotion-login.ts";
import type { GateSession } from "./gate-session.ts";

/** A shorter time lets more sessions survive a failover, but adds load. */
const reportAfterMs: SpanMs = 1500;
/** From a preparation until its drain, which a checkpoint may delay, sessions are reported this soon. */
const eagerReportAfterMs: SpanMs = 200;
const roundPauseMs: SpanMs = 50;
/** After so many reports, the sessions are ranked again. */
const roundSize = 25;
/** After a quiet time, reports may run without pauses for this long. */
const burstMs: SpanMs = 5000;
const eagerForMs: SpanMs = 30_000;
/** A report that takes longer is waiting for a lock, and does not hold up the next one. */
const reportWithinMs: SpanMs = 200;
/** IDLEREPORT-2. A session is in steady use if it has begun two transactions within this time. */
const steadyUseMs: SpanMs = 2000;
/** The pause between logins is twice the time of a report, a login and its first query. It shrinks until all fit into `loginsWithinMs`. */
const loginEveryMs: SpanMs = 50;
const loginsWithinMs: SpanMs = 5000;
const loginsMax = 300;
/** IDLEREPORT-3. A session that is used again before the switchover pays for an extra login. */
const parkAfterMs: SpanMs = 15_000;
/** About the CPU time in which a backend exits. */
const parkEveryMs: SpanMs = 3;
/** The sessions that are left after this time are reported all at once. */
const idleWithinMs: SpanMs = 12_000;

interface ReportedGroup {
  readonly sessions: ReadonlySet<GateSession>;
  isOpen(): boolean;
  /** Resolves when `isDone` holds after a session's activity, or after `withinMs`. */
  until(isDone: () => boolean, withinMs: SpanMs): Promise<void>;
}

export class IdleReports {
  readonly #group: ReportedGroup;
  #isReporting = false;
  #nextReportAt: InstantMs = 0;
  #eagerUntil: InstantMs = 0;

  constructor(group: ReportedGroup) {
    this.#group = group;
  }

  /** IDLEREPORT-1. Called periodically. */
  async reportDue(): Promise<void> {
    if (this.#isReporting) return;
    this.#isReporting = true;
    while (this.#group.isOpen()) {
      const due = [...this.#group.sessions].filter((session) => this.#isDue(session));
      if (due.length === 0 && !this.#isEager) break;
      const now = monotonicNow();
      due.sort((a, b) => expectedIdleMs(b, now) - expectedIdleMs(a, now) || 0);
      for (const session of due.slice(0, roundSize)) await this.#report(session);
      await pause(roundSize < due.length ? 0 : roundPauseMs, undefined, { ref: false });
    }
    this.#eagerUntil = 0;
    this.#isReporting = false;
  }

  /** Resolves with the number of sessions that can move. */
  async prepareSwitchover(nextPrimary: NextPrimary): Promise<number> {
    const beganAt = monotonicNow();
    const sessions = [...this.#group.sessions]
      .filter(({ reporter }) => reporter !== null)
      .sort((a, b) => b.previousStartedAt - a.previousStartedAt || 0);
    const inUse = sessions.filter(({ previousStartedAt }) => beganAt < previousStartedAt + steadyUseMs);
    const early = sessions.slice(0, Math.min(loginsMax, Math.max(idleLoginsMax, inUse.length)));
    for (const session of sessions.slice(early.length).reverse()) {
      const now = monotonicNow();
      if (!this.#group.isOpen()) break;
      const hasTime = now < beganAt + idleWithinMs;
      const mayPark = hasTime && session.isIdle && session.startedAt + parkAfterMs <= now;
      session.reporter?.prepare(mayPark ? { mayPark } : {});
      if (hasTime) await this.#untilReported(session);
      if (mayPark) await pause(parkEveryMs);
    }
    if (early.length < sessions.length) {
      this.#eagerUntil = monotonicNow() + eagerForMs;
      void this.reportDue();
    }
    const loginsAt = monotonicNow();
    const everyMs = Math.min(loginEveryMs, loginsWithinMs / early.length);
    for (const [index, session] of early.entries()) {
      if (!this.#group.isOpen()) break;
      session.reporter?.prepare({ nextPrimary });
      await pause(Math.max(everyMs / 2, loginsAt + (index + 1) * everyMs - monotonicNow()));
    }
    return sessions.length;
  }

  async #report(session: GateSession): Promise<void> {
    if (!this.#isDue(session) || !this.#group.isOpen()) return;
    const startedAt = monotonicNow();
    session.reporter?.report();
    await this.#untilReported(session);
    if (this.#isEager) return;
    const now = monotonicNow();
    this.#nextReportAt = Math.max(this.#nextReportAt, startedAt - burstMs) + 2 * (now - startedAt);
    if (now < this.#nextReportAt) await pause(this.#nextReportAt - now);
  }

  get #isEager(): boolean {
    return monotonicNow() < this.#eagerUntil;
  }

  #isDue(session: GateSession): boolean {
    if (session.reporter?.isReportCurrent !== false || !session.isIdle) return false;
    // A session that was idle before its last transaction probably stays idle after it. A new one has no history.
    const gapMs = session.startedAt - session.previousStartedAt;
    const isRarelyUsed = Number.isFinite(gapMs) && steadyUseMs < gapMs;
    return (
      session.startedAt + (this.#isEager || isRarelyUsed ? eagerReportAfterMs : reportAfterMs) <=
      monotonicNow()
    );
  }

  #untilReported({ reporter }: GateSession): Promise<void> {
    return this.#group.until(() => !reporter?.holdsRequests && !reporter?.waitsForCatalog, reportWithinMs);
  }
}

/** A session is expected to pause as long as the last time. The longer it is overdue, the more likely it stays idle. */
function expectedIdleMs({ startedAt, previousStartedAt }: GateSession, now: InstantMs): SpanMs {
  return Math.abs(startedAt - previousStartedAt - (now - startedAt));
}
