/** Keeps the count of elapsed time across restarts (WALL-2). */
import { join } from "node:path";
import { z } from "zod";
import type { ClockParts } from "../../features/clocks/controller.ts";
import { replaceFileAsync } from "../../host/files/atomic-file.ts";
import { readRebuildable } from "../../host/files/rebuildable.ts";
import type { Log } from "../../runtime/log.ts";

const schema = z.object({ at: z.number(), differenceMs: z.number(), lastedMs: z.number() });

export function openCountedTime(stateDir: string, log: Log): NonNullable<ClockParts["countedTime"]> {
  const path = join(stateDir, "elapsed-time.json");
  return {
    read: () => schema.safeParse(readRebuildable(path, (text) => log("warning", text))).data ?? null,
    write: (counted) => replaceFileAsync(path, `${JSON.stringify(counted)}\n`),
  };
}
