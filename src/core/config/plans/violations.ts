/** Checks a plan for what can never work: steps, plans and synthetic checks that do not exist, and cycles. */
import type { Path } from "../decoding/read.ts";
import { quote, suggestNames } from "../decoding/scalar.ts";
import type { PartiallyDecoded } from "../decoding/shape.ts";
import type { PlanSpec } from "./kind.ts";

export interface DraftPlan {
  readonly name: string | undefined;
  readonly spec: PartiallyDecoded<PlanSpec>;
}

export interface PlanViolation {
  /** The plan's index in the list. */
  readonly index: number;
  readonly path: Path;
  readonly message: string;
  readonly hint: string;
}

export interface PlanContext {
  /** Service -> its synthetic checks, versions and how many levels it has; only services that can be read. */
  readonly services: ReadonlyMap<
    string,
    { readonly journeys: readonly string[]; readonly versions: readonly string[]; readonly levels: number }
  >;
  /** Data store -> regions with a member that may be primary. */
  readonly promotableRegions: ReadonlyMap<string, readonly string[]>;
  readonly witnesses: ReadonlySet<string>;
  /** Third-party data planes. */
  readonly routers: readonly string[];
}

/** The names of the built-in plans. */
const taken = new Set(["leave", "return", "rehearse", "verify"]);

export function planViolations(plans: readonly DraftPlan[], around: PlanContext): readonly PlanViolation[] {
  const names = plans.flatMap(({ name }) => name ?? []);
  return plans.flatMap(({ name, spec }, index) => {
    const found: PlanViolation[] = [];
    const tell = (path: Path, message: string, hint: string) => found.push({ index, path, message, hint });
    if (name !== undefined && taken.has(name))
      tell(
        ["metadata", "name"],
        `${quote(name)} is the name of a built-in plan`,
        name === "rehearse" || name === "verify"
          ? "choose another name"
          : `choose another name, and include its steps with "${name}: {}"`,
      );
    const seen = new Set<string>();
    for (const [at, step] of (spec.steps ?? []).entries()) {
      const path = ["spec", "steps", at] as const;
      if (step?.name !== undefined && seen.has(step.name))
        tell(
          [...path, "name"],
          `the step ${quote(step.name)} is defined twice`,
          "give each one its own name",
        );
      if (step?.name !== undefined) seen.add(step.name);
      if (at === 0 && step?.together === true)
        tell(
          [...path, "together"],
          "the first step has no previous step to run with",
          'remove "together" from this step',
        );
      const act = step?.do;
      if (act?.kind === "leave" || act?.kind === "return" || act?.kind === "plan")
        for (const [field, isThere] of [
          ["within", step?.within != null],
          ["until", step?.until != null],
          ["undo", step?.undo != null],
          ["otherwise", step?.otherwise === "undo"],
        ] as const)
          if (isThere)
            tell(
              [...path, field],
              `${act.kind} expands to several steps, but ${field} applies to a single step`,
              field === "until" ? "wait for it in a step of its own, after this one" : "remove it",
            );
      if (act?.kind === "plan" && act.name !== undefined && name !== undefined) {
        if (!names.includes(act.name))
          tell(
            [...path, "do", "plan", "name"],
            `there is no plan ${quote(act.name)}`,
            suggestNames(act.name, names, "Plan"),
          );
        else if (reaches(plans, act.name, name))
          tell(
            [...path, "do", "plan", "name"],
            `${quote(act.name)} refers back to ${quote(name)}`,
            "a plan cannot contain itself",
          );
      }
      if (act?.kind === "switchover" || act?.kind === "failback") {
        const regions = around.promotableRegions.get(act.dataStore ?? "");
        if (regions && act.to != null && !regions.includes(act.to))
          tell(
            [...path, "do", act.kind, "to"],
            `${act.dataStore} has no member in ${quote(act.to)} that may become primary`,
            suggestNames(act.to, regions, "such region"),
          );
      }
      if (
        (act?.kind === "drain" || act?.kind === "leave" || act?.kind === "plan") &&
        around.witnesses.has(act.region ?? "")
      )
        tell(
          [...path, "do", act.kind, "region"],
          `${quote(act.region ?? "")} only votes`,
          "a witness has no requests or primaries to move",
        );
      if (act?.kind === "drain" && act.toVersion != null) {
        const { toVersion } = act;
        const versions = around.services.get(act.service ?? "")?.versions;
        const where = [...path, "do", "drain", "toVersion"];
        if (act.service == null)
          tell(where, "a version needs the service that it belongs to", 'add "service" to this step');
        else if (versions && !versions.includes(toVersion))
          tell(
            where,
            `no endpoint of ${act.service} has the version ${quote(toVersion)}`,
            suggestNames(toVersion, versions, "version"),
          );
        const [router] = around.routers;
        if (router !== undefined)
          tell(
            where,
            `${router} is an HAProxy, which cannot share requests between two versions of a service`,
            "without toVersion, the requests go to other regions while you replace the version",
          );
      }
      if (act?.kind === "degrade") {
        const service = around.services.get(act.service ?? "");
        if (service && service.levels < (act.level ?? 0))
          tell(
            [...path, "do", "degrade", "level"],
            `${act.service} has no level ${act.level}`,
            `its highest level is ${service.levels}`,
          );
      }
      for (const [where, condition] of [
        [["until"], step?.until],
        [["do", "wait", "for"], act?.kind === "wait" ? act.for : undefined],
      ] as const) {
        if (condition?.kind === "journey") {
          const journeys = around.services.get(condition.service ?? "")?.journeys;
          if (journeys && condition.name !== undefined && !journeys.includes(condition.name))
            tell(
              [...path, ...where, "journey", "name"],
              `${condition.service} has no synthetic check ${quote(condition.name)}`,
              suggestNames(condition.name, journeys, "journey"),
            );
        }
        if (condition?.kind === "prometheus" && condition.atLeast === null && condition.atMost === null)
          tell(
            [...path, ...where, "prometheus"],
            "this check would accept any value",
            "add atLeast or atMost",
          );
      }
    }
    return found;
  });
}

/** Whether `from` includes `to`, directly or indirectly. */
function reaches(plans: readonly DraftPlan[], from: string, to: string, passed = new Set<string>()): boolean {
  if (from === to) return true;
  if (passed.has(from)) return false;
  passed.add(from);
  const steps = plans.find(({ name }) => name === from)?.spec.steps ?? [];
  return steps.some((step) => step?.do?.kind === "plan" && reaches(plans, step.do.name ?? "", to, passed));
}
