/** Checks an external dependency by HTTP, TCP, TLS or DNS, depending on the scheme of its URL. */
import { lookup } from "node:dns";
import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { get as getByTls } from "node:https";
import { connect, isIP, type Socket } from "node:net";
import { connect as connectByTls, type TLSSocket } from "node:tls";
import type { SpanMs } from "../../core/model/time.ts";
import { describeServiceError, trustFor } from "../../host/network/certificate-authorities.ts";
import { get as getPlain } from "../../host/network/http.ts";
import type { DependencySample } from "../../ports/prober.ts";

/** Never rejects. Any HTTP status below 500 passes, including a redirect or a demand to log in. */
export async function probeDependency(url: string, timeoutMs: SpanMs): Promise<DependencySample> {
  const began = performance.now();
  let certificateEndsAt: number | null = null;
  let address: string | undefined;
  const watch = (socket: Socket) =>
    socket
      .once("connect", () => {
        address = socket.remoteAddress;
      })
      .once("secureConnect", () => {
        certificateEndsAt = Date.parse((socket as TLSSocket).getPeerCertificate().valid_to) || null;
      });
  const failure = await probe(url, AbortSignal.timeout(timeoutMs), watch).catch((error: unknown) =>
    describeServiceError(error, timeoutMs),
  );
  const problem = failure === null ? "" : `${url.startsWith("http") ? `GET ${url}: ` : ""}${failure}`;
  return {
    ok: failure === null,
    tookMs: performance.now() - began,
    problem,
    certificateEndsAt,
    ...(address && { address }),
  };
}

/** Resolves with null if the dependency is up. */
async function probe(
  url: string,
  signal: AbortSignal,
  watch: (socket: Socket) => void,
): Promise<string | null> {
  const { protocol, hostname, port } = new URL(url);
  const host = hostname.replace(/^\[|\]$/g, "");
  if (protocol === "dns:")
    return new Promise((resolve, reject) => {
      signal.addEventListener("abort", () => reject(signal.reason));
      lookup(host, (error) => (error ? reject(error) : resolve(null)));
    });
  if (protocol === "tcp:" || protocol === "tls:") {
    const address = { host, port: Number(port) };
    const isTls = protocol === "tls:";
    const socket = isTls
      ? connectByTls({ ...address, ...(!isIP(host) && { servername: host }), ...trustFor("https:") })
      : connect(address);
    watch(socket.on("error", () => undefined));
    await once(socket, isTls ? "secureConnect" : "connect", { signal }).finally(() => socket.destroy());
    return null;
  }
  const get = protocol === "https:" ? getByTls : getPlain;
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    get(url, { agent: false, signal, ...trustFor(url) }, resolve)
      .on("error", reject)
      .on("socket", watch);
  });
  response.destroy();
  return (response.statusCode ?? 0) < 500 ? null : `status ${response.statusCode}`;
}
