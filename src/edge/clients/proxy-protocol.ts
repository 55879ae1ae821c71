/**
 * Parses the PROXY protocol, versions 1 and 2, in which a TCP load balancer sends the client's address before the client's
 * data.
 * The header is optional, and accepted only from load balancers that the topology trusts. It cannot be mistaken for HTTP or
 * TLS.
 */
import type { Socket } from "node:net";

/** Version 1: `PROXY TCP4 198.51.100.7 203.0.113.5 56324 443`. */
const first = Buffer.from("PROXY ");
const firstMaxBytes = 107;
const firstLine = /^PROXY (?:UNKNOWN(?: .*)?|TCP[46] ([0-9A-Fa-f.:]+) [0-9A-Fa-f.:]+ \d+ \d+)$/;
const second = Buffer.from("\r\n\r\n\0\r\nQUIT\n", "latin1");
const secondHeadBytes = 16;
/** Address length by address family, which is the high nibble of its byte: 1 is IPv4, 2 is IPv6. */
const addressBytes: Readonly<Record<number, number>> = { 1: 4, 2: 16 };

export type Opening =
  /** `client` is null for the load balancer's own connections, such as health checks. */
  | { readonly kind: "named"; readonly client: string | null; readonly bytes: number }
  | { readonly kind: "none" }
  | { readonly kind: "more" };

export function readOpening(bytes: Buffer): Opening {
  if (begins(bytes, first)) return readFirst(bytes);
  return begins(bytes, second) ? readSecond(bytes) : { kind: "none" };
}

/** Reads an optional PROXY header, and calls `onward` with the client's address or null. Later bytes go back to the socket. */
export function readBefore(socket: Socket, withinMs: number, onward: (client: string | null) => void): void {
  let read = Buffer.alloc(0);
  const onReadable = (): void => {
    for (let bytes = socket.read() as Buffer | null; bytes; bytes = socket.read() as Buffer | null)
      read = Buffer.concat([read, bytes]);
    const opening: Opening = read.length === 0 ? { kind: "more" } : readOpening(read);
    if (opening.kind === "more") return;
    socket.off("readable", onReadable).setTimeout(0).removeAllListeners("timeout");
    const rest = opening.kind === "named" ? read.subarray(opening.bytes) : read;
    if (rest.length > 0) socket.unshift(rest);
    onward(opening.kind === "named" ? opening.client : null);
  };
  socket
    .on("error", () => undefined)
    .on("readable", onReadable)
    .setTimeout(withinMs, () => socket.destroy());
}

function begins(bytes: Buffer, mark: Buffer): boolean {
  const length = Math.min(bytes.length, mark.length);
  return bytes.subarray(0, length).equals(mark.subarray(0, length));
}

function readFirst(bytes: Buffer): Opening {
  const end = bytes.indexOf("\r\n");
  if (end < 0) return { kind: bytes.length < firstMaxBytes ? "more" : "none" };
  const line = firstLine.exec(bytes.toString("latin1", 0, end));
  return line === null ? { kind: "none" } : { kind: "named", client: line[1] ?? null, bytes: end + 2 };
}

function readSecond(bytes: Buffer): Opening {
  if (bytes.length < secondHeadBytes) return { kind: "more" };
  const [command = 0, family = 0] = bytes.subarray(12, 14);
  const end = secondHeadBytes + bytes.readUInt16BE(14);
  if (bytes.length < end) return { kind: "more" };
  const length = addressBytes[family >> 4] ?? 0;
  const isClients = command === 0x21 && length > 0 && secondHeadBytes + length <= end;
  const address = bytes.subarray(secondHeadBytes, secondHeadBytes + length);
  return { kind: "named", client: isClients ? textOf(address) : null, bytes: end };
}

function textOf(address: Buffer): string {
  if (address.length === 4) return address.join(".");
  const groups = Array.from({ length: 8 }, (_, at) => address.readUInt16BE(2 * at).toString(16));
  return new URL(`http://[${groups.join(":")}]`).hostname.slice(1, -1);
}
