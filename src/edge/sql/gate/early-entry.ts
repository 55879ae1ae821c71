/**
 * Accepts the logins that edges make at a standby shortly before a switchover promotes it (EARLY-1).
 *
 * - EARLY-3. Such a session exchanges only authentication messages (GATE-5) until its member is primary, so it reads nothing from a
 *   standby and writes nothing without a lease. It survives the orders that close all other sessions.
 */
import type { Socket } from "node:net";
import type { SpanMs } from "../../../core/model/time.ts";
import { reset } from "../../clients/reset.ts";
import { earlyGreeting } from "../handover/early-login.ts";
import { GateSide, type GateSideOptions } from "./gate-side.ts";

/** The timeout for an edge's greeting, which it sends as soon as it has connected. */
const greetsWithinMs: SpanMs = 1000;
/** An early login is closed after this time, on the assumption that its switchover was cancelled. */
const waitsForMs: SpanMs = 60_000;
const greetingMax = 1000;

export class EarlyEntry {
  readonly #side: GateSide;
  readonly #tryAcceptTls: (socket: Socket, first: Buffer) => boolean;
  readonly #greeting = new Set<Socket>();

  constructor(options: GateSideOptions, tryAcceptTls: (socket: Socket, first: Buffer) => boolean) {
    this.#side = new GateSide(options);
    this.#tryAcceptTls = tryAcceptTls;
    const forEver = { holdAt: Number.POSITIVE_INFINITY, cutAt: Number.POSITIVE_INFINITY };
    this.#side.order({ epoch: 0, mode: "login", ...forEver });
  }

  /** For a connection to a closed gate: waits for an edge's greeting, and resets any other client. */
  await(client: Socket, tcpSocket: Socket): void {
    if (greetingMax <= this.#greeting.size) return reset(tcpSocket);
    this.#greeting.add(tcpSocket);
    const timer = setTimeout(() => reset(tcpSocket), greetsWithinMs);
    const settle = (): void => {
      clearTimeout(timer);
      this.#greeting.delete(tcpSocket);
    };
    client
      .on("error", () => undefined)
      .once("end", () => reset(tcpSocket))
      .once("close", settle)
      .once("data", (first: Buffer) => {
        settle();
        if (!this.tryAccept(client, first, tcpSocket) && !this.#tryAcceptTls(client, first)) reset(tcpSocket);
      });
  }

  /** Takes over a connection that began with `first`. Returns false if that is not the greeting of an early login. */
  tryAccept(client: Socket, first: Buffer, tcpSocket: Socket): boolean {
    if (!first.subarray(0, earlyGreeting.length).equals(earlyGreeting)) return false;
    client.pause().removeAllListeners("data").removeAllListeners("end");
    const session = this.#side.admit(client, tcpSocket);
    if (session === null) return true;
    setTimeout(() => {
      if (this.#side.sessions.has(session)) session.destroy();
    }, waitsForMs).unref();
    if (earlyGreeting.length < first.length) client.unshift(first.subarray(earlyGreeting.length));
    client.resume();
    return true;
  }

  /** The member is primary now, so these sessions follow the orders for a primary. */
  enter(primary: GateSide): void {
    primary.takeOver(this.#side);
  }

  close(): void {
    for (const tcpSocket of this.#greeting) reset(tcpSocket);
    this.#side.close();
  }
}
