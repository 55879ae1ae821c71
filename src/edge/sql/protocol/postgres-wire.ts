/**
 * PostgreSQL's messages, followed as they pass: who is in a transaction, who waits for a reply. Nothing is copied.
 *
 * Source: PostgreSQL 18, chapter "Frontend/Backend Protocol": after the start-up each message is a type byte and a length
 * (four bytes, counting itself). ReadyForQuery (Z) carries the transaction status: I idle, T in a transaction, E failed.
 */
import { code, MessageCutter, type MessageTap } from "./message-cutter.ts";
import { startMaxBytes } from "./startup-packet.ts";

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

/** What the bytes of one session say about it. Both directions are shown to it as they are passed on. */
export class SessionFollower {
  readonly #fromServer: MessageCutter;
  readonly #fromClient: MessageCutter;
  /** Whether the server has ever been ready: before, there is nothing to finish. */
  #started = false;
  #inTransaction = false;
  /** Messages that the server answers with one ReadyForQuery each. */
  #queries = 0;
  #syncs = 0;
  /** Extended-protocol messages sent with no Sync behind them yet. */
  #unsynced = false;
  /** The same, even if they follow a Query that is still in flight. */
  #isInRequest = false;
  /** Of the queries, those behind such messages. If the messages fail, the server drops all up to the Sync. */
  #queriesBehind = 0;
  #hasFailed = false;
  #isCopying = false;
  /** Behind the end of a copy, which a client may send before the server takes it; null: no copy has ended. */
  #syncsAfterCopy: number | null = null;
  /** The server told an error and was not ready again, or the client took its leave: nothing needs to follow. */
  #isAtEnd = false;
  /** The server may still respond to what the client sent before its Terminate. */
  #hasTerminated = false;

  constructor(taps: { readonly fromClient?: MessageTap; readonly fromServer?: MessageTap } = {}) {
    this.#fromServer = new MessageCutter((type, first) => this.#onServer(type, first), taps.fromServer);
    this.#fromClient = new MessageCutter((type) => this.#onClient(type), taps.fromClient);
  }

  /** The server has been ready once: the client is in. */
  get hasStarted(): boolean {
    return this.#started;
  }

  /** True while cutting the session off would leave somebody without the end of what they have begun. */
  get isBusy(): boolean {
    return this.#started && (this.#inTransaction || this.#isAnswering);
  }

  get isInTransaction(): boolean {
    return this.#inTransaction;
  }

  /** Each statement that the server was sent has been answered to its end, and neither side has said its last word. */
  get isAnswered(): boolean {
    return this.#started && !this.#isAnswering && !this.#isAtEnd;
  }

  /** One side has said its last word: an error that ends the session, or that it leaves. */
  get isAtEnd(): boolean {
    return this.#isAtEnd;
  }

  get hasTerminated(): boolean {
    return this.#hasTerminated;
  }

  /** Nothing is under way. */
  get isQuiet(): boolean {
    return this.isAnswered && !this.#inTransaction;
  }

  /** All that the client has said will be answered, whatever follows. */
  get isBetweenRequests(): boolean {
    return this.#fromClient.isBetweenMessages && !this.#unsynced && !this.#isInRequest;
  }

  /** No request waits for an answer but one that is here: it was ready `readies` times in what is not shown yet. */
  isAnsweredBy(readies: number): boolean {
    return this.#started && this.isBetweenRequests && this.#queries + this.#syncs === readies;
  }

  /** One whole request waits, which an error at its beginning and one ReadyForQuery would answer. */
  get awaitsOneRequest(): boolean {
    const skipped = 0 < this.#syncs ? this.#queriesBehind : 0;
    return this.isAnsweredBy(1 + skipped);
  }

  /** The client sends what a statement under way takes in. */
  get isCopying(): boolean {
    return this.#isCopying;
  }

  /** Between two messages of the server: another one may follow. */
  get isBetweenAnswers(): boolean {
    return this.#fromServer.isBetweenMessages;
  }

