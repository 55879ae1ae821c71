/**
 * Lets an HTTP server serve both TLS and plain text at one address: the first byte of a connection tells them
 * apart.
 */
import type { Server } from "node:http";
import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { TlsAcceptor } from "./accept-tls.ts";
import type { LiveTrust } from "./live-trust.ts";
import { type Peer, peerOf } from "./peer.ts";

/** The content type of a TLS handshake record (RFC 8446, 5.1). No HTTP method starts with this byte. */
const handshake = 22;
const firstByteTimeoutMs = 10_000;

/** To be called before the server listens. A host without certificates is served in plain text, as if this had not been called. */
export function serveTlsAndPlain(server: Server, trust: LiveTrust): void {
  const [serve, ...others] = server.listeners("connection") as ((socket: Socket) => void)[];
  if (serve === undefined || others.length > 0)
    throw new Error("an HTTP server has one listener for connections");
  const serveHttp = (socket: Socket) => serve.call(server, socket);
  const servePlainText = (socket: Socket) => {
    if (trust.isRequired) latePlainSockets.add(socket);
    plain.add(socket);
    serveHttp(socket);
  };
  let acceptor: TlsAcceptor | null = null;
  let wasRequired = trust.isRequired;
  const applyTrust = () => {
    const { credentials, isRequired } = trust;
    // Their clients come back over TLS, instead of sending one more token in plain text.
    if (isRequired && !wasRequired) server.closeIdleConnections();
    wasRequired = isRequired;
    if (credentials === null) acceptor = null;
    else if (acceptor === null) acceptor = new TlsAcceptor(credentials, serveHttp);
    else for (const socket of acceptor.replace(credentials)) socket.destroy();
  };
  applyTrust();
  trust.onChange(applyTrust);
  const plain = new WeakSet<Socket>();
  // A busy plain-text connection is closed after its response.
  server.prependListener("request", ({ socket }, response) => {
    if (trust.isRequired && plain.has(socket)) response.shouldKeepAlive = false;
  });
  // The HTTP server does not track sockets before their first byte or during the handshake, but would wait
  // for them on close.
  const open = new Set<Socket>();
  const closeAll = server.closeAllConnections.bind(server);
  server.closeAllConnections = () => {
    closeAll();
    for (const socket of open) socket.destroy();
  };
  server.removeAllListeners("connection");
  server.on("connection", (socket: Socket) => {
    if (acceptor === null) return servePlainText(socket);
    open.add(socket);
    socket.once("close", () => open.delete(socket));
    const giveUp = () => socket.destroy();
    socket.setTimeout(firstByteTimeoutMs, giveUp);
    socket.on("error", giveUp);
    socket.once("readable", () => {
      const first = socket.read() as Buffer | null;
      socket.setTimeout(0).removeListener("timeout", giveUp).removeListener("error", giveUp);
      if (first === null) return giveUp();
      if (first[0] === handshake && acceptor !== null) return acceptor.accept(socket, first);
      socket.unshift(first);
      servePlainText(socket);
    });
  });
}

const latePlainSockets = new WeakSet<Socket>();

/** Whether a plain-text connection was opened after TLS became required. */
export function isLatePlainText(socket: Socket): boolean {
  return latePlainSockets.has(socket);
}

const peerCache = new WeakMap<Socket, Peer>();

/** Returns the connection's peer, or null for plain text. */
export function tlsPeerOf(socket: Socket): Peer | null {
  if (!(socket instanceof TLSSocket)) return null;
  const found = peerCache.get(socket) ?? peerOf(socket);
  peerCache.set(socket, found);
  return found;
}
