/**
 * Decides whether a client's session at an edge can continue at another member, and starts that move.
 *
 * - SESSIONMOVE-1. Before a switchover the gate may offer the session's state (OFFER-1). The client then keeps its connection, and the bytes
 *   that PostgreSQL has not received go to the next primary. If that is impossible, the session ends as without an offer.
 * - SESSIONMOVE-2. After a failover, a session continues only if the next primary has all acknowledged writes and the session's state is
 *   known: its gate has reported it and the client has sent nothing since, or `Continuity` has tracked it.
 * - SESSIONMOVE-3. The next member has all data that the session has read from the previous one.
 */
import type { Epoch } from "../../../core/model/id.ts";
import type { NextPrimary } from "../../../core/model/session.ts";
import { logEvent } from "../../telemetry/process-log.ts";
import { Login } from "../handover/login.ts";
import type { MoveOffer } from "../move-offer.ts";
import { type ClientOrigin, withOrigin } from "../protocol/startup-packet.ts";
import type { ContinuityLink } from "./continuity-link.ts";
import type { GateLink } from "./gate-link.ts";
import type { GateTarget } from "./link-phase.ts";
import type { Replica } from "./read-routing.ts";
import type { SessionListener } from "./session-listener.ts";
import type { SessionMemory } from "./session-memory.ts";

export interface MovableSession {
  /** The client's startup packet. */
  readonly startup: Buffer;
  readonly origin: ClientOrigin;
  readonly continuity: ContinuityLink | null;
  readonly isRecovering: boolean;
}

export class SessionMover {
  readonly #session: MovableSession;
  readonly #listener: SessionListener<unknown>;
  readonly #link: GateLink;
  readonly #memory: SessionMemory;
  readonly #storedKeyOf = (role: string): Buffer | null => this.#listener.storedKeyOf(role);

  constructor(
    session: MovableSession,
    listener: SessionListener<unknown>,
    link: GateLink,
    memory: SessionMemory,
  ) {
    this.#session = session;
    this.#listener = listener;
    this.#link = link;
    this.#memory = memory;
  }

  /** Handles an offer of the gate (SESSIONMOVE-1). Returns true if the session is now moving. */
  handleOffer(target: GateTarget, offer: MoveOffer): boolean {
    // A recovery begins again when the gate closes this session.
    const mayMove = offer.isPlanned && !this.#session.isRecovering;
    const move = mayMove ? this.#memory.move(offer, this.#session.startup, this.#storedKeyOf) : null;
    if (move !== null) {
      // The request of a read-only client may run twice.
      const hasRequestInTransit =
        this.#listener.replicaRouter === null && this.#memory.resendBuffer.bufferedBytes > 0;
      this.#link.switchOver(target, move, hasRequestInTransit);
      return true;
    }
    if (!offer.isPlanned && offer.next) this.#logInEarly(offer.next);
    return false;
  }

  /** EARLY-1. A read-only client gets no early login, because it may continue at a replica. */
  #logInEarly(next: NextPrimary): void {
    const credentials = this.#memory.loginCredentials(this.#session.startup, this.#storedKeyOf);
    if (credentials === null || this.#listener.replicaRouter !== null) return;
    const startup = withOrigin(this.#session.startup, this.#session.origin, {
      originalKey: credentials.login.key,
    });
    this.#link.logInEarly(next, new Login(credentials.clientKey), startup);
  }

  /**
   * Returns true if the session now waits for the next primary or another replica. `finalMessage` is the lost
   * gate's last message (SESSIONMOVE-2).
   */
  failOver({ replica, epoch }: GateTarget, finalMessage: Buffer | null = null): boolean {
    if (this.#memory.restartLogin()) {
      this.#link.connect(null, replica);
      return true;
    }
    if (replica === null && !this.#listener.isSynchronous) return false;
    const { continuity } = this.#session;
    return continuity !== null && this.#listener.hasContinuity && continuity.isTracking
      ? this.#recover(continuity, epoch, finalMessage)
      : this.moveIdle(replica);
  }

  /** Starts a recovery. Returns false, and changes nothing, if `Continuity` cannot recover the session. */
  #recover(continuity: ContinuityLink, epoch: Epoch, finalMessage: Buffer | null): boolean {
    // A fatal error of PostgreSQL is not a failover.
    if (this.#memory.mayBeClosing && !this.#session.isRecovering && !continuity.hasExpired) return false;
    const credentials = this.#memory.loginCredentials(this.#session.startup, this.#storedKeyOf);
    if (credentials === null && !this.#memory.isClientClosing)
      this.logNotMoved("the edge cannot log in for its client");
    const restore = credentials && continuity.interrupt(epoch, finalMessage);
    if (credentials === null || restore === null) return false;
    this.#link.connect(this.#memory.moveWith(restore, credentials), null);
    return true;
  }

  /** Moves a session that was idle since its gate's report. Returns false, and changes nothing, if it cannot move. */
  moveIdle(avoided: Replica | null): boolean {
    if (this.#session.isRecovering) return false;
    const move = this.#memory.moveIdle(this.#session.startup, this.#storedKeyOf);
    if (move !== null) this.#link.connect(move, avoided);
    return move !== null;
  }

  logNotMoved(because: string): void {
    logEvent({ event: "session-not-moved", client: this.#session.origin.address, because });
  }
}
