/**
 * Tracks the protocol state of a session from its messages: whether a transaction is open, and which requests are in flight.
 *
 * Source: PostgreSQL 18, "Frontend/Backend Protocol". ReadyForQuery (Z) carries the transaction status: I idle, T in a block, E failed.
 */
import type { BorrowedBytes } from "../../clients/shared-read-buffer.ts";
import { AwaitedRequests } from "./awaited-requests.ts";
import { code, type MessageObserver, MessageSplitter, typeSet } from "./message-splitter.ts";
import { startupMaxBytes } from "./startup-packet.ts";

/** The first byte of a TLS handshake. No packet of PostgreSQL's begins with it: their lengths begin with zeros. */
const tlsHandshake = 22;

const READY = code("Z");
const ERROR = code("E");
const COPY_IN = code("G");
const COPY_BOTH = code("W");
const IDLE = code("I");
const QUERY = code("Q");
const FUNCTION_CALL = code("F");
const SYNC = code("S");
const TERMINATE = code("X");
const FLUSH = code("H");
const [COPY_DATA, COPY_DONE, COPY_FAIL] = [..."dcf"].map(code);
/** The last response to a Parse, Bind, Close, Describe or Execute. */
const completesMessage = typeSet("123TnCIs");

/** The caller must pass in both directions of a session, in the order in which it forwards them. */
export class ProtocolState {
  readonly #fromServer: MessageSplitter;
  readonly #fromClient: MessageSplitter;
  #isLoginComplete = false;
  #inTransaction = false;
  readonly #awaited = new AwaitedRequests();
  /** Extended-protocol messages were sent, and no Sync after them. */
  #unsynced = false;
  /** Like `#unsynced`, but also set if the messages follow a Query that is still in flight. */
  #isInRequest = false;
  #isCopying = false;
  /** Syncs since CopyDone or CopyFail, which a client may send before the server has begun the COPY, or null if it has sent neither. */
  #syncsAfterCopy: number | null = null;
  /** The server has sent an error and no ReadyForQuery after it, or the client has sent Terminate. */
  #mayBeClosing = false;
  /** The server may still respond to what the client sent before its Terminate. */
  #hasTerminated = false;

