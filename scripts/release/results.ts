/** Summarizes the reports of release stages for the committed record. */
import type { Played } from "../../src/lab/scenarios/verdict-text.ts";

export function summarizeChaos({ played }: { readonly played: readonly Played[] }): object {
  const figures = played.flatMap(({ verdict }) => verdict?.figures ?? []);
  const sum = (field: "requests" | "safeFailed") => figures.reduce((total, each) => total + each[field], 0);
  const exempt = (why: string) => played.filter(({ verdict }) => verdict?.exemption === why).length;
  return {
    rounds: played.length,
    failedRounds: played.filter(({ verdict }) => !verdict?.met).map(({ name }) => name),
    roundsWithoutMajority: exempt("no-majority"),
    roundsThatMayHoldWrites: exempt("may-hold-writes"),
    requests: sum("requests"),
    failedIdempotentRequests: sum("safeFailed"),
    longestWriteGapMs: Math.round(Math.max(0, ...figures.map(({ writeGapMs }) => writeGapMs))),
  };
}
