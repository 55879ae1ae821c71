/**
 * The edge's own log: events on standard output as JSON, and errors on standard error as text or JSON (the setting `log`). With the
 * setting `logs`, a collector gets both.
 */
import type { LogSettings } from "../../core/model/primitives/log-settings.ts";
import { version } from "../../core/model/version.ts";
import { LogExporter } from "../../host/telemetry/log-exporter.ts";
import { linesTo, type Send, toStderr, toStdout } from "../../host/telemetry/log-lines.ts";
import { type LogResource, logResource } from "../../host/telemetry/log-resource.ts";
import type { Counter, Metrics } from "./metrics.ts";

let events = linesTo(toStdout);
let errors = linesTo(toStderr);
let resource: LogResource = {};
let isJson = false;
let dropped: Counter | null = null;
const exporter = new LogExporter({
  onDropped: (count) => dropped?.add(count),
  report: reportCollector,
});

/** Configures the log of this process. Call it before the first line is logged. */
export function setUpLog(region: string, format: "text" | "json"): void {
  resource = logResource("edge", version, region);
  isJson = format === "json";
}

/** Starts, changes or stops the export of this process's log. */
export function exportLog(
  settings: LogSettings | undefined,
  { name, region }: { readonly name: string; readonly region: string },
  metrics: Metrics,
): void {
  if (settings) dropped = metrics.counter("holdfast_edge_logs_dropped_total");
  exporter.configure(settings, logResource("edge", version, region, name));
}

/** Redirects the log away from standard output and standard error. */
export function writeLogTo(forEvents: Send, forErrors: Send): void {
  events = linesTo(forEvents);
  errors = linesTo(forErrors);
}

export function logEvent(line: { readonly event: string } & Readonly<Record<string, unknown>>): void {
  events.writeLine(() => JSON.stringify({ ...line, at: new Date().toISOString(), ...resource }));
  const { event, client, ...fields } = line;
  exporter.push({
    level: "info",
    text: event,
    fields: { "event.name": event, "client.address": client, ...fields },
  });
}

export function logError(text: string): void {
  errors.writeLine(() =>
    isJson ? JSON.stringify({ at: new Date().toISOString(), level: "error", text, ...resource }) : text,
  );
  exporter.push({ level: "error", text });
}

export function reportCollector(level: "warn" | "info", text: string): void {
  if (level === "warn") logError(text);
  else logEvent({ event: "collector-recovered", text });
}

export async function flushLog(): Promise<void> {
  await Promise.all([events.flush(500), errors.flush(500), exporter.flush(500)]);
}

/** Flushes the log, and exits the process. */
export async function exitAfterLog(code: number): Promise<never> {
  await flushLog();
  process.exit(code);
}
