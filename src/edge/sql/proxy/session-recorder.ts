/**
 * What an edge stores in order to move a client's session: its login, the gate's last state report, its prepared statements and its
 * requests in flight. A move restores the reported state on a new connection.
 */
import { randomBytes } from "node:crypto";
import type { RestorableState } from "../../../core/sql/move.ts";
import { type BorrowedBytes, type Chunk, copyIfShared } from "../../clients/shared-read-buffer.ts";
import {
  authSuccessMessages,
  clientKeyOf,
  LoginRecorder,
  type LoginStage,
  type RecordedLogin,
} from "../handover/login.ts";
import { PreparedStatements } from "../handover/prepared-statements.ts";
import { unreportedSettings } from "../handover/restore-steps.ts";
import { SessionMove } from "../handover/session-move.ts";
import { isTerminate, ProtocolState } from "../protocol/postgres-wire.ts";
import { ResendBuffer } from "../protocol/resend-buffer.ts";
import { parseStartup } from "../protocol/startup-packet.ts";
import type { StateReport } from "../state-report.ts";

interface LoginCredentials {
  readonly login: RecordedLogin;
  readonly clientKey: Buffer | null;
}

const idle = Buffer.from("Z\0\0\0\x05I");
/** How often a login may restart. Without a limit, a gate that closes every login would keep the client waiting indefinitely. */
const loginRestartsMax = 3;

export class SessionRecorder {
  readonly #prepared = new PreparedStatements();
  #protocol = new ProtocolState(this.#prepared);
  readonly resendBuffer = new ResendBuffer();
  #loginRecorder: LoginRecorder | null = new LoginRecorder();
  /** The recorded login, or null if it cannot be repeated. */
  #login: RecordedLogin | null = null;
  /** The gate's last state report, or null if there is none. */
  #stateReport: StateReport | null = null;
  /** Why the gate has last found that the session cannot move, or null. */
  pinnedBecause: string | null = null;
  /** The last forwarded bytes were a Terminate. */
  #hasTerminated = false;
  /** This is final, although the edge may still send bytes for the client, such as the COMMIT of its last write. */
  #hasClientClosed = false;
  #loginRestarts = 0;
  /** The authentication messages that the client has received. */
  #loginReceived: Buffer = Buffer.alloc(0);
  /** The part of those messages that the next server has yet to send again, and that is not forwarded twice. */
  #expectedDuplicate: Buffer | null = null;

  /** The client has sent Terminate, or has closed its connection. */
  get isClientClosing(): boolean {
    return this.#hasTerminated || this.#hasClientClosed;
  }

  /** The client has closed its side, so it needs no new session. */
  clientClosed(): void {
    this.#hasClientClosed = true;
  }

  /** The login is complete. */
  get isLoginComplete(): boolean {
    return this.#protocol.isLoginComplete;
  }

  /** PostgreSQL has ended the session with an error, or the client has. */
  get mayBeClosing(): boolean {
    return this.#protocol.mayBeClosing;
  }

  /** No transaction is open, and no request is in flight. */
  get isIdle(): boolean {
    return this.#protocol.isIdle;
  }

  /** The cancel key that the client has, or null if unknown. */
  get cancelKey(): Buffer | null {
    return this.#login?.key ?? null;
  }

  /** `retained`: the same bytes, valid after the call. `isForwarded`: the bytes are forwarded now, so a Terminate takes effect. */
  fromClient(bytes: BorrowedBytes, retained: Chunk, isForwarded: boolean): void {
    this.#loginRecorder?.fromClient(copyIfShared(bytes));
    this.#protocol.fromClient(bytes);
    this.resendBuffer.add(retained);
    if (isForwarded) this.#hasTerminated = isTerminate(bytes);
  }

  /** Exactly one complete request is in flight, and it is buffered. */
  get hasOneBufferedRequest(): boolean {
    return this.#protocol.awaitsOneRequest && this.resendBuffer.bufferedBytes > 0;
  }

