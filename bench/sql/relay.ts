/** A relay with the edge's reads and writes and none of its logic: what Node itself costs. Its argument is a file with its port and the server's. */
import { readFileSync } from "node:fs";
import { createServer, type Socket } from "node:net";
import {
  acceptWithSharedBuffer,
  connectWithSharedBuffer,
} from "../../src/edge/clients/shared-read-buffer.ts";
import { send } from "../../src/edge/sql/send.ts";

const host = "127.0.0.1";
const [own, port = 0] = readFileSync(process.argv[2] ?? "", "utf8")
  .split(" ")
  .map(Number);

createServer({ noDelay: true }, (accepted) => {
  const client: Socket = acceptWithSharedBuffer(
    accepted,
    false,
    (bytes) => send(server, bytes) || client.pause(),
  );
  const server: Socket = connectWithSharedBuffer(
    { host, port, noDelay: true },
    (bytes) => send(client, bytes) || server.pause(),
  );
  for (const [one, other] of [
    [client, server],
    [server, client],
  ] as const)
    one
      .on("drain", () => other.resume())
      .on("error", () => undefined)
      .on("close", () => other.end());
}).listen(own, host);
