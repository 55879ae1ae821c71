/**
 * The access log: one JSON line per finished request, a log record for a collector, or both. When disabled, it costs one comparison with null.
 * Fields that many lines share are serialized once: the connection's address, the service's class and the host.
 */
import { version } from "../../core/model/version.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { logResource } from "../../host/telemetry/log-resource.ts";
import type { ClientPeer, TrustedNetworks } from "../clients/client-peer.ts";
import type { RequestHead } from "../clients/request-head.ts";
import type { LineSink } from "../telemetry/log-sink.ts";
import { quoted, type RequestRecords } from "../telemetry/request-records.ts";

/**
 * How a request ended: `answered` by the service, after a retry (`retried`) or a wait (`held`); `cached` or `stale`: with a fresh
 * or an old cached response; `shed` or `refused` by the edge, with its code; `switched` to a WebSocket; `gone`: the client left
 * early; `broken`: the service failed in the middle of its response.
 */
export type Outcome =
  | ("answered" | "retried" | "held" | "cached" | "stale" | "shed" | "refused")
  | ("switched" | "gone" | "broken");

/** The traffic class of a logged request. All requests of the same service, table and class share one object. */
export interface LoggedClass {
  readonly name: string;
  readonly priority: string;
}
export interface LoggedTable {
  readonly generation: number;
  readonly epoch: number;
}

/** The log entry of one exchange, filled in while the exchange runs. */
export class AccessRecord {
  readonly #log: AccessLog;
  readonly #head: RequestHead | null;
  readonly #peer: ClientPeer;
  readonly #protocol: string;
  readonly #requestId: string;
  readonly #arrivedAt = monotonicNow();
  #status: number | null = null;
  #region: string | null = null;
  #service: string | null = null;
  #table: LoggedTable | null = null;
  #class: LoggedClass | null = null;
  /** The `traceparent` header sent to the service; null if none is sent. */
  #trace: string | null = null;
  #hasSpan = false;
  readonly #triedRegions: string[] = [];
  bytes = 0;
  upstreamMs = 0;
  outcome: Outcome | null = null;
  code: string | null = null;

  constructor(
    log: AccessLog,
    head: RequestHead | null,
    peer: ClientPeer,
    protocol: string,
    requestId: string,
  ) {
    this.#log = log;
    this.#head = head;
    this.#peer = peer;
    this.#protocol = protocol;
    this.#requestId = requestId;
  }

  setService(service: string, table: LoggedTable, trafficClass: LoggedClass): void {
    this.#service = service;
    this.#table = table;
    this.#class = trafficClass;
  }

  setTrace(trace: string | null, hasSpan: boolean): void {
    this.#trace = trace;
    this.#hasSpan = hasSpan;
  }

  addTry(region: string): void {
    const tried = this.#triedRegions;
    if (tried.length < triedRegionsMax && tried.at(-1) !== region) tried.push(region);
  }

  setResponse(region: string | null, status: number): void {
    this.#status = status;
    this.#region = region;
  }

  /** `serviceVersion`: the version that has responded. */
  finish(tries: number, heldMs: number, serviceVersion: string | null = null): void {
    const { file, records } = this.#log;
    const outcome = this.outcome ?? defaultOutcome(tries, heldMs);
    const status = this.#status;
    const isOrdinary =
      status !== null &&
      status < 500 &&
      this.code === null &&
      outcome !== "broken" &&
      tries <= 1 &&
      heldMs === 0;
    // RECORD-1
    const isExported = records !== null && (!isOrdinary || this.#hasSpan || records.isSampled());
    if (file === null && !isExported) return;
    const log = this.#log;
    const head = this.#head;
    const peer = this.#peer;
    const forwardedFor = head?.forwardedFor ?? "";
    const client = forwardedFor === "" ? peer.address : log.networks.clientOf(peer, forwardedFor);
    const durationMs = monotonicNow() - this.#arrivedAt;
    if (isExported) {
      const trace = this.#trace ?? head?.trace ?? null;
      records.push({
        requestId: this.#requestId,
        trace: trace !== null && traceparent.test(trace) ? trace : null,
        client,
        scheme: peer.scheme,
        method: head?.method ?? null,
        host: head?.host ?? null,
        target: head?.path ?? null,
        service: this.#service,
        trafficClass: this.#class?.name ?? null,
        epoch: this.#table?.epoch ?? 0,
        generation: this.#table?.generation ?? 0,
        status,
        region: this.#region,
        version: serviceVersion,
        triedRegions: this.#triedRegions,
        tries,
        heldMs,
        durationMs,
        bytes: this.bytes,
        outcome,
        code: this.code,
      });
    }
    if (file === null) return;
    const requestFields =
      head === null
        ? ',"method":null,"host":null,"path":null'
        : `,"method":${quoted(head.method)}${log.host(head.host)},"path":${quoted(file.query ? head.path : withoutQuery(head.path))}`;
    file.sink.push(
      `{"time":"${log.isoNow()}","requestId":"${this.#requestId}","traceId":${quoted(traceIdOf(head?.trace ?? null))}${idsOf(this.#trace)}${log.resource}` +
        `,"client":"${client}","protocol":"${this.#protocol}","scheme":"${peer.scheme}"${requestFields}` +
        `,"status":${status},"region":${quoted(this.#region)}${log.serviceFields(this.#service, this.#table, this.#class)}` +
        (serviceVersion === null ? "" : `,"version":${quoted(serviceVersion)}`) +
        `,"tries":${tries},"heldMs":${Math.round(heldMs)},"bytes":${this.bytes}` +
        `,"durationMs":${hundredths(durationMs)},"upstreamMs":${hundredths(this.upstreamMs)}` +
        `,"outcome":"${outcome}","code":${quoted(this.code)}}\n`,
    );
  }
}

/** A held request may alternate between two regions for many seconds. */
const triedRegionsMax = 16;

export interface AccessLogFile {
  readonly sink: LineSink;
  /** Whether to log query strings, which contain user input and sometimes tokens. */
  readonly query: boolean;
}

export class AccessLog {
  readonly file: AccessLogFile | null;
  readonly records: RequestRecords | null;
  readonly networks: TrustedNetworks;
  /** The fields that identify this process, the same in every line. */
  readonly resource: string;
  readonly #serviceFieldCache = new WeakMap<
    LoggedClass,
    { readonly table: LoggedTable; readonly text: string }
  >();
  #host: string | null = null;
  #hostText = ',"host":null';
  #second = -1;
  #timestampPrefix = "";

