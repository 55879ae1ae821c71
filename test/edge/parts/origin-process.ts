/**
 * A service in a separate process: prints its port, and responds to every request with its name and the
 * method. `/events` and WebSockets stay open.
 */
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { acceptOf } from "./websockets.ts";

const [name = "origin", port = "0"] = process.argv.slice(2);

const server = createServer((request, response) => {
  request.resume();
  if (request.url === "/events") return void response.writeHead(200).write("data: first\n\n");
  request.on("end", () => {
    const body = `${name} ${request.method} ${request.url}`;
    response.writeHead(200, { "content-type": "text/plain", "content-length": Buffer.byteLength(body) });
    response.end(body);
  });
});
server.on("upgrade", ({ headers }, socket) => {
  const accept = acceptOf(headers["sec-websocket-key"] ?? "");
  socket.on("error", () => undefined);
  socket.write(
    `HTTP/1.1 101 OK\r\nupgrade: websocket\r\nconnection: upgrade\r\nsec-websocket-accept: ${accept}\r\n\r\n`,
  );
});
server.listen(Number(port), "127.0.0.1", () => console.log((server.address() as AddressInfo).port));
