/**
 * One client's session at the gate: spliced to PostgreSQL, each write towards the client judged at the last moment.
 *
 * - SESSION-1. The clock is read synchronously before every write towards the client. A process that was stopped and woken past
 *   its deadline finds the old bytes in its hands and must not pass them on (SAFE-2, SAFE-6).
 * - SESSION-2. Nothing more is handed to the client's socket while the kernel has not taken what came before: at most one chunk
 *   that was judged in time can still go out later.
 * - SESSION-3. Held bytes are kept in order, and reading pauses: what is held is bounded by one chunk and the kernel's buffers.
 * - SESSION-4. The client hears nothing, not even a refusal of TLS, before PostgreSQL itself has taken the connection: an answer
 *   means that a writer is there.
 * - SESSION-5. While clients may only log in (GATE-5), PostgreSQL hears who they are and proofs of it, one message at a time, and they hear
 *   what it asks for that. Whether it let them in is held, like all that follows.
 * - A commit that somebody cancelled while it waited for its standbys is a success to PostgreSQL, and the next failover may
 *   lose it: the session ends before the client hears of it (`commit-proof.ts`).
 * - SESSION-7. A session with nothing unanswered gets an error that says so when it ends (`session-end.ts`), while the lease still permits an answer.
 *   One with a statement under way is reset: its outcome is unknown. A log-in is reset as long as its client has heard nothing of
 *   PostgreSQL, since its edge repeats it then.
 * - SESSION-8. Before a planned change a session is asked what it holds, once it has nothing under way, and its edge learns how another
 *   one can take its place (OFFER-1). Nothing of its client is passed on meanwhile, nor while its edge may be leaving (STATEQUERY-3). If that
 *   stays, so does the session.
 * - SESSION-9. A session that replaces another one does not have its values of `currval` and `lastval`. If a client asks for one that its edge
 *   has not recorded (CONTINUITY-7), it learns that the session ends, and not that there is no value.
 */

import type { Socket } from "node:net";
import type { SessionInfo } from "../../../core/model/session.ts";
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import type { Address } from "../../../core/model/topology.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import { reset } from "../../clients/reset.ts";
import { connectWithSlab, kept } from "../../clients/slab.ts";
import { withStaleErrors } from "../handover/stale-statement.ts";
import { withLocalDelivery } from "../local-socket.ts";
import { ClientMessageQueue } from "../protocol/client-messages.ts";
import { ClientOpening } from "../protocol/client-opening.ts";
import {
  backendKeyIn,
  isAuthRequest,
  isPasswordMessage,
  isReady,
  SessionFollower,
} from "../protocol/postgres-wire.ts";
import { bufferedMaxBytes } from "../protocol/resend-buffer.ts";
import { ServerMessageScanner } from "../protocol/server-messages.ts";
import { silentPeers } from "../protocol/silent-peers.ts";
import { encryptionDeclined, type SqlTls, tlsAccepted } from "../protocol/sql-tls.ts";
import {
  addressOf,
  type ClientOrigin,
  originIn,
  startOf,
  withApplicationName,
} from "../protocol/startup-packet.ts";
import { send } from "../send.ts";
import { backendExited, closeInOrder, lingerMs, noSequence } from "../session-end.ts";
import type { CatalogCache } from "./catalog-cache.ts";
import { CommitProof } from "./commit-proof.ts";
import { finalErrorIn, type GatePhase, isLoggedIn, phaseAfterResponse, takesTurn } from "./gate-phase.ts";
import { InternalQuery } from "./internal-query.ts";
import type { SessionOwner } from "./session-owner.ts";
import { type ReportedSession, StateReporter } from "./state-reporter.ts";
import { StatementHistory } from "./statement-history.ts";

/** A client that says nothing for so long is no client. PostgreSQL's authentication_timeout is 60 s. */
const firstPacketMs = 10_000;
/** For each answer in a log-in, and to take what it was rows last: a program needs no longer. */
const clientRespondsWithinMs: SpanMs = 1000;
const passwordMessage = "p".charCodeAt(0);

