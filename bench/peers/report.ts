/** Formats the figures as a terminal table. Pure. */
import { median } from "../shared/median.ts";
import { type FaultName, faultTexts } from "./faults.ts";
import type { Figures } from "./figures.ts";
import { judgeTargets, type Row, summarize } from "./summary.ts";

/** The JSON report of one invocation, or of several that were merged. */
export interface Report {
  readonly schema: 1;
  readonly createdAt: string;
  readonly machine: string;
  readonly versions: Readonly<Record<string, string>>;
  /** Absent: 0. */
  readonly roundTripMs?: number;
  readonly settings: Readonly<Record<string, string>>;
  readonly runs: readonly Figures[];
}

const faults = Object.keys(faultTexts) as FaultName[];

export function textOf(report: Report): string {
  const rows = byFault(summarize(report.runs));
  const width = Math.max(0, ...rows.map(({ system }) => system.length));
  const lines = rows.map((row) =>
    [
      row.fault.padEnd(17),
      row.system.padEnd(width),
      `commit ${commitLatency(report.runs.filter(({ system }) => system === row.system))}`.padEnd(15),
      `gap ${cell(row)}`.padEnd(24),
      `lost ${row.lost}`.padEnd(11),
      `two writers ${seconds(row.overlapMaxMs)} (${row.overlapWritesMax})`.padEnd(26),
      `failed ${row.safeFailed}+${row.unsafeFailed}`,
      ...(row.busy
        ? [`normal after ${seconds(row.busy.normalAfterMs)}`, `SQL errors ${row.busy.sessionErrors}`]
        : []),
      row.doubtful > 0 ? `  ${row.doubtful} of ${row.runs} are inconclusive` : "",
    ].join("  "),
  );
  const targets = judgeTargets(rows).map(({ text, met }) => `${met ? "met   " : "MISSED"}  ${text}`);
  const versions = Object.entries(report.versions).map((entry) => entry.join(" "));
  return ["", ...lines, "", ...targets, "", report.machine, versions.join(", ")].join("\n");
}

function byFault(rows: readonly Row[]): readonly Row[] {
  return faults.flatMap((fault) => rows.filter((row) => row.fault === fault));
}

function commitLatency(runs: readonly Figures[]): string {
  const measured = runs.flatMap(({ commitMs }) => commitMs ?? []);
  return measured.length === 0 ? "-" : `${median(measured).toFixed(1)} ms`;
}

function cell({ gapMedianMs, gapMaxMs, runs, recovered }: Row): string {
  if (gapMedianMs === null) return recovered === 0 ? "none" : `none in ${runs - recovered} of ${runs}`;
  return `${seconds(gapMedianMs)} (${gapMaxMs === null ? "none" : seconds(gapMaxMs)})`;
}

function seconds(ms: number | null): string {
  return ms === null ? "-" : `${(ms / 1000).toFixed(ms < 10_000 ? 2 : 1)} s`;
}
