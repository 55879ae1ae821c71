/** When a cluster rejects Holdfast's login, the command explains the fix and leaves no connection open. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { test } from "node:test";
import { connectToFormer } from "../../../../src/adapters/postgres/adopt/original-service.ts";

function message(type: string, body: string): Buffer {
  const bytes = Buffer.from(`${type}\0\0\0\0${body}`, "latin1");
  bytes.writeUInt32BE(4 + body.length, 1);
  return bytes;
}

for (const [what, answer, advice] of [
  [
    "a superuser of another name",
    message("E", 'SFATAL\0C28000\0Mrole "postgres" does not exist\0\0'),
    /--superuser$/,
  ],
  ["a login that the client gives up", message("R", "\0\0\0\x0aUNKNOWN\0\0"), /cannot log in as postgres/],
] as const)
  test(`${what} is reported, and its connection is closed`, { timeout: 20_000 }, async (t) => {
    const server = createServer((socket) =>
      socket.on("error", () => undefined).once("data", () => socket.write(answer)),
    );
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.after(() => server.close());
    const closed = once(server, "connection").then(
      ([socket]) => new Promise((ends) => (socket as Socket).once("close", ends)),
    );
    const former = {
      major: 15,
      socketDir: "",
      port: (server.address() as AddressInfo).port,
      superuser: "postgres",
    };
    await assert.rejects(
      connectToFormer(former, { name: "postgres", uid: 0, gid: 0, switches: false }, "postgres"),
      advice,
    );
    await closed;
  });
