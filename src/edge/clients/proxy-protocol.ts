/**
 * Parses the PROXY protocol, versions 1 and 2, in which a TCP load balancer sends the client's address before the client's
 * data.
 * The header is optional, and accepted only from load balancers that the topology trusts. It cannot be mistaken for HTTP or
 * TLS.
 */
import type { Socket } from "node:net";

/** Version 1: `PROXY TCP4 198.51.100.7 203.0.113.5 56324 443`. */
const v1Signature = Buffer.from("PROXY ");
const v1MaxBytes = 107;
const v1Line = /^PROXY (?:UNKNOWN(?: .*)?|TCP[46] ([0-9A-Fa-f.:]+) [0-9A-Fa-f.:]+ \d+ \d+)$/;
const v2Signature = Buffer.from("\r\n\r\n\0\r\nQUIT\n", "latin1");
const v2HeaderBytes = 16;
/** Address length by address family, which is the high nibble of its byte: 1 is IPv4, 2 is IPv6. */
const addressBytes: Readonly<Record<number, number>> = { 1: 4, 2: 16 };

export type ProxyHeader =
  /** `client` is null for the load balancer's own connections, such as health checks. */
  | { readonly kind: "parsed"; readonly client: string | null; readonly bytes: number }
  | { readonly kind: "none" }
  | { readonly kind: "more" };

export function parseProxyHeader(bytes: Buffer): ProxyHeader {
  if (matchesPrefix(bytes, v1Signature)) return parseV1(bytes);
  return matchesPrefix(bytes, v2Signature) ? parseV2(bytes) : { kind: "none" };
}

/** Reads an optional PROXY header, and calls `onClient` with the client's address or null. Later bytes go back to the socket. */
export function readProxyHeader(
  socket: Socket,
  timeoutMs: number,
  onClient: (client: string | null) => void,
): void {
  let buffered = Buffer.alloc(0);
  const onReadable = (): void => {
    for (let bytes = socket.read() as Buffer | null; bytes; bytes = socket.read() as Buffer | null)
      buffered = Buffer.concat([buffered, bytes]);
    const header: ProxyHeader = buffered.length === 0 ? { kind: "more" } : parseProxyHeader(buffered);
    if (header.kind === "more") return;
    socket.off("readable", onReadable).setTimeout(0).removeAllListeners("timeout");
    const rest = header.kind === "parsed" ? buffered.subarray(header.bytes) : buffered;
    if (rest.length > 0) socket.unshift(rest);
    onClient(header.kind === "parsed" ? header.client : null);
  };
  socket
    .on("error", () => undefined)
    .on("readable", onReadable)
    .setTimeout(timeoutMs, () => socket.destroy());
}

function matchesPrefix(bytes: Buffer, signature: Buffer): boolean {
  const length = Math.min(bytes.length, signature.length);
  return bytes.subarray(0, length).equals(signature.subarray(0, length));
}

function parseV1(bytes: Buffer): ProxyHeader {
  const end = bytes.indexOf("\r\n");
  if (end < 0) return { kind: bytes.length < v1MaxBytes ? "more" : "none" };
  const line = v1Line.exec(bytes.toString("latin1", 0, end));
  return line === null ? { kind: "none" } : { kind: "parsed", client: line[1] ?? null, bytes: end + 2 };
}

function parseV2(bytes: Buffer): ProxyHeader {
  if (bytes.length < v2HeaderBytes) return { kind: "more" };
  const [command = 0, family = 0] = bytes.subarray(12, 14);
  const end = v2HeaderBytes + bytes.readUInt16BE(14);
  if (bytes.length < end) return { kind: "more" };
  const length = addressBytes[family >> 4] ?? 0;
  const isProxied = command === 0x21 && length > 0 && v2HeaderBytes + length <= end;
  const address = bytes.subarray(v2HeaderBytes, v2HeaderBytes + length);
  return { kind: "parsed", client: isProxied ? formatAddress(address) : null, bytes: end };
}

function formatAddress(address: Buffer): string {
  if (address.length === 4) return address.join(".");
  const groups = Array.from({ length: 8 }, (_, at) => address.readUInt16BE(2 * at).toString(16));
  return new URL(`http://[${groups.join(":")}]`).hostname.slice(1, -1);
}
