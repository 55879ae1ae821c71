/** The records of traffic failover in the control store: what each agent has found, and the evacuations of the last day. */
import { z } from "zod";
import type { RegionName } from "../../core/model/id.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { InstantMs } from "../../core/model/time.ts";
import { readAs } from "../../host/files/read-as.ts";
import type { StoredRecord } from "../../ports/store.ts";
import { writeUntilKnown } from "../../runtime/writes.ts";
import type { AgentParts } from "../parts.ts";

const about = { service: z.string(), region: z.string() };

const reportShape = z.object({
  schema: z.literal(1),
  held: z.array(
    z.object({ ...about, cause: z.string(), brake: z.string(), evidence: z.string(), because: z.string() }),
  ),
  failing: z.array(z.object({ ...about, responses: z.number(), failed: z.number(), meanMs: z.number() })),
  /** `service/dependency`, or `/store` for a primary -> `failing`, or `passing` while another region reports it as failing. */
  dependencies: z.record(z.string(), z.string()),
});

const movesShape = z.looseObject({
  schema: z.literal(1),
  /** The newest last. */
  moves: z.array(z.looseObject({ ...about, at: z.number() })),
});

export type TrafficReport = z.infer<typeof reportShape>;
export type Move = z.infer<typeof movesShape>["moves"][number];

export const emptyReport: TrafficReport = { schema: 1, held: [], failing: [], dependencies: {} };

export interface TrafficRecords {
  hear(record: StoredRecord): void;
  reportOf(region: RegionName): TrafficReport;
  /** Writes this agent's report if more than its numbers has changed, or those are old. Rejects if the store does not respond. */
  publish(report: TrafficReport): Promise<void>;
  /** `heardAt`: when this agent heard of the newest. */
  moves(): { readonly all: readonly Move[]; readonly heardAt: InstantMs };
  /** False: another agent has added one that this agent has not heard of, or the outcome is unknown. */
  addMove(move: Move): Promise<boolean>;
}

export const dayMs = 86_400_000;
export const writeWithinMs = 2000;
const numbersEveryMs = 10_000;
/** Some 400 kB. A region that fails more services than this has its oldest moves forgotten early. */
const movesMax = 4000;

export function createTrafficRecords(
  region: RegionName,
  { store, clock }: Pick<AgentParts, "store" | "clock">,
): TrafficRecords {
  const reports = new Map<string, { readonly report: TrafficReport; readonly revision: number }>();
  let moves = { all: [] as readonly Move[], revision: 0, heardAt: Number.NEGATIVE_INFINITY };
  let publishedAt = Number.NEGATIVE_INFINITY;

  const hear = ({ key, value, revision }: StoredRecord) => {
    if (key === recordKeys.evacuations && moves.revision < revision)
      moves = {
        all: readAs<{ moves: Move[] }>(movesShape, value)?.moves ?? [],
        revision,
        heardAt: clock.now(),
      };
    if (key.startsWith(recordKeys.traffic("")) && (reports.get(key)?.revision ?? 0) < revision)
      reports.set(key, { report: readAs<TrafficReport>(reportShape, value) ?? emptyReport, revision });
  };
  const reportOf = (name: RegionName) => reports.get(recordKeys.traffic(name))?.report ?? emptyReport;

  const write = async (key: string, expect: number, record: object): Promise<boolean> => {
    const value = JSON.stringify(record);
    const outcome = await writeUntilKnown({ store, clock }, key, expect, value, clock.timeout(writeWithinMs));
    if (outcome.kind === "succeeded") hear({ key, value, revision: outcome.revision });
    if (outcome.kind !== "conflict") return outcome.kind === "succeeded";
    if (outcome.current) hear(outcome.current);
    // The record was deleted.
    else if (key === recordKeys.evacuations) moves = { ...moves, revision: 0 };
    else reports.delete(key);
    return false;
  };

  return {
    hear,
    reportOf,
    async publish(report) {
      const before = reportOf(region);
      const isDue =
        publishedAt + numbersEveryMs <= clock.now() && JSON.stringify(report) !== JSON.stringify(before);
      if (!isDue && gistOf(report) === gistOf(before)) return;
      const key = recordKeys.traffic(region);
      if (await write(key, reports.get(key)?.revision ?? 0, report)) publishedAt = clock.now();
    },
    moves: () => moves,
    addMove(move) {
      const kept = moves.all.filter(({ at }) => move.at - dayMs < at).slice(1 - movesMax);
      return write(recordKeys.evacuations, moves.revision, { schema: 1, moves: [...kept, move] });
    },
  };
}

function gistOf({ held, failing, dependencies }: TrafficReport): string {
  return JSON.stringify([
    held.map(({ service, region, brake }) => [service, region, brake]),
    failing.map(({ service }) => service),
    dependencies,
  ]);
}
