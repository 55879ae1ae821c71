/**
 * Forwards one client's session between its socket and PostgreSQL, as far as the gate's orders and deadlines permit.
 *
 * - SESSION-1. The clock is read synchronously before every write to the client. A process that was suspended past its deadline still
 *   has old responses in memory, and must not forward them (SAFE-2, SAFE-6).
 * - SESSION-2. Nothing is written to the client's socket until the kernel has accepted the previous write. So at most one chunk that was
 *   checked in time can leave after the deadline.
 * - SESSION-3. Held bytes stay in order, and reading pauses, so they are bounded by one chunk and the kernel's buffers.
 * - SESSION-4. The client receives nothing, not even the response to an SSLRequest, until PostgreSQL has accepted the connection. So any
 *   response shows that a primary is there.
 * - SESSION-5. While only logins are permitted (GATE-5), the gate forwards the startup packet, authentication requests and password
 *   messages. The result of the login is held, like everything after it.
 * - SESSION-7. A session with no request in flight is closed with an error that says so (`session-end.ts`), if the lease still permits a
 *   response. One with a request in flight is reset, because the outcome is unknown. A login that has had no response is reset too, and
 *   its edge retries it.
 * - SESSION-8. Before a switchover, each session's state is queried as soon as it is idle, and reported to its edge (STATEREPORT-1). No
 *   client message is forwarded during that query, or while the edge may be moving the session (STATEQUERY-3).
 * - SESSION-10. A promotion empties unlogged tables and resets unlogged sequences. A session that has used one does not move. A session
 *   that has moved is closed before its first use of one, because its client may rely on what another session wrote there.
 */

import type { Socket } from "node:net";
import type { SessionInfo, SessionRisk } from "../../../core/model/session.ts";
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import type { Address } from "../../../core/model/topology.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import { reset } from "../../clients/reset.ts";
import { connectWithSharedBuffer, copyIfShared } from "../../clients/shared-read-buffer.ts";
import type { CatalogCache } from "../catalog/catalog-cache.ts";
import { withLocalDelivery } from "../local-socket.ts";
import { ClientMessageQueue } from "../protocol/client-messages.ts";
import { InternalQuery } from "../protocol/internal-query.ts";
import {
  backendKeyIn,
  endsWithReadyForQuery,
  isAuthRequest,
  isPasswordMessage,
  ProtocolState,
} from "../protocol/postgres-wire.ts";
import { bufferedMaxBytes } from "../protocol/resend-buffer.ts";
import { originIn, parseStartup, withApplicationName } from "../protocol/startup-packet.ts";
import { send } from "../send.ts";
import {
  backendExited,
  closeGracefully,
  lingerMs,
  outdatedProcessId,
  uncheckedWalPosition,
  unloggedDataLost,
} from "../session-end.ts";
import { announceEveryMs, BackendSignals } from "./backend-signals.ts";
import { CommitProof } from "./commit-proof.ts";
import { GateClient } from "./gate-client.ts";
import { forwarding } from "./gate-control.ts";
import {
  finalErrorIn,
  type GatePhase,
  isLoggedIn,
  isQueuedPrePromotionLogin,
  phaseAfterResponse,
} from "./gate-phase.ts";
import { LockWait } from "./lock-wait.ts";
import { type RespondingSession, ResponseQueue } from "./response-queue.ts";
import { SessionIdentity } from "./session-identity.ts";
import type { SessionOwner } from "./session-owner.ts";
import { longCommands, riskOf } from "./session-risk.ts";
import { type ReportedSession, StateReporter } from "./state-reporter.ts";
import { StatementHistory } from "./statement-history.ts";

/** How long a drain waits for a client to continue its login, or to accept its last response. */
const clientRespondsWithinMs: SpanMs = 1000;
const passwordMessage = "p".charCodeAt(0);

