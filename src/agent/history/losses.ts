/** Losses of writes that people have settled, in the control store: no region shows them any more. */

import { z } from "zod";
import type { LossesRecord } from "../../core/model/database/loss.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { StatusView } from "../../core/model/status.ts";
import { readAs } from "../../host/files/read-as.ts";
import { watchRecords } from "../../runtime/records.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { failureOf } from "../../runtime/writes.ts";

export interface Losses {
  readonly isSettled: (id: string) => boolean;
  /** Resolves with why not; empty: it is settled. `view`: what stands now. */
  settle(id: string, by: string, why: string, view: StatusView, signal: AbortSignal): Promise<string>;
}

const keptMax = 100;

const lossesRecord = z.looseObject({
  schema: z.literal(1),
  settled: z.array(z.looseObject({ id: z.string(), by: z.string(), why: z.string(), at: z.number() })),
});

/** A record that cannot be read settles nothing, and the next settlement replaces it. */
const decode = (text = ""): LossesRecord =>
  readAs<LossesRecord>(lossesRecord, text) ?? { schema: 1, settled: [] };

export function createLosses(runtime: Runtime): Losses {
  const key = recordKeys.losses;
  const records = watchRecords(runtime, key, decode);
  return {
    isSettled: (id) => records.seen.get(key)?.record.settled.some((one) => one.id === id) ?? false,
    async settle(id, by, why, { dataStores }, signal) {
      const standing = dataStores.flatMap(({ losses = [] }) => losses.map((loss) => loss.id));
      const add = (record = decode()) => {
        if (record.settled.some((one) => one.id === id)) return "";
        if (!standing.includes(id))
          return `there is no loss ${id}; ${standing.length === 0 ? "none stands" : `unsettled losses: ${standing.join(", ")}`}`;
        return {
          ...record,
          settled: [...record.settled, { id, by, why, at: runtime.clock.wall() }].slice(-keptMax),
        };
      };
      return failureOf(await records.update(key, add, signal));
    },
  };
}
