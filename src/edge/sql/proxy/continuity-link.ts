/** Connects `Continuity` to a client's session at an edge: its sockets, the deadline of a recovery, the log and the metrics. */
import type { Epoch } from "../../../core/model/id.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import type { RestorableState } from "../../../core/sql/move.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import { logEvent } from "../../telemetry/process-log.ts";
import { Continuity } from "../continuity/continuity.ts";
import { type CrashRole, crashWarning, type SessionLoss } from "../continuity/crash-evidence.ts";
import type { SequenceUse } from "../continuity/sequence-values.ts";
import type { Restore } from "../continuity/session-state.ts";
import { backendExited, notExecuted, rolledBack } from "../session-end.ts";
import type { SessionListener } from "./session-listener.ts";

export interface LinkedSession {
  /** The client's address, for the log. */
  readonly address: string;
  readonly sequenceUse: SequenceUse;
  /** Whether the edge can log in for the client. */
  canRepeatLogin(): boolean;
  /** `bytes` and `text` hold the same data. */
  toServer(bytes: Buffer, text: string): void;
  toClient(piece: string | Buffer): void;
  pauseClient(): void;
  resumeClient(): void;
  /** Closes the sending side of the connection to the gate. */
  endServer(): void;
  /** `finalMessage`: the error for the client, or null if the outcome is unknown, and the connection is reset. */
  close(finalMessage: Buffer | null): void;
}

/** The state of a recovery, from the loss of a session until its client is served again. */
interface Loss {
  /** The epoch of the lost primary. */
  readonly epoch: Epoch;
  /** The error that the client receives if the recovery fails. */
  readonly finalMessage: Buffer | null;
  readonly crashRole: () => CrashRole;
  readonly timer: NodeJS.Timeout;
}

/**
 * How long the edge waits for the rest of a request. With a shorter wait, more writes that arrive in several packets get
 * no commit ticket.
 */
const partialRequestTimeoutMs: SpanMs = 50;

export class ContinuityLink {
  readonly #session: LinkedSession;
  readonly #listener: SessionListener<unknown>;
  readonly #continuity: Continuity;
  #loss: Loss | null = null;
  #isClientPaused = false;
  /** The client has closed its side. The edge passes that on after the last request. */
  #hasPendingEnd = false;
  #hasLoggedClose = false;
  #partialRequestTimer: NodeJS.Timeout | undefined;

