/** Durations on the command line: `8s`, `500ms`, `2m`. */
import { InvalidArgumentError, Option } from "commander";
import { parseDuration } from "../../core/config/decoding/units.ts";
import { formatDuration } from "../../core/model/primitives/describe.ts";

/** Parses `--rpo`: 0 is allowed and means synchronous replication. */
export function parseRpo(text: string): number {
  return parseDuration(text.trim()) === 0 ? 0 : parseSpan(text);
}

/** Parses a duration above 0. */
export function parseSpan(text: string): number {
  const span = parseDuration(text.trim());
  if (span === null) throw new InvalidArgumentError("must be a duration, such as 500ms, 8s or 2m");
  if (span <= 0)
    throw new InvalidArgumentError("must be a duration above 0, such as 500ms, 8s or 2m; or omit the option");
  return span;
}

/** Parses a duration within bounds, both of which are allowed. */
export function parseSpanWithin(min: number, max: number): (text: string) => number {
  return (text) => {
    const span = parseSpan(text);
    if (min <= span && span <= max) return span;
    throw new InvalidArgumentError(`must be from ${formatDuration(min)} to ${formatDuration(max)}`);
  };
}

export function spanOption(flags: string, description: string, byDefault: string): Option {
  return new Option(flags, description).argParser(parseSpan).default(parseSpan(byDefault), byDefault);
}
