/** Opens connections to an instance of a service: directly or through a tunnel, and over TLS if its URL says so. */
import { connect, isIP, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { systemTrustStore } from "../network/certificate-authorities.ts";

export interface InstanceAddress {
  readonly url: string;
  /** See `Instance`. */
  readonly serverName?: string | undefined;
  /** Omitted if the instance is reached directly. */
  readonly tunnel?: (() => Promise<Socket>) | undefined;
}

/** For requests that no client has sent, such as health checks. */
export function hostFieldOf({ url, serverName }: InstanceAddress): string {
  const { host, port } = new URL(url);
  return serverName === undefined ? host : `${serverName}${port && `:${port}`}`;
}

/** Resolves with a socket that can be written to. `signal` ends the attempt, and destroys the socket also afterwards. */
export async function dialInstance(
  { url, serverName, tunnel }: InstanceAddress,
  alpn: "http/1.1" | "h2",
  signal: AbortSignal,
): Promise<Socket> {
  const { hostname, port, protocol } = new URL(url);
  const isTls = protocol === "https:";
  const address = { host: hostname.replace(/^\[|\]$/g, ""), port: Number(port || (isTls ? 443 : 80)) };
  const keepAlive = { keepAlive: true, keepAliveInitialDelay: 10_000 };
  const carrier = tunnel
    ? await whenReady(await tunnel(), null, signal)
    : await whenReady(connect({ ...address, noDelay: true, ...keepAlive }), "connect", signal);
  if (!isTls) return carrier;
  const host = serverName ?? address.host;
  const secured = connectTls({
    socket: carrier,
    host,
    // RFC 6066, section 3: an IP address is no server name. The certificate is still checked against `host`.
    ...(isIP(host) === 0 && { servername: host }),
    ALPNProtocols: [alpn],
    secureContext: systemTrustStore(),
  });
  return whenReady(secured, "secureConnect", signal);
}

function whenReady(socket: Socket, event: string | null, signal: AbortSignal): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const abort = () => {
      socket.destroy();
      reject(signal.reason as Error);
    };
    socket.on("error", reject).once("close", () => {
      signal.removeEventListener("abort", abort);
      reject(new Error("the connection was closed"));
    });
    if (signal.aborted) return abort();
    signal.addEventListener("abort", abort, { once: true });
    if (event === null) resolve(socket);
    else socket.once(event, () => resolve(socket));
  });
}
