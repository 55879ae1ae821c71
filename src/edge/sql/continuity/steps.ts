/** The messages that were sent to PostgreSQL and await their responses, in order. Source: PostgreSQL 18, "Message Flow". */
import type { ClientMessage, Request } from "./request.ts";

export type Role =
  | "client"
  /** The Describe that the edge adds to a Parse of the client. */
  | "description"
  /** The statements of a `Guard`: its probe, and the commit or rollback after it. */
  | "probe"
  | "ending"
  /** Any other message that the edge itself sends. */
  | "internal"
  /** A message that the edge sends to provoke an error. The client receives `error` instead of PostgreSQL's. */
  | { readonly error: string };

export interface Step {
  readonly message: ClientMessage;
  readonly role: Role;
  /** The request that the message belongs to, or null if the client does not wait for its response. */
  readonly request: Request | null;
  /** How many CopyDone and CopyFail messages were sent before it. */
  readonly copyEnds: number;
}

export class Steps {
  #steps: Step[] = [];
  #at = 0;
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

  get first(): Step | undefined {
    return this.#steps[this.#at];
  }

  get all(): readonly Step[] {
    return this.#steps.slice(this.#at);
  }

  add(message: ClientMessage, role: Role, request: Request | null): void {
    const { type } = message;
    if (type === "c" || type === "f") {
      this.#copyEnds++;
      this.#isCopying = false;
    } else if (type === "S" && this.#isCopying) {
      this.#hasIgnoredSync = true;
      return;
    } else if (type === "S") this.#isSkipping = false;
    if (this.#isSkipping || !"PBDECSQF".includes(type)) return;
    this.#steps.push({ message, role, request, copyEnds: this.#copyEnds });
    if (request !== null) request.pendingMessages++;
  }

  /** The first step has begun a COPY FROM STDIN. Removes the Syncs that PostgreSQL ignores, and returns their requests. */
  beginCopy(): readonly (Request | null)[] {
    const { all } = this;
    const copyEnds = this.first?.copyEnds;
    const isIgnored = (step: Step) => step.copyEnds === copyEnds && step.message.type === "S";
    const requests = all.filter(isIgnored).map(({ request }) => request);
    for (const request of requests) if (request !== null) request.pendingMessages--;
    this.#steps = all.filter((step) => !isIgnored(step));
    this.#at = 0;
    this.#isCopying = copyEnds === this.#copyEnds;
    this.#hasIgnoredSync = requests.length > 0;
    return requests;
  }

  /** The first step has completed or failed. Returns true if it was a COPY with a Sync inside. */
  endCopy(): boolean {
    const hasIgnoredSync = this.#hasIgnoredSync;
    this.#isCopying = this.#hasIgnoredSync = false;
    return hasIgnoredSync;
  }

  shift(): void {
    const request = this.first?.request;
    if (request) request.pendingMessages--;
    // `Array.shift` moves all elements of a long pipeline each time.
    if (++this.#at * 2 < this.#steps.length || (this.#at < 1024 && this.#at < this.#steps.length)) return;
    this.#steps = this.#at < this.#steps.length ? this.#steps.slice(this.#at) : [];
    this.#at = 0;
  }

  /** Returns the requests of the steps that were removed. */
  skipToSync(): readonly (Request | null)[] {
    const skipped: (Request | null)[] = [];
    for (let step = this.first; step !== undefined && step.message.type !== "S"; step = this.first) {
      skipped.push(step.request);
      this.shift();
    }
    this.#isSkipping = this.first === undefined;
    return skipped;
  }
}
