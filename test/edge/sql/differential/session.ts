/** A client that sends a script's messages and records the responses as text that two runs can compare. */
import type { Duplex } from "node:stream";
import {
  errorIn,
  int32,
  type Message,
  MessageReader,
  message,
  textsIn,
} from "../../../../src/host/postgres-messages.ts";
import { clientOf } from "../../parts/postgres.ts";
import type { ClientMessage, Request, Script } from "./script.ts";
import { copyIn } from "./statements.ts";

/** One line for each message, beginning with its type. It is complete if it ends with `Z`. */
export type Response = readonly string[];

const timeoutMs = 90_000;

export class Session {
  /** The values that ParameterStatus messages have reported. */
  readonly parameters = new Map<string, string>();
  /** Of the last ReadyForQuery. */
  status = "I";
  hasTimedOut = false;
  isClosed = false;
  #stream!: Duplex;
  #lines: string[] = [];
  #onChange = () => {};

  /** `name`: of the session's schema, and its `application_name`. */
  static async open(
    port: number,
    name: string,
    { role, options }: Pick<Script, "role" | "options">,
  ): Promise<Session> {
    const session = new Session();
    const client = clientOf(port, {
      user: role,
      application_name: name,
      options: `-c search_path=${name},public ${options}`,
      connectionTimeoutMillis: timeoutMs,
    });
    client.connection.on("parameterStatus", (one) =>
      session.parameters.set(one.parameterName, one.parameterValue),
    );
    await client.connect();
    const reader = new MessageReader();
    session.#stream = client.connection.stream.removeAllListeners("data");
    session.#stream.on("data", (chunk: Buffer) => {
      for (const received of reader.read(chunk)) session.#receive(received);
      session.#onChange();
    });
    session.#stream.on("close", () => {
      session.isClosed = true;
      session.#onChange();
    });
    return session;
  }

  async send(...requests: readonly Request[]): Promise<Response[]> {
    this.#stream.write(Buffer.concat(requests.flat().map(encode)));
    const responses: Response[] = [];
    const length = () => this.#lines.findIndex((line) => line[0] === "Z") + 1;
    for (const _ of requests) {
      await this.#until(() => length() > 0);
      responses.push(this.#lines.splice(0, length() || this.#lines.length));
    }
    return responses;
  }

  /** Sends `last`, and returns all that arrives until the server has closed the connection. */
  async close(last: readonly ClientMessage[] = []): Promise<Response> {
    this.#stream.write(Buffer.concat([...last.map(encode), message("X")]));
    await this.#until(() => false);
    return this.#lines;
  }

  async #until(isDone: () => boolean): Promise<void> {
    const timer = setTimeout(() => {
      this.hasTimedOut = true;
      this.#stream.destroy();
    }, timeoutMs);
    while (!this.isClosed && !isDone()) await new Promise<void>((resolve) => (this.#onChange = resolve));
    clearTimeout(timer);
  }

  #receive({ type, body }: Message): void {
    if (type === "Z") this.status = body.toString();
    if (type === "S") this.parameters.set(...(textsIn(body) as [string, string]));
    else this.#lines.push(`${type} ${contentOf(type, body)}`.trim());
  }
}

function contentOf(type: string, body: Buffer): string {
  if (type === "E" || type === "N") return errorIn(body).code;
  if (type === "D") return valuesOf(body).join("|");
  if (type === "T") return columnsOf(body).join("|");
  return "CZd".includes(type) ? body.toString().replace("\0", "") : body.toString("hex");
}

function valuesOf(row: Buffer): string[] {
  const values: string[] = [];
  for (let at = 2; at < row.length; at += 4 + Math.max(0, row.readInt32BE(at)))
    values.push(
      row.readInt32BE(at) < 0 ? "NULL" : row.toString("utf8", at + 4, at + 4 + row.readInt32BE(at)),
    );
  return values;
}

/** Names and types. The OIDs of tables differ between runs. */
function columnsOf(description: Buffer): string[] {
  const columns: string[] = [];
  for (let at = 2; at < description.length;) {
    const end = description.indexOf(0, at);
    columns.push(`${description.toString("utf8", at, end)}:${description.readUInt32BE(end + 7)}`);
    at = end + 19;
  }
  return columns;
}

function encode(sent: ClientMessage): Buffer {
  switch (sent.kind) {
    case "query": {
      const rows = sent.statements[0] === copyIn ? [message("d", "6\n7\n"), message("c")] : [];
      return Buffer.concat([message("Q", `${sent.statements.join("; ")}\0`), ...rows]);
    }
    case "parse":
      return message("P", `${sent.name}\0${sent.sql}\0`, 0);
    case "bind":
      return message("B", `\0${sent.name}\0`, 0, 0, 0);
    case "close":
      return message("C", `S${sent.name}\0`);
    case "describe":
      return message("D", `S${sent.name}\0`);
    case "describe-portal":
      return message("D", "P\0");
    case "execute":
      return message("E", "\0", int32(sent.rowsMax));
    case "flush":
      return message("H");
    case "sync":
      return message("S");
  }
}
