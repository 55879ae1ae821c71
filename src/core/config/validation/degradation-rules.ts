/** Validates the request classes and degradation levels of each service. */
import type { LevelMode } from "../../model/traffic/degradation.ts";
import type { Path } from "../decoding/read.ts";
import { quote, suggestNames } from "../decoding/scalar.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";

/** Classes are limited because each one is a metric label, and is matched against every request. */
const classesMax = 16;
/** Keeps level numbers to one digit, so that they are easy to type during an incident. */
const levelsMax = 9;

const modeRanks: Readonly<Record<LevelMode, number>> = { rw: 0, ro: 1, static: 2 };

export function degradationViolations(drafts: Drafts): readonly Violation[] {
  return drafts.Service.flatMap((draft) => [...classViolations(draft), ...levelViolations(draft)]);
}

type ReportViolation = (path: Path, message: string, hint: string) => void;

function collector(draft: Draft<"Service">): {
  readonly violations: Violation[];
  readonly report: ReportViolation;
} {
  const violations: Violation[] = [];
  return { violations, report: (path, message, hint) => violations.push({ draft, path, message, hint }) };
}

function classViolations(draft: Draft<"Service">): readonly Violation[] {
  const { violations, report } = collector(draft);
  const classes = draft.spec.classes ?? [];
  if (classes.length > classesMax)
    report(["spec", "classes"], `it has ${classes.length} classes`, `${classesMax} at most`);
  const endpointRegions = (draft.spec.endpoints ?? []).map((endpoint) => endpoint?.region);
  const areAllRegionsDecoded = endpointRegions.every((region) => region !== undefined);
  for (const [index, requestClass] of classes.entries()) {
    if (requestClass?.name === "other")
      report(
        ["spec", "classes", index, "name"],
        `a class cannot be named "other"`,
        "this name is reserved for requests that match no class",
      );
    // Requests can only be diverted to a region in which the service runs.
    for (const [regionIndex, region] of (requestClass?.divertTo ?? []).entries())
      if (region !== undefined && areAllRegionsDecoded && !endpointRegions.includes(region))
        report(
          ["spec", "classes", index, "divertTo", regionIndex],
          `${quote(draft.name ?? "this service")} has no endpoint in ${quote(region)}`,
          suggestNames(region, endpointRegions as readonly string[], "endpoint"),
        );
    const match = requestClass?.match;
    const matchesAll = match?.methods?.length === 0 && match.paths?.length === 0 && match.header === null;
    const next = classes[index + 1];
    if (matchesAll && next !== undefined)
      report(
        ["spec", "classes", index, "name"],
        `class ${quote(requestClass?.name ?? String(index))} matches every request, so later classes are never used`,
        `add a match, or move it to the end, after ${quote(next.name ?? String(index + 1))}`,
      );
  }
  return violations;
}

function levelViolations(draft: Draft<"Service">): readonly Violation[] {
  const { violations, report } = collector(draft);
  const { classes = [], levels = {}, rules } = draft.spec;
  const { steps = [], flags = {}, automatic } = levels;
  const path = (...rest: Path): Path => ["spec", "levels", ...rest];
  if (steps.length > levelsMax)
    report(path("steps"), `it has ${steps.length} levels`, `${levelsMax} at most, besides level 0`);
  if (automatic !== undefined && steps.length < automatic)
    report(
      path("automatic"),
      `level ${automatic} does not exist`,
      `the service has ${steps.length} levels: add steps, or choose a lower number`,
    );
  const names = classes.map((requestClass) => requestClass?.name);
  let mode: LevelMode = "rw";
  let previousLoadReduction = 0;
  for (const [index, step] of steps.entries()) {
    const stepPath = (...rest: Path): Path => path("steps", index, ...rest);
    const level = `level ${index + 1}`;
    for (const [name, treatment] of Object.entries(step?.classes ?? {})) {
      const knownNames = names.filter((className) => className !== undefined);
      const matchingClass = classes.find((requestClass) => requestClass?.name === name);
      if (matchingClass === undefined && knownNames.length === names.length)
        report(
          stepPath("classes", name),
          `unknown class ${quote(name)}`,
          suggestNames(name, knownNames, "class"),
        );
      if (matchingClass !== undefined && treatment === "divert" && matchingClass.divertTo?.length === 0)
        report(
          stepPath("classes", name),
          `class ${quote(name)} has no region to divert to`,
          `add "divertTo: [REGION]" to the class`,
        );
      if (treatment === "stale" && rules?.staleMax === 0)
        report(
          stepPath("classes", name),
          `edges cache no responses of ${quote(draft.name ?? "this service")}`,
          "set rules.staleMax to the highest age at which a cached response may be served",
        );
    }
    for (const flag of Object.keys(step?.flags ?? {}))
      if (!Object.hasOwn(flags, flag))
        report(stepPath("flags", flag), `unknown flag ${quote(flag)}`, flagHint(flag, Object.keys(flags)));
    if (step?.mode && modeRanks[step.mode] < modeRanks[mode])
      report(
        stepPath("mode"),
        `${level} has mode ${step.mode}, but the level below has the stricter mode ${mode}`,
        "a higher level cannot be less strict: move it down, or use the stricter mode",
      );
    if (step?.mode) mode = step.mode;
    if (step?.saves !== undefined && step.saves !== null && step.saves < previousLoadReduction)
      report(
        stepPath("saves"),
        `${level} saves less load than the level below`,
        "the value is the share of the load at level 0, so it cannot decrease",
      );
    previousLoadReduction = step?.saves ?? previousLoadReduction;
  }
  return violations;
}

function flagHint(flag: string, knownNames: readonly string[]): string {
  if (knownNames.length === 0) return `set its value for level 0 under levels.flags: "${flag}: true"`;
  return `${suggestNames(flag, knownNames, "flag")}; levels.flags defines the value of each flag at level 0`;
}
