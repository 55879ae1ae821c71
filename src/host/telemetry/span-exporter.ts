/** Sends spans to an OpenTelemetry collector, without ever waiting for it (EXPORT-1). */
import { ExportQueue } from "./export-queue.ts";
import { attributesOf, type Collector, nanosOf } from "./otlp.ts";

export interface Span {
  /** 32 hexadecimal digits. */
  readonly traceId: string;
  /** 16 hexadecimal digits. */
  readonly spanId: string;
  /** Empty for a root span. */
  readonly parentId: string;
  readonly name: string;
  readonly kind: "internal" | "server" | "client";
  /** Milliseconds since 1970, with fractions. */
  readonly beganAt: number;
  readonly endedAt: number;
  readonly attributes: Readonly<Record<string, string | number>>;
  /** The error message of a failed span. */
  readonly error?: string;
}

const kinds = { internal: 1, server: 2, client: 3 } as const;

export class SpanExporter {
  readonly #queue: ExportQueue;
  dropped = 0;

  constructor({ url, resource }: Collector) {
    const resourceText = JSON.stringify({ attributes: attributesOf(resource) });
    this.#queue = new ExportQueue({
      path: "/v1/traces",
      envelope: (spans) =>
        `{"resourceSpans":[{"resource":${resourceText},"scopeSpans":[{"scope":{"name":"holdfast"},"spans":[${spans}]}]}]}`,
      pauseMs: 1_000,
      retries: false,
      onDropped: (count) => {
        this.dropped += count;
      },
    });
    this.#queue.sendTo([url]);
  }

  push(span: Span): void {
    this.#queue.push(JSON.stringify(encoded(span)));
  }

  /** Sends the rest, within `withinMs`. */
  close(withinMs: number): Promise<void> {
    return this.#queue.flush(withinMs);
  }
}

function encoded(span: Span): object {
  return {
    traceId: span.traceId,
    spanId: span.spanId,
    ...(span.parentId !== "" && { parentSpanId: span.parentId }),
    name: span.name,
    kind: kinds[span.kind],
    startTimeUnixNano: nanosOf(span.beganAt),
    endTimeUnixNano: nanosOf(span.endedAt),
    attributes: attributesOf(span.attributes),
    status: span.error === undefined ? {} : { code: 2, message: span.error },
  };
}
