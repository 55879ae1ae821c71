/** Looks at an address of others: any answer below 500 shows that it lives, also one that wants a login. */
import type { IncomingMessage } from "node:http";
import { get as getByTls } from "node:https";
import { connect } from "node:net";
import type { TLSSocket } from "node:tls";
import type { SpanMs } from "../../core/model/time.ts";
import { describeServiceError, trustFor } from "../../host/network/certificate-authorities.ts";
import { get as getPlain } from "../../host/network/http.ts";
import type { DependencySample } from "../../ports/prober.ts";

/** Never rejects. Follows no redirect, and reads nothing of the answer but its head. A `tcp:` URL only has to accept a connection. */
export function probeDependency(url: string, timeoutMs: SpanMs): Promise<DependencySample> {
  const began = performance.now();
  return new Promise((resolve) => {
    let certificateEndsAt: number | null = null;
    const end = (problem: string) =>
      resolve({ ok: problem === "", tookMs: performance.now() - began, problem, certificateEndsAt });
    const options = { agent: false, signal: AbortSignal.timeout(timeoutMs), ...trustFor(url) };
    const answered = (answer: IncomingMessage) => {
      const { statusCode = 0 } = answer;
      answer.destroy();
      end(statusCode < 500 ? "" : `GET ${url}: status ${statusCode}`);
    };
    try {
      if (url.startsWith("tcp:")) {
        const { hostname, port } = new URL(url);
        const socket = connect({
          host: hostname.replace(/^\[|\]$/g, ""),
          port: Number(port),
          signal: options.signal,
        });
        socket.on("error", (error) => end(describeServiceError(error, timeoutMs)));
        socket.on("connect", () => socket.destroy()).on("close", () => end(""));
        return;
      }
      const asked = url.startsWith("https:")
        ? getByTls(url, options, answered)
        : getPlain(url, options, answered);
      asked.on("error", (error) => end(`GET ${url}: ${describeServiceError(error, timeoutMs)}`));
      asked.on("socket", (socket) =>
        socket.once("secureConnect", () => {
          const ends = Date.parse((socket as TLSSocket).getPeerCertificate().valid_to);
          certificateEndsAt = Number.isNaN(ends) ? null : ends;
        }),
      );
    } catch (error) {
      end(`GET ${url}: ${describeServiceError(error, timeoutMs)}`);
    }
  });
}
