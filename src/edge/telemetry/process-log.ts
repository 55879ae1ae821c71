/** The edge's own log: events on standard output as JSON, and errors on standard error as text or JSON (the setting `log`). */
import { version } from "../../core/model/version.ts";
import { linesTo, type Send, toStderr, toStdout } from "../../host/telemetry/log-lines.ts";
import { type LogResource, logResource } from "../../host/telemetry/log-resource.ts";

let events = linesTo(toStdout);
let errors = linesTo(toStderr);
let resource: LogResource = {};
let isJson = false;

/** Configures the log of this process. Call it before the first line is logged. */
export function setUpLog(region: string, format: "text" | "json"): void {
  resource = logResource("edge", version, region);
  isJson = format === "json";
}

/** Redirects the log away from standard output and standard error. */
export function writeLogTo(forEvents: Send, forErrors: Send): void {
  events = linesTo(forEvents);
  errors = linesTo(forErrors);
}

export function logEvent(event: { readonly event: string } & Readonly<Record<string, unknown>>): void {
  events.writeLine(() => JSON.stringify({ ...event, at: new Date().toISOString(), ...resource }));
}

export function logError(text: string): void {
  errors.writeLine(() =>
    isJson ? JSON.stringify({ at: new Date().toISOString(), level: "error", text, ...resource }) : text,
  );
}

/** Flushes the log, and exits the process. */
export async function exitAfterLog(code: number): Promise<never> {
  await Promise.all([events.flush(500), errors.flush(500)]);
  process.exit(code);
}
