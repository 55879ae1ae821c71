/**
 * An OTLP collector on loopback that accepts JSON over HTTP, and reports any field that is unknown to the
 * official protocol buffers or has another type there.
 */
import { deepStrictEqual } from "node:assert/strict";
import { once } from "node:events";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { createRequire } from "node:module";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";

interface Message {
  fromObject(value: object): object;
  toObject(message: object, options: object): object;
  encode(message: object): { finish(): Uint8Array };
  decode(bytes: Uint8Array): object;
}
type Official = Readonly<Record<string, Readonly<Record<string, Readonly<Record<string, Message>>>>>>;

const { opentelemetry } = createRequire(import.meta.url)(
  "@opentelemetry/otlp-transformer/build/src/generated/root",
) as { readonly opentelemetry: { readonly proto: { readonly collector: Official } } };
const { trace, metrics, logs } = opentelemetry.proto.collector;
const messages: Readonly<Record<string, Message | undefined>> = {
  "/v1/traces": trace?.v1?.ExportTraceServiceRequest,
  "/v1/logs": logs?.v1?.ExportLogsServiceRequest,
  "/v1/metrics": metrics?.v1?.ExportMetricsServiceRequest,
};

interface Attribute {
  readonly key: string;
  readonly value: Readonly<Record<string, string | number>>;
}
interface Resource {
  readonly resource: { readonly attributes: readonly Attribute[] };
}
interface SentSpan {
  readonly traceId: string;
  readonly spanId: string;
  readonly parentSpanId?: string;
  readonly name: string;
  readonly attributes: readonly Attribute[];
}
interface SentRecord {
  readonly timeUnixNano: string;
  readonly severityText: string;
  readonly traceId?: string;
  readonly spanId?: string;
  readonly body: { readonly stringValue: string };
  readonly attributes: readonly Attribute[];
}
interface Point {
  readonly attributes: readonly Attribute[];
  readonly asDouble?: number;
  readonly count?: string;
  readonly sum?: number;
  readonly explicitBounds?: readonly number[];
  readonly bucketCounts?: readonly string[];
}
interface SentMetric {
  readonly name: string;
  readonly gauge?: { readonly dataPoints: readonly Point[] };
  readonly sum?: { readonly isMonotonic: boolean; readonly dataPoints: readonly Point[] };
  readonly histogram?: { readonly dataPoints: readonly Point[] };
}

export type Values = Readonly<Record<string, string | number>>;

export interface ReceivedRecord extends Omit<SentRecord, "attributes" | "body" | "timeUnixNano"> {
  /** Milliseconds since 1970. */
  readonly at: number;
  readonly text: string;
  readonly attributes: Values;
  readonly resource: Values;
}

export class Collector {
  readonly logs: ReceivedRecord[] = [];
  /** A status rejects every request, and `silent` never responds. */
  fault: number | "silent" | null = null;
  readonly spans: (Omit<SentSpan, "attributes"> & {
    readonly attributes: Values;
    readonly resource: Values;
  })[] = [];
  readonly metrics: (SentMetric & { readonly resource: Values })[] = [];
  readonly problems: string[] = [];
  readonly #server: Server;

  private constructor() {
    this.#server = createServer((request, response) => void this.#answer(request, response));
  }

  static async start(): Promise<Collector> {
    const collector = new Collector();
    collector.#server.listen(0, "127.0.0.1");
    await once(collector.#server, "listening");
    return collector;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  [Symbol.dispose](): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    // A sender may be killed in the middle of a request.
    const body = await text(request).catch(() => null);
    if (body === null || this.fault === "silent") return;
    if (this.fault !== null) return void response.writeHead(this.fault).end();
    try {
      this.#take(request.url ?? "", body);
      response.writeHead(200, { "content-type": "application/json" }).end("{}");
    } catch (error) {
      this.problems.push(String(error));
      response.writeHead(400).end();
    }
  }

  #take(path: string, body: string): void {
    const message = messages[path];
    if (message === undefined) throw new Error(`no such path: ${path}`);
    const sent = JSON.parse(body) as {
      readonly resourceSpans?: readonly (Resource & {
        readonly scopeSpans: readonly { spans: SentSpan[] }[];
      })[];
      readonly resourceLogs?: readonly (Resource & {
        readonly scopeLogs: readonly { logRecords: SentRecord[] }[];
      })[];
      readonly resourceMetrics?: readonly (Resource & {
        readonly scopeMetrics: readonly { metrics: SentMetric[] }[];
      })[];
    };
    // The JSON of OTLP has ids in hexadecimal digits, that of protocol buffers in base64.
    const plain = JSON.parse(body, (key, value: unknown) =>
      /^(trace|span|parentSpan)Id$/.test(key) ? Buffer.from(String(value), "hex").toString("base64") : value,
    ) as object;
    const decoded = message.decode(message.encode(message.fromObject(plain)).finish());
    deepStrictEqual(
      withoutEmpty(message.toObject(decoded, { longs: String, bytes: String })),
      withoutEmpty(plain),
    );
    for (const { resource, scopeSpans } of sent.resourceSpans ?? [])
      for (const span of scopeSpans.flatMap(({ spans }) => spans))
        this.spans.push({
          ...span,
          attributes: valuesOf(span.attributes),
          resource: valuesOf(resource.attributes),
        });
    for (const { resource, scopeLogs } of sent.resourceLogs ?? [])
      for (const { timeUnixNano, body, ...record } of scopeLogs.flatMap(({ logRecords }) => logRecords))
        this.logs.push({
          ...record,
          at: Number(timeUnixNano) / 1e6,
          text: body.stringValue,
          attributes: valuesOf(record.attributes),
          resource: valuesOf(resource.attributes),
        });
    for (const { resource, scopeMetrics } of sent.resourceMetrics ?? [])
      for (const metric of scopeMetrics.flatMap(({ metrics: each }) => each))
        this.metrics.push({ ...metric, resource: valuesOf(resource.attributes) });
  }
}

/** An empty list and an absent one are the same in protocol buffers. */
function withoutEmpty(value: object): unknown {
  return JSON.parse(
    JSON.stringify(value, (_key, each: unknown) =>
      Array.isArray(each) && each.length === 0 ? undefined : each,
    ),
  );
}

export function valuesOf(attributes: readonly Attribute[]): Values {
  return Object.fromEntries(
    attributes.map(({ key, value }) => {
      const [[kind, plain] = ["", ""]] = Object.entries(value);
      return [key, kind === "intValue" ? Number(plain) : plain];
    }),
  );
}
