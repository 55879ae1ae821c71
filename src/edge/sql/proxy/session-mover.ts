/**
 * Decides whether a client's session at an edge can continue at another member, and starts that move.
 *
 * - SESSIONMOVE-1. Before a switchover the gate may report the session's state (STATEREPORT-1). The client then keeps its connection, and
 *   the bytes that PostgreSQL has not received go to the next primary. If that is impossible, the session ends as without a report.
 * - SESSIONMOVE-2. After a failover, a session continues only if the next primary has all acknowledged writes and the session's state is
 *   known: its gate has reported it and the client has sent nothing since, or `Continuity` has tracked it.
 * - SESSIONMOVE-3. The next member has all data that the session has read from the previous one. No session continues across lost
 *   writes, as after a restore or a forced failover, whatever the replication mode and `sessionContinuity` are.
 */

import type { Epoch } from "../../../core/model/id.ts";
import { intactSinceOf } from "../../../core/model/routing.ts";
import type { NextPrimary } from "../../../core/model/session.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import { logEvent } from "../../telemetry/process-log.ts";
import { Login } from "../handover/login.ts";
import { type ClientOrigin, withOrigin } from "../protocol/startup-packet.ts";
import type { StateReport } from "../state-report.ts";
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
  readonly isIdle: boolean;
  readonly isReplication: boolean;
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
      this.#link.switchOver(target, move, hasRequestInTransit);
      return true;
    }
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
    if (replica === null && !this.#listener.isSynchronous) return false;
    if (this.#listener.replicaRouter === null && this.#recorder.mayLoseCommits) {
      if (!this.#recorder.isClientClosing) this.logNotMoved("it has committed without waiting for a standby");
      return false;
    }
    const { continuity } = this.#session;
    return continuity !== null && this.#listener.hasContinuity && continuity.isTracking
      ? this.#recover(continuity, epoch, finalMessage)
      : this.moveIdle(epoch, replica);
  }

  /** Starts a recovery. Returns false, and changes nothing, if `Continuity` cannot recover the session. */
  #recover(continuity: ContinuityLink, epoch: Epoch, finalMessage: Buffer | null): boolean {
    // A fatal error of PostgreSQL is not a failover.
    if (this.#recorder.mayBeClosing && !this.#session.isRecovering && !continuity.hasCommitTimedOut)
      return false;
    const credentials = this.#recorder.loginCredentials(this.#session.startup, this.#storedKeyOf);
    if (credentials === null && !this.#recorder.isClientClosing)
      this.logNotMoved("the edge cannot log in for its client");
    const restore = credentials && continuity.interrupt(epoch, finalMessage);
    if (credentials === null || restore === null) return false;
    this.#link.connect(this.#recorder.moveForRecovery(restore, credentials), null);
    return true;
  }

  /** Moves a session that was idle since the report of its gate in `epoch`. Returns false, and changes nothing, if it cannot move. */
  moveIdle(epoch: Epoch, excludedReplica: Replica | null): boolean {
    if (this.#session.isRecovering || this.#hasLostWritesOf(epoch)) return false;
    const move = this.#recorder.moveIdle(this.#session.startup, this.#storedKeyOf);
    if (move === null) return false;
    this.#movedFrom = epoch;
    this.#link.connect(move, excludedReplica);
    return true;
  }

  logNotMoved(because: string): void {
    logEvent({ event: "session-not-moved", client: this.#session.origin.address, because });
  }
}