export class GateSession implements ReportedSession {
  readonly isNear: boolean;
  /** Its TCP connection. */
  readonly #carrier: Socket;
  /** What it is written to and read from: the same, or TLS over it. */
  #client: Socket;
  readonly #target: Address;
  #owner: SessionOwner<GateSession>;
  readonly history = new StatementHistory();
  readonly query = new InternalQuery(this);
  readonly #follower = new SessionFollower({ fromClient: this.history });
  readonly #said = new ServerMessageScanner();
  /** null: the session has not started, or is on a standby. */
  #proof: CommitProof | null = null;
  #database = "";
  #phase: GatePhase = "opening";
  readonly #firstTimer: NodeJS.Timeout;
  /** null: not asked for yet. A client that is held costs PostgreSQL nothing, however often it comes back. */
  #server: Socket | null = null;
  readonly #opening: ClientOpening;
  readonly #requests = new ClientMessageQueue(this.#follower);
  readonly #keptForClient: Buffer[] = [];
  /** Of those, what was found fit for the client. */
  #judged: Buffer | null = null;
  /** The kernel has not taken what it was rows last. */
  #isClientBlocked = false;
  /** While it logs in. It is PostgreSQL's turn: for ever. */
  #awaitsClientUntil: InstantMs = Number.POSITIVE_INFINITY;
  readonly #since = monotonicNow();
  /** As its edge tells; without one, as the connection does. */
  #place: ClientOrigin;
  #backendKey: Buffer | null = null;
  /** What a client was rows of the first of the sessions that this one goes on for; null: it is the first. */
  #firstKey: string | null = null;
  #reporter: StateReporter | null = null;
  /** Its cancel request waits until the session that it names is found. */
  #isRedirecting = false;

  constructor(client: Socket, target: Address, owner: SessionOwner<GateSession>, carrier = client) {
    this.isNear = client.remoteAddress === client.localAddress;
    this.#place = { address: addressOf(client), region: null };
    this.#carrier = carrier;
    this.#client = client;
    this.#target = target;
    this.#owner = owner;
    this.#opening = new ClientOpening(owner.tls !== null);
    this.#firstTimer = setTimeout(() => this.destroy(), firstPacketMs);
    client.setKeepAlive(true, 10_000);
    silentPeers.watch(client);
    this.#listenTo(client);
  }

