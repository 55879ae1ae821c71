/** Writes the bytes of SQL sessions. A stream allocates a request and schedules a tick for each write, so it is used only when a write must wait. */
import type { Socket } from "node:net";
import { type Chunk, copyIfShared, writeToKernel } from "../clients/slab.ts";
import { LocalSocket } from "./local-socket.ts";

/**
 * Like `socket.write`. A string has one byte per character; a buffer must be valid only during the call if it is part of the shared
 * read buffer (`slab.ts`). `onWritten` might not be called if the write completes at once.
 */
export function send(socket: Socket, piece: Chunk, onWritten?: () => void): boolean {
  const sent = socket.writableLength === 0 && socket.writable ? sendAtOnce(socket, piece) : 0;
  if (sent === piece.length) return true;
  return typeof piece === "string"
    ? socket.write(piece.slice(sent), "latin1", onWritten)
    : socket.write(copyIfShared(sent === 0 ? piece : piece.subarray(sent)), onWritten);
}

/** Returns the number of bytes that were sent. */
function sendAtOnce(socket: Socket, piece: Chunk): number {
  if (socket instanceof LocalSocket)
    return socket.trySend(typeof piece === "string" ? Buffer.from(piece, "latin1") : copyIfShared(piece))
      ? piece.length
      : 0;
  return writeToKernel(socket, piece);
}
