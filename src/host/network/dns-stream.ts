/** Sends one length-prefixed DNS query over TCP, and reads its response (RFC 7766). */
import { connect } from "node:net";

/** Messages are strings with one character per byte. Always closes the connection. */
export async function queryOverTcp(
  { host, port }: { readonly host: string; readonly port: number },
  question: string,
  withinMs: number,
): Promise<string> {
  const socket = connect({ host, port });
  const late = new Error(`no answer over TCP within ${withinMs / 1000} s`);
  const timer = setTimeout(() => socket.destroy(late), withinMs);
  try {
    const length = Buffer.alloc(2);
    length.writeUInt16BE(question.length);
    socket.write(Buffer.concat([length, Buffer.from(question, "latin1")]));
    let found = Buffer.alloc(0);
    for await (const bytes of socket) {
      found = Buffer.concat([found, bytes as Buffer]);
      if (2 <= found.length && 2 + found.readUInt16BE(0) <= found.length) return found.toString("latin1", 2);
    }
    throw new Error("it closed the connection without an answer");
  } finally {
    clearTimeout(timer);
    socket.on("error", () => undefined).destroy();
  }
}