  #listenTo(client: Socket): void {
    client
      .on("data", (chunk: Buffer) => this.#fromClient(chunk))
      .on("end", () => {
        // Its edge goes on elsewhere.
        if (this.#reporter?.isReportCurrent && this.#reporter.isToMove)
          this.#finish(this.#reporter.isLeaving);
        else this.#flushToServer();
      })
      .on("error", () => this.destroy())
      .on("close", () => this.destroy());
  }

  get isBusy(): boolean {
    const { isOpen = false, waitsForCatalog = false } = this.#reporter ?? {};
    return !this.isOver && (this.#mayFinish || isOpen || waitsForCatalog || this.#isWritePending);
  }

  /** Over TLS, it is known only a moment later that words went out. Cut before, a client would miss them. */
  get #isWritePending(): boolean {
    return this.#isClientBlocked && monotonicNow() < this.#awaitsClientUntil;
  }

  /** It may finish in a drain: what it has begun, or to log in. Who is at the keyboard is not waited for. */
  get #mayFinish(): boolean {
    if (isLoggedIn(this.#phase)) return this.#follower.isBusy;
    const isLoggingIn = this.#phase === "logging-in" && this.#reporter !== null;
    return isLoggingIn && monotonicNow() < this.#awaitsClientUntil;
  }

  /** Hexadecimal, as its client would send them to cancel: of the session itself, and of the one that it goes on for. */
  get keys(): { readonly own: Buffer | null; readonly first: string | null } {
    return { own: this.#backendKey, first: this.#firstKey };
  }

  /** PostgreSQL is about to hear a request to cancel its statement. */
  cancels(): void {
    this.#proof?.cancelRequested();
  }

  /** Finds out how its edge can begin it elsewhere (OFFER-1); null: that cannot. */
  get reporter(): StateReporter | null {
    return this.#reporter;
  }

  isOn(clients: ReadonlySet<Socket>): boolean {
    return clients.has(this.#client);
  }

  /** EARLY-3. Its member leads. */
  join(owner: SessionOwner<GateSession>): void {
    this.#owner = owner;
    this.#reporter?.join(owner);
    if (this.#keptForClient.length > 0) this.#phase = "awaiting-turn";
    this.release();
  }

  /** Of its edge; null: not known. */
  get hostName(): string | null {
    return this.#place.hostName ?? this.#place.region;
  }

  get summary(): SessionInfo {
    const forMs = Math.round(monotonicNow() - this.#since);
    const backendPid = this.#backendKey?.readUInt32BE(0) ?? null;
    const early = this.#reporter?.isAsynchronous === true && { isEarly: true as const };
    return { ...this.#place, backendPid, busy: this.isBusy, forMs, ...early };
  }

  /** SESSION-7. Nothing goes out any more at `byAt`. */
  endBy(byAt: InstantMs, finalError = this.#finalError()): void {
    if (finalError === null || this.isOver) return this.destroy();
    // SESSION-1: no statement may come between this question and the write.
    const withinMs = Math.min(lingerMs, byAt - monotonicNow());
    if (withinMs <= 0) return this.destroy();
    this.#client.write(finalError);
    this.#end();
    closeInOrder(this.#client, withinMs);
    if (this.#server !== null) reset(this.#server);
  }

  #finalError(): Buffer | null {
    if (this.#client.readableEnded || (this.#isClientBlocked && this.#keptForClient.length > 0)) return null;
    return finalErrorIn(this.#phase, this.#follower);
  }

  /** CONTINUITY-14. For an edge, when PostgreSQL has closed the connection during a request, without an error. */
  #exitNotice(): Buffer | null {
    const { isBetweenResponses, isAtEnd } = this.#follower;
    const isEdgeWaiting = this.#reporter !== null && this.#phase === "active" && !this.#client.readableEnded;
    return isEdgeWaiting && isBetweenResponses && !isAtEnd ? backendExited : null;
  }

  // --- what its reporter needs ---

  get passedBytes(): number {
    return this.#requests.passedBytes;
  }

  get isQuiet(): boolean {
    return this.#follower.isQuiet && !this.#isClientBlocked && this.#keptForClient.length === 0;
  }

  get isOver(): boolean {
    return this.#phase === "closed";
  }

  get catalog(): CatalogCache {
    return this.#owner.catalogOf(this.#database);
  }

  sendToServer(request: Buffer): void {
    this.#server?.write(request);
    // It may have been paused for what its client had not taken yet.
    this.#server?.resume();
  }

  offer(offer: Buffer): boolean {
    // What PostgreSQL has said meanwhile comes first. It is whole, and its client has all that was said before.
    const messages = Buffer.concat([...this.#keptForClient, offer]);
    // SESSION-1: no statement may come between this question and the write.
    if (this.#owner.sendDeadline() <= monotonicNow()) return false;
    this.#client.write(messages, this.#onWritten);
    this.#keptForClient.length = 0;
    this.#awaitsClientUntil = monotonicNow() + clientRespondsWithinMs;
    this.#isClientBlocked = this.#client.writableLength > 0;
    // Its end may be behind what is kept.
    this.#client.resume();
    return true;
  }

  queueForClient(messages: Buffer): void {
    this.#keptForClient.push(messages);
  }

  close(finalError = this.#finalError()): void {
    this.endBy(this.#owner.sendDeadline(), finalError);
  }

  /** At once, with a reset: what lies in a buffer of ours or of the kernel does not go out any more (SAFE-4). */
  destroy(): void {
    if (this.isOver) return;
    this.#end();
    reset(this.#carrier);
    if (this.#server !== null) reset(this.#server);
  }

  /** The verdict may have become milder: passes what was kept, as far as it goes. */
  release(): void {
    if (this.isOver) return;
    if (takesTurn(this.#phase) && this.#owner.verdict() === "pass" && !this.#owner.mayEnter(this)) return;
    this.#flushToServer();
    this.#flushToClient();
  }

  #end(): void {
    this.#phase = "closed";
    clearTimeout(this.#firstTimer);
    this.#reporter?.end();
    this.query.close();
    this.#owner.ended(this);
  }

  #mayPass(): boolean {
    const verdict = this.#owner.verdict();
    if (verdict === "cut") this.destroy();
    // SESSION-8.
    if (this.#isHeld) return false;
    return verdict === "pass" || (verdict === "finish" && this.#mayFinish);
  }

  /** Also what nobody has asked for, such as a notification: one that keeps it back never rests, and cannot be asked. */
  #maySend(): boolean {
    return this.#mayPass() || (this.#follower.isQuiet && !this.#isHeld && this.#owner.verdict() === "finish");
  }

  /** SESSION-8. */
  get #isHeld(): boolean {
    return this.#isQueried || this.#reporter?.isLeaving === true;
  }

  /** PostgreSQL owes an answer to a question of ours. */
  get #isQueried(): boolean {
    return this.#proof?.isOpen || this.#reporter?.isOpen === true;
  }

  /** SESSION-3. If its edge has left, its end is behind what is kept, and that is no more than an edge says again. */
  #pauseClient(): void {
    if (!this.#reporter?.isLeaving || bufferedMaxBytes < this.#requests.bufferedBytes) this.#client.pause();
  }

  /** SESSION-5. Who asks for encryption first is answered by a writer only (SESSION-4). */
  #mayLogIn(): boolean {
    if (isLoggedIn(this.#phase) || !this.#owner.mayLogIn()) return false;
    return this.#phase !== "opening" || this.#opening.packet.kind === "start";
  }

  /** Statements go on during a drain. A cancel request that waited for its end would meet a later one. */
  #mayCancel(): boolean {
    const isCancel = this.#phase === "opening" && this.#opening.packet.kind === "cancel";
    return isCancel && this.#owner.verdict() === "finish";
  }

  #fromClient(chunk: Buffer): void {
    if (this.isOver) return;
    if (this.#phase !== "opening") this.#requests.add(chunk);
    else {
      this.#opening.take(chunk);
      const { bytes } = this.#opening;
      // The length of a start-up packet begins with zeros. Anybody else costs PostgreSQL no connection.
      if (bytes[0] !== 0 && !this.#beginsWithTls) {
        if (this.#owner.attend(this.#client, bytes, this.#carrier)) this.#end();
        else this.destroy();
        return;
      }
    }
    this.#flushToServer();
  }

  get #beginsWithTls(): boolean {
    return this.#owner.tls !== null && !this.#opening.isSecure && this.#opening.packet.kind === "handshake";
  }

  #flushToServer(): void {
    if (this.isOver) return;
    if (this.#isRedirecting) return void this.#client.pause();
    const isReady = this.#server !== null && !this.#server.connecting && !this.#server.writableNeedDrain;
    const mayPass = this.#mayPass();
    if (this.isOver) return;
    const mayContinue = mayPass || this.#mayLogIn() || this.#mayCancel();
    if (!mayContinue || !isReady) {
      if (this.#opening.bytes.length + this.#requests.bufferedBytes > 0) this.#pauseClient();
      if (mayContinue && this.#server === null && this.#owner.mayEnter(this)) this.#server = this.#connect();
      return;
    }
    if (this.#phase === "opening" && !this.#readFirst()) return;
    // One that never rests would never be asked: over TLS, its client may have an answer before we know that it went out.
    if (this.#isClientBlocked && this.#follower.isQuiet && this.#reporter?.isAwaited) {
      this.#client.pause();
      return;
    }
    for (let next = this.#requests.next; next !== null; next = this.#requests.next) {
      const isPassword = !this.#follower.hasStarted && next[0] === passwordMessage;
      if ((!mayPass && !isPasswordMessage(next)) || (!isPassword && this.#mustWait())) {
        this.#client.pause();
        return;
      }
      const chunk = this.#requests.take(this.#mustWait);
      if (!isLoggedIn(this.#phase)) this.#awaitsClientUntil = Number.POSITIVE_INFINITY;
      if (this.#phase !== "active") this.#owner.awaitsServer(this);
      if (this.#server !== null && send(this.#server, chunk)) continue;
      this.#client.pause();
      return;
    }
    if (this.#client.readableEnded) this.#server?.end();
    else this.#client.resume();
  }

  /** Whether the next message of the client must wait for a response. */
  readonly #mustWait = (): boolean => this.#mustCatchUp || this.#mustBeProven;

  /** STATEQUERY-2. Inside a transaction nobody can ask, and before the end of a request PostgreSQL does not answer. */
  get #mustCatchUp(): boolean {
    if (!this.#reporter?.isBehind || !this.#follower.isBetweenRequests) return false;
    return !this.#follower.isAnswered || !this.#follower.isInTransaction;
  }

  /** PROOFSQL-2. */
  get #mustBeProven(): boolean {
    const follower = this.#follower;
    if (!follower.isBetweenRequests || follower.isAnswered || follower.isCopying) return false;
    return !takesTurn(this.#phase) && this.#proof?.isStrict === true;
  }

  #connect(): Socket {
    const onBytes = withLocalDelivery((bytes) => this.#fromServer(kept(bytes)));
    return connectWithSlab({ ...this.#target, noDelay: true, allowHalfOpen: true }, onBytes)
      .on("connect", () => this.#flushToServer())
      .on("drain", () => this.#flushToServer())
      .on("end", () => {
        // It answers no question of ours any more. Without a proof the outcome of the last statement is unknown.
        if (this.#proof?.isOpen) this.destroy();
        else if (this.#reporter?.isOpen) this.endBy(this.#owner.sendDeadline());
        else this.#flushToClient();
      })
      .on("error", () => this.close(this.#finalError() ?? this.#exitNotice()));
  }

  #fromServer(chunk: Buffer): void {
    if (this.isOver) return;
    if (this.query.isPending) return this.query.receive(chunk);
    this.#keptForClient.push(chunk);
    this.#flushToClient();
    if (!this.#owner.isEarly || !isReady(chunk)) return;
    this.#reporter?.warmUp();
    this.#server?.resume();
  }

  /** Reads what a client says first; true once the start-up packet went through. */
  #readFirst(): boolean {
    const step = this.#opening.next();
    switch (step.kind) {
      case "incomplete":
        if (this.#client.readableEnded) this.destroy();
        else this.#client.resume();
        return false;
      case "invalid":
      case "no-tls":
        this.destroy();
        return false;
      case "refused":
        this.#client.write(encryptionDeclined);
        this.#owner.awaitsClient(this);
        return this.#readFirst();
      case "tls":
        if (step.handshake === null) this.#client.write(tlsAccepted);
        if (this.#owner.tls !== null) this.#beginTls(this.#owner.tls, step.handshake);
        return false;
      case "cancel":
        void this.#cancel(step.packet);
        return false;
      case "start": {
        clearTimeout(this.#firstTimer);
        this.#phase = "startup-sent";
        const start = this.#start(step.packet);
        if (start === null) {
          this.destroy();
          return false;
        }
        if (this.hostName !== null) this.#owner.edgeConnected(this.hostName);
        this.#server?.write(withApplicationName(start, this.#place));
        this.#owner.awaitsServer(this);
        if (step.rest.length > 0) this.#requests.add(step.rest);
        return true;
      }
      default:
        return step satisfies never;
    }
  }

  async #cancel(packet: Buffer): Promise<void> {
    clearTimeout(this.#firstTimer);
    this.#phase = "startup-sent";
    this.#isRedirecting = true;
    const request = await this.#owner.redirected(packet);
    this.#isRedirecting = false;
    if (request === null || this.isOver) return this.destroy();
    this.#server?.write(request);
    this.#owner.awaitsServer(this);
    this.#flushToServer();
  }

  /** What its edge has added is taken out again, as far as it is for us alone. null: it is not let in. */
  #start(packet: Buffer): Buffer | null {
    this.#place = originIn(packet) ?? this.#place;
    const start = startOf(packet);
    // Others would take the standby for the primary.
    if (this.#owner.isForReaders && !start.onlyReads) return null;
    this.#firstKey = start.firstKey;
    this.#database = start.database;
    if (!this.#owner.isForReaders) this.#proof = new CommitProof(this, start);
    if (start.canMove) this.#reporter = new StateReporter(this, this.#owner, start);
    return start.rest;
  }

  /** Nothing of its start-up has come yet. */
  #beginTls(tls: SqlTls, handshake: Buffer | null): void {
    this.#client = tls.begin(this.#carrier, handshake);
    this.#listenTo(this.#client);
    this.#owner.awaitsClient(this);
  }

  #flushToClient(): void {
    let hasSent = false;
    let hasChanged = false;
    while (!this.isOver && this.#keptForClient.length > 0) {
      const first = this.#keptForClient[0] as Buffer;
      if (this.#judged !== first && !this.#isFit(first)) return;
      const chunk = this.#keptForClient[0] as Buffer;
      // SESSION-1: no statement may come between this question and the write.
      if (this.#isClientBlocked || !(this.#maySend() || (this.#mayLogIn() && isAuthRequest(chunk)))) {
        // STATEQUERY-1, PROOFSQL-1: the answer must come in.
        if (!this.#isQueried) this.#server?.pause();
        // It has logged in, or waits for its client: others need not wait for that.
        if (!isLoggedIn(this.#phase)) this.#owner.entered(this);
        return;
      }
      send(this.#client, chunk, this.#onWritten);
      this.#keptForClient.shift();
      this.#judged = null;
      hasSent = true;
      const before = this.#phase;
      const isBlocked = this.#client.writableLength > 0;
      if (isBlocked || before !== "active") this.#awaitsClientUntil = monotonicNow() + clientRespondsWithinMs;
      const wasBusy = this.#mayFinish;
      this.#follower.fromServer(chunk);
      if (before !== "active") {
        this.#phase = phaseAfterResponse(before, this.#follower);
        this.#backendKey ??= backendKeyIn(chunk);
        if (this.#phase === "active") this.#owner.entered(this);
        else if (!isLoggedIn(before)) this.#owner.awaitsClient(this);
      }
      this.#isClientBlocked = isBlocked;
      hasChanged ||= wasBusy && !this.#mayFinish;
    }
    if (this.isOver || this.#isClientBlocked) return;
    if (hasSent) this.#reporter?.responseSent();
    if (hasChanged) this.#owner.changed();
    // STATEQUERY-2, PROOFSQL-2: the next request may have waited for this response.
    if (hasSent && this.#requests.bufferedBytes > 0) this.#flushToServer();
    if (this.#server?.readableEnded || this.#server?.destroyed) this.#finish();
    else this.#server?.resume();
  }

  /** Whether the first of what is kept may go out as it is. */
  #isFit(chunk: Buffer): boolean {
    const found = this.#said.scan(chunk);
    const hasMoved = this.#firstKey !== null;
    // SESSION-9.
    const noSequenceAt = hasMoved ? found.noSequenceAt : null;
    if (found.hasUnconfirmedCommit || noSequenceAt !== null) {
      if (found.hasUnconfirmedCommit || noSequenceAt === null || noSequenceAt < 0) this.destroy();
      else this.#endInstead(chunk.subarray(0, noSequenceAt), noSequence);
      return false;
    }
    this.#judged = hasMoved && found.staleAt !== null ? withStaleErrors(chunk, found.staleAt) : chunk;
    this.#keptForClient[0] = this.#judged;
    const proof = this.#proof;
    if (found.hasCancelledStatement) proof?.statementCancelled();
    if (!found.endsTransaction || this.#phase !== "active") return true;
    if (this.history.hasChangedCatalog) this.#owner.catalogChanged(this.#database);
    const isEnding = this.#follower.hasTerminated || this.#server?.writableEnded;
    if (isEnding || !this.#said.isIdle || !this.#follower.isAnsweredBy(found.readyCount))
      return proof?.mayForwardWhileBusy() ?? true;
    this.history.hasChangedCatalog = false;
    return proof?.mayForward(this.#said.takeWriteTag()) ?? true;
  }

  /** As if PostgreSQL had said so itself, and ended. */
  #endInstead(before: Buffer, finalError: Buffer): void {
    this.#judged = Buffer.concat([before, finalError]);
    this.#keptForClient.splice(0, Number.POSITIVE_INFINITY, this.#judged);
    this.#server?.destroy();
    this.#flushToClient();
  }

  /** SESSION-2. Called once a write is done, which is in the same turn unless the kernel's buffer is full. */
  readonly #onWritten = (): void => {
    if (!this.#isClientBlocked || this.#client.writableLength > 0) return;
    this.#isClientBlocked = false;
    this.#flushToClient();
    this.#reporter?.responseSent();
    this.#flushToServer();
    this.#owner.changed();
  };

  /** PostgreSQL has said its last word, and it was passed on; or it ended without one. `hasMoved`: its edge took an offer instead. */
  #finish(hasMoved = false): void {
    const finalError = this.#finalError() ?? this.#exitNotice();
    if (finalError !== null) return this.close(finalError);
    this.#end();
    this.#client.destroySoon();
    if (hasMoved && this.#server !== null) this.#owner.moved(this.#server);
    else this.#server?.destroy();
  }
}
