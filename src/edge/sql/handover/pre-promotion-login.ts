/**
 * Logs a client in at the next primary while the current one still serves it.
 *
 * - PRELOGIN-1. Before a switchover, the gate announces the next primary to the edge of each session. A login takes PostgreSQL about 15 ms
 *   of a core, so a hundred logins after the switchover would make its pause a second longer.
 * - PRELOGIN-2. The next primary is still a standby, and its gate forwards only authentication (`pre-promotion-logins.ts`). If the
 *   pre-promotion login fails, the session logs in after the switchover.
 */
import type { Socket } from "node:net";
import { availableParallelism } from "node:os";
import type { NextPrimary } from "../../../core/model/session.ts";
import type { Login } from "./login.ts";
import type { ExpectedState } from "./restore-steps.ts";
import { SessionRestorer } from "./session-restorer.ts";

/** No startup packet or heartbeat begins with this. */
export const prePromotionGreeting = Buffer.from("HOLDFAST-EARLY\n");

/** Idle sessions log in ahead only while fewer than this have, because every such login is restored during the pause. */
export const idleLoginsMax = 32;

/** So many logins at once keep a primary with the cores of this host busy. With more, the first write waits for all of them. */
export const concurrentLogins = Math.max(4, 2 * availableParallelism());

export class PrePromotionLogin {
  readonly nextPrimary: NextPrimary;
  readonly upstream: Socket;
  readonly #restorer: SessionRestorer;
  /** The number of bytes sent after the startup packet. */
  #sentBytes = 0;
  #hasStarted = false;

  constructor(nextPrimary: NextPrimary, upstream: Socket, login: Login) {
    this.nextPrimary = nextPrimary;
    this.upstream = upstream;
    this.#restorer = new SessionRestorer(login, null);
  }

  /** Called when the connection to the gate is established. */
  begin(startup: Buffer): void {
    this.#hasStarted = true;
    this.upstream.write(Buffer.concat([prePromotionGreeting, startup]));
  }

  /** Handles bytes from the next primary. Returns false if the login has failed. */
  receive(chunk: Buffer): boolean {
    const step = this.#restorer.receive(chunk);
    if (step.kind === "continues") this.#send(step.send);
    return step.kind === "continues";
  }

  get hasStarted(): boolean {
    return this.#hasStarted;
  }

  /** The switchover has begun: restores the session's state. */
  restore(state: ExpectedState): { readonly restorer: SessionRestorer; readonly sentBytes: number } {
    this.#send(this.#restorer.restore(state));
    return { restorer: this.#restorer, sentBytes: this.#sentBytes };
  }

  #send(bytes: Buffer): void {
    if (bytes.length === 0) return;
    this.#sentBytes += bytes.length;
    this.upstream.write(bytes);
  }
}