  constructor(
    region: string,
    networks: TrustedNetworks,
    file: AccessLogFile | null,
    records: RequestRecords | null,
  ) {
    this.resource = `,${JSON.stringify(logResource("edge", version, region)).slice(1, -1)}`;
    this.networks = networks;
    this.file = file;
    this.records = records;
  }

  serviceFields(service: string | null, table: LoggedTable | null, trafficClass: LoggedClass | null): string {
    if (table === null || trafficClass === null)
      return ',"service":null,"generation":0,"epoch":0,"class":null,"priority":null';
    const cached = this.#serviceFieldCache.get(trafficClass);
    if (cached?.table === table) return cached.text;
    const { generation, epoch } = table;
    const text = `,"service":${quoted(service)},"generation":${generation},"epoch":${epoch},"class":${quoted(trafficClass.name)},"priority":${quoted(trafficClass.priority)}`;
    this.#serviceFieldCache.set(trafficClass, { table, text });
    return text;
  }

  /** Caches the last result, because most requests have the same host as the previous one. */
  host(host: string | null): string {
    if (host !== this.#host) {
      this.#host = host;
      this.#hostText = `,"host":${quoted(host)}`;
    }
    return this.#hostText;
  }

  /** The current time in ISO 8601. Everything except the milliseconds is formatted once per second. */
  isoNow(): string {
    const now = Date.now();
    const second = Math.floor(now / 1000);
    if (second !== this.#second) {
      this.#second = second;
      this.#timestampPrefix = new Date(now).toISOString().slice(0, 20);
    }
    return this.#timestampPrefix + thousandths[now % 1000];
  }
}

const thousandths = Array.from({ length: 1000 }, (_, ms) => `${String(ms).padStart(3, "0")}Z`);
const fractions = Array.from({ length: 100 }, (_, part) => `.${String(part).padStart(2, "0")}`);

/** `toFixed(2)` for non-negative numbers, at a third of its cost. */
function hundredths(value: number): string {
  const all = Math.round(value * 100);
  const whole = Math.floor(all / 100);
  return whole + (fractions[all - 100 * whole] ?? "");
}

function withoutQuery(path: string): string {
  const at = path.indexOf("?");
  return at < 0 ? path : path.slice(0, at);
}

/** W3C Trace Context: version, trace, parent, flags. */
function traceIdOf(trace: string | null): string | null {
  return trace !== null && /^[0-9a-f]{2}-[0-9a-f]{32}-/.test(trace) ? trace.slice(3, 35) : null;
}

/** Formats the trace context with OpenTelemetry's field names for non-OTLP logs. */
function idsOf(trace: string | null): string {
  return trace !== null && traceparent.test(trace)
    ? `,"trace_id":"${trace.slice(3, 35)}","span_id":"${trace.slice(36, 52)}","trace_flags":"${trace.slice(53, 55)}"`
    : "";
}

const traceparent = /^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}/;

function defaultOutcome(tries: number, heldMs: number): Outcome {
  if (heldMs > 0) return "held";
  return tries > 1 ? "retried" : "answered";
}
