/** Losses of writes that people have settled, in the control store: no region shows them any more. */
import { z } from "zod";
import type { LossesRecord } from "../../core/model/database/loss.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { StatusView } from "../../core/model/status.ts";
import { readAs } from "../../host/files/read-as.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Store, StoredRecord } from "../../ports/store.ts";
import { writeUntilKnown } from "../../runtime/writes.ts";

export interface Losses {
  readonly hear: (record: Pick<StoredRecord, "key" | "value" | "revision">) => void;
  readonly isSettled: (id: string) => boolean;
  /** Resolves with why not; empty: it is settled. `view`: what stands now. */
  settle(id: string, by: string, why: string, view: StatusView, signal: AbortSignal): Promise<string>;
}

const keptMax = 100;

const lossesRecord = z.looseObject({
  schema: z.literal(1),
  settled: z.array(z.looseObject({ id: z.string(), by: z.string(), why: z.string(), at: z.number() })),
});

export function createLosses(store: Store, clock: Clock): Losses {
  let last: { readonly record: LossesRecord; readonly revision: number } = {
    record: { schema: 1, settled: [] },
    revision: 0,
  };
  const hear: Losses["hear"] = ({ key, value, revision }) => {
    if (key !== recordKeys.losses) return;
    const record = readAs<LossesRecord>(lossesRecord, value);
    // One that cannot be read settles nothing, and the next settlement replaces it.
    last = { record: record ?? { schema: 1, settled: [] }, revision };
  };
  return {
    hear,
    isSettled: (id) => last.record.settled.some((one) => one.id === id),
    async settle(id, by, why, { dataStores }, signal) {
      const standing = dataStores.flatMap(({ losses = [] }) => losses.map((loss) => loss.id));
      for (;;) {
        const { record, revision } = last;
        if (record.settled.some((one) => one.id === id)) return "";
        if (!standing.includes(id))
          return `there is no loss ${id}; ${standing.length === 0 ? "none stands" : `those that stand: ${standing.join(", ")}`}`;
        const settled = [...record.settled, { id, by, why, at: clock.wall() }].slice(-keptMax);
        const next: LossesRecord = { ...record, settled };
        const text = JSON.stringify(next);
        const outcome = await writeUntilKnown(store, recordKeys.losses, revision, text, signal);
        if (outcome.kind === "unknown")
          return `the control store has not said whether it took it: ${outcome.because}`;
        if (outcome.kind === "succeeded") {
          hear({ key: recordKeys.losses, value: text, revision: outcome.revision });
          return "";
        }
        // Somebody else has settled another one meanwhile, or the record is gone.
        if (outcome.current) hear(outcome.current);
        else last = { ...last, revision: 0 };
      }
    },
  };
}
