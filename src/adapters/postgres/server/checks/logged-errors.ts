/**
 * Finds the errors and warnings in PostgreSQL's log, and removes the data from them.
 *
 * - LOGGED-1. Only the first line of a message is kept. Statements, details, hints and contexts contain parameters and rows.
 * - LOGGED-2. A message ends at its first quote, unless that encloses the name of an object. PostgreSQL does not escape quotes in values.
 * - LOGGED-3. Functions can raise any text below FATAL, so there only the words of PostgreSQL's own messages are kept.
 */
import type { LogRecord } from "../../../../host/telemetry/log-exporter.ts";
import { messageWords } from "./message-words.ts";

export interface ErrorSelection {
  /** The most records to return. */
  readonly max: number;
  /** Whether messages stay whole, with their statements and details. */
  readonly withValues: boolean;
}

const levels = new Map<string, LogRecord["level"]>([
  ["WARNING", "warn"],
  ["ERROR", "error"],
  ["FATAL", "error"],
  ["PANIC", "fatal"],
]);
const attachments = new Map([
  ["DETAIL", "postgresql.detail"],
  ["HINT", "postgresql.hint"],
  ["CONTEXT", "postgresql.context"],
  ["STATEMENT", "db.query.text"],
]);

/** PostgreSQL reports a crashed process, and failures of its background work, at the level LOG. */
const crash = /^[a-z ]+ \(PID \d+\) (was terminated by signal \d+|exited with exit code \d+)/;
const backgroundFailure =
  /^(could not (?!(receive|send) data (from|to) client)|archive command (failed|was terminated))/;

/** Holdfast's `log_line_prefix`. With another prefix, records lack these fields. */
const prefixPattern = /^(\d{4}-\d\d-\d\d) ([\d:.]+) (\S+) \[(\d+)\] (?:\S*@(\w{1,63}) )?/;

/** `text`: whole lines of the log. */
export function errorsInLog(text: string, { max, withValues }: ErrorSelection) {
  const records: LogRecord[] = [];
  let omitted = 0;
  let fields: Record<string, unknown> | null = null;
  // PostgreSQL starts each further line of a text with a tab, and puts two spaces after the severity.
  for (const entry of text.trimEnd().split(/\n(?!\t)/)) {
    const at = entry.indexOf(":  ");
    if (at < 0 || entry.startsWith("\t")) continue;
    const prefix = entry.slice(0, at);
    const severity = /[A-Z]*$/.exec(prefix.slice(-12))?.[0] ?? "";
    // With `log_error_verbosity = verbose`, the SQLSTATE comes first.
    const message = entry.slice(at + 3).replace(/^[0-9A-Z]{5}: /, "");
    const attachment = attachments.get(severity);
    if (attachment !== undefined) {
      if (fields !== null && withValues) fields[attachment] = message;
      continue;
    }
    if (severity === "QUERY" || severity === "LOCATION") continue;
    fields = null;
    const isFailure = severity === "LOG" && (crash.test(message) || backgroundFailure.test(message));
    const level = isFailure ? "error" : levels.get(severity);
    if (level === undefined) continue;
    if (max <= records.length) {
      omitted++;
      continue;
    }
    const [, date, time, zone = "", pid, database] = prefixPattern.exec(prefix) ?? [];
    const loggedAt = /^(UTC|GMT)$/.test(zone) ? Date.parse(`${date}T${time}Z`) : Number.NaN;
    fields = { "postgresql.severity": severity, "process.pid": pid && Number(pid), "db.namespace": database };
    const text = withValues ? message : withoutValues(message, severity);
    records.push({ ...(0 < loggedAt && { at: loggedAt }), level, text, fields });
  }
  return { records, omitted };
}

/** What precedes a name. Accounts and hosts count only in the server's own messages, because functions raise errors about users too. */
const objectKind =
  /\b(relation|table|column|constraint|index|schema|database|slot|extension) $|^could not [a-z ]+ (file|directory) $/;
const serverKind = /\b(file|directory|user|role|host|parameter) $/;
const quotedName = /^"[\w./:-]{1,255}"$/;
/** PostgreSQL's common messages that name an object without quotes. */
const unquotedName =
  /^((permission denied for|must be owner of) (table|(materialized )?view|sequence|schema|database|function|procedure) \w{1,63}|column \w{1,63}\.\w{1,63} does not exist)$/;
const token = /"[^"]*"|[\p{L}\p{N}_](?:[^\s"':,()]*[\p{L}\p{N}_])?|./gu;

function withoutValues(message: string, severity: string): string {
  // LOGGED-1
  const line =
    message
      .slice(0, 1000)
      .split("\n")[0]
      ?.replace(/ at character \d+$/, "") ?? "";
  if (unquotedName.test(line)) return line;
  const crashText = crash.exec(line)?.[0];
  if (severity === "LOG" && crashText !== undefined) return crashText;
  const isFromServer = severity === "FATAL" || severity === "PANIC";
  let result = "";
  let isKnownSoFar = true;
  for (const [part] of line.matchAll(token)) {
    if (part.startsWith('"') || part === "'") {
      // LOGGED-2
      const isName = objectKind.test(result) || (isFromServer && serverKind.test(result));
      if (!isName || !isKnownSoFar || !quotedName.test(part)) return `${result}?`;
      result += part;
    } else if (isFromServer || /^[ :,().]$/.test(part) || messageWords.has(part.toLowerCase()))
      result += part;
    else {
      // LOGGED-3
      isKnownSoFar = false;
      if (!result.endsWith("?")) result += "?";
    }
  }
  return result;
}
