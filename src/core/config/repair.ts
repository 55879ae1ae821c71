/**
 * A single typo can cause errors in many places of a file that are correct. So an invalid text is compiled
 * again with probable typos repaired. If a repair removes the errors, the typo was their cause, and only the
 * typo is reported, at its location. A valid text is never changed.
 */
import { corrections, indentOf, type Repair, type Typo } from "./corrections.ts";
import { type Invalid, type Problem, sortProblems } from "./decoding/problem.ts";

/** Each repair costs a compilation. Further typos are reported after the first ones are corrected. */
const repairsMax = 12;
/** Limit for all characters that are compiled again, since a large text may not be a topology at all. */
const charactersMax = 1_000_000;

export function repaired<Valid extends { readonly kind: "valid" }>(
  text: string,
  file: string,
  compile: (text: string) => Valid | Invalid,
): Valid | Invalid {
  const compiled = mended(text, file, compile);
  const begun = compiled.kind === "valid" ? [] : unseparated(text.split("\n"));
  if (compiled.kind === "valid" || begun.length === 0) return compiled;
  const apart = text
    .split("\n")
    .flatMap((line, at) => (begun.includes(at) ? ["---", line] : [line]))
    .join("\n");
  const next = mended(apart, file, compile);
  if (!isBetter(next, compiled.problems)) return compiled;
  const slip = problemOf(text, file, begun, {
    message: "a new document starts here without a separator",
    hint: "put a line with --- above it",
  });
  /** Maps a line number back to the text without the inserted lines. */
  const back = <T extends { readonly line: number }>(place: T): T => {
    return { ...place, line: place.line - begun.filter((at, put) => at + put + 1 < place.line).length };
  };
  const rest = next.kind === "valid" ? [] : next.problems;
  const told = rest.map((problem) => ({ ...back(problem), related: problem.related.map(back) }));
  return { kind: "invalid", problems: sortProblems([slip, ...told]) };
}

/** Lines, from 0, with a second `apiVersion` of one document. */
function unseparated(lines: readonly string[]): readonly number[] {
  let isBegun = false;
  return lines.flatMap((line, at) => {
    if (line.startsWith("---")) isBegun = false;
    if (!line.startsWith("apiVersion:")) return [];
    const found = isBegun ? [at] : [];
    isBegun = true;
    return found;
  });
}

function mended<Valid extends { readonly kind: "valid" }>(
  text: string,
  file: string,
  compile: (text: string) => Valid | Invalid,
): Valid | Invalid {
  let best: { readonly text: string; readonly compiled: Valid | Invalid } = { text, compiled: compile(text) };
  const slips: Problem[] = [];
  let left = Math.min(repairsMax, Math.max(2, Math.floor(charactersMax / Math.max(1, text.length))));
  for (const mend of corrections) {
    while (best.compiled.kind === "invalid") {
      const repair = mend(best.text.split("\n"));
      if (repair === null || left-- <= 0) break;
      const compiled = compile(repair.text);
      if (!isBetter(compiled, best.compiled.problems) || isLeftWrong(repair, compiled)) break;
      best = { text: repair.text, compiled };
      if (repair.typo) slips.push(problemOf(text, file, repair.lines, repair.typo));
    }
  }
  if (best.text === text) return best.compiled;
  const rest = best.compiled.kind === "invalid" ? best.compiled.problems : [];
  if (rest.length + slips.length === 0) return best.compiled;
  return { kind: "invalid", problems: sortProblems([...slips, ...rest.map((one) => within(text, one))]) };
}

/** Whether the key of a corrected line is still wrong: then the repair guessed the wrong typo. */
function isLeftWrong({ text, lines, typo }: Repair, compiled: { readonly kind: "valid" } | Invalid): boolean {
  if (typo === null || lines.length !== 1 || compiled.kind === "valid") return false;
  const [at = 0] = lines;
  const key = /^\s*(?:- )*/.exec(text.split("\n")[at] ?? "")?.[0].length ?? 0;
  return compiled.problems.some(({ line, column }) => line === at + 1 && column <= key + 1);
}

/** Whether a repair has fewer syntax errors, or as many and fewer other problems. */
function isBetter(compiled: { readonly kind: "valid" } | Invalid, before: readonly Problem[]): boolean {
  if (compiled.kind === "valid") return true;
  const broken = (problems: readonly Problem[]) => problems.filter(({ path }) => path === "").length;
  const [now, then] = [broken(compiled.problems), broken(before)];
  return now < then || (now === then && compiled.problems.length < before.length);
}

function problemOf(text: string, file: string, lines: readonly number[], { message, hint }: Typo): Problem {
  const [first = 0, ...others] = lines;
  const line = text.split("\n")[first] ?? "";
  const column = indentOf(line) + 1;
  const shown = others.slice(0, 10).map((at) => at + 1);
  const more = others.length > shown.length ? ` and ${others.length - shown.length} more` : "";
  const also = others.length === 0 ? "" : `; also in line ${shown.join(", ")}${more}`;
  return {
    severity: "error",
    file,
    path: "",
    message,
    hint: `${hint}${also}`,
    related: [],
    line: first + 1,
    column,
    length: Math.max(1, line.trimEnd().length - column + 1),
  };
}

/** Corrects the columns of problems behind a repair in the same line. */
function within(text: string, problem: Problem): Problem {
  const line = text.split(/\r\n|\r|\n/)[problem.line - 1] ?? "";
  return { ...problem, column: Math.min(problem.column, line.length + 1) };
}
