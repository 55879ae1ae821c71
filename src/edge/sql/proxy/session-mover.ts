/**
 * Decides whether a client's session at an edge can continue at another member, and starts that move.
 *
 * - SESSIONMOVE-1. Before a switchover the gate may report the session's state (STATEREPORT-1). The client then keeps its connection, and
 *   the bytes that PostgreSQL has not received go to the next primary. If that is impossible, the session ends as without a report.
 * - SESSIONMOVE-2. After a failover, a session continues only if the next primary has all acknowledged writes and the session's state is
 *   known: its gate has reported it and the client has sent nothing since, or `Continuity` has tracked it.
 * - SESSIONMOVE-3. The next member has all data that the session has read from the previous one. No session continues across lost
 *   writes, as after a restore or a forced failover, whatever the replication mode and `sessionContinuity` are.
 * - SESSIONMOVE-5. While the primary is in doubt, a session whose state is known does not send it a new statement, whose outcome would
 *   then be unknown. It moves first, to the same primary if that turns out to be alive.
 */

import type { Socket } from "node:net";
import type { Epoch } from "../../../core/model/id.ts";
import { intactSinceOf } from "../../../core/model/routing.ts";
import type { NextPrimary } from "../../../core/model/session.ts";
import type { InstantMs } from "../../../core/model/time.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import { Login } from "../handover/login.ts";
import { type ClientOrigin, withOrigin } from "../protocol/startup-packet.ts";
import type { StateReport } from "../state-report.ts";
import type { CloseCause } from "./close-reasons.ts";
import type { ContinuityLink } from "./continuity-link.ts";
import type { GateLink } from "./gate-link.ts";
import type { GateTarget } from "./link-phase.ts";
import type { Replica } from "./read-routing.ts";
import type { SessionListener } from "./session-listener.ts";
import type { SessionRecorder } from "./session-recorder.ts";

export interface MovableSession {
  /** The client's startup packet. */
  readonly startup: Buffer;
  readonly origin: ClientOrigin;
  readonly continuity: ContinuityLink | null;
  readonly isRecovering: boolean;
  readonly isNeeded: boolean;
  readonly waitingSince: InstantMs;
  readonly maySurviveFailover: boolean;
  readonly isReplication: boolean;
  /** Records why the session is about to close. */
  willClose(cause: CloseCause): void;
}

interface IdleMoveOptions {
  /** MOVEQUEUE-2 */
  readonly parks?: boolean;
  /** Closes the connection to the previous gate. The default is a reset. */
  readonly close?: (socket: Socket) => void;
}

export class SessionMover {
  readonly #session: MovableSession;
  readonly #listener: SessionListener<unknown>;
  readonly #link: GateLink;
  readonly #recorder: SessionRecorder;
  readonly #storedKeyOf = (role: string): Buffer | null => this.#listener.storedKeyOf(role);
  /** The epoch of the gate that the session last moved from, or null if it has not moved. */
  #movedFrom: Epoch | null = null;

  constructor(
    session: MovableSession,
    listener: SessionListener<unknown>,
    link: GateLink,
    recorder: SessionRecorder,
  ) {
    this.#session = session;
    this.#listener = listener;
    this.#link = link;
    this.#recorder = recorder;
    listener.successorLogins.register(session, (next) => {
      if (next === null) link.closePrePromotionLogin();
      else this.#logInBeforePromotion(next);
    });
  }

  /** SESSIONMOVE-3. Whether writes were lost since the session left its last gate, as in a restore. */
  get hasLostWrites(): boolean {
    return this.#movedFrom !== null && this.#hasLostWritesOf(this.#movedFrom);
  }

  #hasLostWritesOf(epoch: Epoch): boolean {
    return epoch < intactSinceOf(this.#listener.route);
  }

  /** The session has reached a standby for read-only service. A primary that has lost writes since `epoch` must not continue it. */
  joinedFallback(epoch: Epoch): void {
    this.#movedFrom = epoch;
  }

  /** Handles a state report of the gate (SESSIONMOVE-1). Returns true if the session is now moving. */
  handleStateReport(target: GateTarget, report: StateReport): boolean {
    const router = this.#listener.replicaRouter;
    if (report.isMoveRequested && target.replica !== null)
      router?.recordDeparture(target.replica, monotonicNow());
    // A recovery begins again when the gate closes this session.
    const mayMove =
      (report.isMoveRequested || router?.isMisplaced(target.replica, monotonicNow())) &&
      !this.#session.isRecovering &&
      !this.#hasLostWritesOf(target.epoch);
    const move = mayMove ? this.#recorder.move(report, this.#session.startup, this.#storedKeyOf) : null;
    if (move !== null) {
      // The request of a read-only client, or one to a standby, may run twice.
      const hasRequestInTransit =
        this.#listener.replicaRouter === null &&
        target.replica === null &&
        this.#recorder.resendBuffer.bufferedBytes > 0;
      this.#movedFrom = target.epoch;
      if (!this.#session.isNeeded && target.replica === null && report.isMoveRequested) move.park();
      this.#link.switchOver(target, move, hasRequestInTransit);
      return true;
    }
    if (report.mayPark || report.nextPrimary) this.#listener.moves.switchoverExpected();
    if (report.mayPark) return this.moveIdle(target.epoch, null, { parks: true, close: leave });
    if (!report.isMoveRequested && report.nextPrimary) this.#logInBeforePromotion(report.nextPrimary);
    return false;
  }

  /** PRELOGIN-1. A read-only client gets no pre-promotion login, because it may continue at a replica. */
  #logInBeforePromotion(next: NextPrimary): void {
    const credentials = this.#recorder.loginCredentials(this.#session.startup, this.#storedKeyOf);
    if (credentials === null || this.#listener.replicaRouter !== null || this.#session.isReplication) return;
    const startup = withOrigin(this.#session.startup, this.#session.origin, {
      clientCancelKey: credentials.login.key,
    });
    this.#link.logInBeforePromotion(next, new Login(credentials.clientKey), startup);
  }

