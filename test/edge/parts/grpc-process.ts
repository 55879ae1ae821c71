/** A gRPC service as a process of its own, which prints its port. Its calls never finish, and `/test.Watch/Begun` sends its headers. */
import { createServer, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";

const server = createServer().on("stream", (stream: ServerHttp2Stream, { ":path": path }) => {
  stream.on("error", () => undefined);
  if (path === "/test.Watch/Begun") stream.respond({ "content-type": "application/grpc" });
});
server.listen(0, "127.0.0.1", () => console.log((server.address() as AddressInfo).port));
