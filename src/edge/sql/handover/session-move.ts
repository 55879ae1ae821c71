/** One move of a session: tries members until one has logged the client in and restored its state. The client waits meanwhile. */
import type { Socket } from "node:net";
import type { InstantMs } from "../../../core/model/time.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import { message } from "../../../host/postgres-messages.ts";
import type { EarlyLogin } from "./early-login.ts";
import { Login, type SeenLogin } from "./login.ts";
import type { ExpectedState } from "./restore-steps.ts";
import { Successor, type SuccessorStep } from "./successor.ts";

export class SessionMove {
  readonly since: InstantMs = monotonicNow();
  readonly login: SeenLogin;
  /** LOGIN-2. The messages that complete the client's own login; null: it is already logged in. */
  readonly acceptance: Buffer | null;
  readonly #clientKey: Buffer | null;
  readonly #remake: ExpectedState;
  #successor: Successor | null = null;
  /** Sent after the startup packet in the current attempt. */
  #saidBytes = 0;
  #isEarly = false;

  constructor(
    login: SeenLogin,
    clientKey: Buffer | null,
    remake: ExpectedState,
    acceptance: Buffer | null = null,
  ) {
    this.acceptance = acceptance;
    this.login = login;
    this.#clientKey = clientKey;
    this.#remake = remake;
  }

  get saidBytes(): number {
    return this.#saidBytes;
  }

  /** The current attempt uses an early login. */
  get isEarly(): boolean {
    return this.#isEarly;
  }

  /** Starts an attempt on a new connection. */
  begin(upstream: Socket, start: Buffer): void {
    this.#isEarly = false;
    this.#successor = new Successor(new Login(this.#clientKey), this.#remake);
    this.#saidBytes = 0;
    upstream.write(start);
  }

  /** Starts an attempt with the login that was made before the switchover (EARLY-1). */
  goOnWith(early: EarlyLogin): void {
    const { successor, saidBytes } = early.goOn(this.#remake);
    this.#successor = successor;
    this.#saidBytes = saidBytes;
    this.#isEarly = true;
  }

  hear(upstream: Socket, chunk: Buffer): SuccessorStep {
    const successor = this.#successor;
    if (successor === null) throw new Error("a member speaks before it was asked");
    const step = successor.hear(chunk);
    if (step.kind === "goes-on" && step.say.length > 0) {
      this.#saidBytes += step.say.length;
      upstream.write(step.say);
    }
    return step;
  }

  /** ParameterStatus messages for the values that have changed, and the end of the client's login if that was interrupted. */
  news(settings: ReadonlyMap<string, string>): readonly Buffer[] {
    const changed = [...settings]
      .filter(([name, value]) => this.login.settings.get(name) !== value)
      .map(([name, value]) => message("S", `${name}\0${value}\0`));
    const { acceptance, login } = this;
    if (acceptance === null || login.key === null) return changed;
    return [acceptance, ...changed, message("K", login.key), message("Z", "I")];
  }
}
