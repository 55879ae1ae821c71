/** Groups a client's messages into requests: the messages up to one after which the client may wait for a response. */

import { analyzedMaxBytes } from "../protocol/message-splitter.ts";
import { type ClientMessage, clientMessage } from "./client-message.ts";
import { ResponseDigest } from "./response-digest.ts";
import { type Fragment, Framer } from "./wire.ts";

export interface Request {
  readonly messages: readonly ClientMessage[];
  readonly text: string;
  /** Whether the request can be sent again. It cannot if it contains COPY data or a part of a long message. */
  readonly isRepeatable: boolean;
  /** A digest of the response that the client has received so far. */
  readonly delivered: ResponseDigest;
  /** The number of messages whose response is not complete. */
  pendingMessages: number;
}

export class RequestQueue {
  readonly #framer = new Framer(
    (type, text, fragment) => this.#add(type, text, fragment),
    (type) => type === "d",
  );
  readonly #ready: Request[] = [];
  #messages: ClientMessage[] = [];
  #text = "";
  #bytes = 0;

  get length(): number {
    return this.#ready.length;
  }

  /** The size of the complete requests in the queue. */
  get bytes(): number {
    return this.#bytes;
  }

  get next(): Request | undefined {
    return this.#ready[0];
  }

  get isEmpty(): boolean {
    return this.#ready.length === 0 && this.#text === "" && this.#framer.isBetweenMessages;
  }

  get isInMessage(): boolean {
    return this.#framer.isInMessage;
  }

  /** All bytes that are still queued, including incomplete requests and messages. */
  get unsent(): string {
    return this.#ready.map(({ text }) => text).join("") + this.#text + this.#framer.rest;
  }

  /** Whether complete messages wait for the Sync or Flush that ends their request. */
  get hasPartial(): boolean {
    return this.#text !== "";
  }

  /** Turns the messages that still await a Sync or Flush into a request of their own. */
  endPartial(): void {
    if (this.hasPartial) this.#end(true);
  }

  receive(chunk: string): void {
    this.#framer.feed(chunk);
  }

  take(): void {
    this.#bytes -= this.#ready.shift()?.text.length ?? 0;
  }

  #add(type: string, text: string, fragment: Fragment): void {
    if (fragment !== "tail") this.#messages.push(clientMessage(text, fragment === "whole"));
    this.#text += text;
    const isComplete = fragment === "whole";
    if (isComplete && "PBDEC".includes(type) && this.#text.length < analyzedMaxBytes) return;
    this.#end(isComplete && "PBDECSHQ".includes(type));
  }

  #end(isRepeatable: boolean): void {
    this.#ready.push({
      messages: this.#messages,
      text: this.#text,
      isRepeatable,
      delivered: new ResponseDigest(),
      pendingMessages: 0,
    });
    this.#bytes += this.#text.length;
    this.#messages = [];
    this.#text = "";
  }
}