  get #isAnswering(): boolean {
    return (
      this.#unsynced ||
      this.#isInRequest ||
      this.#queries + this.#syncs > 0 ||
      !this.#fromClient.isBetweenMessages ||
      !this.#fromServer.isBetweenMessages
    );
  }

  /** Returns how many bytes are PostgreSQL's: what follows is the gate's own word to an edge. */
  fromServer(chunk: Buffer): number {
    return this.#fromServer.cut(chunk);
  }

  /** Must see every byte after the startup packet. Returns how many it consumed: all, or up to a message after which `mustStop` is true. */
  fromClient(chunk: Buffer, mustStop: (() => boolean) | null = null): number {
    return this.#fromClient.cut(chunk, mustStop);
  }

  #onServer(type: number, first: number): void {
    if (type === READY) {
      if (this.#hasFailed && 0 < this.#syncs) this.#queries -= this.#queriesBehind;
      this.#queriesBehind = 0;
      this.#hasFailed = false;
      // The first one ends the start-up and answers nothing.
      if (this.#started && 0 < this.#syncs) this.#syncs--;
      else if (this.#started && 0 < this.#queries) this.#queries--;
      this.#started = true;
      this.#isAtEnd = this.#hasTerminated;
      this.#isCopying = false;
      this.#syncsAfterCopy = null;
      this.#inTransaction = first !== IDLE;
    } else if (type === ERROR) this.#isAtEnd = this.#hasFailed = true;
    else if (type === COPY_IN || type === COPY_BOTH) {
      this.#isCopying = true;
      if (this.#queries > 0) return;
      // A Sync sent before the copy is swallowed by it; the one after the copy is answered.
      this.#syncs = this.#syncsAfterCopy ?? 0;
      this.#unsynced = this.#syncs === 0;
    }
  }

  #onClient(type: number): void {
    // A log-in. Some clients say more before they are in, and that is answered like anything else.
    if (!this.#started && type === PASSWORD) return;
    switch (type) {
      case QUERY:
      case FUNCTION_CALL:
        this.#queries++;
        if (this.#unsynced) this.#queriesBehind++;
        this.#isInRequest = false;
        return;
      case SYNC:
        this.#syncs++;
        if (this.#syncsAfterCopy !== null) this.#syncsAfterCopy++;
        this.#unsynced = this.#isInRequest = false;
        return;
      // The server drops what comes for a copy that it has refused.
      case COPY_DATA:
      case FLUSH:
        return;
      case COPY_DONE:
      case COPY_FAIL:
        this.#syncsAfterCopy = 0;
        return;
      case TERMINATE:
        this.#isAtEnd = this.#hasTerminated = true;
        return;
      default:
        // Parse, Bind, Execute, ...: answered when a Sync comes.
        this.#isInRequest = true;
        if (this.#queries === 0) this.#unsynced = true;
    }
  }
}

const BACKEND_KEY = code("K");

/** What a new session of PostgreSQL tells its client to cancel it by: a process id, and a secret; null: not in these messages. */
export function backendKeyIn(messages: Buffer): Buffer | null {
  for (let at = 0; at + 9 <= messages.length; at += 1 + messages.readUInt32BE(at + 1))
    if (messages[at] === BACKEND_KEY)
      return Buffer.from(messages.subarray(at + 5, at + 1 + messages.readUInt32BE(at + 1)));
  return null;
}

const AUTHENTICATION = code("R");
/** To a client that asks for a newer version of the protocol. */
const NEGOTIATE = code("v");
const PASSWORD = code("p");
/** Of an authentication request: done, and the last word of SCRAM, which comes with it. */
const lastWords = [0, 12];

/** PostgreSQL asks a client that logs in for more, and says nothing else, but perhaps which version of the protocol it speaks. */
export function asksWhoItIs(chunk: Buffer): boolean {
  const isNegotiated = 5 <= chunk.length && chunk[0] === NEGOTIATE;
  const asked = isNegotiated ? chunk.subarray(1 + chunk.readUInt32BE(1)) : chunk;
  return (
    isOneMessage(asked, AUTHENTICATION) && 9 <= asked.length && !lastWords.includes(asked.readUInt32BE(5))
  );
}

/** The answer to that, and nothing else. */
export function tellsWhoItIs(chunk: Buffer): boolean {
  return isOneMessage(chunk, PASSWORD);
}

/** PostgreSQL's last word for now: it waits for the client. */
export function isReady(chunk: Buffer): boolean {
  return chunk.length >= 6 && chunk[chunk.length - 6] === READY && chunk.readUInt32BE(chunk.length - 5) === 5;
}

/** The side that says so ends the session itself. */
export function isTerminate(chunk: Buffer): boolean {
  return isOneMessage(chunk, TERMINATE);
}

function isOneMessage(chunk: Buffer, type: number): boolean {
  return 5 <= chunk.length && chunk[0] === type && chunk.readUInt32BE(1) === chunk.length - 1;
}

export type Encryption = "TLS" | "GSS";

/** What a client says first. */
export type FirstPacket =
  | { readonly kind: "incomplete" }
  /** TLS or GSS encryption: refused with one byte `N`, the client goes on in plain text or leaves. */
  | { readonly kind: "encryption"; readonly by: Encryption; readonly bytes: number }
  /** TLS without a request for it. */
  | { readonly kind: "handshake" }
  /** To end another session's statement: answered by closing. */
  | { readonly kind: "cancel"; readonly bytes: number }
  /** Passed on, with all that follows. */
  | { readonly kind: "start"; readonly bytes: number }
  | { readonly kind: "nonsense" };

const SSL_REQUEST = 80877103;
const GSS_REQUEST = 80877104;
const CANCEL_REQUEST = 80877102;

export function readFirstPacket(bytes: Buffer): FirstPacket {
  if (bytes[0] === tlsHandshake) return { kind: "handshake" };
  if (bytes.length < 8) return { kind: "incomplete" };
  const length = bytes.readUInt32BE(0);
  if (length < 8 || startMaxBytes < length) return { kind: "nonsense" };
  if (bytes.length < length) return { kind: "incomplete" };
  const request = bytes.readUInt32BE(4);
  if (length === 8 && (request === SSL_REQUEST || request === GSS_REQUEST))
    return { kind: "encryption", by: request === SSL_REQUEST ? "TLS" : "GSS", bytes: 8 };
  return { kind: request === CANCEL_REQUEST ? "cancel" : "start", bytes: length };
}
