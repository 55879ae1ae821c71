/**
 * One SQL client's session at an edge: spliced to the gate of its writer.
 *
 * - A connection that finds no writer waits, bounded in time and number, and is tried again. Until PostgreSQL answers its
 *   start-up, that is kept, so that a gate that closes at once costs it nothing. One that waits in vain gets an error.
 * - SESSIONMOVE-1. Before a planned change its gate may say how another session can take its place (OFFER-1). Then the client keeps its
 *   connection and waits, and what PostgreSQL was not given of its words goes to the next one. Where that cannot be, the session
 *   ends as if there had been no offer.
 * - SESSIONMOVE-2. When a primary is lost unannounced, a session goes on at the next one only if that has all that was acknowledged,
 *   and the session's state is known: its gate has reported it and the client has sent nothing since, or `Continuity` has followed it. Any
 *   other ends.
 * - SESSIONMOVE-3. What a session was told by one member it finds at the next.
 * - SESSIONMOVE-4. A statement that its client cancels while it waits for the next primary is not executed.
 * - A cancel request is sent to a gate at most once: a second one could cancel a later statement.
 * - LEFTGATE-1. What was on its way to a gate when its session left is said elsewhere only once that gate has ended the connection without an
 *   answer, or another member leads. An answer means that the change was cancelled and the statement executed there: the session ends, and
 *   its outcome is unknown.
 * - The start-up goes on with the client's address and our region in it (`startup-packet.ts`).
 */

import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import type { Epoch, RegionName } from "../../../core/model/id.ts";
import type { StoreRoute } from "../../../core/model/routing.ts";
import type { NextPrimary } from "../../../core/model/session.ts";
import type { Address } from "../../../core/model/topology.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import { reset } from "../../clients/reset.ts";
import { kept, type Piece, pieceOf } from "../../clients/slab.ts";
import { announce } from "../../telemetry/own-log.ts";
import { EarlyLogin } from "../handover/early-login.ts";
import { Login } from "../handover/login.ts";
import type { SessionMove } from "../handover/session-move.ts";
import { offerIn } from "../move-offer.ts";
import { addressOf, type ClientPlace, located, startOf } from "../protocol/startup-packet.ts";
import { send } from "../send.ts";
import {
  cancelled,
  closeInOrder,
  edgeStops,
  isAnswer,
  lossAt,
  noPrimary,
  noSequence,
  noSession,
  notExecuted,
  withAdvice,
} from "../session-end.ts";
import { ContinuityLink, type LinkedSession } from "./continuity-link.ts";
import type { Copy } from "./read-routing.ts";
import { type CancelTarget, type ExpectedWriter, isIt, type SessionHost } from "./session-host.ts";
import { SessionMemory } from "./session-memory.ts";
import { SqlClient, type SqlClientOwner } from "./sql-client.ts";

/** 64 KB: six times PostgreSQL's longest start-up packet. */
const firstMaxBytes = 64 * 1024;
const connectTimeoutMs = 500;
/** A writer that is back is announced by a table, which ends the pause: this is for one that no table announces. */
const longestPauseMs = 200;
/** Since its member leads. A hundred sessions that go on at once take turns at its processors. */
const earlyAnswersWithinMs = 3000;

/** The gate that a session was sent to. */
interface Place {
  readonly upstream: Socket;
  readonly gate: Address;
  readonly region: RegionName;
  /** Where it reads; null: at the primary. */
  readonly copy: Copy | null;
  /** The writer that it was sent to before a table named it; null: to the writer of the table. */
  expected: ExpectedWriter | null;
  /** Of that writer. */
  epoch: Epoch;
}

/** For a gate that takes the client. */
interface Search {
  /** Between two sessions, while the client waits; null: it has had none yet. */
  readonly move: SessionMove | null;
  /** The copy that it has left for another. */
  readonly left: Copy | null;
  /** Ends it in vain. */
  readonly timer: NodeJS.Timeout;
  pauses: number;
}

interface Trying {
  readonly search: Search;
  readonly at: Place;
}

