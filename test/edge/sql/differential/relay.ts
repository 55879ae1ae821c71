/** Relays the sessions between gates and PostgreSQL, and can hold a session at any message of either direction. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { MessageReader } from "../../../../src/host/postgres-messages.ts";

interface Hold {
  messagesLeft: number;
  readonly held: [to: Socket, bytes: Buffer][];
}

export class Relay {
  readonly #servers: Server[] = [];
  /** By `application_name`. */
  readonly #holds = new Map<string, Hold>();

  async listen(postgresPort: number): Promise<number> {
    const server = createServer({ noDelay: true }, (gate) => this.#relay(gate, postgresPort));
    this.#servers.push(server);
    await once(server.listen(0, "127.0.0.1"), "listening");
    return (server.address() as AddressInfo).port;
  }

  holdAfter(name: string, messagesLeft: number): void {
    this.#holds.set(name, { messagesLeft, held: [] });
  }

  isHolding(name: string): boolean {
    return (this.#holds.get(name)?.held.length ?? 0) > 0;
  }

  deliverHeld(): void {
    for (const { held } of this.#holds.values()) for (const [to, bytes] of held) to.write(bytes);
    this.#holds.clear();
  }

  /** Closes the connections that lose messages. */
  dropHeld(): void {
    for (const { held } of this.#holds.values()) for (const [to] of held) to.destroy();
    this.#holds.clear();
  }

  close(): void {
    for (const server of this.#servers) server.close();
  }

  #relay(gate: Socket, port: number): void {
    const postgres = connect({ host: "127.0.0.1", port, noDelay: true });
    gate.on("error", () => undefined).on("close", () => postgres.end());
    postgres.on("error", () => undefined).on("close", () => gate.end());
    gate.once("data", (startup: Buffer) => {
      const words = startup.toString("latin1", 8).split("\0");
      const name = words[words.indexOf("application_name") + 1] ?? "";
      postgres.write(startup);
      this.#forward(name, gate, postgres);
      this.#forward(name, postgres, gate);
    });
  }

  #forward(name: string, from: Socket, to: Socket): void {
    const reader = new MessageReader();
    from.on("data", (chunk: Buffer) => {
      const hold = this.#holds.get(name);
      to.cork();
      for (const { bytes } of reader.read(chunk))
        if (hold === undefined || hold.messagesLeft-- > 0) to.write(bytes);
        else hold.held.push([to, bytes]);
      to.uncork();
    });
  }
}