  /**
   * Returns true if the session now waits for the next primary or another replica. `finalMessage` is the lost
   * gate's last message (SESSIONMOVE-2).
   */
  failOver({ replica, epoch }: GateTarget, finalMessage: Buffer | null = null): boolean {
    if (this.#recorder.restartLogin()) {
      this.#link.connect(null, replica);
      return true;
    }
    const { continuity } = this.#session;
    const isAsynchronous = this.#mayLoseCommits(replica);
    const continues =
      !isAsynchronous &&
      (continuity !== null && this.#isTracked
        ? this.#recover(continuity, epoch, finalMessage)
        : this.moveIdle(epoch, replica, { parks: replica === null }));
    if (!continues) this.#session.willClose(this.#obstacle(epoch, isAsynchronous));
    return continues;
  }

  get #isTracked(): boolean {
    return this.#listener.hasContinuity && this.#session.continuity?.isTracking === true;
  }

  #mayLoseCommits(replica: Replica | null): boolean {
    const { isSynchronous, replicaRouter } = this.#listener;
    return (replica === null && !isSynchronous) || (replicaRouter === null && this.#recorder.mayLoseCommits);
  }

  #obstacle(epoch: Epoch, isAsynchronous: boolean): CloseCause {
    const { mayBeClosing, pinnedBecause, isIdle } = this.#recorder;
    if (mayBeClosing) return { reason: "server" };
    if (pinnedBecause !== null) return { reason: "pinned", because: pinnedBecause };
    if (this.#hasLostWritesOf(epoch)) return { reason: "lost-writes" };
    if (this.#recorder.loginCredentials(this.#session.startup, this.#storedKeyOf) === null)
      return { reason: "no-login" };
    if (!isIdle) return { reason: "busy" };
    return { reason: isAsynchronous ? "asynchronous" : "state-unknown" };
  }

  get maySurviveFailover(): boolean {
    return this.#link.established === null || this.#isTracked || this.#recorder.isReportCurrent;
  }

  /** The connection to the primary, if the session would survive its loss only as long as it sends nothing. */
  get #safeWhileIdleAt(): GateTarget | null {
    if (!this.#recorder.isReportCurrent || this.#isTracked || this.#mayLoseCommits(null)) return null;
    const target = this.#link.established;
    return target?.replica === null ? target : null;
  }

  /** SESSIONMOVE-5. The primary's region has just missed a probe. Within a second it responds, or is in doubt. */
  get awaitsVerdictOnPrimary(): boolean {
    const target = this.#safeWhileIdleAt;
    return (
      target !== null &&
      this.#listener.config.gates.isSilent(target.region, 0) &&
      !this.#listener.isPrimaryInDoubt
    );
  }

  /** SESSIONMOVE-5. Call it before the client's next bytes are recorded. */
  avoidDoubtfulPrimary(): void {
    const target = this.#safeWhileIdleAt;
    if (target !== null && this.#listener.isPrimaryInDoubt)
      this.moveIdle(target.epoch, null, { close: leave });
  }

  /** Starts a recovery. Returns false, and changes nothing, if `Continuity` cannot recover the session. */
  #recover(continuity: ContinuityLink, epoch: Epoch, finalMessage: Buffer | null): boolean {
    // A fatal error of PostgreSQL is not a failover.
    if (this.#recorder.mayBeClosing && !this.#session.isRecovering && !continuity.hasCommitTimedOut)
      return false;
    const credentials = this.#recorder.loginCredentials(this.#session.startup, this.#storedKeyOf);
    const restore = credentials && continuity.interrupt(epoch, finalMessage);
    if (credentials === null || restore === null) return false;
    const move = this.#recorder.moveForRecovery(restore, credentials);
    if (!continuity.isNeeded) move.park();
    if (move.isUrgent) continuity.startDeadline();
    this.#link.connect(move, null);
    return true;
  }

  /** Moves a session that was idle since the report of its gate in `epoch`. Returns false, and changes nothing, if it cannot move. */
  moveIdle(epoch: Epoch, excludedReplica: Replica | null, { parks, close }: IdleMoveOptions = {}): boolean {
    if (this.#session.isRecovering || this.#hasLostWritesOf(epoch)) return false;
    const move = this.#recorder.moveIdle(this.#session.startup, this.#storedKeyOf);
    if (move === null) return false;
    this.#movedFrom = epoch;
    if (parks) move.park();
    this.#link.connect(move, excludedReplica, close);
    return true;
  }
}

/** Unlike a reset, this is retransmitted, so a gate that is alive frees the backend. */
function leave(socket: Socket): void {
  socket.destroy();
}
