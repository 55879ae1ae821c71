/** The messages that were sent to PostgreSQL and await their responses, in order. Source: PostgreSQL 18, "Message Flow". */
import type { ClientMessage } from "./client-message.ts";
import type { Request } from "./request.ts";

export type MessagePurpose =
  | "client"
  /** The Describe that the edge adds to a Parse of the client. */
  | "description"
  /** The statements of a `TicketExchange`: its ticket query, and the commit or rollback after it. */
  | "ticket-query"
  | "commit-or-rollback"
  /** CONTINUITY-16. A message that precedes a pipelined write. */
  | "ticket-setup"
  /** CONTINUITY-17. */
  | "trigger-check"
  /** Any other message that the edge itself sends. */
  | "internal"
  /** A message that the edge sends to provoke an error. The client receives `error` instead of PostgreSQL's. */
  | { readonly error: string };

export interface SentMessage {
  readonly message: ClientMessage;
  readonly purpose: MessagePurpose;
  /** The request that the message belongs to, or null if the client does not wait for its response. */
  readonly request: Request | null;
  /** How many CopyDone and CopyFail messages were sent before it. */
  readonly copyEnds: number;
}

export class InFlightMessages {
  #messages: SentMessage[] = [];
  #head = 0;
  /** After an error in the extended protocol, PostgreSQL ignores all messages up to a Sync. */
  #isSkipping = false;
  #copyEnds = 0;
  /** PostgreSQL reads the next message as part of a COPY in the extended protocol, and ignores a Sync. */
  #isCopying = false;
  /** Whether PostgreSQL has ignored a Sync since the current COPY began. */
  #hasIgnoredSync = false;

  get isSkipping(): boolean {
    return this.#isSkipping;
  }

  get first(): SentMessage | undefined {
    return this.#messages[this.#head];
  }

  get all(): readonly SentMessage[] {
    return this.#messages.slice(this.#head);
  }

  add(message: ClientMessage, purpose: MessagePurpose, request: Request | null): void {
    const { type } = message;
    if (type === "c" || type === "f") {
      this.#copyEnds++;
      this.#isCopying = false;
    } else if (type === "S" && this.#isCopying) {
      this.#hasIgnoredSync = true;
      return;
    } else if (type === "S") this.#isSkipping = false;
    if (this.#isSkipping || !"PBDECSQF".includes(type)) return;
    this.#messages.push({ message, purpose, request, copyEnds: this.#copyEnds });
    if (request !== null) request.pendingMessages++;
  }

  /** The first message has begun a COPY FROM STDIN. Removes the Syncs that PostgreSQL ignores, and returns their requests. */
  beginCopy(): readonly (Request | null)[] {
    const { all } = this;
    const copyEnds = this.first?.copyEnds;
    const isIgnored = (sent: SentMessage) => sent.copyEnds === copyEnds && sent.message.type === "S";
    const requests = all.filter(isIgnored).map(({ request }) => request);
    for (const request of requests) if (request !== null) request.pendingMessages--;
    this.#messages = all.filter((sent) => !isIgnored(sent));
    this.#head = 0;
    this.#isCopying = copyEnds === this.#copyEnds;
    this.#hasIgnoredSync = requests.length > 0;
    return requests;
  }

  /** The first message has completed or failed. Returns true if it was a COPY with a Sync inside. */
  endCopy(): boolean {
    const hasIgnoredSync = this.#hasIgnoredSync;
    this.#isCopying = this.#hasIgnoredSync = false;
    return hasIgnoredSync;
  }

  shift(): void {
    const request = this.first?.request;
    if (request) request.pendingMessages--;
    // `Array.shift` moves all elements of a long pipeline each time.
    if (++this.#head * 2 < this.#messages.length || (this.#head < 1024 && this.#head < this.#messages.length))
      return;
    this.#messages = this.#head < this.#messages.length ? this.#messages.slice(this.#head) : [];
    this.#head = 0;
  }

  /** Returns the requests of the messages that were removed. */
  skipToSync(): readonly (Request | null)[] {
    const skipped: (Request | null)[] = [];
    for (let sent = this.first; sent !== undefined && sent.message.type !== "S"; sent = this.first) {
      skipped.push(sent.request);
      this.shift();
    }
    this.#isSkipping = this.first === undefined;
    return skipped;
  }
}
