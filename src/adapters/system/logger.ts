/** An agent's log on stderr: JSON lines, or plain lines on a terminal. */

import { styleText } from "node:util";
import { terminalText } from "../../core/model/primitives/terminal-text.ts";
import type { LogRecord } from "../../host/telemetry/log-exporter.ts";
import { linesTo, type Send, toStderr } from "../../host/telemetry/log-lines.ts";

export type LogLevel = "debug" | "info" | "warn" | "error";

export interface Logger {
  log(level: LogLevel, text: string, details?: Readonly<Record<string, unknown>>): void;
  /** A logger that adds `details` to every line. */
  with(details: Readonly<Record<string, unknown>>): Logger;
  /** Waits until all lines are written, for `timeoutMs` at most. */
  flush(timeoutMs: number): Promise<void>;
}

export interface LoggerOptions {
  readonly level: LogLevel;
  /** Plain lines with colours instead of JSON. */
  readonly pretty: boolean;
  /** Fields that every JSON line has after its text. */
  readonly resource?: Readonly<Record<string, string>>;
  /** Also gets every line, even one that the output drops. */
  readonly copyTo?: (line: LogRecord) => void;
  /** Default: stderr. */
  readonly write?: Send;
}

const ranks: Readonly<Record<LogLevel, number>> = { debug: 0, info: 1, warn: 2, error: 3 };
const colours = { debug: "gray", info: "cyan", warn: "yellow", error: "red" } as const;

export function createLogger(options: LoggerOptions): Logger {
  const lines = linesTo(options.write ?? toStderr);
  const make = (boundDetails: Readonly<Record<string, unknown>>): Logger => ({
    log(level, text, details = {}) {
      if (ranks[level] < ranks[options.level]) return;
      options.copyTo?.({ level, text, fields: details });
      lines.writeLine((dropped) => {
        const all = { ...boundDetails, ...details, ...(dropped > 0 && { dropped }) };
        return options.pretty
          ? prettyLine(level, text, all)
          : jsonLine(level, text, { ...options.resource, ...all });
      });
    },
    with: (details) => make({ ...boundDetails, ...details }),
    flush: (timeoutMs) => lines.flush(timeoutMs),
  });
  return make({});
}

function jsonLine(level: LogLevel, text: string, details: Readonly<Record<string, unknown>>): string {
  return JSON.stringify({ at: new Date().toISOString(), level, text, ...details }, errorReplacer);
}

function prettyLine(level: LogLevel, text: string, details: Readonly<Record<string, unknown>>): string {
  const rest = Object.entries(details)
    .filter(([name]) => !isCorrelationField(name))
    .map(
      ([name, value]) =>
        ` ${name}=${typeof value === "string" ? value : JSON.stringify(value, errorReplacer)}`,
    )
    .join("");
  const time = new Date().toISOString().slice(11, 23);
  const paint = (colour: (typeof colours)[LogLevel], part: string) =>
    styleText(colour, part, { stream: process.stderr });
  return `${paint("gray", time)} ${paint(colours[level], level.padEnd(5))} ${terminalText(text)}${paint("gray", terminalText(rest))}`;
}

/** Ids by which other programs join lines with traces and metrics. */
function isCorrelationField(name: string): boolean {
  return name.includes(".") || /^(trace|span)_/.test(name);
}

/** `JSON.stringify` leaves out the fields of an error. */
function errorReplacer(_name: string, value: unknown): unknown {
  if (!(value instanceof Error)) return value;
  const code = (value as { code?: unknown }).code;
  return { message: value.message, ...(code === undefined ? {} : { code }), cause: value.cause };
}
