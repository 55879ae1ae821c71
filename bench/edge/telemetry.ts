/**
 * The cost of telemetry: an edge without it, compared with edges that have spans, OTLP metrics, the access
 * log, OTLP logs, or all of them.
 */
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { benchTable, startEdge } from "../shared/edge.ts";
import { type Compared, measureInTurn, type Subject } from "./in-turn.ts";
import { startOrigin } from "./proxies.ts";

export interface TelemetryOptions {
  readonly seconds: number;
  readonly rounds: number;
  /** A subset of `telemetryKinds`. */
  readonly kinds: readonly string[];
}

/**
 * Spans of 1 % of the requests, metrics every 15 seconds, the access log's file, log records of every request
 * and of 1 %, and all of it with 1 %.
 */
export const telemetryKinds = ["spans", "metrics", "log", "records-all", "records", "all"] as const;

const edgeCore = "0";

export async function measureTelemetry(
  folder: string,
  { seconds, rounds, kinds }: TelemetryOptions,
): Promise<readonly Compared[]> {
  // The collector accepts everything without parsing it.
  const collector = createServer((request, response) => {
    request.resume().once("end", () => response.end("{}"));
  }).listen(0, "127.0.0.1");
  await once(collector, "listening");
  const url = `http://127.0.0.1:${(collector.address() as AddressInfo).port}`;
  const tracing = { tracing: { collector: url, share: 0.01 } };
  const metrics = { metrics: { collector: url, everyMs: 15_000 } };
  const log = (name: string) => ({ accessLog: { file: join(folder, `${name}.log`) } });
  const records = (share: number) => ({ logs: { collector: url, share } });
  const settings: Readonly<Record<string, Readonly<Record<string, unknown>>>> = {
    none: {},
    spans: tracing,
    metrics,
    log: log("one"),
    "records-all": records(1),
    records: records(0.01),
    all: { ...tracing, ...metrics, ...records(0.01), ...log("all") },
  };
  const running: { stop(): Promise<void> }[] = [];
  try {
    const origin = await startOrigin(folder);
    running.push(origin);
    const subjects: Subject[] = [];
    for (const name of ["none", ...kinds]) {
      const config = settings[name] ?? {};
      const edge = await startEdge(join(folder, `edge-${subjects.length}`), { core: edgeCore, config });
      running.push(edge);
      await edge.apply(benchTable({ west: origin.port, central: origin.port }));
      subjects.push({ name, url: `http://127.0.0.1:${edge.httpPort}/`, pid: edge.pid });
    }
    return await measureInTurn(subjects, { seconds, rounds });
  } finally {
    for (const each of running.reverse()) await each.stop();
    collector.close();
    collector.closeAllConnections();
  }
}
