/**
 * Records one span per request, as a child of the client's span and the parent of the service's.
 * A request with a trace follows the client's sampling decision. Other requests are sampled at the configured rate.
 */
import type { SpanExporter } from "../../host/telemetry/span-exporter.ts";
import { newTraceparent } from "./trace-ids.ts";

interface SpanResult {
  readonly service: string;
  readonly version: string | null;
  readonly epoch: number;
  readonly generation: number;
  readonly tries: number;
  readonly heldMs: number;
}

export class RequestSpans {
  readonly #exporter: SpanExporter;
  readonly #samplingRatio: number;

  /** `samplingRatio` is the sampling ratio, from 0 to 1. */
  constructor(exporter: SpanExporter, samplingRatio: number) {
    this.#exporter = exporter;
    this.#samplingRatio = samplingRatio;
  }

  /** Returns null if this request is not recorded. `trace` is the `traceparent` header as the client sent it. */
  begin(trace: string | null, method: string, requestId: string): RequestSpan | null {
    const parent = /^[0-9a-f]{2}-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})/.exec(trace ?? "");
    const isSampled =
      parent === null
        ? Math.random() < this.#samplingRatio
        : (Number.parseInt(parent[3] ?? "", 16) & 1) === 1;
    if (!isSampled) return null;
    const [, traceId = "", spanId = ""] = newTraceparent().split("-");
    return new RequestSpan(this.#exporter, {
      traceId: parent?.[1] ?? traceId,
      parentId: parent?.[2] ?? "",
      spanId,
      method,
      requestId,
    });
  }
}

interface SpanStart {
  readonly traceId: string;
  readonly parentId: string;
  readonly spanId: string;
  readonly method: string;
  readonly requestId: string;
}

export class RequestSpan {
  readonly #exporter: SpanExporter;
  readonly #start: SpanStart;
  readonly #beganAt = performance.timeOrigin + performance.now();
  #region = "none";
  #status = 0;

  constructor(exporter: SpanExporter, start: SpanStart) {
    this.#exporter = exporter;
    this.#start = start;
  }

  /** The header for the service, which makes its spans children of this one. */
  get traceparent(): string {
    return `00-${this.#start.traceId}-${this.#start.spanId}-01`;
  }

  setResponse(region: string, status: number): void {
    this.#region = region;
    this.#status = status;
  }

  finish({ service, version, epoch, generation, tries, heldMs }: SpanResult): void {
    const { method, requestId, ...ids } = this.#start;
    this.#exporter.push({
      ...ids,
      name: `${method} ${service}`,
      kind: "server",
      beganAt: this.#beganAt,
      endedAt: performance.timeOrigin + performance.now(),
      attributes: {
        "http.request.method": method,
        "http.response.status_code": this.#status,
        "holdfast.request_id": requestId,
        "holdfast.service": service,
        ...(version !== null && { "holdfast.service_version": version }),
        "holdfast.answered_by": this.#region,
        "holdfast.epoch": epoch,
        "holdfast.generation": generation,
        "holdfast.tries": tries,
        "holdfast.held_ms": Math.round(heldMs),
      },
      ...(500 <= this.#status && { error: `status ${this.#status}` }),
    });
  }
}
