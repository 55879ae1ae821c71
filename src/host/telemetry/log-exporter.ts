/** Sends the lines of a log to an OpenTelemetry collector, as log records without secrets. */
import type { LogSettings } from "../../core/model/primitives/log-settings.ts";
import { ExportQueue } from "./export-queue.ts";
import type { LogResource } from "./log-resource.ts";
import { type AttributeValue, attributesOf, nanosOf } from "./otlp.ts";
import { isSecretField, redacted, withoutSecrets, withoutSqlValues } from "./redaction.ts";

/** Source: OpenTelemetry's logs data model, "SeverityNumber". */
export const severityNumbers = { debug: 5, info: 9, warn: 13, error: 17, fatal: 21 } as const;

export interface LogRecord {
  /** Milliseconds since 1970. The default is now. */
  readonly at?: number;
  readonly level: keyof typeof severityNumbers;
  readonly text: string;
  /** The fields of the line. A name without a dot gets the prefix `holdfast.`. */
  readonly fields?: Readonly<Record<string, unknown>>;
}

export interface LogExporterOptions {
  readonly onDropped: (count: number) => void;
  /** Reports in the local log that a collector fails, or has recovered. */
  readonly report: (level: "warn" | "info", text: string) => void;
}

/** Short, so that a lost region's last records have left it. At most 20 requests a second cost an edge about 1 % of a core. */
const pauseMs = 50;
const textCharsMax = 8192;
const depthMax = 4;

export class LogExporter {
  readonly #queue: ExportQueue;
  #settings: LogSettings | undefined;
  #resource: LogResource = {};
  #resourceText = "";

  constructor({ onDropped, report }: LogExporterOptions) {
    this.#queue = new ExportQueue({
      path: "/v1/logs",
      envelope: (records) =>
        `{"resourceLogs":[{"resource":${this.#resourceText},"scopeLogs":[{"scope":{"name":"holdfast"},"logRecords":[${records}]}]}]}`,
      pauseMs,
      retries: true,
      onDropped,
      onHealth(url, because) {
        if (because === "") report("info", `the collector ${url} accepts logs again`);
        else
          report(
            "warn",
            `the collector ${url} does not accept logs (${because}): check it, and "logs" in the topology`,
          );
      },
    });
  }

  /** Without `settings`, nothing is exported. */
  configure(settings: LogSettings | undefined, resource: LogResource): void {
    this.#settings = settings;
    this.#resource = resource;
    this.#resourceText = JSON.stringify({ attributes: attributesOf(resource) });
    this.#queue.sendTo([settings?.collector, settings?.fallback].filter((url) => url !== undefined));
  }

  /** Whether every record has been delivered or dropped. */
  get isEmpty(): boolean {
    return this.#queue.isEmpty;
  }

  /** The records that may not have arrived, for `pushEncoded`. */
  get unsent(): readonly string[] {
    return this.#queue.unsent;
  }

  push({ at = Date.now(), level, text, fields = {} }: LogRecord): void {
    if (this.#settings === undefined) return;
    const { trace_id: traceId, span_id: spanId, trace_flags: flags, ...rest } = fields;
    const attributes: Record<string, AttributeValue> = {};
    for (const [name, value] of Object.entries(rest)) {
      if (value === undefined || value === null || name in this.#resource) continue;
      const clean = this.#clean(name, value, 0);
      attributes[name.includes(".") ? name : `holdfast.${snakeCase(name)}`] =
        typeof clean === "object" ? JSON.stringify(clean).slice(0, textCharsMax) : (clean as AttributeValue);
    }
    this.#queue.push(
      JSON.stringify({
        timeUnixNano: nanosOf(at),
        severityNumber: severityNumbers[level],
        severityText: level.toUpperCase(),
        body: { stringValue: this.#clean("", text, 0) },
        attributes: attributesOf(attributes),
        ...(typeof traceId === "string" && { traceId, spanId, flags: Number(flags ?? 0) }),
      }),
    );
  }

  /** `record`: the JSON of an OTLP `LogRecord`, which is sent as it is. */
  pushEncoded(record: string): void {
    this.#queue.push(record);
  }

  /** Sends the waiting records, within `withinMs`. */
  flush(withinMs: number): Promise<void> {
    return this.#queue.flush(withinMs);
  }

  #clean(name: string, value: unknown, depth: number): unknown {
    if (typeof value === "number" || typeof value === "boolean" || value === null || value === undefined)
      return value;
    if (isSecretField(name)) return redacted;
    if (value instanceof Error) return this.#clean(name, value.message, depth);
    if (typeof value === "bigint") return value.toString();
    if (typeof value !== "object" || depth === depthMax) {
      const text = withoutSecrets((typeof value === "string" ? value : "[omitted]").slice(0, textCharsMax));
      return this.#settings?.include?.includes("sql") ? text : withoutSqlValues(text);
    }
    if (Array.isArray(value)) return value.map((item) => this.#clean("", item, depth + 1));
    return Object.fromEntries(
      Object.entries(value).map(([key, item]) => [key, this.#clean(key, item, depth + 1)]),
    );
  }
}

function snakeCase(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}
