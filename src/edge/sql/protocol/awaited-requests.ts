/**
 * The requests in flight that each produce one ReadyForQuery: a Query, a FunctionCall or a Sync.
 *
 * If an extended-protocol message fails, PostgreSQL skips everything up to the next Sync, including queries. So each request counts
 * the messages before it that have not completed.
 */

interface AwaitedRequest {
  readonly isSync: boolean;
  messagesBefore: number;
}

/** Completed entries are dropped in batches, because a busy pipeline might never drain. */
const completedMax = 1000;

export class AwaitedRequests {
  #requests: AwaitedRequest[] = [];
  #first = 0;
  /** The incomplete messages after the last request. */
  #messagesAfter = 0;
  /** A message has failed, and the client has not sent the Sync yet. */
  isSkipping = false;
  /** How many of the requests are not a Sync. */
  queries = 0;

  get size(): number {
    return this.#requests.length - this.#first;
  }

  /** Whether an error now would leave exactly one ReadyForQuery to come. */
  get failAsOne(): boolean {
    const endsWithOnlySync = this.size - this.queries === 1 && this.#requests.at(-1)?.isSync === true;
    return this.size === 1 || (endsWithOnlySync && this.#requests[this.#first]?.messagesBefore !== 0);
  }

  messageSent(): void {
    this.#messagesAfter++;
  }

  requestSent(isSync: boolean): void {
    if (this.isSkipping && !isSync) return;
    this.#requests.push({ isSync, messagesBefore: this.#messagesAfter });
    this.#messagesAfter = 0;
    this.isSkipping = false;
    if (!isSync) this.queries++;
  }

  messageCompleted(): void {
    const first = this.#requests[this.#first];
    if (first === undefined) this.#messagesAfter = Math.max(0, this.#messagesAfter - 1);
    else if (0 < first.messagesBefore) first.messagesBefore--;
  }

  /** Handles an ErrorResponse. An error of the request itself skips nothing. */
  failed(): void {
    if ((this.#requests[this.#first]?.messagesBefore ?? this.#messagesAfter) === 0) return;
    while (this.#requests[this.#first]?.isSync === false) this.requestCompleted();
    this.isSkipping = this.size === 0;
  }

  requestCompleted(): void {
    if (this.size === 0) return;
    if (!this.#requests[this.#first++]?.isSync) this.queries--;
    if (0 < this.size && this.#first < Math.max(completedMax, this.size)) return;
    this.#requests = this.#requests.slice(this.#first);
    this.#first = 0;
  }

  /** An Execute has begun a COPY. PostgreSQL ignores each Sync before its end, so only the last `syncsAfter` remain. */
  copyBegan(syncsAfter: number): void {
    while (syncsAfter < this.size) this.requestCompleted();
    if (syncsAfter === 0) this.#messagesAfter = 1;
  }
}
