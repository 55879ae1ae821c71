/**
 * Exports entries of the access log as OpenTelemetry log records. The JSON is concatenated, because building objects and serializing
 * them would cost several times as much.
 *
 * - RECORD-1. Every request that failed, was held or retried, or has a span is exported. The others are sampled.
 * - RECORD-2. A record has no header but the host and the IDs, and no query string unless the topology includes it.
 */
import type { LogSettings } from "../../core/model/primitives/log-settings.ts";
import { type LogExporter, severityNumbers } from "../../host/telemetry/log-exporter.ts";
import { nanosOf } from "../../host/telemetry/otlp.ts";

export interface RequestSummary {
  readonly requestId: string;
  /** A valid `traceparent`, or null. */
  readonly trace: string | null;
  readonly client: string;
  readonly scheme: string;
  /** These three are null if the request was unreadable. */
  readonly method: string | null;
  readonly host: string | null;
  readonly target: string | null;
  readonly service: string | null;
  readonly trafficClass: string | null;
  readonly epoch: number;
  readonly generation: number;
  /** Null if no response was sent. */
  readonly status: number | null;
  readonly region: string | null;
  readonly version: string | null;
  /** The regions of the tries, in order. */
  readonly triedRegions: readonly string[];
  readonly tries: number;
  readonly heldMs: number;
  readonly durationMs: number;
  readonly bytes: number;
  readonly outcome: string;
  readonly code: string | null;
}

/** Longer paths would let a client fill the queue with a few requests. */
const targetCharsMax = 2048;
/** Java servers repeat the session cookie in links, until they know that the client accepts cookies. */
const sessionParameter = /;jsessionid=[^/;?]*/gi;

export class RequestRecords {
  readonly #exporter: LogExporter;
  readonly #share: number;
  readonly #includesQuery: boolean;
  readonly #entryRegion: string;

  constructor(exporter: LogExporter, { share, include }: LogSettings, region: string) {
    this.#exporter = exporter;
    this.#share = share;
    this.#includesQuery = include?.includes("query") ?? false;
    this.#entryRegion = text("holdfast.entry_region", region);
  }

  isSampled(): boolean {
    return Math.random() < this.#share;
  }

  push(request: RequestSummary): void {
    const { trace, status, code, outcome, triedRegions } = request;
    const target = request.target?.slice(0, targetCharsMax).replace(sessionParameter, "") ?? null;
    const queryAt = target?.indexOf("?") ?? -1;
    const path = target === null || queryAt < 0 ? target : target.slice(0, queryAt);
    const query = target !== null && 0 <= queryAt && this.#includesQuery ? target.slice(queryAt + 1) : null;
    const isFailed = 500 <= (status ?? 0) || outcome === "broken";
    const isDisturbed = status === null || code !== null || 1 < request.tries || 0 < request.heldMs;
    const severity = isFailed ? severities.error : isDisturbed ? severities.warn : severities.info;
    const body = `${request.method ?? "-"} ${path ?? "-"} ${status ?? "-"} ${outcome}`;
    const ids =
      trace === null
        ? ""
        : `,"traceId":"${trace.slice(3, 35)}","spanId":"${trace.slice(36, 52)}","flags":${Number.parseInt(trace.slice(53, 55), 16)}`;
    this.#exporter.pushEncoded(
      `{"timeUnixNano":"${nanosOf(Date.now())}"${severity}${ids},"body":{"stringValue":${quoted(body)}}` +
        `,"attributes":[{"key":"holdfast.request_id","value":{"stringValue":"${request.requestId}"}}${this.#entryRegion}` +
        text("http.request.method", request.method) +
        text("url.scheme", request.scheme) +
        text("server.address", request.host) +
        text("url.path", path) +
        text("url.query", query) +
        text("client.address", request.client) +
        integer("http.response.status_code", status) +
        integer("http.response.body.size", request.bytes) +
        text("error.type", code ?? (isFailed ? (outcome === "broken" ? outcome : String(status)) : null)) +
        text("holdfast.service", request.service) +
        text("holdfast.service_version", request.version) +
        text("holdfast.answered_by", request.region) +
        text("holdfast.class", request.trafficClass) +
        text("holdfast.outcome", outcome) +
        text(
          "holdfast.tried_regions",
          0 < triedRegions.length && (isFailed || isDisturbed) ? triedRegions.join() : null,
        ) +
        integer("holdfast.epoch", request.epoch) +
        integer("holdfast.generation", request.generation) +
        integer("holdfast.tries", request.tries) +
        integer("holdfast.held_ms", Math.round(request.heldMs)) +
        `,{"key":"holdfast.duration_ms","value":{"doubleValue":${Math.round(request.durationMs * 100) / 100}}}]}`,
    );
  }
}

const severityOf = (level: keyof typeof severityNumbers) =>
  `,"severityNumber":${severityNumbers[level]},"severityText":"${level.toUpperCase()}"`;
const severities = { info: severityOf("info"), warn: severityOf("warn"), error: severityOf("error") };

function text(key: string, value: string | null): string {
  return value === null ? "" : `,{"key":"${key}","value":{"stringValue":${quoted(value)}}}`;
}

function integer(key: string, value: number | null): string {
  return value === null ? "" : `,{"key":"${key}","value":{"intValue":"${value}"}}`;
}

/** Quotes `value` for JSON. Printable ASCII without quotes and backslashes skips `JSON.stringify`. */
export function quoted(value: string | null): string {
  if (value === null) return "null";
  return needsNoEscape.test(value) ? `"${value}"` : JSON.stringify(value);
}

const needsNoEscape = /^[\x20\x21\x23-\x5b\x5d-\x7e]*$/;