  constructor(
    observers: { readonly fromClient?: MessageObserver; readonly fromServer?: MessageObserver } = {},
  ) {
    this.#fromServer = new MessageSplitter(
      (type, first) => this.#onServer(type, first),
      observers.fromServer,
    );
    this.#fromClient = new MessageSplitter((type) => this.#onClient(type), observers.fromClient);
  }

  /** The login is complete. */
  get isLoginComplete(): boolean {
    return this.#isLoginComplete;
  }

  /** A transaction is open, or a request is in flight. */
  get isBusy(): boolean {
    return this.#isLoginComplete && (this.#inTransaction || this.#isInFlight());
  }

  get isInTransaction(): boolean {
    return this.#inTransaction;
  }

  /** Every request has its complete response, and neither side is closing the session. */
  get hasAllResponses(): boolean {
    return this.#isLoginComplete && !this.#isInFlight() && !this.#mayBeClosing;
  }

  /** The last message was an error that may be fatal, or the client has sent Terminate. */
  get mayBeClosing(): boolean {
    return this.#mayBeClosing;
  }

  get hasTerminated(): boolean {
    return this.#hasTerminated;
  }

  /** No transaction is open, and no request is in flight. */
  get isIdle(): boolean {
    return this.hasAllResponses && !this.#inTransaction;
  }

  /** The client's last request is complete, so the server will respond without further input. */
  get isBetweenRequests(): boolean {
    return this.#fromClient.isBetweenMessages && !this.#unsynced && !this.#isInRequest;
  }

  /** Whether `readyCount` more ReadyForQuery messages complete all requests. */
  isCompletedBy(readyCount: number): boolean {
    return this.#isLoginComplete && this.isBetweenRequests && this.#awaited.size === readyCount;
  }

  /** Exactly one complete request is in flight, so an error and one ReadyForQuery would be a valid response. */
  get awaitsOneRequest(): boolean {
    return this.#isLoginComplete && this.isBetweenRequests && this.#awaited.failAsOne;
  }

  /** The server expects COPY data. */
  get isCopying(): boolean {
    return this.#isCopying;
  }

  /** No message of the server is partly forwarded, so another message can be inserted. */
  get isBetweenResponses(): boolean {
    return this.#fromServer.isBetweenMessages;
  }

  #isInFlight(): boolean {
    return (
      this.#unsynced ||
      this.#isInRequest ||
      this.#awaited.size > 0 ||
      !this.#fromClient.isBetweenMessages ||
      !this.#fromServer.isBetweenMessages
    );
  }

  /** Returns how many bytes are from PostgreSQL. The rest is a state report of the gate (STATEREPORT-1). */
  fromServer(chunk: BorrowedBytes): number {
    return this.#fromServer.feed(chunk);
  }

  /**
   * Must be called with every byte after the startup packet. Returns how many it consumed: all, or up to a message after which
   * `mustStop` is true.
   */
  fromClient(chunk: BorrowedBytes, mustStop: (() => boolean) | null = null): number {
    return this.#fromClient.feed(chunk, mustStop);
  }

  #onServer(type: number, first: number): void {
    if (completesMessage[type] === 1) this.#awaited.messageCompleted();
    else if (type === READY) {
      // The first ReadyForQuery ends the login, and belongs to no request.
      if (this.#isLoginComplete) this.#awaited.requestCompleted();
      this.#isLoginComplete = true;
      this.#mayBeClosing = this.#hasTerminated;
      this.#isCopying = false;
      this.#syncsAfterCopy = null;
      this.#inTransaction = first !== IDLE;
    } else if (type === ERROR) {
      this.#mayBeClosing = true;
      this.#awaited.failed();
      this.#unsynced ||= this.#awaited.isSkipping;
    } else if (type === COPY_IN || type === COPY_BOTH) {
      this.#isCopying = true;
      if (this.#awaited.queries > 0) return;
      this.#awaited.copyBegan(this.#syncsAfterCopy ?? 0);
      this.#unsynced = this.#awaited.size === 0;
    }
  }

  #onClient(type: number): void {
    // Some clients send requests before their login is complete. Those count like any other.
    if (!this.#isLoginComplete && type === PASSWORD) return;
    switch (type) {
      case QUERY:
      case FUNCTION_CALL:
        this.#awaited.requestSent(false);
        this.#isInRequest = false;
        return;
      case SYNC:
        this.#awaited.requestSent(true);
        if (this.#syncsAfterCopy !== null) this.#syncsAfterCopy++;
        this.#unsynced = this.#isInRequest = false;
        return;
      // These have no response, even if the COPY has failed.
      case COPY_DATA:
      case FLUSH:
        return;
      case COPY_DONE:
      case COPY_FAIL:
        this.#syncsAfterCopy = 0;
        return;
      case TERMINATE:
        this.#mayBeClosing = this.#hasTerminated = true;
        return;
      default:
        // Parse, Bind, Describe, Execute and Close: their request ends with a Sync.
        this.#isInRequest = true;
        this.#awaited.messageSent();
        if (this.#awaited.queries === 0) this.#unsynced = true;
    }
  }
}

const BACKEND_KEY = code("K");

/** The body of BackendKeyData, a process ID and a secret, or null if it is not among these messages. */
export function backendKeyIn(messages: Buffer): Buffer | null {
  for (let at = 0; at + 9 <= messages.length; at += 1 + messages.readUInt32BE(at + 1))
    if (messages[at] === BACKEND_KEY)
      return Buffer.from(messages.subarray(at + 5, at + 1 + messages.readUInt32BE(at + 1)));
  return null;
}

const AUTHENTICATION = code("R");
/** NegotiateProtocolVersion. */
const NEGOTIATE = code("v");
const PASSWORD = code("p");
/** AuthenticationOk and AuthenticationSASLFinal, which reveal that a login has succeeded. */
const finalAuthCodes = [0, 12];

/** Whether the chunk is exactly one authentication request that needs a response, perhaps after NegotiateProtocolVersion. */
export function isAuthRequest(chunk: BorrowedBytes): boolean {
  const isNegotiated = 5 <= chunk.length && chunk[0] === NEGOTIATE;
  const request = isNegotiated ? chunk.subarray(1 + chunk.readUInt32BE(1)) : chunk;
  return (
    isOneMessage(request, AUTHENTICATION) &&
    9 <= request.length &&
    !finalAuthCodes.includes(request.readUInt32BE(5))
  );
}

/** Whether the chunk is exactly one password or SASL message. */
export function isPasswordMessage(chunk: BorrowedBytes): boolean {
  return isOneMessage(chunk, PASSWORD);
}

/** Whether the chunk ends with ReadyForQuery. */
export function endsWithReadyForQuery(chunk: BorrowedBytes): boolean {
  return chunk.length >= 6 && chunk[chunk.length - 6] === READY && chunk.readUInt32BE(chunk.length - 5) === 5;
}

export function isTerminate(chunk: BorrowedBytes): boolean {
  return isOneMessage(chunk, TERMINATE);
}

function isOneMessage(chunk: BorrowedBytes, type: number): boolean {
  return 5 <= chunk.length && chunk[0] === type && chunk.readUInt32BE(1) === chunk.length - 1;
}

export type Encryption = "TLS" | "GSS";

/** The first packet on a connection. */
export type FirstPacket =
  | { readonly kind: "incomplete" }
  /** SSLRequest or GSSENCRequest. */
  | { readonly kind: "encryption"; readonly by: Encryption; readonly bytes: number }
  /** A direct TLS handshake. */
  | { readonly kind: "handshake" }
  /** CancelRequest. The server responds by closing the connection. */
  | { readonly kind: "cancel"; readonly bytes: number }
  /** StartupMessage. */
  | { readonly kind: "start"; readonly bytes: number }
  /** `isTooLong`: a StartupMessage that exceeds the limit, as opposed to another protocol. */
  | { readonly kind: "invalid"; readonly isTooLong?: boolean };

/** The request codes that replace the protocol version in a first packet. */
const SSL_REQUEST = 80877103;
const GSS_REQUEST = 80877104;
const CANCEL_REQUEST = 80877102;

export function readFirstPacket(bytes: Buffer): FirstPacket {
  if (bytes[0] === tlsHandshake) return { kind: "handshake" };
  if (bytes.length < 8) return { kind: "incomplete" };
  const length = bytes.readUInt32BE(0);
  if (length < 8) return { kind: "invalid" };
  if (startupMaxBytes < length) return { kind: "invalid", isTooLong: bytes.readUInt16BE(4) === 3 };
  if (bytes.length < length) return { kind: "incomplete" };
  const request = bytes.readUInt32BE(4);
  if (length === 8 && (request === SSL_REQUEST || request === GSS_REQUEST))
    return { kind: "encryption", by: request === SSL_REQUEST ? "TLS" : "GSS", bytes: 8 };
  return { kind: request === CANCEL_REQUEST ? "cancel" : "start", bytes: length };
}
