/** Merges the hosts' checks of plan steps. */
import type { PlanCheck, PlanChecksView, PlanProblem } from "../../../core/model/plan.ts";

/** Depending on the step, its check must pass on all hosts, on any host, or in the step's region. */
export function problemsIn(heard: readonly PlanChecksView[]): readonly PlanProblem[] {
  const steps = new Map<string, (PlanCheck & { readonly region: string })[]>();
  for (const { region, steps: own } of heard)
    for (const check of own) {
      const key = `${check.plan}/${check.step}`;
      steps.set(key, [...(steps.get(key) ?? []), { ...check, region }]);
    }
  return [...steps.values()].flatMap((told) => {
    const [first] = told;
    if (!first) return [];
    const { plan, step, by } = first;
    const meant = by === "all" || by === "any" ? told : told.filter(({ region }) => region === by);
    const bad = meant.filter(({ because }) => because !== "");
    if (meant.length === 0) return [{ plan, step, because: `the agent of ${by} does not answer` }];
    if (bad.length === 0 || (by === "any" && bad.length < meant.length)) return [];
    const texts = [...new Set(bad.map(({ because }) => because))].map((text) => {
      const regions = bad.flatMap(({ region, because }) => (because === text ? [region] : []));
      return `${text} (${regions.join(", ")})`;
    });
    return [{ plan, step, because: texts.join("; ") }];
  });
}
