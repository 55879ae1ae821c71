/**
 * Sends what `/metrics` shows to an OpenTelemetry collector (OTLP over HTTP), by the same names.
 *
 * All counts are totals since the process began, so a message that does not arrive loses nothing, and nothing is kept for later.
 */
import { attributesOf, type Collector, nanosOf, postTo } from "./otlp.ts";

export interface MetricsExporterOptions extends Collector {
  readonly everyMs: number;
  /** The metrics in the Prometheus text format. */
  readonly read: () => string | Promise<string>;
}

export class MetricsExporter {
  readonly #options: MetricsExporterOptions;
  readonly #timer: NodeJS.Timeout;
  readonly #startedAt = Date.now();
  #sending: Promise<void> | null = null;

  constructor(options: MetricsExporterOptions) {
    this.#options = options;
    this.#timer = setInterval(() => this.#round(), options.everyMs);
    this.#timer.unref();
  }

  /** Sends the last counts, within `withinMs`. */
  async close(withinMs: number): Promise<void> {
    clearInterval(this.#timer);
    const deadline = new Promise<void>((resolve) => setTimeout(resolve, withinMs).unref());
    const last = (async () => {
      await this.#sending;
      this.#round();
      await this.#sending;
    })();
    await Promise.race([last, deadline]);
  }

  #round(): void {
    // A collector that is slow gets the next totals instead.
    this.#sending ??= this.#send().finally(() => {
      this.#sending = null;
    });
  }

  async #send(): Promise<void> {
    try {
      const metrics = otlpMetrics(await this.#options.read(), this.#startedAt, Date.now());
      const resource = { attributes: attributesOf(this.#options.resource) };
      const body = {
        resourceMetrics: [{ resource, scopeMetrics: [{ scope: { name: "holdfast" }, metrics }] }],
      };
      await postTo(this.#options.url, "/v1/metrics", JSON.stringify(body));
    } catch {
      // The process that supplies the metrics may be shutting down.
    }
  }
}

interface Family {
  readonly name: string;
  readonly kind: string;
  readonly help: string;
  readonly rows: { readonly name: string; readonly labels: Labels; readonly value: number }[];
}

type Labels = Readonly<Record<string, string>>;

/** `text`: as `metricHead` and `metricLine` write it. */
export function otlpMetrics(text: string, startedAt: number, now: number): readonly object[] {
  const times = { startTimeUnixNano: nanosOf(startedAt), timeUnixNano: nanosOf(now) };
  return familiesIn(text)
    .filter(({ rows }) => rows.length > 0)
    .map(({ name, kind, help, rows }) => {
      const head = { name, ...(help !== "" && { description: help }) };
      if (kind === "histogram")
        return {
          ...head,
          histogram: { aggregationTemporality: cumulative, dataPoints: histograms(rows, times) },
        };
      const dataPoints = rows.map(({ labels, value }) => ({
        attributes: attributesOf(labels),
        ...times,
        asDouble: value,
      }));
      return kind === "counter"
        ? { ...head, sum: { aggregationTemporality: cumulative, isMonotonic: true, dataPoints } }
        : { ...head, gauge: { dataPoints } };
    });
}

const cumulative = 2;

function familiesIn(text: string): readonly Family[] {
  const families: Family[] = [];
  let help = "";
  for (const line of text.split("\n")) {
    const [, about, name = "", rest = ""] = /^# (HELP|TYPE) (\S+) (.*)$/.exec(line) ?? [];
    if (about === "HELP") help = rest;
    else if (about === "TYPE") {
      families.push({ name, kind: rest, help, rows: [] });
      help = "";
    } else if (line !== "") {
      const [, row = "", labels = "", value] = /^(\w+)(?:\{(.*)\})? (\S+)$/.exec(line) ?? [];
      families.at(-1)?.rows.push({ name: row, labels: labelsIn(labels), value: numberIn(value) });
    }
  }
  return families;
}

function numberIn(text = ""): number {
  return text === "+Inf" ? Number.POSITIVE_INFINITY : Number(text);
}

function labelsIn(text: string): Labels {
  const labels: Record<string, string> = {};
  for (const [, name = "", value = ""] of text.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g))
    labels[name] = value.replace(/\\(.)/g, (_, character: string) => (character === "n" ? "\n" : character));
  return labels;
}

/** Buckets are cumulative in Prometheus, but not in OTLP. */
function histograms(rows: Family["rows"], times: object): readonly object[] {
  const points = new Map<string, { labels: Labels; bounds: number[]; totals: number[]; sum: number }>();
  for (const { name, labels: all, value } of rows) {
    const { le, ...labels } = all;
    const key = JSON.stringify(labels);
    const point = points.get(key) ?? { labels, bounds: [], totals: [], sum: 0 };
    points.set(key, point);
    if (name.endsWith("_sum")) point.sum = value;
    if (le === undefined) continue;
    point.totals.push(value);
    if (le !== "+Inf") point.bounds.push(Number(le));
  }
  return [...points.values()].map(({ labels, bounds, totals, sum }) => ({
    attributes: attributesOf(labels),
    ...times,
    count: String(totals.at(-1) ?? 0),
    sum,
    explicitBounds: bounds,
    bucketCounts: totals.map((total, at) => String(total - (totals[at - 1] ?? 0))),
  }));
}
