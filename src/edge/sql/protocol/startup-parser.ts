/**
 * Parses what a client sends before its session starts: encryption requests, then a startup packet or a cancel request. The parser does
 * no I/O.
 *
 * - SQLCLIENT-1. Plain text that follows an SSLRequest is never treated as if it had arrived over TLS (CVE-2021-23214).
 * - SQLCLIENT-2. Like PostgreSQL, it declines each kind of encryption only once. Otherwise unread responses could pile up.
 */
import { type Encryption, type FirstPacket, readFirstPacket } from "./postgres-wire.ts";

export type StartupStep =
  | { readonly kind: "incomplete" }
  /** The client violates the protocol. */
  | Extract<FirstPacket, { readonly kind: "invalid" }>
  /** The client began a direct handshake, and TLS is not configured. */
  | { readonly kind: "no-tls" }
  /** An encryption request is declined, and the client may continue in plain text. */
  | { readonly kind: "refused" }
  /** `handshake`: the bytes of a direct handshake so far, or null if the client sent an SSLRequest, and waits for the response. */
  | { readonly kind: "tls"; readonly handshake: Buffer | null }
  | { readonly kind: "start" | "cancel"; readonly packet: Buffer; readonly rest: Buffer };

const emptyBuffer = Buffer.alloc(0);

export class StartupParser {
  readonly #supportsTls: boolean;
  readonly #refused: Encryption[] = [];
  #isSecure = false;
  #buffered: Buffer = emptyBuffer;

  constructor(supportsTls: boolean) {
    this.#supportsTls = supportsTls;
  }

  get isSecure(): boolean {
    return this.#isSecure;
  }

  /** The bytes that were received and not consumed yet. */
  get bytes(): Buffer {
    return this.#buffered;
  }

  /** The next packet, without consuming it. */
  get packet(): FirstPacket {
    return readFirstPacket(this.#buffered);
  }

  /** Stores `bytes` without copying them. */
  append(bytes: Buffer): void {
    this.#buffered = this.#buffered.length === 0 ? bytes : Buffer.concat([this.#buffered, bytes]);
  }

  next(): StartupStep {
    const { packet } = this;
    switch (packet.kind) {
      case "incomplete":
      case "invalid":
        return packet;
      case "handshake":
        return this.#supportsTls && !this.#isSecure ? this.#beginTls(this.#buffered) : { kind: "no-tls" };
      case "encryption":
        return this.#negotiate(packet.by, this.#buffered.subarray(packet.bytes));
      case "cancel":
      case "start": {
        const first = this.#buffered;
        this.#buffered = emptyBuffer;
        const [whole, rest] = [first.subarray(0, packet.bytes), first.subarray(packet.bytes)];
        return { kind: packet.kind, packet: whole, rest };
      }
      default:
        return packet satisfies never;
    }
  }

  #negotiate(by: Encryption, rest: Buffer): StartupStep {
    // SQLCLIENT-2.
    if (this.#refused.includes(by) || this.#isSecure) return { kind: "invalid" };
    // SQLCLIENT-1.
    if (by === "TLS" && this.#supportsTls)
      return rest.length > 0 ? { kind: "invalid" } : this.#beginTls(null);
    this.#refused.push(by);
    this.#buffered = rest;
    return { kind: "refused" };
  }

  #beginTls(handshake: Buffer | null): StartupStep {
    this.#isSecure = true;
    this.#buffered = emptyBuffer;
    return { kind: "tls", handshake };
  }
}