  /** Returns the part that is for the client. The rest is a state report of the gate (STATEREPORT-1). */
  fromServer(chunk: BorrowedBytes): BorrowedBytes {
    const responseBytes = this.#protocol.fromServer(chunk);
    const response = responseBytes === chunk.length ? chunk : chunk.subarray(0, responseBytes);
    if (this.#loginRecorder !== null) this.#watchLogin(this.#loginRecorder, copyIfShared(response));
    if (this.#protocol.hasAllResponses) this.#prepared.clearPending();
    if (this.#protocol.isIdle) this.resendBuffer.clear();
    return response;
  }

  #watchLogin(recorder: LoginRecorder, bytes: Buffer): void {
    recorder.fromServer(bytes);
    if (recorder.stage === "mechanisms-sent")
      this.#loginReceived = Buffer.concat([this.#loginReceived, bytes]);
    if (!this.#protocol.isLoginComplete) return;
    this.#login = recorder.recorded;
    this.#loginRecorder = null;
  }

  get loginStage(): LoginStage | null {
    return this.#loginRecorder?.stage ?? null;
  }

  /**
   * Handles the loss of the server during a login. Returns false if the client is already logged in, or its login
   * cannot continue at another server (LOGIN-2).
   */
  restartLogin(): boolean {
    if (this.loginStage === null || this.isClientClosing || loginRestartsMax < ++this.#loginRestarts)
      return false;
    this.#expectedDuplicate = this.loginStage === "mechanisms-sent" ? this.#loginReceived : null;
    return true;
  }

  /** LOGIN-2. Removes what the client has already received. Anything else, such as an error, is passed on. */
  withoutDuplicateAuth(chunk: BorrowedBytes): BorrowedBytes {
    const duplicate = this.#expectedDuplicate;
    if (duplicate === null) return chunk;
    const length = Math.min(duplicate.length, chunk.length);
    const isSame = chunk.subarray(0, length).equals(duplicate.subarray(0, length));
    this.#expectedDuplicate = isSame && length < duplicate.length ? duplicate.subarray(length) : null;
    return isSame ? chunk.subarray(length) : chunk;
  }

  /**
   * Creates the move that completes an interrupted SCRAM login. Returns null if the client's proof is wrong or the
   * role's keys are unknown (LOGIN-2).
   */
  moveFromScramProof(storedKey: Buffer | null, serverKey: Buffer | null): SessionMove | null {
    const scram = this.#loginRecorder?.recorded?.scram;
    const clientKey = scram && storedKey && clientKeyOf(scram, storedKey);
    if (!scram || !clientKey || serverKey === null) return null;
    // A cancel key begins with a process ID, which is positive.
    const key = randomBytes(8);
    key.writeUInt8(key.readUInt8(0) & 0x7f);
    const login = { scram, key, settings: new Map() };
    this.#loginRecorder = null;
    const restorable = { settings: [], statements: [], unnamed: null };
    return this.moveForRecovery(restorable, { login, clientKey }, authSuccessMessages(scram, serverKey));
  }

  get mayLoseCommits(): boolean {
    return this.#stateReport?.state.mayLoseCommits === true;
  }

  /** Returns the report with what only the edge knows. */
  storeStateReport(report: StateReport): StateReport {
    this.pinnedBecause = null;
    const unnamed = this.#prepared.confirmedUnnamed(report.state.unnamed);
    this.#stateReport = { ...report, state: { ...report.state, unnamed } };
    return this.#stateReport;
  }

  /** STATEREPORT-3 */
  pin(because: string): void {
    this.#stateReport = null;
    this.pinnedBecause = because;
  }

  /** Whether the client has sent nothing since the last state report. */
  get isReportCurrent(): boolean {
    const report = this.#stateReport;
    return report !== null && this.#protocol.isIdle && this.resendBuffer.isIdleAfter(report.forwardedBytes);
  }

  /** SESSIONMOVE-2. Returns null if the client has sent something since the last state report, or the session cannot move. */
  moveIdle(startup: Buffer, storedKeyOf: (role: string) => Buffer | null): SessionMove | null {
    const report = this.#stateReport;
    return report !== null && this.isReportCurrent ? this.move(report, startup, storedKeyOf) : null;
  }

  /** Creates the move for a state report. Returns null, and changes nothing, if the session cannot move. */
  move(
    { forwardedBytes, state: restorable }: StateReport,
    startup: Buffer,
    storedKeyOf: (role: string) => Buffer | null,
  ): SessionMove | null {
    const credentials = this.loginCredentials(startup, storedKeyOf);
    const state = { ...restorable, expected: this.#prepared.expectations(false) };
    if (
      credentials === null ||
      unreportedSettings(state).length > 0 ||
      !this.resendBuffer.discardUpTo(forwardedBytes)
    )
      return null;
    this.#stateReport = null;
    return new SessionMove(credentials.login, credentials.clientKey, state);
  }

  /** `hasStoredKey`: whether the edge has the StoredKey of the session's role. */
  canRepeatLogin(hasStoredKey: boolean): boolean {
    return this.#login !== null && (this.#login.scram === null || hasStoredKey);
  }

  /** Creates the move for a session that `Continuity` recovers: the buffered requests are not sent again. */
  moveForRecovery(
    restorable: RestorableState,
    credentials: LoginCredentials,
    authSuccess: Buffer | null = null,
  ): SessionMove {
    this.#stateReport = null;
    this.#prepared.interrupt();
    this.#protocol = new ProtocolState(this.#prepared);
    this.#protocol.fromServer(idle);
    this.resendBuffer.clear();
    return new SessionMove(
      credentials.login,
      credentials.clientKey,
      { ...restorable, expected: this.#prepared.expectations(true) },
      authSuccess,
    );
  }

  /** Returns the credentials for repeating the login, or null if that is impossible. `clientKey` is null if no password was required. */
  loginCredentials(startup: Buffer, storedKeyOf: (role: string) => Buffer | null): LoginCredentials | null {
    const login = this.#login;
    const storedKey = storedKeyOf(parseStartup(startup).user);
    const clientKey = login?.scram && storedKey ? clientKeyOf(login.scram, storedKey) : null;
    if (this.isClientClosing || login === null || (login.scram !== null && clientKey === null)) return null;
    return { login, clientKey };
  }

  /** The new session has taken over. */
  moved({ login }: SessionMove, settings: ReadonlyMap<string, string>): void {
    this.#login = { ...login, settings };
  }
}
