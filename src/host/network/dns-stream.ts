/** Sends one length-prefixed DNS query over TCP, and reads its response (RFC 7766). */
import { connect } from "node:net";

/** Messages are strings with one character per byte. Always closes the connection. */
export async function queryOverTcp(
  { host, port }: { readonly host: string; readonly port: number },
  query: string,
  withinMs: number,
): Promise<string> {
  const socket = connect({ host, port });
  const timeoutError = new Error(`no answer over TCP within ${withinMs / 1000} s`);
  const timer = setTimeout(() => socket.destroy(timeoutError), withinMs);
  try {
    const length = Buffer.alloc(2);
    length.writeUInt16BE(query.length);
    socket.write(Buffer.concat([length, Buffer.from(query, "latin1")]));
    let received = Buffer.alloc(0);
    for await (const bytes of socket) {
      received = Buffer.concat([received, bytes as Buffer]);
      if (2 <= received.length && 2 + received.readUInt16BE(0) <= received.length)
        return received.toString("latin1", 2);
    }
    throw new Error("it closed the connection without an answer");
  } finally {
    clearTimeout(timer);
    socket.on("error", () => undefined).destroy();
  }
}
