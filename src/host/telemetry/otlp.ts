/** OTLP over HTTP, in the JSON of protocol buffers: what spans, metrics and logs have in common. */
import type { IncomingMessage } from "node:http";
import { request as requestTls, Agent as TlsAgent } from "node:https";
import { unescape as decode } from "node:querystring";
import { messageOf } from "../../core/model/error-code.ts";
import { systemTrustStore } from "../network/certificate-authorities.ts";
import { Agent as PlainAgent, request as requestPlain } from "../network/http.ts";
import { proxyFor } from "../network/proxy.ts";

export interface Collector {
  /** The base URL, such as `http://collector:4318`. A trailing `/v1/traces`, `/v1/metrics` or `/v1/logs` is ignored. */
  readonly url: string;
  /** Resource attributes, such as `service.name` and `service.version`. */
  readonly resource: Readonly<Record<string, string>>;
}

export type SignalPath = "/v1/traces" | "/v1/metrics" | "/v1/logs";

export type Delivery =
  /** `rejected`: the items that the collector has discarded nevertheless. */
  | { readonly kind: "accepted"; readonly rejected: number }
  /** The same request may succeed later only if it was `unavailable` or `timed-out`. */
  | {
      readonly kind: "unavailable" | "timed-out" | "too-large" | "refused";
      readonly because: string;
      readonly retryAfterMs?: number;
    };

/** Source: OTLP specification, "Retryable Response Codes". */
const retryableStatuses = [429, 502, 503, 504];
/** Enough for a `partialSuccess`. */
const responseCharsMax = 4096;
const reasonCharsMax = 200;
/** Keep connections open, so that an export every second needs no new handshake. */
const plain = new PlainAgent({ keepAlive: true });
let tls: TlsAgent | undefined;

/** Never rejects. */
export async function postTo(
  base: string,
  path: SignalPath,
  body: string,
  timeoutMs = 5_000,
): Promise<Delivery> {
  const url = `${base.replace(/\/*(\/v1\/(traces|metrics|logs))?\/*$/, "")}${path}`;
  const signal = AbortSignal.timeout(timeoutMs);
  try {
    const { status, text, retryAfter } = await (proxyFor(url) === null ? postDirectly : postByProxy)(
      url,
      body,
      signal,
    );
    const rejected = Number(/"rejected\w+"\s*:\s*"?(\d+)/.exec(text)?.[1] ?? 0);
    if (status < 300) return { kind: "accepted", rejected };
    const because = [`status ${status}`, reasonIn(text)].filter(Boolean).join(": ");
    if (status === 413) return { kind: "too-large", because };
    if (!retryableStatuses.includes(status)) return { kind: "refused", because };
    const retryAfterMs = /^\d+$/.test(retryAfter)
      ? Number(retryAfter) * 1000
      : Date.parse(retryAfter) - Date.now();
    return { kind: "unavailable", because, ...(0 < retryAfterMs && { retryAfterMs }) };
  } catch (error) {
    return signal.aborted
      ? { kind: "timed-out", because: `no response in ${timeoutMs} ms` }
      : { kind: "unavailable", because: messageOf(error) };
  }
}

/** The readable start of an error response. A proxy's HTML page says no more than its status. */
function reasonIn(body: string): string {
  const text = body
    .slice(0, reasonCharsMax)
    .replace(/[^!-~]+/g, " ")
    .trim();
  return text.startsWith("<") ? "" : text;
}

interface Response {
  readonly status: number;
  readonly text: string;
  readonly retryAfter: string;
}

/** OpenTelemetry's variable keeps an API key out of the topology. Its form is `name=value,name=value`, with URL encoding. */
function requestHeaders(): Record<string, string> {
  const pairs = [...(process.env.OTEL_EXPORTER_OTLP_HEADERS ?? "").matchAll(/([^,=\s]+)\s*=([^,]*)/g)];
  const own = pairs.map(([, name = "", value = ""]) => [name.toLowerCase(), decode(value.trim())]);
  return { ...Object.fromEntries(own), "content-type": "application/json" };
}

async function postByProxy(url: string, body: string, signal: AbortSignal): Promise<Response> {
  const { externalFetch } = await import("../network/external-fetch.ts");
  const response = await externalFetch(url, { method: "POST", headers: requestHeaders(), body, signal });
  return {
    status: response.status,
    text: await response.text(),
    retryAfter: response.headers.get("retry-after") ?? "",
  };
}

/** `fetch` would cost a busy edge several times as much. */
function postDirectly(url: string, body: string, signal: AbortSignal): Promise<Response> {
  if (url.startsWith("https:")) tls ??= new TlsAgent({ keepAlive: true, secureContext: systemTrustStore() });
  const bytes = Buffer.from(body);
  const options = {
    method: "POST",
    headers: { ...requestHeaders(), "content-length": bytes.length },
    signal,
  };
  return new Promise((resolve, reject) => {
    const request = url.startsWith("https:")
      ? requestTls(url, { ...options, agent: tls })
      : requestPlain(url, { ...options, agent: plain });
    request.once("response", (response: IncomingMessage) => {
      let text = "";
      response.on("data", (chunk: Buffer) => {
        if (text.length < responseCharsMax) text += chunk.toString("latin1", 0, responseCharsMax);
      });
      response.on("error", reject).once("end", () =>
        resolve({
          status: response.statusCode ?? 500,
          text,
          retryAfter: response.headers["retry-after"] ?? "",
        }),
      );
    });
    request.on("error", reject);
    request.end(bytes);
  });
}

export type AttributeValue = string | number | boolean;

export function attributesOf(values: Readonly<Record<string, AttributeValue>>): readonly object[] {
  return Object.entries(values).map(([key, value]) => ({ key, value: anyValueOf(value) }));
}

function anyValueOf(value: AttributeValue): object {
  if (typeof value === "boolean") return { boolValue: value };
  if (typeof value === "string") return { stringValue: value };
  if (Number.isSafeInteger(value)) return { intValue: String(value) };
  // JSON has no infinity.
  return Number.isFinite(value) ? { doubleValue: value } : { stringValue: String(value) };
}

/** Nanoseconds since 1970 as text: a number would lose the last digits. */
export function nanosOf(ms: number): string {
  return `${Math.round(ms * 1_000)}000`;
}
