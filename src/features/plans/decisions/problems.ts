/** Merges the hosts' checks of plan steps. */
import type { PlanCheck, PlanChecksView, PlanProblem } from "../../../core/model/plan.ts";

/** Depending on the step, its check must pass on all hosts, on any host, or in the step's region. */
export function problemsIn(reports: readonly PlanChecksView[]): readonly PlanProblem[] {
  const steps = new Map<string, (PlanCheck & { readonly region: string })[]>();
  for (const { region, steps: own } of reports)
    for (const check of own) {
      const key = `${check.plan}/${check.step}`;
      steps.set(key, [...(steps.get(key) ?? []), { ...check, region }]);
    }
  return [...steps.values()].flatMap((results) => {
    const [first] = results;
    if (!first) return [];
    const { plan, step, by } = first;
    const relevant = by === "all" || by === "any" ? results : results.filter(({ region }) => region === by);
    const bad = relevant.filter(({ because }) => because !== "");
    if (relevant.length === 0) return [{ plan, step, because: `the agent of ${by} does not answer` }];
    if (bad.length === 0 || (by === "any" && bad.length < relevant.length)) return [];
    const texts = [...new Set(bad.map(({ because }) => because))].map((text) => {
      const regions = bad.flatMap(({ region, because }) => (because === text ? [region] : []));
      return `${text} (${regions.join(", ")})`;
    });
    return [{ plan, step, because: texts.join("; ") }];
  });
}