  constructor(session: LinkedSession, listener: SessionListener<unknown>) {
    this.#session = session;
    this.#listener = listener;
    this.#continuity = new Continuity({
      budget: listener.journals,
      sequenceUse: session.sequenceUse,
      isProtected: () => listener.hasContinuity && listener.isSynchronous && session.canRepeatLogin(),
      now: monotonicNow,
    });
  }

  get isRecovering(): boolean {
    return this.#loss !== null;
  }

  get hasExpired(): boolean {
    return this.#continuity.hasExpired;
  }

  get isTracking(): boolean {
    return this.#continuity.isTracking;
  }

  /** Abandons a recovery if the current primary may lack an acknowledged write. Returns true if the recovery was abandoned. */
  endIfWritesAreLost(): boolean {
    const history = this.#listener.route?.history;
    if (this.#loss === null || (history !== undefined && history.intactSince <= this.#loss.epoch))
      return false;
    this.giveUp("the next primary may lack acknowledged writes");
    return true;
  }

  fromClient(bytes: Buffer): void {
    const text = bytes.toString("latin1");
    if (this.#continuity.beginRead(text)) return this.#session.toServer(bytes, text);
    this.#continuity.fromClient(text);
    this.#flush({ bytes, text });
  }

  fromServer(bytes: Buffer): void {
    const passed = this.#continuity.passRead(bytes);
    if (passed === null) this.#continuity.fromServer(bytes.toString("latin1"));
    else if (passed.length > 0) this.#session.toClient(passed);
    this.#flush();
  }

  clientEnded(): void {
    this.#hasPendingEnd = true;
    this.#continuity.sendPartial();
    this.#flush();
  }

  report(reported: RestorableState): void {
    this.#continuity.report(reported);
  }

  /** A request to cancel the client's statement is on its way to PostgreSQL. */
  cancelRequested(): void {
    this.#continuity.cancelRequested();
  }

  /** Handles a cancel request that arrives while the session has no server connection. */
  cancelWaiting(): void {
    if (this.#loss === null) this.#continuity.completeRequest();
    else if (!this.#continuity.cancelQueued()) return this.giveUp("its client has cancelled a statement");
    this.#flush();
  }

  /**
   * Handles the loss of the session at the primary of `epoch`, whose gate sent `finalMessage`. Returns the state that a new
   * session needs, or null if recovery is impossible.
   */
  interrupt(epoch: Epoch, finalMessage: Buffer | null): Restore | null {
    const continuity = this.#continuity;
    const restore = continuity.interrupt();
    const crashRole = this.#listener.crashes.record(this.#lossAfter(finalMessage), monotonicNow());
    if ("because" in restore) {
      this.#logClosed(restore.because);
      return null;
    }
    const isProven = finalMessage?.equals(notExecuted) || !continuity.mayHaveCommitted;
    const outcomeError = continuity.hasOpenBlock ? rolledBack : notExecuted;
    this.#loss ??= {
      epoch,
      crashRole,
      finalMessage: isProven ? outcomeError : null,
      timer: setTimeout(() => this.giveUp("its recovery took too long"), this.#listener.holdMaxMs),
    };
    return restore;
  }

  #lossAfter(finalMessage: Buffer | null): SessionLoss {
    const { loss } = this.#continuity;
    if (loss === "warned" || finalMessage?.includes(crashWarning)) return "warned";
    return finalMessage?.equals(backendExited) ? "exited" : loss;
  }

  /** A new session has replaced the old one. `parameters`: its ParameterStatus values. */
  resume(parameters: ReadonlyMap<string, string>): void {
    const failover = {
      forks: this.#loss && this.#listener.forksSince(this.#loss.epoch),
      replayAfterLocks: this.#listener.route?.replayAfterLocks === true,
      crash: this.#loss?.crashRole() ?? "none",
    };
    this.#continuity.resume(failover, parameters);
    if (this.#loss !== null) this.#flush();
  }

  giveUp(because: string): void {
    this.#logClosed(because);
    this.#session.close(this.#loss?.finalMessage ?? null);
  }

  /** Releases the timers and memory of a closed session. */
  end(): void {
    clearTimeout(this.#loss?.timer);
    clearTimeout(this.#partialRequestTimer);
    this.#continuity.close();
  }

  /** `received` is the client's latest data. Most of it is sent on unchanged, and needs no second buffer. */
  #flush(received?: { readonly bytes: Buffer; readonly text: string }): void {
    const continuity = this.#continuity;
    const session = this.#session;
    const end = continuity.takeEnd();
    if (end?.kind === "closed") return this.giveUp(end.because);
    if (end !== null) {
      clearTimeout(this.#loss?.timer);
      this.#loss = null;
      this.#listener.recovered(end.kind);
      if (end.kind === "committed")
        logEvent({ event: "commit-recovered", client: session.address, monotonicMs: monotonicNow() });
      if (end.cause) logEvent({ event: "transaction-rolled-back", client: session.address, ...end.cause });
    }
    if (received !== undefined || end !== null) this.#awaitRest();
    if (this.#isClientPaused && !continuity.isFull) session.resumeClient();
    const forServer = continuity.takeForServer();
    const forClient = continuity.takeForClient();
    if (forClient !== "") session.toClient(forClient);
    if (forServer !== "")
      session.toServer(
        forServer === received?.text ? received.bytes : Buffer.from(forServer, "latin1"),
        forServer,
      );
    this.#isClientPaused = continuity.isFull;
    if (this.#isClientPaused) session.pauseClient();
    if (!this.#hasPendingEnd || continuity.isWaiting) return;
    this.#hasPendingEnd = false;
    session.endServer();
  }

  #awaitRest(): void {
    clearTimeout(this.#partialRequestTimer);
    if (!this.#continuity.hasPartial) return;
    this.#partialRequestTimer = setTimeout(() => {
      this.#continuity.sendPartial();
      this.#flush();
    }, partialRequestTimeoutMs);
  }

  /** Logs once, although both the gate's final message and its close report the loss. */
  #logClosed(because: string): void {
    if (this.#hasLoggedClose) return;
    this.#hasLoggedClose = true;
    logEvent({ event: "session-not-moved", client: this.#session.address, because });
    this.#listener.recovered("closed");
  }
}