export class GateSession implements ReportedSession, RespondingSession {
  readonly isLocal: boolean;
  /** The gate was full when this connection arrived, so it must not log in. */
  isOverLimit = false;
  readonly #client: GateClient;
  readonly #target: Address;
  #owner: SessionOwner<GateSession>;
  readonly #signals = new BackendSignals(() => this.catalog.latest?.identifiersByEffect.signalsBackend);
  readonly history = new StatementHistory(this.#signals);
  readonly query = new InternalQuery(this);
  readonly #protocol = new ProtocolState({ fromClient: this.history });
  proof: CommitProof | null = null;
  #database = "";
  #phase: GatePhase = "opening";
  /** The connection to PostgreSQL, or null before it is opened. A client that is held uses no PostgreSQL connection. */
  #server: Socket | null = null;
  readonly #requests = new ClientMessageQueue(this.#protocol);
  readonly #responses = new ResponseQueue(this);
  /** Until when a drain waits for the client. The value is infinite while a login waits for PostgreSQL. */
  #awaitsClientUntil: InstantMs = Number.POSITIVE_INFINITY;
  readonly identity: SessionIdentity;
  #reporter: StateReporter | null = null;
  /** A cancel request waits until its session is found, or a statement until its signal is announced (SIGNAL-1). */
  #isRoutingCancel = false;
  #announceTimer: NodeJS.Timeout | undefined;
  /** When the oldest request in flight, or else the last one, was forwarded. */
  #requestedAt: InstantMs = Number.POSITIVE_INFINITY;
  /** GATE-8. Null once locks need not wait any longer. */
  #lockWait: LockWait | null = new LockWait();
  /** When the current or last transaction began. */
  startedAt: InstantMs = monotonicNow();
  /** When the transaction before that one began. */
  previousStartedAt: InstantMs = Number.NEGATIVE_INFINITY;
  /** SESSION-10. The identifiers that reached unlogged relations when the session moved here, once they are known. */
  #emptied: ReadonlySet<string> | undefined;

  constructor(client: Socket, target: Address, owner: SessionOwner<GateSession>, tcpSocket = client) {
    this.isLocal = client.remoteAddress === client.localAddress;
    this.identity = new SessionIdentity(client);
    this.#target = target;
    this.#owner = owner;
    this.#client = new GateClient(client, tcpSocket, owner.tls, {
      received: (chunk) => this.#fromClient(chunk),
      ended: () => this.#clientEnded(),
      failed: () => this.destroy(),
      negotiating: () => this.#owner.awaitsClient(this),
      unblocked: () => this.#unblocked(),
    });
  }

  get isPrePromotion(): boolean {
    return isQueuedPrePromotionLogin(this.#phase);
  }

  get isBusy(): boolean {
    const { holdsRequests = false, waitsForCatalog = false } = this.#reporter ?? {};
    return (
      !this.isClosed &&
      (this.#hasWorkInProgress() || holdsRequests || waitsForCatalog || this.#isWritePending)
    );
  }

  /** Over TLS a write completes a moment later. If the session were closed before that, the client would miss the response. */
  get #isWritePending(): boolean {
    return this.#client.isBlocked && monotonicNow() < this.#awaitsClientUntil;
  }

  /**
   * Whether a drain waits for the session: it has a transaction or request in progress, or a login that is not stalled at a
   * password prompt.
   */
  #hasWorkInProgress(): boolean {
    if (isLoggedIn(this.#phase)) return this.#protocol.isBusy;
    const isLoggingIn = this.#phase === "logging-in" && this.#reporter !== null;
    return isLoggingIn && monotonicNow() < this.#awaitsClientUntil;
  }

  /** A cancel request for this session is about to reach PostgreSQL. */
  cancelRequested(): void {
    this.proof?.cancelRequested();
  }

  /** The state reporter, or null if the client did not connect through an edge that can move it (STATEREPORT-1). */
  get reporter(): StateReporter | null {
    return this.#reporter;
  }

  usesAnyOf(clients: ReadonlySet<Socket>): boolean {
    return clients.has(this.#client.socket);
  }

  /** PRELOGIN-3. This session logged in at a standby ahead of a switchover, and that member is primary now. */
  transferTo(owner: SessionOwner<GateSession>): void {
    this.#owner = owner;
    this.#reporter?.transferTo(owner);
    if (!this.#responses.isEmpty) this.#phase = "awaiting-permit";
    this.resumeForwarding();
  }

  get summary(): SessionInfo {
    // `isEarly` is the released JSON name for a session with asynchronous commits.
    const asynchronous = this.proof?.isAsynchronous === true && { isEarly: true as const };
    const atRisk = this.isActive && !this.#owner.isForReaders ? this.#risk : null;
    return { ...this.identity.summary(this.isBusy), ...asynchronous, ...(atRisk && { atRisk }) };
  }

  get #risk(): SessionRisk | null {
    const { isSuperuser, isReplication } = this.identity;
    const noLogin =
      isSuperuser || this.#reporter === null
        ? { because: "no edge can log in for its client", forMs: 0 }
        : null;
    return riskOf({
      isBusy: this.#protocol.isBusy,
      sinceStartMs: monotonicNow() - this.startedAt,
      hasLongCommand: this.history.isRunning(longCommands),
      isDraining: this.#owner.isDraining,
      pinned: this.#reporter?.pinned ?? noLogin,
      isReplication,
    });
  }

  /** SESSION-7. Closes the session, and sends nothing after `deadline`. */
  closeBy(deadline: InstantMs, finalError = this.#finalError()): void {
    if (finalError === null || this.isClosed) return this.destroy();
    // SESSION-1: nothing may run between this check and the write.
    const withinMs = Math.min(lingerMs, deadline - monotonicNow());
    if (withinMs <= 0) return this.destroy();
    this.#client.socket.write(finalError);
    const isMoving = this.#reporter?.mayBeMoving;
    this.#markClosed();
    closeGracefully(this.#client.socket, withinMs);
    if (this.#server === null) return;
    if (isMoving) this.#owner.moved(this.#server);
    else reset(this.#server);
  }

  #finalError(): Buffer | null {
    if (this.#client.socket.readableEnded || (this.#client.isBlocked && !this.#responses.isEmpty))
      return null;
    return finalErrorIn(this.#phase, this.#protocol);
  }

  /** CONTINUITY-14. Returns the notice that an edge gets when PostgreSQL has closed the connection during a request, without an error. */
  #exitNotice(): Buffer | null {
    const { isBetweenResponses, mayBeClosing } = this.#protocol;
    const isEdgeWaiting =
      this.#reporter !== null && this.#phase === "active" && !this.#client.socket.readableEnded;
    return isEdgeWaiting && isBetweenResponses && !mayBeClosing ? backendExited : null;
  }

  // --- for the state reporter, the commit proof and the response queue ---

  get forwardedBytes(): number {
    return this.#requests.forwardedBytes;
  }

  get isIdle(): boolean {
    return (
      this.#protocol.isIdle && !this.#client.isBlocked && this.#responses.isEmpty && !this.proof?.isInProgress
    );
  }

  get isClosed(): boolean {
    return this.#phase === "closed";
  }

  get catalog(): CatalogCache {
    return this.#owner.catalogOf(this.#database);
  }

  get hasMoved(): boolean {
    return this.identity.clientCancelKey !== null;
  }

  /** SESSION-10 and GATE-8 need this member's catalog before the session's first statement. */
  get needsCatalogFirst(): boolean {
    return (
      (this.hasMoved && this.isActive) || (this.#lockWait?.hasPending === true && this.#owner.holdsLocks())
    );
  }

  get writeHold(): "none" | "held" | "frozen" {
    const hold = this.#owner.writeHold();
    if (hold === null) return "none";
    return hold.frozenAt < this.startedAt ? "frozen" : "held";
  }

  get mayBeSignalled(): boolean {
    return this.#owner.signals.hasRunSince(this.#requestedAt);
  }

  get isActive(): boolean {
    return this.#phase === "active";
  }

  canQueryAfter(readyCount: number): boolean {
    const isEnding = this.#protocol.hasTerminated || this.#server?.writableEnded;
    return !isEnding && this.#protocol.isCompletedBy(readyCount);
  }

  catalogChanged(): void {
    this.#owner.catalogChanged(this.#database);
  }

  disconnectServer(): void {
    this.#server?.destroy();
  }

  sendToServer(request: Buffer): void {
    this.#server?.write(request);
    // Reading may have been paused for a slow client.
    this.#server?.resume();
  }

  /** Sends the edge a `StateReport`: the session's state, which it can restore at another member. */
  sendStateReport(report: Buffer): boolean {
    // Notifications that arrived during the state query go first.
    const messages = Buffer.concat([...this.#responses.unchecked, report]);
    // SESSION-1: nothing may run between this check and the write.
    if (this.#owner.sendDeadline() <= monotonicNow()) return false;
    this.#client.send(messages);
    this.#responses.clear();
    this.#awaitsClientUntil = monotonicNow() + clientRespondsWithinMs;
    // The edge accepts a move request by closing its side, which is seen only while reading.
    this.#client.socket.resume();
    return true;
  }

  queueForClient(messages: Buffer): void {
    this.#responses.add(messages);
  }

  close(finalError = this.#finalError()): void {
    this.closeBy(this.#owner.sendDeadline(), finalError);
  }

  /** Resets both connections, which discards what is buffered here and in the kernel (SAFE-4). */
  destroy(): void {
    if (this.isClosed) return;
    // A probe leaves before anything was forwarded, and PostgreSQL would log each reset.
    const isUnused = this.#phase === "opening";
    this.#markClosed();
    reset(this.#client.tcpSocket);
    if (isUnused) this.#server?.destroy();
    else if (this.#server !== null) reset(this.#server);
  }

  /** Forwards held bytes as far as that is permitted now. */
  resumeForwarding(): void {
    if (this.isClosed) return;
    if (
      this.isPrePromotion &&
      this.#owner.forwardingMode() === forwarding.everything &&
      !this.#owner.tryAcquireLoginPermit(this)
    )
      return;
    this.#flushToServer();
    this.#flushToClient();
  }

  #markClosed(): void {
    this.#phase = "closed";
    this.#client.stopTimer();
    clearInterval(this.#announceTimer);
    this.#reporter?.end();
    this.query.close();
    this.#owner.ended(this);
  }

  #mayForward(): boolean {
    const mode = this.#owner.forwardingMode();
    if (mode === forwarding.closed) this.destroy();
    // SESSION-8.
    if (this.#isHeld()) return false;
    return (
      mode === forwarding.everything || (mode === forwarding.inProgressOnly && this.#hasWorkInProgress())
    );
  }

  /** A drain also lets notifications reach an idle session. With one held back, its state could never be queried. */
  #maySend(): boolean {
    // GATE-6
    if (this.#responses.mayAcknowledgeWrite && this.#owner.writeHold() !== null) return false;
    return (
      this.#mayForward() ||
      (this.#protocol.isIdle && !this.#isHeld() && this.#owner.forwardingMode() === forwarding.inProgressOnly)
    );
  }

  /** SESSION-8. Forwarding pauses during an internal query, and while the edge may be moving the session. */
  #isHeld(): boolean {
    return this.#isInternalQueryRunning() || this.#reporter?.mayBeMoving === true;
  }

  /** The gate is running a query of its own in the session. */
  #isInternalQueryRunning(): boolean {
    return this.proof?.isInProgress || this.#reporter?.holdsRequests === true;
  }

  /** SESSION-3. After a move request, reading continues up to what an edge can resend, in order to see the edge close its side. */
  #pauseClient(): void {
    if (!this.#reporter?.mayBeMoving || bufferedMaxBytes < this.#requests.bufferedBytes)
      this.#client.socket.pause();
  }

  /** SESSION-5. An encryption request gets a response only from a primary (SESSION-4). */
  #mayLogIn(): boolean {
    if (isLoggedIn(this.#phase) || !this.#owner.mayLogIn()) return false;
    return this.#phase !== "opening" || this.#client.startupParser.packet.kind === "start";
  }

  /** Statements keep running during a drain. A cancel request that waited for its end would hit a later one. */
  #mayCancel(): boolean {
    const isCancel = this.#phase === "opening" && this.#client.startupParser.packet.kind === "cancel";
    return isCancel && this.#owner.forwardingMode() === forwarding.inProgressOnly;
  }

  #fromClient(chunk: Buffer): void {
    if (this.isClosed) return;
    if (this.#phase !== "opening") this.#addRequests(chunk);
    else {
      this.#client.startupParser.append(chunk);
      const { bytes } = this.#client.startupParser;
      // Only a PostgreSQL client gets a connection to PostgreSQL. This may be the greeting of an edge.
      if (!this.#client.speaksPostgres) {
        this.disconnectServer();
        if (this.#owner.tryAccept(this.#client.socket, bytes, this.#client.tcpSocket)) this.#markClosed();
        else this.destroy();
        return;
      }
      // Refused this early, a login costs PostgreSQL no process.
      if (this.isOverLimit && this.#client.startupParser.packet.kind === "start") return this.destroy();
      // SESSION-4. Routing tables may still name this member as the primary.
      if (this.#owner.fallback && this.#client.startupParser.packet.kind === "encryption")
        return this.destroy();
    }
    this.#flushToServer();
  }

  #addRequests(chunk: Buffer): void {
    if (this.#lockWait && !this.#owner.isBeforePromotion && !this.#owner.holdsLocks()) this.#lockWait = null;
    if (this.identity.runsSql) this.#lockWait?.received(chunk);
    this.#requests.add(chunk);
  }

  #clientEnded(): void {
    // An edge accepts a move request by closing its side.
    if (this.#reporter?.isReportCurrent && this.#reporter.shouldMoveNow)
      this.#finish(this.#reporter.mayBeMoving);
    else this.#flushToServer();
  }

  #flushToServer(): void {
    if (this.isClosed) return;
    if (this.#isRoutingCancel) return void this.#client.socket.pause();
    const isReady = this.#server !== null && !this.#server.connecting && !this.#server.writableNeedDrain;
    const mayForward = this.#mayForward();
    if (this.isClosed) return;
    // Until its first bytes arrive, the connection may be an edge's, which needs no connection to PostgreSQL.
    if (this.#server === null && this.#client.startupParser.bytes.length === 0) {
      if (this.#client.socket.readableEnded) this.destroy();
      return;
    }
    const mayContinue = mayForward || this.#mayLogIn() || this.#mayCancel();
    if (!mayContinue || !isReady) {
      if (this.#client.startupParser.bytes.length + this.#requests.bufferedBytes > 0) this.#pauseClient();
      if (mayContinue && this.#server === null && this.#owner.tryAcquireLoginPermit(this))
        this.#server = this.#connect();
      return;
    }
    if (this.#phase === "opening" && !this.#forwardFirstPacket()) return;
    // Over TLS, the next request may arrive before the last write has completed. A busy session would then never be queried.
    if (this.#client.isBlocked && this.#protocol.isIdle && this.#reporter?.isQueryDue) {
      this.#client.socket.pause();
      return;
    }
    for (let next = this.#requests.next; next !== null; next = this.#requests.next) {
      const isPassword = !this.#protocol.isLoginComplete && next[0] === passwordMessage;
      if (!mayForward && !isPasswordMessage(next)) return void this.#client.socket.pause();
      const { hasAllResponses, isIdle } = this.#protocol;
      // No response was checked yet. The check reads the catalog, and then resumes forwarding.
      const isCheckDue = isIdle && this.proof?.hasCheckedCatalog === false && this.needsCatalogFirst;
      if ((isCheckDue && !this.proof?.mayForward(false)) || (!isPassword && this.#mustWait()))
        return void this.#client.socket.pause();
      if (hasAllResponses || !isLoggedIn(this.#phase)) this.#requestedAt = monotonicNow();
      if (isIdle) {
        this.previousStartedAt = this.startedAt;
        this.startedAt = this.#requestedAt;
      }
      const chunk = this.#requests.take(this.#mustWait);
      const refusal = this.#refusal();
      if (refusal !== null) return this.close(hasAllResponses ? refusal : null);
      if (!isLoggedIn(this.#phase)) this.#awaitsClientUntil = Number.POSITIVE_INFINITY;
      if (this.#phase !== "active") this.#owner.awaitsServer(this);
      const processIds = this.#signals.take();
      if (processIds !== null) return void this.#forwardSignal(chunk, processIds, hasAllResponses);
      if (this.#server !== null && send(this.#server, chunk)) continue;
      this.#client.socket.pause();
      return;
    }
    if (this.#client.socket.readableEnded) this.#server?.end();
    else this.#client.socket.resume();
  }

  /** SIGNAL-1, SIGNAL-2. `mayRefuse`: no earlier request is in flight, whose response an error would replace. */
  async #forwardSignal(chunk: Buffer, targets: readonly number[], mayRefuse: boolean): Promise<void> {
    const sender = this.identity.processId ?? 0;
    this.#announceTimer ??= setInterval(
      () => void this.#owner.announceSignal({ sender, targets: [] }),
      announceEveryMs,
    );
    this.#isRoutingCancel = true;
    const outcome = await this.#owner.announceSignal({ sender, targets });
    this.#isRoutingCancel = false;
    if (this.isClosed) return;
    if (outcome !== "announced") {
      if (mayRefuse) this.#endSignal();
      return this.close(outcome === "outdated" && mayRefuse ? outdatedProcessId : null);
    }
    this.#server?.write(chunk);
    this.#flushToServer();
  }

  #endSignal(): void {
    clearInterval(this.#announceTimer);
    this.#announceTimer = undefined;
    this.#owner.endSignal(this.identity.processId ?? 0);
  }

  /** STATEQUERY-2, SESSION-10. Returns the error for messages that were just taken and must not run, or null. */
  #refusal(): Buffer | null {
    if (this.#owner.isForReaders) return this.history.hasUncheckedRead ? uncheckedWalPosition : null;
    if (!this.hasMoved || !this.proof?.hasCheckedCatalog) return null;
    this.#emptied ??= this.catalog.latest?.identifiersByEffect.usesUnlogged;
    return this.#emptied && this.history.uses(this.#emptied) ? unloggedDataLost : null;
  }

  /** Whether the next message of the client must wait. */
  readonly #mustWait = (): boolean =>
    this.#mustAwaitWalReplay() || this.#mustAwaitCommitProof() || this.#mustAwaitOldLease();

  /** GATE-8 */
  #mustAwaitOldLease(): boolean {
    if (this.#lockWait === null || !this.#owner.holdsLocks()) return false;
    return !this.#lockWait.tryRelease(this.catalog.latest?.identifiersByEffect);
  }

  /** STATEQUERY-2. The gate cannot query inside a transaction, and PostgreSQL does not respond to an incomplete request. */
  #mustAwaitWalReplay(): boolean {
    if (!this.#reporter?.needsReplayCheck || !this.#protocol.isBetweenRequests) return false;
    return !this.#protocol.hasAllResponses || !this.#protocol.isInTransaction;
  }

  /** PROOFSQL-2. A pipelined request waits if the gate may have to confirm that the previous commit has reached the standbys. */
  #mustAwaitCommitProof(): boolean {
    const protocol = this.#protocol;
    if (!protocol.isBetweenRequests || protocol.hasAllResponses || protocol.isCopying) return false;
    return !this.isPrePromotion && this.proof?.forbidsPipelining === true;
  }

  #connect(): Socket {
    const onBytes = withLocalDelivery((bytes) => this.#fromServer(copyIfShared(bytes)));
    return connectWithSharedBuffer({ ...this.#target, noDelay: true, allowHalfOpen: true }, onBytes)
      .on("connect", () => this.#flushToServer())
      .on("drain", () => this.#flushToServer())
      .on("end", () => {
        // The gate's own query gets no response now. Without a proof, the outcome of the last statement is unknown.
        if (this.proof?.isInProgress) this.destroy();
        else if (this.#reporter?.holdsRequests) this.closeBy(this.#owner.sendDeadline());
        else this.#flushToClient();
      })
      .on("error", () => this.close(this.#finalError() ?? this.#exitNotice()));
  }

  #fromServer(chunk: Buffer): void {
    if (this.isClosed) return;
    if (this.query.isPending) return this.query.receive(chunk);
    this.#responses.add(chunk);
    this.#flushToClient();
    if (!this.#owner.isBeforePromotion || !endsWithReadyForQuery(chunk)) return;
    this.#reporter?.warmUp();
    this.#server?.resume();
  }

  /** Forwards the startup packet or cancel request once it is complete. Returns true if a startup packet was forwarded. */
  #forwardFirstPacket(): boolean {
    const first = this.#client.negotiate();
    if (first === null) return false;
    this.#phase = "startup-sent";
    if (first.kind === "cancel") void this.#forwardCancel(first.packet);
    else this.#forwardStartup(first.packet, first.rest);
    return first.kind === "start" && !this.isClosed;
  }

  async #forwardCancel(packet: Buffer): Promise<void> {
    this.#isRoutingCancel = true;
    const request = await this.#owner.redirectCancel(packet);
    this.#isRoutingCancel = false;
    if (request === null || this.isClosed) return this.destroy();
    this.#server?.write(request);
    this.#owner.awaitsServer(this);
    this.#flushToServer();
  }

  /** `rest`: what the client has sent after the startup packet. */
  #forwardStartup(packet: Buffer, rest: Buffer): void {
    if (this.isOverLimit) return this.destroy();
    this.identity.origin = originIn(packet) ?? this.identity.origin;
    const startup = parseStartup(packet);
    // Any other client would mistake the standby for the primary.
    const acceptsStandby = startup.onlyReads || (startup.isFallback && this.#owner.fallback !== undefined);
    if (this.#owner.isForReaders && !acceptsStandby) return this.destroy();
    this.identity.clientCancelKey = startup.clientCancelKey;
    this.#database = startup.database;
    this.identity.application = startup.application;
    this.identity.isReplication = startup.isReplication;
    this.identity.runsSql = startup.runsSql;
    this.identity.onlyReads = startup.onlyReads;
    if (!this.#owner.isForReaders) this.proof = new CommitProof(this, startup);
    if (startup.canMove) this.#reporter = new StateReporter(this, this.#owner, startup);
    if (this.identity.hostName !== null) this.#owner.edgeConnected(this.identity.hostName);
    this.#server?.write(withApplicationName(startup.serverPacket, this.identity.origin));
    this.#owner.awaitsServer(this);
    if (rest.length > 0) this.#addRequests(rest);
  }

  #flushToClient(): void {
    let hasSent = false;
    let hasBecomeIdle = false;
    while (!this.isClosed && !this.#responses.isEmpty) {
      const chunk = this.#responses.peek();
      if (chunk === null) return;
      // SESSION-1: nothing may run between this check and the write.
      if (this.#client.isBlocked || !(this.#maySend() || (this.#mayLogIn() && isAuthRequest(chunk)))) {
        // STATEQUERY-1, PROOFSQL-1: the response to the gate's own query must still be read.
        if (!this.#isInternalQueryRunning()) this.#server?.pause();
        // A login that is held must not keep other sessions waiting for the login permit.
        if (!isLoggedIn(this.#phase)) this.#owner.releaseLoginPermit(this);
        return;
      }
      this.#client.send(chunk);
      this.#responses.removeFirst();
      hasSent = true;
      if (this.#client.isBlocked || this.#phase !== "active")
        this.#awaitsClientUntil = monotonicNow() + clientRespondsWithinMs;
      const wasBusy = this.#hasWorkInProgress();
      this.#protocol.fromServer(chunk);
      if (this.#announceTimer && this.#protocol.hasAllResponses) this.#endSignal();
      if (this.#phase !== "active") this.#advanceLogin(chunk);
      hasBecomeIdle ||= wasBusy && !this.#hasWorkInProgress();
    }
    if (this.isClosed || this.#client.isBlocked) return;
    if (hasSent) this.#reporter?.responseSent();
    if (hasBecomeIdle) this.#owner.activityChanged();
    // STATEQUERY-2, PROOFSQL-2: the next request may have waited for this response.
    if (hasSent && this.#requests.bufferedBytes > 0) this.#flushToServer();
    if (this.#server?.readableEnded || this.#server?.destroyed) this.#finish();
    else this.#server?.resume();
  }

  #advanceLogin(response: Buffer): void {
    const before = this.#phase;
    this.#phase = phaseAfterResponse(before, this.#protocol);
    this.identity.isSuperuser ||= response.includes("is_superuser\0on\0");
    this.identity.backendKey ??= backendKeyIn(response);
    if (this.#phase === "active") this.#owner.releaseLoginPermit(this);
    else if (!isLoggedIn(before)) this.#owner.awaitsClient(this);
  }

  /** SESSION-2. The kernel has accepted a write that had blocked. */
  #unblocked(): void {
    this.#flushToClient();
    this.#reporter?.responseSent();
    this.#flushToServer();
    this.#owner.activityChanged();
  }

  /** PostgreSQL has closed the connection, and all its messages were forwarded. `hasMoved`: the edge has moved the session instead. */
  #finish(hasMoved = false): void {
    const finalError = this.#finalError() ?? this.#exitNotice();
    if (finalError !== null) return this.close(finalError);
    this.#markClosed();
    this.#client.socket.destroySoon();
    if (hasMoved && this.#server !== null) this.#owner.moved(this.#server);
    else this.#server?.destroy();
  }
}
