/** A WebSocket echo service, and clients that open a WebSocket through an edge. */
import { createHash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { openRaw, type RawClient } from "./raw-client.ts";

export const webSocketKey = "dGhlIHNhbXBsZSBub25jZQ==";

export interface Echo extends AsyncDisposable {
  readonly port: number;
  /** The heads of ordinary requests, and the number of upgrades. */
  readonly plain: string[];
  readonly open: Set<Socket>;
}

export function acceptOf(key: string): string {
  return createHash("sha1").update(`${key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`).digest("base64");
}

/** Accepts upgrades and echoes every byte. Other requests get 200. `accept` computes the response to the key. */
export async function startEcho(accept = acceptOf): Promise<Echo> {
  const plain: string[] = [];
  const open = new Set<Socket>();
  const server = createServer((request, response) => {
    plain.push(JSON.stringify(request.headers));
    response.end("plain");
  });
  server.on("upgrade", (request, duplex, first) => {
    const socket = duplex as Socket;
    open.add(socket);
    socket.on("error", () => undefined).on("close", () => open.delete(socket));
    const proof = accept(String(request.headers["sec-websocket-key"]));
    socket.write(
      `HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: ${proof}\r\n\r\nhello from ${request.url}`,
    );
    socket.write(first);
    socket.pipe(socket);
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  return {
    port: (server.address() as AddressInfo).port,
    plain,
    open,
    [Symbol.asyncDispose]: async () => {
      for (const socket of open) socket.destroy();
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}

export const requestWith = (more: string) => `GET /chat HTTP/1.1\r\nHost: a\r\n${more}\r\n\r\n`;
export const soundFields = `Connection: keep-alive, Upgrade\r\nUpgrade: WebSocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${webSocketKey}`;

/** `http`: the URL of an edge. */
export function askForWebSocket(http: string, head = requestWith(soundFields)): RawClient {
  return openRaw(http, head);
}
