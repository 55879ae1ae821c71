/** OTLP over HTTP, in the JSON of protocol buffers: what spans and metrics have in common. */
import { request as requestTls, Agent as TlsAgent } from "node:https";
import { systemTrustStore } from "../network/certificate-authorities.ts";
import { Agent as PlainAgent, request as requestPlain } from "../network/http.ts";
import { proxyFor } from "../network/proxy.ts";

export interface Collector {
  /** The base URL, such as `http://collector:4318`. A trailing `/v1/traces` or `/v1/metrics` is ignored. */
  readonly url: string;
  /** Resource attributes, such as `service.name` and `service.version`. */
  readonly resource: Readonly<Record<string, string>>;
}

const timeoutMs = 5_000;
/** Keep connections open, so that an export every second needs no new handshake. */
const plain = new PlainAgent({ keepAlive: true });
let tls: TlsAgent | undefined;

/** Resolves with false if the collector did not take it in time. */
export async function postTo(
  collector: Collector,
  path: "/v1/traces" | "/v1/metrics",
  body: string,
): Promise<boolean> {
  const url = `${collector.url.replace(/\/*(\/v1\/(traces|metrics))?\/*$/, "")}${path}`;
  const signal = AbortSignal.timeout(timeoutMs);
  const headers = { "content-type": "application/json" };
  if (proxyFor(url) !== null) {
    const sent = import("../network/external-fetch.ts").then(({ externalFetch }) =>
      externalFetch(url, { method: "POST", headers, body, signal }),
    );
    return await sent.then(
      (response) => response.arrayBuffer().then(() => response.ok),
      () => false,
    );
  }
  if (url.startsWith("https:")) tls ??= new TlsAgent({ keepAlive: true, secureContext: systemTrustStore() });
  // `fetch` would cost a busy edge several times as much.
  const bytes = Buffer.from(body);
  const options = { method: "POST", headers: { ...headers, "content-length": bytes.length }, signal };
  return new Promise((resolve) => {
    const request = url.startsWith("https:")
      ? requestTls(url, { ...options, agent: tls })
      : requestPlain(url, { ...options, agent: plain });
    request.once("response", (response) => {
      const { statusCode = 500 } = response;
      response.once("error", () => resolve(false)).once("end", () => resolve(statusCode < 300));
      response.resume();
    });
    request.once("error", () => resolve(false));
    request.end(bytes);
  });
}

export function attributesOf(values: Readonly<Record<string, string | number>>): readonly object[] {
  return Object.entries(values).map(([key, value]) => ({
    key,
    value:
      typeof value === "string"
        ? { stringValue: value }
        : Number.isInteger(value)
          ? { intValue: String(value) }
          : { doubleValue: value },
  }));
}

/** Nanoseconds since 1970 as text: a number would lose the last digits. */
export function nanosOf(ms: number): string {
  return String(BigInt(Math.round(ms * 1_000)) * 1_000n);
}
