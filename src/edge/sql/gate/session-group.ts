/** A group of a gate's sessions that follow the same orders: those on a primary, those on a standby, or pre-promotion logins. */

import type { Socket } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import type { NextPrimary, SessionInfo } from "../../../core/model/session.ts";
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import type { Address } from "../../../core/model/topology.ts";
import {
  applyCommand,
  closedGate,
  type ForwardingMode,
  forwardingModeAt,
  type GateCommand,
  type GateOutcome,
  type GateState,
  holdsLocks,
  holdsWrites,
  mayLogIn,
  observeEpoch,
  startDrain,
} from "../../../core/sql/gate.ts";
import type { MoveDecision } from "../../../core/sql/move.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import { Waiters } from "../../../host/waiters.ts";
import { reset } from "../../clients/reset.ts";
import type { Metrics } from "../../telemetry/metrics.ts";
import { logEvent } from "../../telemetry/process-log.ts";
import { CatalogCache } from "../catalog/catalog-cache.ts";
import type { EdgeLiveness } from "../edge-heartbeat.ts";
import type { SqlTls } from "../protocol/sql-tls.ts";
import { AbandonedBackends } from "./abandoned-backends.ts";
import { RunningSignals, type Signal, type SignalOutcome } from "./backend-signals.ts";
import { forwarding, type GateSiblings, type ReadersCommand } from "./gate-control.ts";
import { GateSession } from "./gate-session.ts";
import { IdleReports } from "./idle-reports.ts";
import { LoginQueue } from "./login-queue.ts";
import type { SessionOwner } from "./session-owner.ts";

/** This limit exceeds PostgreSQL's usual `max_connections`. Further logins are reset, and their edges retry them. */
const defaultSessionsMax = 5000;
/** Connections beyond that limit whose first bytes are still read: cancel requests, probes and heartbeats need no session. */
const excessMax = 1000;
const loggedMoveRefusalsMax = 20;
/** The pause between sessions that reconnect to this gate. A login takes 15 ms of a core. */
const reconnectEveryMs: SpanMs = 20;

export interface SessionGroupOptions {
  readonly member: string;
  readonly target: Address;
  /** The TLS settings, or null if clients are served in plain text. */
  readonly tls: SqlTls | null;
  readonly edges: Pick<EdgeLiveness, "recordHeartbeat"> & {
    tryAccept(socket: Socket, firstBytes: Buffer, tcpSocket: Socket): boolean;
  };
  readonly metrics: Metrics;
  /** Whether this group's clients only read, from a standby. */
  readonly isForReaders: boolean;
  /** Whether the member is not primary yet (`pre-promotion-logins.ts`). */
  readonly isBeforePromotion?: boolean;
  readonly sessionsMax?: number;
  readonly siblings?: GateSiblings | undefined;
  /** Called after each change of this group's orders. */
  readonly onState?: () => void;
}

export class SessionGroup implements SessionOwner<GateSession> {
  readonly tls: SqlTls | null;
  readonly isForReaders: boolean;
  readonly isBeforePromotion: boolean;
  fallback: ReadersCommand["fallback"];
  readonly signals = new RunningSignals();
  readonly #catalogs = new Map<string, CatalogCache>();
  #catalogsEpoch = closedGate.epoch;
  readonly #options: SessionGroupOptions;
  readonly #sessions = new Set<GateSession>();
  readonly #loginQueue = new LoginQueue();
  readonly #abandoned = new AbandonedBackends();
  readonly #waiters = new Waiters();
  readonly idleReports = new IdleReports({
    sessions: this.#sessions,
    isOpen: () => this.forwardingMode() === forwarding.everything,
    until: (isDone, withinMs) => this.#waiters.until(isDone, withinMs),
  });
  /** Why sessions cannot move in this drain. Each reason is logged once. */
  readonly #loggedMoveRefusals = new Set<string>();
  #state: GateState = closedGate;
  /** Ends the wait for locks, and closes idle sessions at the deadline. Busy ones are stopped by the check before each write. */
  #deadlineTimer: NodeJS.Timeout | null = null;

  constructor(options: SessionGroupOptions) {
    this.#options = options;
    this.tls = options.tls;
    this.isForReaders = options.isForReaders;
    this.isBeforePromotion = options.isBeforePromotion ?? false;
  }

  get state(): GateState {
    return this.#state;
  }

  get sessions(): ReadonlySet<GateSession> {
    return this.#sessions;
  }

