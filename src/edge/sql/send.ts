/** Writes the bytes of SQL sessions. A stream allocates a request and schedules a tick for each write, so it is used only when a write must wait. */
import { writeSync } from "node:fs";
import { Socket } from "node:net";
import { kept, type Piece } from "../clients/slab.ts";
import { LocalSocket } from "./local-socket.ts";

/** An internal of Node; without it, the stream is used. A socket drops its handle when it closes the descriptor. */
interface Handle {
  readonly fd?: number;
  /** Ours, because reading `fd` is a call into C++. */
  knownFd?: number;
}

/**
 * Like `socket.write`. A string has one byte per character; a buffer must be valid only during the call if it is from the slab.
 * `onTaken` may be left out if the write completes at once.
 */
export function send(socket: Socket, piece: Piece, onTaken?: () => void): boolean {
  const sent = socket.writableLength === 0 && socket.writable ? sendAtOnce(socket, piece) : 0;
  if (sent === piece.length) return true;
  return typeof piece === "string"
    ? socket.write(piece.slice(sent), "latin1", onTaken)
    : socket.write(kept(sent === 0 ? piece : piece.subarray(sent)), onTaken);
}

/** Returns the number of bytes that were sent. */
function sendAtOnce(socket: Socket, piece: Piece): number {
  if (socket instanceof LocalSocket)
    return socket.trySend(typeof piece === "string" ? Buffer.from(piece, "latin1") : kept(piece))
      ? piece.length
      : 0;
  // Not a subclass: the descriptor of a TLS socket carries the encrypted bytes.
  if (socket.constructor !== Socket || socket.connecting) return 0;
  const handle = (socket as { _handle?: Handle | null })._handle;
  if (!handle) return 0;
  handle.knownFd ??= handle.fd ?? -1;
  const fd = handle.knownFd;
  if (fd < 0) return 0;
  try {
    return typeof piece === "string"
      ? writeSync(fd, piece, null, "latin1")
      : writeSync(fd, piece, 0, piece.length);
  } catch {
    // The stream waits for room, or reports the error.
    return 0;
  }
}
