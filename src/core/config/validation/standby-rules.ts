/** Checks that a region has what its declared standby mode needs. */

import { quote } from "../decoding/scalar.ts";
import type { Drafts, Violation } from "../draft.ts";

export function standbyViolations({ Region, DataStore, Service, Plan }: Drafts): readonly Violation[] {
  return Region.flatMap((draft) => {
    const { standby, role } = draft.spec;
    if (standby?.mode === undefined) return [];
    const { mode, plan } = standby;
    const isInRegion = (one?: { readonly region?: string | undefined }) => one?.region === draft.name;
    const hasMember = DataStore.some(({ spec }) => spec.members?.some(isInRegion));
    const hasEndpoint = Service.some(({ spec }) => spec.endpoints?.some(isInRegion));
    const rules = [
      [role !== undefined && role !== "standby", `has the role ${role}`, 'add "role: standby"'],
      [
        mode !== "archive" && DataStore.length > 0 && !hasMember,
        "has no member of a data store",
        'add one, or choose "archive"',
      ],
      [
        (mode === "hot" || mode === "warm") && Service.length > 0 && !hasEndpoint,
        "has no endpoint of a service",
        'add one, or choose "pilot-light"',
      ],
      [mode === "archive" && hasMember, "has a member of a data store", 'choose "pilot-light"'],
      [
        mode === "archive" && DataStore.every(({ spec }) => spec.archive === null),
        "no data store has an archive",
        'add "archive" to a data store',
      ],
      [mode !== "hot" && plan === null, "names no plan", 'add "plan": the one that starts its services'],
      [mode === "hot" && typeof plan === "string", "names a plan", 'remove "plan", or choose "warm"'],
    ] as const;
    const violation = (field: string, message: string, hint: string): Violation => ({
      draft,
      path: ["spec", "standby", field],
      message,
      hint,
    });
    const plans = Plan.map(({ name }) => name);
    return [
      ...rules.flatMap(([isViolated, problem, hint]) =>
        isViolated
          ? [violation("mode", `${quote(draft.name ?? "")} is declared ${mode}, but ${problem}`, hint)]
          : [],
      ),
      ...(typeof plan === "string" && !plans.includes(plan) && !plans.includes(undefined)
        ? [violation("plan", `no Plan has the name ${quote(plan)}`, 'add a "kind: Plan" with this name')]
        : []),
    ];
  });
}
