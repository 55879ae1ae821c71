/** A DNS client that sends many concurrent queries to one server, over UDP or TCP. */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { connect } from "node:net";

/** Sends one query, and rejects after `timeoutMs`. */
export async function exchange(port: number, message: string, timeoutMs = 2000): Promise<string> {
  const [answer] = await exchangeAll(port, [message], timeoutMs);
  if (answer === undefined || answer === null)
    throw new Error(`no answer from port ${port} in ${timeoutMs} ms`);
  return answer;
}

/** Each query has its index as its ID. Several are in flight at once, each for at most `timeoutMs`. */
export async function exchangeAll(
  port: number,
  messages: readonly string[],
  timeoutMs = 2000,
  atOnce = 64,
): Promise<readonly (string | null)[]> {
  const socket = createSocket("udp4");
  const answers: (string | null)[] = messages.map(() => null);
  const waiting = new Map<number, () => void>();
  socket.on("message", (bytes) => {
    const number = bytes.readUInt16BE(0);
    const done = waiting.get(number);
    if (!done) return;
    answers[number] = messages[number]?.slice(0, 2) + bytes.toString("latin1").slice(2);
    done();
  });
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < messages.length) {
      const number = next++;
      const bytes = Buffer.from(messages[number] as string, "latin1");
      bytes.writeUInt16BE(number, 0);
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, timeoutMs);
        waiting.set(number, () => {
          clearTimeout(timer);
          resolve();
        });
        socket.send(bytes, port, "127.0.0.1");
      });
      waiting.delete(number);
    }
  };
  await Promise.all(Array.from({ length: atOnce }, work));
  socket.close();
  return answers;
}

/** Reads `count` messages from one connection. */
export async function exchangeStream(
  port: number,
  messages: readonly string[],
  count: number,
): Promise<readonly string[]> {
  const socket = connect(port, "127.0.0.1");
  await once(socket, "connect");
  for (const message of messages) {
    const head = Buffer.alloc(2);
    head.writeUInt16BE(message.length);
    socket.write(Buffer.concat([head, Buffer.from(message, "latin1")]));
  }
  const found: string[] = [];
  let buffered = Buffer.alloc(0);
  for await (const bytes of socket) {
    buffered = Buffer.concat([buffered, bytes as Buffer]);
    while (2 <= buffered.length && 2 + buffered.readUInt16BE(0) <= buffered.length) {
      const end = 2 + buffered.readUInt16BE(0);
      found.push(buffered.toString("latin1", 2, end));
      buffered = buffered.subarray(end);
    }
    if (count <= found.length) break;
  }
  socket.destroy();
  return found;
}
