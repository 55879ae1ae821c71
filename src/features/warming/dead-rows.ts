/** Decides when a promoted member counts its dead rows for autovacuum. The progress is in PostgreSQL's statistics, so a restart loses none. */
import type { DataStoreState } from "../../core/machine/state.ts";
import type { MemberName } from "../../core/model/id.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Database } from "../../ports/database.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { sleep } from "../../runtime/waiting.ts";

const checkEveryMs: SpanMs = 1000;
/** The pause before each pass. The requests that waited for the promotion go first; later passes visit tables that were locked. */
const pausesMs: readonly SpanMs[] = [60_000, 600_000, 3_600_000];

export function startDeadRowCounts(
  { clock, every, spawn, log, signal }: Runtime,
  name: MemberName,
  store: () => Pick<DataStoreState, "holderState"> | undefined,
  database: () => Pick<Database, "countDeadRows"> | undefined,
): void {
  let current = { epoch: 0, controller: new AbortController() };

  const count = async (stopped: AbortSignal) => {
    let isComplete = false;
    for (const pauseMs of pausesMs) {
      await sleep(clock, pauseMs, stopped);
      if (stopped.aborted) return;
      await spawn(`analyzing the tables of ${name}`, async () => {
        const counts = await database()
          ?.countDeadRows?.(stopped)
          .catch((error: unknown) => {
            if (!stopped.aborted) throw error;
          });
        if (counts && counts.analyzed + counts.skipped > 0)
          log("info", `${name} has analyzed tables, so that autovacuum knows their dead rows again`, counts);
        isComplete = !counts?.skipped;
      });
      if (isComplete) return;
    }
  };

  every(`watching ${name} for a promotion`, checkEveryMs, () => {
    const holder = store()?.holderState;
    // A planned change should find the primary quiet.
    const epoch = holder?.gateOpen && !holder.change ? holder.epoch : 0;
    if (epoch === current.epoch) return;
    current.controller.abort();
    const controller = new AbortController();
    current = { epoch, controller };
    // The first primary has lost no counts.
    if (1 < epoch)
      void spawn(`counting the dead rows of ${name}`, () =>
        count(AbortSignal.any([signal, controller.signal])),
      );
  });
}
