/** The records of traffic failover in the control store: what each agent has found, and the evacuations of the last day. */

import { z } from "zod";
import type { HostName } from "../../core/model/id.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { InstantMs } from "../../core/model/time.ts";
import { dayMs } from "../../core/traffic/failover/history.ts";
import { readAs } from "../../host/files/read-as.ts";
import { watchRecords } from "../../runtime/records.ts";
import type { Runtime } from "../../runtime/runtime.ts";

const about = { service: z.string(), region: z.string() };

export const reportShape = z.object({
  schema: z.literal(1),
  held: z.array(
    z.object({ ...about, cause: z.string(), brake: z.string(), evidence: z.string(), because: z.string() }),
  ),
  failing: z.array(
    z.object({
      ...about,
      responses: z.number(),
      failed: z.number(),
      meanMs: z.number(),
      overMs: z.number().optional(),
    }),
  ),
  /** `service/dependency`, or `/store` for a primary -> `failing`, or `passing` while another region reports it as failing. */
  dependencies: z.record(z.string(), z.string()),
  /** See `ServiceTraffic.isFasterLocally`. Omitted if there are none. */
  fasterLocally: z.array(z.object(about)).optional(),
  /** See `OverloadReport`. Omitted if there are none. */
  overloaded: z
    .array(
      z.object({
        ...about,
        demand: z.number(),
        refused: z.number(),
        served: z.record(z.string(), z.number()),
      }),
    )
    .optional(),
  /** See `ShiftResults`. Omitted if no traffic is shifted. */
  results: z
    .array(
      z.object({
        service: z.string(),
        split: z.string(),
        regions: z.array(z.object({ region: z.string(), total: z.number(), bad: z.number() })).readonly(),
      }),
    )
    .optional(),
});

const movesShape = z.looseObject({
  schema: z.literal(1),
  /** Sorted oldest first. */
  moves: z.array(z.looseObject({ ...about, at: z.number() })),
});

export type TrafficReport = z.infer<typeof reportShape>;
type Moves = z.infer<typeof movesShape>;
export type Move = Moves["moves"][number];

const noMoves: Moves = { schema: 1, moves: [] };
export const emptyReport: TrafficReport = { schema: 1, held: [], failing: [], dependencies: {} };

export interface TrafficRecords {
  reportOf(host: HostName): TrafficReport;
  /** Writes this agent's report if more than its numbers has changed, or those are old. */
  publish(report: TrafficReport): Promise<void>;
  /** `heardAt` is when this agent learned of the newest move. */
  moves(): { readonly all: readonly Move[]; readonly heardAt: InstantMs };
  /**
   * Resolves with false if another agent has added a move that this agent has not seen, or if the outcome is
   * unknown.
   */
  addMove(move: Move): Promise<boolean>;
}

export const writeWithinMs = 2000;
const numbersEveryMs = 10_000;
/** Some 400 kB. A region that fails more services than this has its oldest moves forgotten early. */
const movesMax = 4000;

export function createTrafficRecords(host: HostName, runtime: Runtime): TrafficRecords {
  const { clock } = runtime;
  const reports = watchRecords(
    runtime,
    recordKeys.traffic(""),
    (text) => readAs<TrafficReport>(reportShape, text) ?? emptyReport,
  );
  const evacuations = watchRecords(
    runtime,
    recordKeys.evacuations,
    (text) => readAs<Moves>(movesShape, text) ?? noMoves,
  );
  let publishedAt = Number.NEGATIVE_INFINITY;
  const reportOf = (name: HostName) => reports.seen.get(recordKeys.traffic(name))?.record ?? emptyReport;
  const moves = () => {
    const { record = noMoves, revision = 0, seenAt } = evacuations.seen.get(recordKeys.evacuations) ?? {};
    return { all: record.moves, revision, heardAt: seenAt ?? Number.NEGATIVE_INFINITY };
  };

  return {
    reportOf,
    async publish(report) {
      const before = reportOf(host);
      const isDue =
        publishedAt + numbersEveryMs <= clock.now() && JSON.stringify(report) !== JSON.stringify(before);
      if (!isDue && gistOf(report) === gistOf(before)) return;
      const { kind } = await reports.update(recordKeys.traffic(host), () => report);
      if (kind === "succeeded") publishedAt = clock.now();
    },
    moves,
    async addMove(move) {
      const { all, revision } = moves();
      const kept = all.filter(({ at }) => move.at - dayMs < at).slice(1 - movesMax);
      const record = { ...noMoves, moves: [...kept, move] };
      return (await evacuations.write(recordKeys.evacuations, revision, record)).kind === "succeeded";
    },
  };
}

function gistOf({ held, failing, dependencies, results, fasterLocally, overloaded }: TrafficReport): string {
  return JSON.stringify([
    held.map(({ service, region, brake }) => [service, region, brake]),
    failing.map(({ service }) => service),
    dependencies,
    results,
    fasterLocally,
    overloaded?.map(({ service }) => service),
  ]);
}
