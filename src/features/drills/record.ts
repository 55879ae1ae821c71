/** Keeps drill results in the control store, so that every region knows what was rehearsed. */

import { z } from "zod";
import { recordKeys } from "../../core/model/record.ts";
import { type DrillBody, type DrillRecord, drillId, isSimulated } from "../../core/model/review/drill.ts";
import { drillCoverageOf } from "../../core/review/failures.ts";
import { readAs } from "../../host/files/read-as.ts";
import { millis, openEnum, text } from "../../runtime/routes.ts";
import { failureOf, type StorePorts, storeTimeoutMs, writeUntilKnown } from "../../runtime/writes.ts";

export interface DrillRecords {
  /** The newest first. */
  all(): Promise<readonly DrillRecord[]>;
  /** Records a drill idempotently. Resolves with an error message, or an empty string on success. */
  file(body: DrillBody, by: string, signal?: AbortSignal): Promise<string>;
}

/** The newest drill of each kind of failure is kept beyond this limit. */
const keptMax = 100;

/** Preserves fields added by later versions. */
export const drillRecord = z.looseObject({
  schema: z.literal(1),
  id: text,
  by: text.describe("the user who recorded the drill"),
  at: millis.describe("start time, as Unix time"),
  failure: text,
  isSimulated: z
    .boolean()
    .optional()
    .describe("true: the drill ran in a demo or lab, and not on this installation"),
  text,
  outcome: openEnum("met", "missed", "done", "unproven"),
  problems: z.array(text),
  objectives: z.array(
    z.looseObject({
      label: text,
      unit: openEnum("ms", "count"),
      atMost: z.number(),
      measured: z.number().nullable(),
      met: z.boolean(),
    }),
  ),
  detectedMs: millis.nullable(),
  recoveredMs: millis.nullable(),
  events: z.array(z.looseObject({ atMs: millis, who: text, what: text })),
  version: text,
  report: text.describe("URL of the full report; empty: none"),
});

export function createDrillRecords(ports: StorePorts): DrillRecords {
  const { clock, store } = ports;
  const read = async (): Promise<readonly { readonly drill: DrillRecord; readonly revision: number }[]> => {
    const { records } = await store.list(recordKeys.drill(""), clock.timeout(storeTimeoutMs));
    return records
      .flatMap(({ value, revision }) => {
        const drill = readAs<DrillRecord>(drillRecord, value);
        return drill === null ? [] : [{ drill: { ...drill, isSimulated: isSimulated(drill) }, revision }];
      })
      .sort((a, b) => b.drill.at - a.drill.at);
  };
  const prune = async (signal: AbortSignal) => {
    const known = await read();
    const drills = known.map(({ drill }) => drill);
    // A simulated drill must not displace the last real one.
    const kinds = [drills, drills.filter((drill) => !isSimulated(drill))].flatMap(drillCoverageOf);
    const last = new Set(kinds.map((one) => one.last?.id));
    for (const { drill, revision } of known.slice(keptMax))
      if (!last.has(drill.id))
        await writeUntilKnown(ports, recordKeys.drill(drill.id), revision, null, signal);
  };
  return {
    all: async () => (await read()).map(({ drill }) => drill),
    async file(body, by, signal = clock.timeout(storeTimeoutMs)) {
      const record: DrillRecord = { schema: 1, id: drillId(body), by, isSimulated: true, ...body };
      const key = recordKeys.drill(record.id);
      const outcome = await writeUntilKnown(ports, key, 0, JSON.stringify(record), signal);
      // A failed cleanup is harmless, and is retried with the next drill.
      if (outcome.kind !== "unknown") await prune(signal).catch(() => undefined);
      return failureOf(outcome);
    },
  };
}
