/** One move of a session: tries members until one has logged the client in and restored its state. The client waits meanwhile. */
import type { Socket } from "node:net";
import type { InstantMs } from "../../../core/model/time.ts";
import { canPark } from "../../../core/sql/move.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import { message } from "../../../host/postgres-messages.ts";
import { Login, type RecordedLogin } from "./login.ts";
import type { PrePromotionLogin } from "./pre-promotion-login.ts";
import type { ExpectedState } from "./restore-steps.ts";
import { type RestoreProgress, SessionRestorer } from "./session-restorer.ts";

export class SessionMove {
  /** Since when the session has needed its backend. */
  startedAt: InstantMs = monotonicNow();
  /** False while the session may stay parked (MOVEQUEUE-2). */
  isUrgent = true;
  readonly login: RecordedLogin;
  /** LOGIN-2. The messages that complete the client's own login, or null if the client is already logged in. */
  readonly authSuccess: Buffer | null;
  readonly #clientKey: Buffer | null;
  readonly #state: ExpectedState;
  #restorer: SessionRestorer | null = null;
  /** The number of bytes sent after the startup packet in the current attempt. */
  #sentBytes = 0;
  #usesPrePromotionLogin = false;

  constructor(
    login: RecordedLogin,
    clientKey: Buffer | null,
    state: ExpectedState,
    authSuccess: Buffer | null = null,
  ) {
    this.authSuccess = authSuccess;
    this.login = login;
    this.#clientKey = clientKey;
    this.#state = state;
  }

  park(): void {
    this.isUrgent = !canPark(this.#state);
  }

  get sentBytes(): number {
    return this.#sentBytes;
  }

  /** The current attempt uses a pre-promotion login. */
  get usesPrePromotionLogin(): boolean {
    return this.#usesPrePromotionLogin;
  }

  /** Starts an attempt on a new connection. */
  begin(upstream: Socket, startup: Buffer): void {
    this.#usesPrePromotionLogin = false;
    this.#restorer = new SessionRestorer(new Login(this.#clientKey), this.#state);
    this.#sentBytes = 0;
    upstream.write(startup);
  }

  /** Starts an attempt with the login that was made before the switchover (PRELOGIN-1). */
  beginWithPrePromotionLogin(login: PrePromotionLogin): void {
    const { restorer, sentBytes } = login.restore(this.#state);
    this.#restorer = restorer;
    this.#sentBytes = sentBytes;
    this.#usesPrePromotionLogin = true;
  }

  receive(upstream: Socket, chunk: Buffer): RestoreProgress {
    const restorer = this.#restorer;
    if (restorer === null) throw new Error("received data before an attempt began");
    const step = restorer.receive(chunk);
    if (step.kind === "continues" && step.send.length > 0) {
      this.#sentBytes += step.send.length;
      upstream.write(step.send);
    }
    return step;
  }

  /** ParameterStatus messages for the values that have changed, and the end of the client's login if that was interrupted. */
  messagesForClient(settings: ReadonlyMap<string, string>): readonly Buffer[] {
    const changed = [...settings]
      .filter(([name, value]) => this.login.settings.get(name) !== value)
      .map(([name, value]) => message("S", `${name}\0${value}\0`));
    const { authSuccess, login } = this;
    if (authSuccess === null || login.key === null) return changed;
    return [authSuccess, ...changed, message("K", login.key), message("Z", "I")];
  }
}