  get summaries(): readonly SessionInfo[] {
    return [...this.#sessions].map((session) => session.summary);
  }

  get busy(): number {
    let busy = 0;
    for (const session of this.#sessions) if (session.isBusy) busy++;
    return busy;
  }

  /** Creates a session for the client. Far beyond the session limit, it resets the connection and returns null. */
  admit(client: Socket, tcpSocket: Socket): GateSession | null {
    const excess = this.#sessions.size - (this.#options.sessionsMax ?? defaultSessionsMax);
    if (excessMax <= excess) {
      reset(tcpSocket);
      return null;
    }
    const session = new GateSession(client, this.#options.target, this, tcpSocket);
    session.isOverLimit = 0 <= excess;
    this.#sessions.add(session);
    return session;
  }

  /** The sessions of `other` follow this group's orders from now on. */
  takeOver(other: SessionGroup): void {
    for (const session of other.#sessions) {
      other.#sessions.delete(session);
      this.#sessions.add(session);
      session.transferTo(this);
    }
  }

  applyCommand(command: GateCommand): GateOutcome {
    const wasOpen = this.forwardingMode() === forwarding.everything;
    const sendUntil = this.sendDeadline();
    const outcome = applyCommand(this.#state, command);
    if (outcome.kind === "refused") return outcome;
    this.#state = outcome.state;
    if (!wasOpen && this.forwardingMode() === forwarding.everything) this.#loginQueue.open();
    if (outcome.closesSessions) this.#closeAll(sendUntil);
    this.#applyState();
    return outcome;
  }

  /** Adopts the gate state of another process. Call it only while this group has no sessions. */
  restore(state: GateState): void {
    this.#state = state;
    this.#applyState();
  }

  observeEpoch(epoch: number): void {
    const next = observeEpoch(this.#state, epoch);
    if (next === this.#state) return;
    this.#state = next;
    this.#closeAll();
    this.#applyState();
  }

  /** Starts admitting waiting logins one at a time. */
  openLoginQueue(): void {
    this.#loginQueue.open();
  }

  /** The first state query of a session takes five times as long as later ones, so it runs before the drain. */
  warmUpAll(): void {
    if (this.forwardingMode() !== forwarding.everything) return;
    for (const session of this.#sessions) if (!session.reporter?.isWarm) session.reporter?.report();
  }

  /** Resolves with the number of sessions that can move. */
  prepareMoves(next: NextPrimary): Promise<number> {
    for (const catalog of this.#catalogs.values()) catalog.expire();
    return this.idleReports.prepareSwitchover(next);
  }

  /** GATETLS-4. Makes the edges move these sessions to new connections, one after another. */
  async reconnect(clients: ReadonlySet<Socket>): Promise<void> {
    for (const session of [...this.#sessions]) {
      if (!session.usesAnyOf(clients)) continue;
      session.reporter?.forceMove();
      await pause(reconnectEveryMs);
    }
  }

  /** READONLY-5. Moves each session as soon as it is idle, and closes those that are left after `withinMs`. */
  evict(withinMs: SpanMs): void {
    const sessions = [...this.#sessions];
    for (const session of sessions) {
      if (session.reporter) session.reporter.forceMove();
      else session.close();
    }
    setTimeout(() => {
      for (const session of sessions) session.close();
    }, withinMs).unref();
  }

  /** Resolves with the number of busy sessions: 0, or those that are left after `waitMs`. */
  drain(waitMs: SpanMs): Promise<number> {
    if (!this.#state.draining) this.#loggedMoveRefusals.clear();
    this.#state = startDrain(this.#state);
    this.#applyState();
    for (const session of this.#sessions) session.reporter?.report();
    // Every session's activity is an occasion to check, so the check must not visit all of them.
    let busy: GateSession | undefined;
    const isDrained = () => {
      if (!busy?.isBusy) busy = [...this.#sessions].findLast(({ isBusy }) => isBusy);
      return busy === undefined;
    };
    return this.#waiters.until(isDrained, waitMs).then(() => this.busy);
  }

  /** Resolves when no session is left, or after `waitMs`. */
  untilEmpty(waitMs: SpanMs): Promise<void> {
    return this.#waiters.until(() => this.#sessions.size === 0, waitMs);
  }

  close(): void {
    if (this.#deadlineTimer) clearTimeout(this.#deadlineTimer);
    this.#state = { ...closedGate, epoch: this.#state.epoch };
    this.#closeAll();
    this.#abandoned.close();
  }

  // --- SessionOwner ---

  forwardingMode(): ForwardingMode {
    return forwardingModeAt(this.#state, monotonicNow());
  }

  mayLogIn(): boolean {
    return mayLogIn(this.#state, monotonicNow());
  }

  writeHold(): { readonly frozenAt: InstantMs } | null {
    const { writeHold } = this.#state;
    return writeHold && holdsWrites(this.#state, monotonicNow()) ? writeHold : null;
  }

  holdsLocks(): boolean {
    return holdsLocks(this.#state, monotonicNow());
  }

  sendDeadline(): InstantMs {
    const { mode, holdAt, cutAt } = this.#state;
    return mode === "closed" ? Number.NEGATIVE_INFINITY : Math.min(holdAt, cutAt);
  }

  tryAccept(socket: Socket, firstBytes: Buffer, tcpSocket: Socket): boolean {
    return this.#options.edges.tryAccept(socket, firstBytes, tcpSocket);
  }

  edgeConnected(region: string): void {
    this.#options.edges.recordHeartbeat(region);
  }

  tryAcquireLoginPermit(session: GateSession): boolean {
    return this.#loginQueue.tryAcquireLoginPermit(session, monotonicNow());
  }

  awaitsClient(session: GateSession): void {
    this.#loginQueue.awaitsClient(session);
  }

  awaitsServer(session: GateSession): void {
    this.#loginQueue.awaitsServer(session, monotonicNow());
  }

  releaseLoginPermit(session: GateSession): void {
    this.#loginQueue.remove(session);
  }

  activityChanged(): void {
    this.#waiters.notify();
  }

  get isDraining(): boolean {
    return this.#state.draining;
  }

  catalogOf(database: string): CatalogCache {
    let catalog = this.#catalogs.get(database);
    if (catalog === undefined) {
      catalog = new CatalogCache();
      this.#catalogs.set(database, catalog);
    }
    return catalog;
  }

  catalogChanged(database: string): void {
    this.catalogOf(database).invalidate();
    this.#options.siblings?.share({ kind: "functions-changed", database });
  }

  recordDecision(decision: MoveDecision): void {
    const { member, metrics } = this.#options;
    metrics.count("holdfast_edge_gate_sessions_asked_total", { member, outcome: decision.kind });
    if (decision.kind === "moves" || !this.isDraining || this.#loggedMoveRefusals.has(decision.because))
      return;
    this.#loggedMoveRefusals.add(decision.because);
    if (this.#loggedMoveRefusals.size <= loggedMoveRefusalsMax)
      logEvent({ event: "session-ends", member, because: decision.because });
  }

  async redirectCancel(request: Buffer): Promise<Buffer | null> {
    return this.cancel(request) ?? this.#options.siblings?.redirect(request) ?? request;
  }

  /**
   * Notifies the session that a cancel request names, and returns the request with that session's current key: the client knows only the
   * key of its first session. Returns null if there is no such session here.
   */
  cancel(request: Buffer): Buffer | null {
    const requestedKey = request.toString("hex", 8);
    for (const session of this.#sessions) {
      const redirected = session.identity.redirectCancel(request, requestedKey);
      if (redirected === null) continue;
      session.cancelRequested();
      return redirected;
    }
    return null;
  }

  async announceSignal(signal: Signal): Promise<SignalOutcome> {
    if (this.noteSignal(signal)) return "outdated";
    return (await this.#options.siblings?.announceSignal(signal)) ?? "announced";
  }

  endSignal(sender: number): void {
    this.signals.end(sender);
    this.#options.siblings?.share({ kind: "signal-ended", sender });
  }

  /** SIGNAL-1. Returns whether one of its targets is outdated (SIGNAL-2). */
  noteSignal({ sender, targets }: Signal): boolean {
    // No commit waits on a standby.
    if (!this.isForReaders) this.signals.add(sender);
    const named = new Set(targets);
    return this.#sessions.values().some(({ identity }) => named.has(identity.outdatedProcessId));
  }

  moved(server: Socket): void {
    if (!this.mayLogIn() && !this.isForReaders) this.#abandoned.keep(server);
    else server.destroy();
  }

  ended(session: GateSession): void {
    this.#sessions.delete(session);
    this.#loginQueue.remove(session);
    this.activityChanged();
  }

  /** `sendUntil`: when the lease of these sessions expires. After that they are reset without an error message. */
  #closeAll(sendUntil = Number.NEGATIVE_INFINITY): void {
    for (const session of this.#sessions) session.closeBy(sendUntil);
    this.activityChanged();
  }

  #applyState(): void {
    this.#options.onState?.();
    // Other primaries may have changed the catalog, and a moved session must know its unlogged tables (SESSION-10).
    if (this.#catalogsEpoch !== this.#state.epoch && !this.isForReaders) this.#catalogs.clear();
    this.#catalogsEpoch = this.#state.epoch;
    if (this.#deadlineTimer) clearTimeout(this.#deadlineTimer);
    this.#deadlineTimer = null;
    const mode = this.forwardingMode();
    if (mode === forwarding.closed) {
      this.#closeAll();
      return;
    }
    const now = monotonicNow();
    const { cutAt, locksAfter = now } = this.#state;
    // setTimeout takes 2^31 ms at most; an infinite deadline needs no timer.
    const inMs = (now < locksAfter ? Math.min(locksAfter, cutAt) : cutAt) - now;
    if (inMs < 2 ** 31)
      this.#deadlineTimer = setTimeout(() => this.#applyState(), Math.max(1, Math.ceil(inMs)));
    if (this.mayLogIn()) this.#abandoned.close();
    else if (mode === forwarding.paused) return;
    for (const session of this.#sessions) session.resumeForwarding();
  }
}
