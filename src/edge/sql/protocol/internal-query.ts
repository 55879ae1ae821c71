/** Runs a gate's or edge's own requests in a client's idle session, one at a time, and hides their responses from the client. */
import { errorIn, type Message, MessageReader } from "../../../host/postgres-messages.ts";
import { isSyncRepWaitCancelled } from "./server-messages.ts";

export interface QueriedSession {
  sendToServer(request: Buffer): void;
  /** Queues NotificationResponse and ParameterStatus messages, which belong to the client. */
  queueForClient(messages: Buffer): void;
}

export interface InternalResponse {
  readonly messages: readonly Message[];
  /** The first SQLSTATE, or null if the request succeeded. A cancelled wait for standbys counts as `queryCancelled`. */
  readonly error: string | null;
}

export const queryCancelled = "57014";
const connectionFailure = "08006";
/**
 * How often a cancelled request is retried. A cancel request that arrives just after the client's statement has finished hits the
 * gate's request instead.
 */
export const retriesMax = 3;

interface Pending {
  readonly request: Buffer;
  readonly retries: number;
  readonly onResponse: (response: InternalResponse) => void;
  readonly messages: Message[];
  error: string | null;
}

export class InternalQuery {
  readonly #session: QueriedSession;
  readonly #reader = new MessageReader();
  #pending: Pending | null = null;
  #isClosed = false;

  constructor(session: QueriedSession) {
    this.#session = session;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** While true, everything from PostgreSQL must go to `receive`. */
  get isPending(): boolean {
    return this.#pending !== null;
  }

  /** `request` must produce one ReadyForQuery. It is sent again up to `retries` times if it is cancelled. */
  send(request: Buffer, onResponse: Pending["onResponse"], retries = retriesMax): void {
    if (this.#isClosed) return onResponse({ messages: [], error: connectionFailure });
    this.#pending = { request, retries, onResponse, messages: [], error: null };
    this.#session.sendToServer(request);
  }

  run(request: Buffer, retries = retriesMax): Promise<InternalResponse> {
    return new Promise((resolve) => this.send(request, resolve, retries));
  }

  receive(chunk: Buffer): void {
    const pending = this.#pending;
    if (pending === null) return;
    for (const message of this.#reader.read(chunk)) {
      const { type, body, bytes } = message;
      if (type === "A" || type === "S") this.#session.queueForClient(bytes);
      else if (type === "E") pending.error ??= errorIn(body).code;
      else if (type !== "N") pending.messages.push(message);
      else if (isSyncRepWaitCancelled(body)) pending.error ??= queryCancelled;
    }
    // A notification may follow at once, and arrive in two parts.
    if (pending.messages.at(-1)?.type !== "Z" || this.#reader.isInMessage) return;
    this.#pending = null;
    const { request, retries, onResponse, error } = pending;
    if (error === queryCancelled && 0 < retries) this.send(request, onResponse, retries - 1);
    else onResponse(pending);
  }

  /** The session has ended: the pending request and all later ones fail. */
  close(): void {
    const pending = this.#pending;
    this.#isClosed = true;
    this.#pending = null;
    pending?.onResponse({ messages: [], error: connectionFailure });
  }
}
