/** One move of a session: tries members until one has logged the client in and restored its state. The client waits meanwhile. */
import type { Socket } from "node:net";
import type { InstantMs } from "../../../core/model/time.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import { message } from "../../../host/postgres-messages.ts";
import type { EarlyLogin } from "./early-login.ts";
import { Login, type RecordedLogin } from "./login.ts";
import type { ExpectedState } from "./restore-steps.ts";
import { Successor, type SuccessorStep } from "./successor.ts";

export class SessionMove {
  readonly since: InstantMs = monotonicNow();
  readonly login: RecordedLogin;
  /** LOGIN-2. The messages that complete the client's own login, or null if the client is already logged in. */
  readonly acceptance: Buffer | null;
  readonly #clientKey: Buffer | null;
  readonly #state: ExpectedState;
  #successor: Successor | null = null;
  /** The number of bytes sent after the startup packet in the current attempt. */
  #sentBytes = 0;
  #isEarly = false;

  constructor(
    login: RecordedLogin,
    clientKey: Buffer | null,
    state: ExpectedState,
    acceptance: Buffer | null = null,
  ) {
    this.acceptance = acceptance;
    this.login = login;
    this.#clientKey = clientKey;
    this.#state = state;
  }

  get sentBytes(): number {
    return this.#sentBytes;
  }

  /** The current attempt uses an early login. */
  get isEarly(): boolean {
    return this.#isEarly;
  }

  /** Starts an attempt on a new connection. */
  begin(upstream: Socket, start: Buffer): void {
    this.#isEarly = false;
    this.#successor = new Successor(new Login(this.#clientKey), this.#state);
    this.#sentBytes = 0;
    upstream.write(start);
  }

  /** Starts an attempt with the login that was made before the switchover (EARLY-1). */
  beginWithEarlyLogin(early: EarlyLogin): void {
    const { successor, sentBytes } = early.restore(this.#state);
    this.#successor = successor;
    this.#sentBytes = sentBytes;
    this.#isEarly = true;
  }

  receive(upstream: Socket, chunk: Buffer): SuccessorStep {
    const successor = this.#successor;
    if (successor === null) throw new Error("received data before an attempt began");
    const step = successor.receive(chunk);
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
    const { acceptance, login } = this;
    if (acceptance === null || login.key === null) return changed;
    return [acceptance, ...changed, message("K", login.key), message("Z", "I")];
  }
}