interface Introduced extends Trying {
  readonly kind: "introduced";
  readonly timer?: NodeJS.Timeout;
}

interface Served {
  readonly kind: "served";
  readonly at: Place;
  /** What the gate tells this edge, as far as it came; null: nothing. */
  offer: Buffer | null;
}

/** While there is a `search`, no PostgreSQL has anything of the client that another would miss. */
type Phase =
  /** The client has not said yet what it wants. */
  | { readonly kind: "opening" }
  /** Until the next try. */
  | { readonly kind: "pausing"; readonly search: Search; readonly timer?: NodeJS.Timeout }
  | (Trying & { readonly kind: "dialing"; readonly timer: NodeJS.Timeout })
  /** The gate has the start-up packet, and PostgreSQL has not let the client in. */
  | Introduced
  /** The next session has all that the last one held, and waits for the end of a gate that was left (LEFTGATE-1), or for the table. */
  | (Trying & { readonly kind: "ready"; readonly goOn: () => void })
  | Served
  | { readonly kind: "over" };

export class TcpSession implements SqlClientOwner {
  readonly #client: SqlClient;
  readonly #host: SessionHost<TcpSession>;
  readonly #place: ClientPlace;
  /** The error that it gets instead of being served. */
  readonly #refusal: Buffer | null;
  readonly #memory = new SessionMemory();
  #phase: Phase = { kind: "opening" };
  /** As its client sent it. */
  #start: Buffer = Buffer.alloc(0);
  #isCancel = false;
  /** The standby that runs the statement to cancel; null: the primary; undefined: not known. */
  #cancelsAt: Copy | null | undefined;
  /** At the next primary, before a change; null: none. */
  #early: EarlyLogin | null = null;
  /** The gate that it has left while something of its client was on its way there; null: none may still execute anything. */
  #leftGate: Socket | null = null;
  /** All bytes of the client pass through it, in both directions; null: they pass as they are. */
  #continuity: ContinuityLink | null = null;

  constructor(accepted: Socket, host: SessionHost<TcpSession>, refusal: Buffer | null) {
    this.#host = host;
    this.#refusal = refusal;
    const { region, hostName } = host.config;
    this.#place = { address: addressOf(accepted), region, hostName };
    this.#client = new SqlClient(accepted, this, host.config.tls);
  }

