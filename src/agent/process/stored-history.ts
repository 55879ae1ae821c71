/** Saves an agent's history under `history/` in its state directory. Each service has its own file, so that no write is large. */
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { z } from "zod";
import { errorsIn, sumOutcomes } from "../../core/model/review/outcomes.ts";
import type { RecentView } from "../../core/model/review/recent.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { outcomeBuckets, outcomeCounts } from "../../features/outcomes/routes.ts";
import { replaceFileAsync } from "../../host/files/atomic-file.ts";
import { readAs } from "../../host/files/read-as.ts";
import { readTextIfAny } from "../../host/files/text-file.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { Agent } from "../agent.ts";
import { reviewRoutes } from "../api/review-routes.ts";

export const historyEveryMs: SpanMs = 30_000;
/** A file without new errors or events is rewritten only this often. */
const calmEveryMs: SpanMs = 120_000;

const periods = z.array(z.object({ from: z.number(), to: z.number() }));
const ledgerFile = z.looseObject({
  schema: z.literal(1),
  since: z.number().nullable(),
  positions: z.record(
    z.string(),
    z.object({ boot: z.string(), uptimeMs: z.number(), counts: outcomeCounts }),
  ),
  regions: z.record(z.string(), outcomeBuckets),
  minutes: outcomeBuckets,
  hours: outcomeBuckets,
  days: outcomeBuckets,
  failovers: periods,
  gaps: periods,
});

export function openStoredHistory(stateDir: string) {
  const directory = join(stateDir, "history");
  const saved = new Map<string, { readonly at: InstantMs; readonly version: number }>();

  /** A missing, unreadable or damaged file starts an empty history. */
  const read = <T>(name: string, schema: z.ZodType): T | null => {
    try {
      return readAs<T>(schema, readTextIfAny(join(directory, `${name}.json`)) ?? "");
    } catch {
      return null;
    }
  };

  const write = async (name: string, content: object, version: number) => {
    const last = saved.get(name);
    if (last?.version === version && monotonicNow() - last.at < calmEveryMs) return;
    await mkdir(directory, { recursive: true, mode: 0o700 });
    await replaceFileAsync(join(directory, `${name}.json`), JSON.stringify(content));
    saved.set(name, { at: monotonicNow(), version });
  };

  return {
    ledger: (id: string) => read<z.output<typeof ledgerFile>>(id, ledgerFile),
    recent: () => read<RecentView>("recent", reviewRoutes.recent.responseSchema),
    async save(
      { outcomes, recentHistory }: Pick<Agent, "outcomes" | "recentHistory">,
      which: "due" | "all",
    ): Promise<void> {
      if (which === "all") saved.clear();
      for (const [id, { ledger }] of outcomes.trackers)
        if (ledger.since !== null) await write(id, ledger, errorsIn(sumOutcomes(ledger.days)));
      const recent = recentHistory.recent();
      await write("recent", recent, recent.changes.at(-1)?.at ?? 0);
    },
  };
}
