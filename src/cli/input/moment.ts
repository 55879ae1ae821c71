/** Parses a point in time: `14:03`, `2026-12-23 14:03:20`, `10m ago`, `latest`. */
import { InvalidArgumentError } from "commander";
// Some builds of Node 26, such as conda-forge's, have no Temporal.
import { Temporal } from "temporal-polyfill";
import type { WallMs } from "../../core/model/time.ts";
import { parseSpan } from "./span.ts";

/** psql leaves out the minutes of an offset, and logs write the zone after a space. */
const pattern =
  /^(?:(\d{4}-\d{2}-\d{2})[ T])?(\d{1,2})(:\d{2}(?::[0-5]\d(?:\.\d+)?)?) ?(?:(Z|UTC|GMT)|([+-]\d{2}):?(\d{2})?)?$/i;

/** In the time zone of this host, unless the text names another. A time without a date is its last occurrence. */
export function parseMoment(text: string, now: WallMs = Date.now()): WallMs | "latest" {
  const trimmed = text.trim();
  if (trimmed === "latest") return trimmed;
  const ago = /^(\S+) ago$/.exec(trimmed)?.[1];
  if (ago !== undefined) return now - parseSpan(ago);
  const [earlier, later] = readingsOf(trimmed, now);
  if (earlier.equals(later)) return earlier.epochMilliseconds;
  const isRepeated = earlier.toPlainDateTime().equals(later.toPlainDateTime());
  const [first, second] = [earlier, later].map((one) => one.toString({ timeZoneName: "never" }));
  throw new InvalidArgumentError(
    `that time ${isRepeated ? "occurred twice" : "never existed"} in ${earlier.timeZoneId}, because the clocks changed: write ${first} or ${second}`,
  );
}

/** The two differ in the hour that a change of the clocks repeats or skips. */
function readingsOf(text: string, now: WallMs): readonly [Temporal.ZonedDateTime, Temporal.ZonedDateTime] {
  const [, date, hour = "", rest = "", utc, offsetHours, offsetMinutes = "00"] = pattern.exec(text) ?? [];
  const zone = utc || rest === "" ? "UTC" : offsetHours ? `${offsetHours}:${offsetMinutes}` : localZone();
  try {
    const time = Temporal.PlainTime.from(hour.padStart(2, "0") + rest);
    const on = (day: Temporal.PlainDate) => {
      const read = (disambiguation: "earlier" | "later") =>
        day.toPlainDateTime(time).toZonedDateTime(zone, { disambiguation });
      return [read("earlier"), read("later")] as const;
    };
    if (rest === "") throw new RangeError("the text does not match the pattern");
    if (date !== undefined) return on(Temporal.PlainDate.from(date));
    const today = Temporal.Instant.fromEpochMilliseconds(now).toZonedDateTimeISO(zone).toPlainDate();
    return on(today)[0].epochMilliseconds <= now ? on(today) : on(today.subtract({ days: 1 }));
  } catch {
    throw new InvalidArgumentError(
      "must be a time, such as 14:03, 2026-12-23 14:03:20, 2026-12-23 14:03:20+01, 10m ago or latest",
    );
  }
}

/** Temporal reports UTC if TZ is a POSIX rule such as JST-9, or a path, and the restore would be hours off. An empty TZ means UTC. */
function localZone(): string {
  const { TZ = Temporal.Now.timeZoneId() } = process.env;
  try {
    return new Temporal.ZonedDateTime(0n, TZ.replace(/^:/, "") || "UTC").timeZoneId;
  } catch {
    throw new InvalidArgumentError(
      `TZ=${TZ} is not the name of a time zone, such as Europe/Berlin: add the offset, as in 14:03+01 or "14:03 UTC"`,
    );
  }
}
