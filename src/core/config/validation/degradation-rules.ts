/** Checks the classes and levels of a service against each other. */
import type { LevelMode } from "../../model/traffic/degradation.ts";
import type { Path } from "../decoding/read.ts";
import { quote, suggestNames } from "../decoding/scalar.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";

/** Limit for classes, since each is a label of metrics, and is checked for every request. */
const classesMax = 16;
/** One digit, which is easy to type at night. */
const levelsMax = 9;

const modeRanks: Readonly<Record<LevelMode, number>> = { rw: 0, ro: 1, static: 2 };

export function degradationViolations(drafts: Drafts): readonly Violation[] {
  return drafts.Service.flatMap((draft) => [...classBreaches(draft), ...levelBreaches(draft)]);
}

type Tell = (path: Path, message: string, hint: string) => void;

function collector(draft: Draft<"Service">): { readonly found: Violation[]; readonly tell: Tell } {
  const found: Violation[] = [];
  return { found, tell: (path, message, hint) => found.push({ draft, path, message, hint }) };
}

function classBreaches(draft: Draft<"Service">): readonly Violation[] {
  const { found, tell } = collector(draft);
  const classes = draft.spec.classes ?? [];
  if (classes.length > classesMax)
    tell(["spec", "classes"], `it has ${classes.length} classes`, `${classesMax} at most`);
  const endpoints = (draft.spec.endpoints ?? []).map((endpoint) => endpoint?.region);
  const isWhole = endpoints.every((region) => region !== undefined);
  for (const [index, each] of classes.entries()) {
    if (each?.name === "other")
      tell(
        ["spec", "classes", index, "name"],
        `a class cannot be named "other"`,
        "this name is reserved for requests that match no class",
      );
    // The service must run in a region that gets its requests.
    for (const [at, region] of (each?.divertTo ?? []).entries())
      if (region !== undefined && isWhole && !endpoints.includes(region))
        tell(
          ["spec", "classes", index, "divertTo", at],
          `${quote(draft.name ?? "this service")} has no endpoint in ${quote(region)}`,
          suggestNames(region, endpoints as readonly string[], "endpoint"),
        );
    const match = each?.match;
    const takesAll = match?.methods?.length === 0 && match.paths?.length === 0 && match.header === null;
    const next = classes[index + 1];
    if (takesAll && next !== undefined)
      tell(
        ["spec", "classes", index, "name"],
        `class ${quote(each?.name ?? String(index))} matches every request, so later classes are never used`,
        `add a match, or move it to the end, after ${quote(next.name ?? String(index + 1))}`,
      );
  }
  return found;
}

function levelBreaches(draft: Draft<"Service">): readonly Violation[] {
  const { found, tell } = collector(draft);
  const { classes = [], levels = {}, rules } = draft.spec;
  const { steps = [], flags = {}, automatic } = levels;
  const path = (...rest: Path): Path => ["spec", "levels", ...rest];
  if (steps.length > levelsMax)
    tell(path("steps"), `it has ${steps.length} levels`, `${levelsMax} at most, besides level 0`);
  if (automatic !== undefined && steps.length < automatic)
    tell(
      path("automatic"),
      `level ${automatic} does not exist`,
      `the service has ${steps.length} levels: add steps, or choose a lower number`,
    );
  const names = classes.map((each) => each?.name);
  let mode: LevelMode = "rw";
  let saves = 0;
  for (const [index, step] of steps.entries()) {
    const at = (...rest: Path): Path => path("steps", index, ...rest);
    const level = `level ${index + 1}`;
    for (const [name, treatment] of Object.entries(step?.classes ?? {})) {
      const known = names.filter((each) => each !== undefined);
      const named = classes.find((each) => each?.name === name);
      if (named === undefined && known.length === names.length)
        tell(at("classes", name), `unknown class ${quote(name)}`, suggestNames(name, known, "class"));
      if (named !== undefined && treatment === "divert" && named.divertTo?.length === 0)
        tell(
          at("classes", name),
          `class ${quote(name)} has no region to divert to`,
          `add "divertTo: [REGION]" to the class`,
        );
      if (treatment === "stale" && rules?.staleMax === 0)
        tell(
          at("classes", name),
          `edges cache no responses of ${quote(draft.name ?? "this service")}`,
          "set rules.staleMax to the highest age at which a cached response may be served",
        );
    }
    for (const flag of Object.keys(step?.flags ?? {}))
      if (!Object.hasOwn(flags, flag))
        tell(at("flags", flag), `unknown flag ${quote(flag)}`, flagHint(flag, Object.keys(flags)));
    if (step?.mode && modeRanks[step.mode] < modeRanks[mode])
      tell(
        at("mode"),
        `${level} has mode ${step.mode}, but the level below has the stricter mode ${mode}`,
        "a higher level cannot be less strict: move it down, or use the stricter mode",
      );
    if (step?.mode) mode = step.mode;
    if (step?.saves !== undefined && step.saves !== null && step.saves < saves)
      tell(
        at("saves"),
        `${level} saves less load than the level below`,
        "the value is the share of the load at level 0, so it cannot decrease",
      );
    saves = step?.saves ?? saves;
  }
  return found;
}

function flagHint(flag: string, known: readonly string[]): string {
  if (known.length === 0) return `set its value for level 0 under levels.flags: "${flag}: true"`;
  return `${suggestNames(flag, known, "flag")}; levels.flags defines the value of each flag at level 0`;
}
