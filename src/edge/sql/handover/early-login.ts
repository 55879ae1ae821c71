/**
 * Logs a client in at the next primary while the present one still serves (EARLY-1).
 *
 * - EARLY-1. Before a planned change a gate tells the edge of each session which member comes next. A log-in takes PostgreSQL some 15 ms of a
 *   core: those of a hundred sessions would make the pause a second longer.
 * - EARLY-2. The next primary is still a standby. Its gate lets only log-ins pass, and nothing of a client before it leads (`early-entry.ts`).
 *   Where that fails, the session logs in after the change.
 */
import type { Socket } from "node:net";
import type { NextPrimary } from "../../../core/model/session.ts";
import type { Login } from "./login.ts";
import type { ExpectedState } from "./restore-steps.ts";
import { Successor } from "./successor.ts";

/** No start-up packet begins so, and no heartbeat. */
export const earlyGreeting = Buffer.from("HOLDFAST-EARLY\n");

export class EarlyLogin {
  readonly next: NextPrimary;
  readonly upstream: Socket;
  readonly #successor: Successor;
  /** Behind the start-up packet. */
  #saidBytes = 0;
  #isBegun = false;

  constructor(next: NextPrimary, upstream: Socket, login: Login) {
    this.next = next;
    this.upstream = upstream;
    this.#successor = new Successor(login, null);
  }

  /** Its gate can be written to. */
  begin(start: Buffer): void {
    this.#isBegun = true;
    this.upstream.write(Buffer.concat([earlyGreeting, start]));
  }

  /** False: it does not come to anything. */
  hear(chunk: Buffer): boolean {
    const step = this.#successor.hear(chunk);
    if (step.kind === "goes-on") this.#say(step.say);
    return step.kind === "goes-on";
  }

  get isBegun(): boolean {
    return this.#isBegun;
  }

  /** The change is there. */
  goOn(remake: ExpectedState): { readonly successor: Successor; readonly saidBytes: number } {
    this.#say(this.#successor.give(remake));
    return { successor: this.#successor, saidBytes: this.#saidBytes };
  }

  #say(words: Buffer): void {
    if (words.length === 0) return;
    this.#saidBytes += words.length;
    this.upstream.write(words);
  }
}
