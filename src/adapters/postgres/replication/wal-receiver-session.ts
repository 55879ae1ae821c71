/** The server side of a session with PostgreSQL's own WAL receiver, which connects to a warm replication connection. */
import type { Socket } from "node:net";
import { type Message, MessageReader } from "../../../host/postgres-messages.ts";

/** Reads, in order, the requests of a WAL receiver for which the agent acts as the upstream. */
export class WalReceiverSession {
  readonly #receiver: Socket;
  readonly #reader = new MessageReader();
  #messages: Message[] = [];
  #wake: () => void = () => undefined;
  #first: Buffer | null = Buffer.alloc(0);
  #upstream: Socket | null = null;

  constructor(receiver: Socket) {
    this.#receiver = receiver;
    receiver.on("data", (chunk: Buffer) => {
      try {
        this.#take(chunk);
      } catch {
        receiver.destroy();
      }
    });
    receiver.on("close", () => this.#wake());
  }

  #take(chunk: Buffer): void {
    if (this.#upstream !== null) {
      this.#upstream.write(chunk);
      return;
    }
    let rest = chunk;
    if (this.#first !== null) {
      // The first packet has no type byte.
      const bytes = Buffer.concat([this.#first, chunk]);
      this.#first = bytes;
      if (bytes.length < 4 || bytes.length < bytes.readUInt32BE(0)) return;
      this.#first = null;
      rest = bytes.subarray(bytes.readUInt32BE(0));
    }
    this.#messages.push(...this.#reader.read(rest));
    this.#wake();
  }

  async startUp(): Promise<void> {
    while (this.#first !== null) await this.#more();
  }

  async query(): Promise<string> {
    for (;;) {
      const said = await this.#next();
      if (said.type === "Q") return said.body.toString("utf8", 0, said.body.length - 1);
    }
  }

  async copyDone(): Promise<void> {
    while ((await this.#next()).type !== "c");
  }

  /** Messages after the last request are forwarded first. */
  passTo(upstream: Socket): void {
    this.#upstream = upstream;
    upstream.write(Buffer.concat([...this.#messages.map(({ bytes }) => bytes), this.#reader.rest]));
  }

  async #next(): Promise<Message> {
    for (;;) {
      const said = this.#messages.shift();
      if (said) return said;
      await this.#more();
    }
  }

  async #more(): Promise<void> {
    if (this.#receiver.destroyed) throw new Error("the receiver left");
    await new Promise<void>((resolve) => {
      this.#wake = resolve;
    });
  }
}
