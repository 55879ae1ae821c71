/** Stores when each local member's data was last current, for read-only service. Only the wall clock outlasts a reboot. */
import { join } from "node:path";
import { z } from "zod";
import type { ReadOnlyParts } from "../../features/read-only/controller.ts";
import { replaceFileAsync } from "../../host/files/atomic-file.ts";
import { readTextIfAny } from "../../host/files/text-file.ts";
import type { Clock } from "../../ports/clock.ts";

const schema = z.object({ incarnation: z.string(), wallMs: z.number() });

export function openStoredFreshness(
  stateDir: string,
  clock: Pick<Clock, "now" | "wall">,
): NonNullable<ReadOnlyParts["freshness"]> {
  const pathOf = (member: string) => join(stateDir, `freshness-${member}.json`);
  return {
    /** The age is unknown if the file is missing or damaged, or the clock is behind it. */
    read(member) {
      try {
        const { incarnation, wallMs } = schema.parse(JSON.parse(readTextIfAny(pathOf(member)) ?? ""));
        const ageMs = clock.wall() - wallMs;
        return ageMs < 0 ? null : { incarnation, at: clock.now() - ageMs };
      } catch {
        return null;
      }
    },
    write(member, { incarnation, at }) {
      const wallMs = Math.floor(clock.wall() - (clock.now() - at));
      return replaceFileAsync(pathOf(member), `${JSON.stringify({ incarnation, wallMs })}\n`);
    },
  };
}
