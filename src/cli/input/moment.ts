/** Reads moments as people say them: `14:03`, `2026-12-23 14:03:20`, `10m ago`, `latest`. */
import { InvalidArgumentError } from "commander";
import type { WallMs } from "../../core/model/time.ts";
import { parseSpan } from "./span.ts";

const dayMs = 86_400_000;

/** In the time of this host, unless the text names another. `latest`: the end of what there is. */
export function parseMoment(text: string, now: WallMs = Date.now()): WallMs | "latest" {
  const said = text.trim();
  if (said === "latest") return said;
  const ago = /^(\S+) ago$/.exec(said)?.[1];
  if (ago !== undefined) return now - parseSpan(ago);
  const time = /^(\d{1,2}):(\d{2})(?::(\d{2}(?:\.\d+)?))?$/.exec(said);
  if (time) {
    const at = new Date(now);
    const seconds = Number(time[3] ?? 0);
    at.setHours(Number(time[1]), Number(time[2]), Math.floor(seconds), Math.round((seconds % 1) * 1000));
    // Nobody restores the future: it was yesterday.
    if (Number(time[1]) < 24 && Number(time[2]) < 60)
      return at.getTime() <= now ? at.getTime() : at.getTime() - dayMs;
  }
  const at = /^\d{4}-\d{2}-\d{2}[ T]\d{1,2}:\d{2}/.test(said) ? Date.parse(inIsoForm(said)) : Number.NaN;
  if (!Number.isNaN(at)) return at;
  throw new InvalidArgumentError(
    "must be a time, such as 14:03, 2026-12-23 14:03:20, 2026-12-23 14:03:20+01, 10m ago or latest",
  );
}

/** psql leaves out the minutes of an offset, and logs write the zone after a blank. */
function inIsoForm(text: string): string {
  return text
    .replace(" ", "T")
    .replace(/ (UTC|GMT)$/, "Z")
    .replace(/ ?([+-]\d{2}):?(\d{2})?$/, (_, hours, minutes = "00") => `${hours}:${minutes}`);
}
