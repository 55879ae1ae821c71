/**
 * Accepts the logins that edges make at a standby shortly before a switchover promotes it (PRELOGIN-1).
 *
 * - PRELOGIN-3. Such a session exchanges only authentication messages (GATE-5) until its member is primary, so it reads nothing from a
 *   standby and writes nothing without a lease. It survives the orders that close all other sessions.
 */
import type { Socket } from "node:net";
import type { SpanMs } from "../../../core/model/time.ts";
import { reset } from "../../clients/reset.ts";
import { prePromotionGreeting } from "../handover/pre-promotion-login.ts";
import { SessionGroup, type SessionGroupOptions } from "./session-group.ts";

/** The timeout for an edge's greeting, which it sends as soon as it has connected. */
const greetingTimeoutMs: SpanMs = 1000;
/** A pre-promotion login is closed after this time, on the assumption that its switchover was cancelled. */
const promotionTimeoutMs: SpanMs = 60_000;
const awaitingGreetingMax = 1000;

export class PrePromotionLogins {
  readonly #group: SessionGroup;
  readonly #tryAcceptOther: (socket: Socket, firstBytes: Buffer) => boolean;
  readonly #awaitingGreeting = new Set<Socket>();

  constructor(options: SessionGroupOptions, tryAcceptOther: (socket: Socket, firstBytes: Buffer) => boolean) {
    this.#group = new SessionGroup(options);
    this.#tryAcceptOther = tryAcceptOther;
    const noDeadlines = { holdAt: Number.POSITIVE_INFINITY, cutAt: Number.POSITIVE_INFINITY };
    this.#group.applyCommand({ epoch: 0, mode: "login", ...noDeadlines });
  }

  /** For a connection to a closed gate: waits for an edge's greeting, and resets any other client. */
  awaitGreeting(client: Socket, tcpSocket: Socket): void {
    if (awaitingGreetingMax <= this.#awaitingGreeting.size) return reset(tcpSocket);
    this.#awaitingGreeting.add(tcpSocket);
    const timer = setTimeout(() => reset(tcpSocket), greetingTimeoutMs);
    const settle = (): void => {
      clearTimeout(timer);
      this.#awaitingGreeting.delete(tcpSocket);
    };
    client
      .on("error", () => undefined)
      .once("end", () => reset(tcpSocket))
      .once("close", settle)
      .once("data", (firstBytes: Buffer) => {
        settle();
        if (!this.tryAccept(client, firstBytes, tcpSocket) && !this.#tryAcceptOther(client, firstBytes))
          reset(tcpSocket);
      });
  }

  /** Takes over a connection that began with `firstBytes`. Returns false if that is not the greeting of a pre-promotion login. */
  tryAccept(client: Socket, firstBytes: Buffer, tcpSocket: Socket): boolean {
    if (!firstBytes.subarray(0, prePromotionGreeting.length).equals(prePromotionGreeting)) return false;
    client.pause().removeAllListeners("data").removeAllListeners("end");
    const session = this.#group.admit(client, tcpSocket);
    if (session === null) return true;
    setTimeout(() => {
      if (this.#group.sessions.has(session)) session.destroy();
    }, promotionTimeoutMs).unref();
    if (prePromotionGreeting.length < firstBytes.length)
      client.unshift(firstBytes.subarray(prePromotionGreeting.length));
    client.resume();
    return true;
  }

  /** The member is primary now, so these sessions follow the orders for a primary. */
  transferTo(primary: SessionGroup): void {
    primary.takeOver(this.#group);
  }

  close(): void {
    for (const tcpSocket of this.#awaitingGreeting) reset(tcpSocket);
    this.#group.close();
  }
}
