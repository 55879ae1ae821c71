/** The server side of a session with PostgreSQL's own WAL receiver, which connects to a warm replication connection. */
import type { Socket } from "node:net";
import { type Message, MessageReader } from "../../../host/postgres-messages.ts";

/** Reads, in order, the requests of a WAL receiver for which the agent acts as the upstream. */
export class WalReceiverSession {
  readonly #receiver: Socket;
  readonly #reader = new MessageReader();
  #messages: Message[] = [];
  #wake: () => void = () => undefined;
  #startupBytes: Buffer | null = Buffer.alloc(0);
  #upstream: Socket | null = null;

  constructor(receiver: Socket) {
    this.#receiver = receiver;
    receiver.on("data", (chunk: Buffer) => {
      try {
        this.#onData(chunk);
      } catch {
        receiver.destroy();
      }
    });
    receiver.on("close", () => this.#wake());
  }

  #onData(chunk: Buffer): void {
    if (this.#upstream !== null) {
      this.#upstream.write(chunk);
      return;
    }
    let rest = chunk;
    if (this.#startupBytes !== null) {
      // The first packet has no type byte.
      const bytes = Buffer.concat([this.#startupBytes, chunk]);
      this.#startupBytes = bytes;
      if (bytes.length < 4 || bytes.length < bytes.readUInt32BE(0)) return;
      this.#startupBytes = null;
      rest = bytes.subarray(bytes.readUInt32BE(0));
    }
    this.#messages.push(...this.#reader.read(rest));
    this.#wake();
  }

  async startUp(): Promise<void> {
    while (this.#startupBytes !== null) await this.#waitForData();
  }

  async query(): Promise<string> {
    for (;;) {
      const received = await this.#next();
      if (received.type === "Q") return received.body.toString("utf8", 0, received.body.length - 1);
    }
  }

  async copyDone(): Promise<void> {
    while ((await this.#next()).type !== "c");
  }

  /** Messages after the last request are forwarded first. */
  forwardTo(upstream: Socket): void {
    this.#upstream = upstream;
    upstream.write(Buffer.concat([...this.#messages.map(({ bytes }) => bytes), this.#reader.rest]));
  }

  async #next(): Promise<Message> {
    for (;;) {
      const received = this.#messages.shift();
      if (received) return received;
      await this.#waitForData();
    }
  }

  async #waitForData(): Promise<void> {
    if (this.#receiver.destroyed) throw new Error("the WAL receiver disconnected");
    await new Promise<void>((resolve) => {
      this.#wake = resolve;
    });
  }
}
