/**
 * Sends spans to an OpenTelemetry collector (OTLP over HTTP, as JSON). It never waits for the collector: what does not fit into a
 * bounded buffer is dropped and counted.
 */
import { attributesOf, type Collector, nanosOf, postTo } from "./otlp.ts";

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
const sendEveryMs = 1_000;
const batchMax = 1_000;
const waitingMax = 5_000;

export class SpanExporter {
  readonly #options: Collector;
  readonly #timer: NodeJS.Timeout;
  #waiting: Span[] = [];
  #sending: Promise<void> | null = null;
  dropped = 0;

  constructor(options: Collector) {
    this.#options = options;
    this.#timer = setInterval(() => this.#flush(), sendEveryMs);
    this.#timer.unref();
  }

  push(span: Span): void {
    if (this.#waiting.length < waitingMax) this.#waiting.push(span);
    else this.dropped++;
  }

  /** Sends the rest, within `withinMs`. */
  async close(withinMs: number): Promise<void> {
    clearInterval(this.#timer);
    const deadline = new Promise<void>((resolve) => setTimeout(resolve, withinMs).unref());
    const rest = (async () => {
      await this.#sending;
      while (this.#waiting.length > 0) {
        this.#flush();
        await this.#sending;
      }
    })();
    await Promise.race([rest, deadline]);
  }

  #flush(): void {
    if (this.#sending !== null || this.#waiting.length === 0) return;
    const spans = this.#waiting.splice(0, batchMax);
    this.#sending = this.#send(spans).finally(() => {
      this.#sending = null;
    });
  }

  async #send(spans: readonly Span[]): Promise<void> {
    const body = JSON.stringify(requestOf(spans, this.#options.resource));
    if (!(await postTo(this.#options, "/v1/traces", body))) this.dropped += spans.length;
  }
}

/** `ExportTraceServiceRequest` in the JSON of protocol buffers. */
function requestOf(spans: readonly Span[], resource: Collector["resource"]): object {
  return {
    resourceSpans: [
      {
        resource: { attributes: attributesOf(resource) },
        scopeSpans: [{ scope: { name: "holdfast" }, spans: spans.map(encoded) }],
      },
    ],
  };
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
