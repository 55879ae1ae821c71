/** Describes users' outcomes for the status and the console. */
import { describeSpan } from "../../model/primitives/describe.ts";
import type { OutcomesView, RegionOutcomes, SubjectOutcomes } from "../../model/review/outcomes.ts";

/** Returns one line for each entry region with requests, or without measurements. */
export function describeRegions(
  { regions }: SubjectOutcomes,
  { unmeasured }: OutcomesView,
): readonly string[] {
  const unknown = unmeasured
    .map(({ region }) => region)
    .filter((name) => !regions.some(({ region }) => region === name));
  return [
    ...regions.map((one) => `${one.region}: ${describeOutcomes(one)}`),
    ...[...new Set(unknown)].map((region) => `${region}: unknown`),
  ];
}

/** `196 served, 4 failed, mean 12 ms (version 2.0: 180 served; version 2.1: 16 served, 4 failed)` */
export function describeOutcomes(outcomes: RegionOutcomes): string {
  const { served, failed, sumMs } = outcomes;
  const others = (["slow", "failed", "abandoned", "waiting"] as const).filter((count) => 0 < outcomes[count]);
  const mean = served + failed === 0 ? [] : [`mean ${describeSpan(sumMs / (served + failed))}`];
  const counts = [`${served} served`, ...others.map((count) => `${outcomes[count]} ${count}`), ...mean];
  return `${counts.join(", ")}${describeVersions(outcomes)}`;
}

function describeVersions({ versions = {} }: RegionOutcomes): string {
  const all = Object.entries(versions).sort(([a], [b]) => (a < b ? -1 : 1));
  const texts = all.map(([version, { served, failed }]) =>
    all.length === 1
      ? `version ${version}`
      : `version ${version}: ${served} served${0 < failed ? `, ${failed} failed` : ""}`,
  );
  return texts.length === 0 ? "" : ` (${texts.join("; ")})`;
}

export function describeSubject({ kind, name }: SubjectOutcomes): string {
  return `${kind === "sql" ? "SQL connections to" : "requests for"} ${name}`;
}

/** Rounds down, so that any error shows. */
export function describeBudgetLeft(left: number): string {
  if (left < 0) return `error budget overspent by ${Math.ceil(-left * 100)} %`;
  return `${Math.floor(left * 1000) / 10} % of the error budget left`;
}

/** Failing subjects first, then those that burn their budget, and otherwise in the given order. */
export function worstFirst(subjects: readonly SubjectOutcomes[]): readonly SubjectOutcomes[] {
  const rank = ({ regions, burns }: SubjectOutcomes) =>
    regions.some(({ failing }) => failing) ? 2 : Math.min(1, burns.length);
  return subjects.toSorted((a, b) => rank(b) - rank(a));
}
