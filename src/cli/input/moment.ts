/** Parses a point in time: `14:03`, `2026-12-23 14:03:20`, `10m ago`, `latest`. */
import { InvalidArgumentError } from "commander";
import type { WallMs } from "../../core/model/time.ts";
import { parseSpan } from "./span.ts";

const dayMs = 86_400_000;
/** psql leaves out the minutes of an offset, and logs write the zone after a space. */
const pattern =
  /^(?:(\d{4}-\d{2}-\d{2})[ T])?(\d{1,2})(:\d{2}(?::\d{2}(?:\.\d+)?)?) ?(?:(Z|UTC|GMT)|([+-]\d{2}):?(\d{2})?)?$/i;

/** In the time zone of this host, unless the text names another. A time without a date is its last occurrence. */
export function parseMoment(text: string, now: WallMs = Date.now()): WallMs | "latest" {
  const trimmed = text.trim();
  if (trimmed === "latest") return trimmed;
  const ago = /^(\S+) ago$/.exec(trimmed)?.[1];
  if (ago !== undefined) return now - parseSpan(ago);
  const [, date, hour, rest, utc, offsetHours, offsetMinutes = "00"] = pattern.exec(trimmed) ?? [];
  if (hour !== undefined) {
    const offset = offsetHours ? `${offsetHours}:${offsetMinutes}` : "";
    const on = (day: string) => Date.parse(`${day}T${hour.padStart(2, "0")}${rest}${utc ? "Z" : offset}`);
    // By calendar days, which have 23 or 25 hours when the clocks change.
    const recent = [1, 0, -1, -2].map((days) => on(dateOf(now + days * dayMs)));
    const at = date === undefined ? recent.find((one) => one <= now) : on(date);
    // Date.parse takes November 31 for December 1.
    if (at !== undefined && !Number.isNaN(at) && (!date || dateOf(Date.parse(date)) === date)) return at;
  }
  throw new InvalidArgumentError(
    "must be a time, such as 14:03, 2026-12-23 14:03:20, 2026-12-23 14:03:20+01, 10m ago or latest",
  );
}

const dateOf = (at: WallMs) => new Date(at).toISOString().slice(0, 10);