  get #at(): Place | null {
    return "at" in this.#phase ? this.#phase.at : null;
  }

  get #search(): Search | null {
    return "search" in this.#phase ? this.#phase.search : null;
  }

  get #isRecovering(): boolean {
    return this.#continuity?.isRecovering === true;
  }

  get isMoving(): boolean {
    return this.#isRecovering || (this.#search !== null && this.#search.move !== null);
  }

  /** What its client was told to cancel it by; null: not known. */
  get cancelKey(): Buffer | null {
    return this.#memory.cancelKey;
  }

  /** A cancel request has named this session. */
  cancel(): CancelTarget {
    if (this.isMoving) {
      this.#cancelWaiting();
      return { kind: "waiting" };
    }
    this.#continuity?.cancels();
    return { kind: "sent", copy: this.#at?.copy ?? null };
  }

  /** SESSIONMOVE-4. Between two sessions PostgreSQL has nothing of it to cancel: later, a request would meet another statement. */
  #cancelWaiting(): void {
    if (this.#leftGate !== null) return;
    this.#continuity?.cancelWaiting();
    if (!this.#isRecovering && this.#memory.keepsOneRequest)
      this.#toClient(this.#memory.fromServer(cancelled));
  }

  /** Who has had an answer stays with the one that gave it, until a table names another. */
  writerExpected(): void {
    const next = this.#host.expected;
    const own = this.#at?.expected;
    const isThere = next !== null && next.member === own?.member && next.epoch === own.epoch;
    if (this.#search !== null && !isThere) this.#seekAnew(this.#search);
  }

  /** `isInPlace`: the same member leads again after a planned change, as with restored data. */
  writerNamed(route: StoreRoute | null, isInPlace = false): void {
    const phase = this.#phase;
    const at = this.#at;
    // A copy's own gate ends its sessions before it leads.
    if (at !== null && at.copy !== null) return;
    this.#leftGate = null;
    if (at !== null && at.expected !== null && route !== null && isIt(at.expected, route)) {
      at.expected = null;
      if (phase.kind === "ready") phase.goOn();
      // It was logged in before it led. If nothing comes now that it does, its connection is gone.
      else if (phase.kind === "introduced" && phase.search.move?.isEarly)
        this.#enter({ ...phase, timer: setTimeout(() => this.#lost(at.upstream), earlyAnswersWithinMs) });
    } else if ("search" in phase) this.#seekAnew(phase.search);
    else if (phase.kind === "served" && isInPlace) phase.at.epoch = route?.epoch ?? phase.at.epoch;
    else if (phase.kind === "served" && !this.#outlives(phase.at)) this.destroy();
  }

  /** A planned change was cancelled. */
  writerStays(): void {
    this.#dropEarly();
    if (this.#search !== null && this.#at?.expected !== null) this.#seekAnew(this.#search);
  }

  /** GATETLS-3. `busy`: it is in plain text or on an outdated path, and cannot move now. */
  goOverToTls(): "moved" | "busy" | "done" {
    const at = this.#at;
    if (at === null || !this.#host.config.gates.isOutdated(at.upstream, at.gate, at.region)) return "done";
    // A copy may go on serving it.
    return this.#phase.kind === "served" && this.#moveFromRest(null) ? "moved" : "busy";
  }

  /** The edge stops. Only an idle client can be told that nothing was executed. */
  shutDown(): void {
    if (this.#phase.kind !== "served" || this.#isRecovering || !this.#memory.isQuiet) return this.destroy();
    this.#client.write(edgeStops);
    this.#finish();
  }

  destroy(): void {
    if (this.#phase.kind === "over") return;
    this.#end();
    this.#client.destroy();
  }

  // --- what its client does ---

  opened(packet: Buffer, isCancel: boolean): void {
    if (this.#refusal !== null) {
      this.#client.write(this.#refusal);
      return this.#finish();
    }
    this.#isCancel = isCancel;
    this.#start = packet;
    if (isCancel) void this.#forwardCancel();
    else this.#connect(this.#seek(null, null));
  }

  async #forwardCancel(): Promise<void> {
    const target = await this.#host.config.cancel(this.#start);
    if (this.#phase.kind === "over" || target?.kind === "waiting") return this.#finish();
    this.#cancelsAt = target?.copy;
    this.#connect(this.#seek(null, null));
  }

  said(bytes: Buffer): void {
    if (this.#phase.kind === "over" || this.#isCancel) return;
    if (this.#continuity === null) this.#toServer(bytes, pieceOf(bytes));
    else this.#continuity.fromClient(bytes);
  }

  #toServer(bytes: Buffer, piece: Piece): void {
    const phase = this.#phase;
    if (phase.kind === "over") return;
    const isServed = phase.kind === "served";
    this.#memory.fromClient(bytes, piece, isServed);
    // Nobody says so much before an answer: no more is read until one comes.
    if (!isServed && firstMaxBytes < this.#memory.unanswered.keptBytes) this.#client.pause();
    const isHeard = isServed || (phase.kind === "introduced" && phase.search.move === null);
    if (isHeard && !send(phase.at.upstream, bytes)) this.#client.pause();
  }

  drained(): void {
    if (this.#phase.kind === "served") this.#phase.at.upstream.resume();
  }

  ended(): void {
    this.#memory.leave();
    if (this.#phase.kind === "served" && !this.#isRecovering) {
      if (this.#continuity === null) this.#phase.at.upstream.end();
      else this.#continuity.clientEnded();
    }
    // Who asks to cancel may leave at once: nobody answers, and it must still arrive.
    else if (!this.#isCancel) this.destroy();
  }

  closed(): void {
    this.destroy();
  }

  // --- its phases ---

  /** What only the last phase had ends with it. `leave`: the gate there, unless the session stays. */
  #enter(next: Phase, leave: (upstream: Socket) => void = reset): void {
    const last = this.#phase;
    this.#phase = next;
    if ("timer" in last) clearTimeout(last.timer);
    if ("search" in last && last.search !== this.#search) clearTimeout(last.search.timer);
    if ("at" in last && last.at !== this.#at) leave(last.at.upstream);
  }

  /** In order: what the client has not read yet still goes out to it. */
  #finish(): void {
    if (this.#phase.kind === "over") return;
    this.#end();
    this.#client.closeInOrder();
  }

  #end(): void {
    this.#enter({ kind: "over" });
    this.#dropEarly();
    if (this.#leftGate !== null) reset(this.#leftGate);
    this.#continuity?.end();
    this.#host.leave(this);
  }

  /** No gate takes it in time, or none can go on for it. */
  #refuse({ move }: Search): void {
    if (move !== null) this.#host.moved("failed", monotonicNow() - move.since);
    // LEFTGATE-1.
    if (this.#leftGate !== null) return this.destroy();
    if (this.#continuity?.isRecovering) return this.#continuity.giveUp("no primary has taken it");
    if (!this.#isCancel) this.#client.write(move === null ? noPrimary : notExecuted);
    this.#finish();
  }

  #seek(move: SessionMove | null, left: Copy | null, leave?: (upstream: Socket) => void): Search {
    const timer = setTimeout(() => this.#refuse(search), this.#host.holdMaxMs);
    const search: Search = { move, left, timer, pauses: 0 };
    this.#enter({ kind: "pausing", search }, leave);
    return search;
  }

  #seekAnew(search: Search): void {
    if (this.#isCancel && this.#phase.kind === "introduced") return this.#finish();
    search.pauses = 0;
    this.#connect(search);
  }

  #connect(search: Search): void {
    const { config, expected, route } = this.#host;
    if (this.#continuity?.endIfWritesAreLost()) return;
    const { loginStage } = this.#memory;
    if (loginStage === "challenged") return this.#retryLater(search);
    if (loginStage === "proven") return this.#finishLogin(search);
    const copy = this.#chooseCopy(search);
    const gate = copy?.gate ?? expected?.gate ?? route?.writer?.gate;
    if (!gate) return this.#retryLater(search);
    // A writer that is expected is beside us.
    const near = expected ? config.region : (route?.writer?.region ?? config.region);
    const region = copy?.region ?? near;
    const upstream = this.#dial(gate, region, () => {
      if (at !== this.#at) return;
      this.#enter({ kind: "introduced", search, at });
      this.#introduce(upstream, search.move);
    });
    const at: Place = { upstream, gate, region, copy, expected, epoch: (expected ?? route)?.epoch ?? 0 };
    // A handshake takes another round trip, and some processor time.
    const withinMs =
      (upstream instanceof TLSSocket ? 2 : 1) * connectTimeoutMs + config.gates.extraConnectMs(gate);
    this.#enter({ kind: "dialing", search, at, timer: setTimeout(() => this.#lost(upstream), withinMs) });
  }

  /** LOGIN-2. */
  #finishLogin(search: Search): void {
    const { user } = startOf(this.#start);
    const move = this.#memory.moveFromProof(this.#host.storedKeyOf(user), this.#host.serverKeyOf(user));
    if (move === null) this.#refuse(search);
    else this.#connect(this.#seek(move, search.left));
  }

  #chooseCopy({ left }: Search): Copy | null {
    const { copies } = this.#host;
    if (copies === null) return null;
    return this.#cancelsAt === undefined ? copies.choose(left, monotonicNow()) : this.#cancelsAt;
  }

  #retryLater(search: Search): void {
    // While a writer is being changed there is nobody to find, and the table that names the next ends the pause.
    const soonMs = this.#host.route?.changing ? longestPauseMs : 5 * 2 ** search.pauses++;
    const timer = setTimeout(() => this.#connect(search), Math.min(longestPauseMs, soonMs));
    this.#enter({ kind: "pausing", search, timer });
  }

  #dial(gate: Address, region: RegionName, onReached: () => void): Socket {
    const upstream = this.#host.config.gates.connect(
      gate,
      region,
      (bytes) => this.#fromUpstream(upstream, bytes),
      () => {
        upstream.setKeepAlive(true, 10_000);
        onReached();
      },
    );
    return upstream
      .on("drain", () => this.#client.resume())
      .on("end", () => {
        if (upstream !== this.#leftGate) return this.#lost(upstream, true);
        this.#leftGate = null;
        if (this.#phase.kind === "ready") this.#phase.goOn();
      })
      .on("error", () => this.#lost(upstream))
      .on("close", () => this.#lost(upstream));
  }

  #introduce(upstream: Socket, move: SessionMove | null): void {
    const onlyReads = this.#host.copies !== null;
    if (move !== null) {
      move.begin(upstream, located(this.#start, this.#place, { firstKey: move.login.key, onlyReads }));
      return;
    }
    upstream.write(this.#isCancel ? this.#start : located(this.#start, this.#place, { onlyReads }));
    this.#sayUnanswered(upstream, 0);
  }

  #sayUnanswered(upstream: Socket, saidBytes: number): void {
    const { unanswered } = this.#memory;
    unanswered.beginAgain(saidBytes);
    for (const piece of unanswered.pieces) send(upstream, piece);
  }

  #fromUpstream(upstream: Socket, chunk: Buffer): void {
    const phase = this.#phase;
    if (phase.kind === "served" && upstream === phase.at.upstream) this.#pass(phase, chunk);
    else if (phase.kind === "introduced" && upstream === phase.at.upstream) {
      clearTimeout(phase.timer);
      const { move } = phase.search;
      if (move !== null) return this.#fromSuccessor(phase, move, chunk);
      this.#enter({ kind: "served", at: phase.at, offer: null });
      this.#client.resume();
      this.#fromUpstream(upstream, chunk);
    } else if (upstream === this.#leftGate && isAnswer(chunk)) this.destroy();
    else if (upstream === this.#early?.upstream && !this.#early.hear(chunk)) this.#dropEarly();
  }

  #pass(phase: Served, received: Buffer): void {
    const { at, offer } = phase;
    const chunk = this.#memory.withoutRepeated(received);
    if (chunk.length === 0) return;
    if (offer !== null) return this.#hearOffer(phase, Buffer.concat([offer, chunk]));
    const lostAt = lossAt(chunk);
    if (lostAt > 0) {
      this.#pass(phase, chunk.subarray(0, lostAt));
      return this.#fromUpstream(at.upstream, chunk.subarray(lostAt));
    }
    if (lostAt === 0 && this.#outlives(at, chunk)) return this.#tellLost(at);
    if (chunk[chunk.length - 1] === 0 && noSequence.equals(chunk.subarray(-noSequence.length)))
      this.#tellNotMoved("it asked for lastval or currval, and the value is not known");
    const { hasStarted } = this.#memory;
    if (!hasStarted && chunk.equals(noSession) && this.#outlives(at)) return;
    const own = this.#memory.fromServer(chunk);
    if (own.length > 0) this.#toClient(own);
    if (!hasStarted) this.#follow();
    if (own !== chunk && phase === this.#phase) this.#hearOffer(phase, kept(chunk.subarray(own.length)));
  }

  #toClient(bytes: Buffer): void {
    if (this.#continuity !== null) this.#continuity.fromServer(bytes);
    else if (!this.#client.write(withAdvice(bytes))) this.#at?.upstream.pause();
  }

  /** Begins to follow a session whose state is known: it is new, or its gate has just reported it. */
  #follow(): void {
    if (this.#continuity !== null || !this.#host.hasContinuity || !this.#memory.isQuiet) return;
    const { user, database, isReplication } = startOf(this.#start);
    if (!isReplication) this.#continuity = new ContinuityLink(this.#linked(user, database), this.#host);
  }

  #linked(user: string, database: string): LinkedSession {
    const upstream = () => (this.#phase.kind === "served" ? this.#phase.at.upstream : null);
    return {
      address: this.#place.address,
      sequenceUse: this.#host.sequenceUseOf(user, database),
      mayLogInAgain: () => this.#memory.mayLogInAgain(this.#host.storedKeyOf(user) !== null),
      toServer: (bytes, text) => this.#toServer(bytes, text),
      toClient: (piece) => void (this.#client.write(piece) || upstream()?.pause()),
      pauseClient: () => this.#client.pause(),
      resumeClient: () => this.#client.resume(),
      endServer: () => void upstream()?.end(),
      close: (lastWord) => {
        if (lastWord === null) return this.destroy();
        this.#client.write(lastWord);
        this.#finish();
      },
    };
  }

  /** SESSIONMOVE-1. */
  #hearOffer(phase: Served, bytes: Buffer): void {
    const length = bytes.length < 5 ? Number.POSITIVE_INFINITY : 1 + bytes.readUInt32BE(1);
    phase.offer = bytes.length < length ? bytes : null;
    if (phase.offer !== null) return;
    const offer = offerIn(bytes.subarray(5, length));
    this.#memory.hold(offer);
    this.#follow();
    this.#continuity?.report(offer.remake);
    // A recovery begins again when the gate ends this session.
    const move =
      offer.isPlanned && !this.#isRecovering
        ? this.#memory.move(offer, this.#start, this.#storedKeyOf)
        : null;
    if (move !== null) return this.#moveAsPlanned(phase.at, move);
    if (!offer.isPlanned && offer.next) this.#logInEarly(offer.next);
    if (length < bytes.length) this.#fromUpstream(phase.at.upstream, bytes.subarray(length));
  }

  #moveAsPlanned({ copy, upstream }: Place, move: SessionMove): void {
    // Who only reads may do so twice.
    const isOnItsWay = this.#host.copies === null && this.#memory.unanswered.keptBytes > 0;
    if (isOnItsWay) this.#leftGate = upstream;
    const withinMs = isOnItsWay ? this.#host.holdMaxMs : undefined;
    const search = this.#seek(move, copy, (gate) => closeInOrder(gate, withinMs));
    const early = this.#early;
    // An edge that has not heard of the change would not hear either that it was cancelled.
    if (!early?.isBegun || !this.#host.route?.changing) return this.#moveOn(search);
    this.#early = null;
    const expected = { ...early.next, epoch: this.#host.route.epoch + 1 };
    const { gate, region, epoch } = expected;
    const at = { upstream: early.upstream, gate, region, copy: null, expected, epoch };
    this.#enter({ kind: "introduced", search, at });
    move.goOnWith(early);
  }

  /** SESSIONMOVE-2. True: it waits for the next primary, or for another copy. */
  #outlives({ copy, epoch }: Place, lastWord: Buffer | null = null): boolean {
    if (this.#memory.loseLogin()) {
      this.#moveOn(this.#seek(null, copy));
      return true;
    }
    if (copy === null && !this.#host.outlivesPrimary) return false;
    return this.#continuity !== null && this.#host.hasContinuity && this.#continuity.isFollowing
      ? this.#recover(this.#continuity, epoch, lastWord)
      : this.#moveFromRest(copy);
  }

  /** False: `Continuity` cannot recover it, and nothing has changed. `lastWord`: of its gate. */
  #recover(continuity: ContinuityLink, epoch: Epoch, lastWord: Buffer | null): boolean {
    // An error that PostgreSQL has ended the session with is no failover.
    if (this.#memory.isAtEnd && !this.#isRecovering && !continuity.hasExpired) return false;
    const again = this.#memory.loginAgain(this.#start, this.#storedKeyOf);
    if (again === null && !this.#memory.isLeaving)
      this.#tellNotMoved("the edge cannot log in for its client");
    const restore = again && continuity.interrupt(epoch, lastWord);
    if (again === null || restore === null) return false;
    this.#moveOn(this.#seek(this.#memory.moveWith(restore, again), null));
    return true;
  }

  /** `left`: the copy that it does not go back to. False: nobody can take its place, and nothing has changed. */
  #moveFromRest(left: Copy | null): boolean {
    if (this.#isRecovering) return false;
    const move = this.#memory.moveFromRest(this.#start, this.#storedKeyOf);
    if (move !== null) this.#moveOn(this.#seek(move, left));
    return move !== null;
  }

  #moveOn(search: Search): void {
    // Left open, it would take a second connection of the next primary for as long as this client stays.
    this.#dropEarly();
    this.#connect(search);
  }

  readonly #storedKeyOf = (role: string): Buffer | null => this.#host.storedKeyOf(role);

  /** EARLY-1. Clients that only read may go on at a copy. */
  #logInEarly(next: NextPrimary): void {
    const again = this.#memory.loginAgain(this.#start, this.#storedKeyOf);
    if (again === null || this.#host.copies !== null) return;
    this.#dropEarly();
    const upstream = this.#dial(next.gate, next.region, () => {
      early.begin(located(this.#start, this.#place, { firstKey: again.login.key }));
    });
    const early = new EarlyLogin(next, upstream, new Login(again.clientKey));
    this.#early = early;
  }

  #dropEarly(): void {
    const early = this.#early;
    this.#early = null;
    if (early !== null) reset(early.upstream);
  }

  #fromSuccessor({ search, at }: Introduced, move: SessionMove, chunk: Buffer): void {
    const step = move.hear(at.upstream, chunk);
    switch (step.kind) {
      case "goes-on":
        return;
      case "failed":
        // EARLY-2: what a standby refuses, a primary may allow.
        if (step.mayTryAgain || move.isEarly) return this.#lost(at.upstream);
        this.#tellNotMoved(step.because);
        return this.#refuse(search);
      case "ready": {
        const goOn = () => this.#goOn(at, move, step.settings, step.rest);
        // Only a table tells whether the next primary has all acknowledged writes.
        const awaitsTable = this.#isRecovering && at.expected !== null;
        if (this.#leftGate === null && !awaitsTable) return goOn();
        at.upstream.pause();
        return this.#enter({ kind: "ready", search, at, goOn });
      }
      default:
        return step satisfies never;
    }
  }

  #goOn(at: Place, move: SessionMove, settings: ReadonlyMap<string, string>, rest: Buffer): void {
    if (this.#continuity?.endIfWritesAreLost()) return;
    this.#enter({ kind: "served", at, offer: null });
    for (const news of move.news(settings)) this.#client.write(news);
    this.#memory.moved(move, settings);
    if (move.acceptance !== null) this.#follow();
    this.#sayUnanswered(at.upstream, move.saidBytes);
    at.upstream.resume();
    this.#client.resume();
    this.#host.moved("moved", monotonicNow() - move.since);
    this.#continuity?.resume(settings);
    if (rest.length > 0) this.#fromUpstream(at.upstream, rest);
  }

  /** `isInOrder`: its gate has closed the connection. */
  #lost(upstream: Socket, isInOrder = false): void {
    if (upstream === this.#early?.upstream) this.#dropEarly();
    const phase = this.#phase;
    if (!("at" in phase) || upstream !== phase.at.upstream) return;
    const { at } = phase;
    if (phase.kind === "served") {
      if (!this.#memory.isLeaving) this.#tellLost(at);
      if (this.#outlives(at)) return;
      return isInOrder && !this.#isRecovering ? this.#finish() : this.destroy();
    }
    if (this.#isCancel && (phase.kind === "introduced" || at.copy !== null)) return this.#finish();
    if (at.copy === null) return this.#retryLater(phase.search);
    this.#host.copies?.refused(at.copy, monotonicNow());
    // There is another, or the primary.
    this.#connect(phase.search);
  }

  #tellNotMoved(because: string): void {
    announce({ event: "session-not-moved", client: this.#place.address, because });
  }

  /** Of a copy nobody needs to know. */
  #tellLost({ copy }: Place): void {
    if (copy === null) this.#host.lost();
  }
}
