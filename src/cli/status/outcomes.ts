/** What users get, in `holdfast status`: each service and data store by entry region. */
import type { StatusView } from "../../core/model/status.ts";
import {
  describeBudgetLeft,
  describeRegions,
  describeSubject,
  worstFirst,
} from "../../core/review/outcomes/text.ts";

const subjectsMax = 10;

export function outcomeLines({ outcomes }: StatusView): readonly string[] {
  if (!outcomes) return [];
  const used = outcomes.subjects.filter(
    ({ regions, budgetLeft }) => 0 < regions.length || budgetLeft !== null,
  );
  const lines = worstFirst(used)
    .slice(0, subjectsMax)
    .flatMap((subject) => {
      const { budgetLeft } = subject;
      const regions = describeRegions(subject, outcomes);
      return [
        `  ${describeSubject(subject)}${budgetLeft === null ? "" : ` (${describeBudgetLeft(budgetLeft)})`}`,
        ...(regions.length === 0 ? ["none"] : regions).map((line) => `    ${line}`),
      ];
    });
  return used.length <= subjectsMax
    ? lines
    : [...lines, `  and ${used.length - subjectsMax} more: see "holdfast status --json"`];
}
