/**
 * Lets TLS sockets decrypt into one shared buffer. Node otherwise allocates memory outside its heap for each record.
 *
 * Unlike with plain sockets (SLAB-1), listeners get a copy, and the socket stays an ordinary stream. One read from the kernel may
 * hold several records, so a paused socket must still be able to buffer.
 */
import { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";

/** The largest plain text of a record. */
const decrypted = Buffer.allocUnsafeSlow(16 * 1024);

/** Node ignores the option `onread` for TLS over an existing socket, so this sets its internals. Without them it does nothing. */
export function shareReadBuffer(socket: TLSSocket): TLSSocket {
  const [buffer, callback] = ["kBuffer", "kBufferCb"].map((name) =>
    Object.getOwnPropertySymbols(socket).find(({ description }) => description === name),
  );
  const handle = (socket as { _handle?: { useUserBuffer?(buffer: Buffer): void } })._handle;
  if (!buffer || !callback || !handle?.useUserBuffer) return socket;
  handle.useUserBuffer(decrypted);
  return Object.assign(socket, {
    [buffer]: decrypted,
    [callback]: (length: number) => deliver(socket, length),
    // With a shared buffer, Node's `pause` would stop reading at once, and a held session would not notice that its peer has left.
    pause: Duplex.prototype.pause,
    // Its `resume` and `read` would start reading even with a full buffer, which would then grow without a limit.
    resume: Duplex.prototype.resume,
    read: Duplex.prototype.read,
  });
}

/** Returns false if Node must stop reading. */
function deliver(socket: TLSSocket, length: number): boolean {
  const bytes = Buffer.allocUnsafe(length);
  decrypted.copy(bytes, 0, 0, length);
  if (!socket.readableFlowing || socket.readableLength > 0) return socket.push(bytes);
  // `push` would schedule a tick for every record.
  socket.emit("data", bytes);
  return true;
}
