/** Repairs probable typos, and changes made by programs through which a text was copied. */

import type { Problem } from "./decoding/problem.ts";
import type { Shape } from "./decoding/shape.ts";
import { invisibles, normalizePunctuation, oddSpaces } from "./decoding/suggestions.ts";
import { kindNames, kinds } from "./language.ts";

/** A text with one kind of typo repaired. The number of lines is the same. */
export interface Repair {
  readonly text: string;
  /** Changed lines, counted from 0. The problem is reported at the first one. */
  readonly lines: readonly number[];
  /** Null if the text has only one possible meaning, so there is nothing to report. */
  readonly typo: Typo | null;
}

export interface Typo {
  readonly message: string;
  readonly hint: string;
  /** Counts from 1. Defaults to the start of the line's text. */
  readonly column?: number;
}

/** Candidates, the likeliest first. */
export type Correction = (lines: readonly string[], problems: readonly Problem[]) => readonly Repair[];

/** Returns an empty list if nothing changed. */
function changed(before: readonly string[], after: readonly string[], typo: Typo | null): readonly Repair[] {
  const lines = after.flatMap((line, at) => (line === before[at] ? [] : [at]));
  return lines.length === 0 ? [] : [{ text: after.join("\n"), lines, typo }];
}

/**
 * Removes the marks of a code block in a chat or a page, and byte-order marks between files that were put together, and converts
 * the line ends of old Macs.
 */
const wrapping: Correction = (lines) =>
  changed(
    lines,
    lines.map((written) => {
      const line = written.replace(/^\ufeff+/, "");
      return /^\s*(```|~~~)[\w-]*\s*$/.test(line)
        ? ""
        : /\r./.test(line)
          ? line.replaceAll("\r", "\n")
          : line;
    }),
    null,
  );

/** Keeps the first version of each conflict that git has left in the text. */
const conflicts: Correction = (lines) => {
  let isSecond = false;
  const after = lines.map((line) => {
    if (/^={7}\s*$|^\|{7}( |\s*$)/.test(line)) isSecond = true;
    const drops = isSecond || /^<{7}( |\s*$)/.test(line);
    if (/^>{7}( |\s*$)/.test(line)) isSecond = false;
    return drops ? "" : line;
  });
  return changed(lines, after, {
    message: "git has left a merge conflict here",
    hint: "keep one of the two versions, and remove the lines that begin with <<<<<<<, ======= and >>>>>>>",
  });
};

/** Replaces invisible characters, which mean a space in the structure of a text. */
const spaces: Correction = (lines) =>
  changed(
    lines,
    lines.map((line) =>
      line
        .replace(/^\s+/, (indent) => indent.replace(oddSpaces, " "))
        .replace(/(?<=[:,\-[{])\s+|\s+(?=[#\]},]|\r?$)/g, (gap) => gap.replace(oddSpaces, " "))
        .replace(/[\u200b-\u200f\u2060\ufeff]+(?=\s*$)/, ""),
    ),
    null,
  );

/** `[2001:db8::5]:7400` is how addresses are written; to YAML the bracket begins a list. */
const brackets: Correction = (lines) =>
  changed(
    lines,
    lines.map((line) =>
      line.replace(
        /(?<=[\s,[{])((?:https?:\/\/)?\[[0-9A-Fa-f:.]*:[0-9A-Fa-f:.]*(?:%[\w.-]+)?\](?::\d{1,5})?)(?=[\s,\]}]|$)/g,
        '"$1"',
      ),
    ),
    null,
  );

const invisible: Correction = (lines) =>
  changed(
    lines,
    lines.map((line) => line.replace(invisibles, "")),
    { message: "this line contains an invisible character", hint: "type the line again" },
  );

const typography: Correction = (lines) =>
  changed(
    lines,
    lines.map((line) => (/^[\u2010-\u2015\u2212-]+\s*$/.test(line) ? "---" : normalizePunctuation(line))),
    {
      message:
        "this line contains typographic quotes, dashes or colons, as web pages and office programs produce them",
      hint: "type them again: \" or ' for quotes, - for a dash, --- between documents",
    },
  );

const tabs: Correction = (lines) =>
  changed(
    lines,
    lines.map((line) => line.replace(/^[ \t]*\t[ \t]*/, (indent) => indent.replaceAll("\t", "  "))),
    { message: "a tab indents this line", hint: "YAML indents with spaces" },
  );

/** All keys of the language. */
const words = new Set([
  "apiVersion",
  "kind",
  "metadata",
  "spec",
  "name",
  ...kindNames.flatMap((kind) => keysOf(kinds[kind].spec)),
]);

function keysOf(shape: Shape): readonly string[] {
  if (shape.kind === "list" || shape.kind === "map") return keysOf(shape.of);
  const fields = shape.kind === "variant" ? Object.entries(shape.cases) : [];
  if (shape.kind !== "object") return fields.flatMap(([key, below]) => [key, ...keysOf(below)]);
  return Object.entries(shape.fields).flatMap(([key, field]) => [key, ...keysOf(field.shape)]);
}

const colons: Correction = (lines) => {
  const spaced = (line: string) =>
    line.replace(/(?<=^\s*(?:- )?|[{,]\s*)([A-Za-z]+):(?=[^\s/:])/g, (found, key: string) =>
      words.has(key) ? `${found} ` : found,
    );
  const at = lines.findIndex((line) => spaced(line) !== line);
  if (at < 0) return [];
  const key = /([A-Za-z]+):(?=[^\s/:])/.exec(lines[at] as string)?.[1] ?? "";
  return changed(lines, lines.with(at, spaced(lines[at] as string)), {
    message: `a space is missing after "${key}:"`,
    hint: `write ${spaced(lines[at] as string).trim()}`,
  });
};

/** Writes the colon after a key that has another sign or none, near the first problem. */
const signs: Correction = (lines, problems) =>
  near(lines, problems).flatMap((at) => {
    const line = lines[at] as string;
    const [, start = "", key = "", sign = "", rest = ""] =
      /^(\s*(?:- )*)([A-Za-z]+)(\s*(?:::|:=|=>|=|;|:?,|$))\s*(.*)$/.exec(line.trimEnd()) ?? [];
    if (!words.has(key)) return [];
    const found = sign.trim();
    const whole = `${start}${key}:${rest === "" ? "" : ` ${rest}`}`;
    return changed(lines, lines.with(at, whole), {
      message:
        found === ""
          ? `a colon is missing after "${key}"`
          : `"${key}" is followed by "${found}", not by a colon`,
      hint: `write ${whole.trim()}`,
    });
  });

/** Begins an element of a list near the first problem, where two spaces stand in place of its dash. */
const dashes: Correction = (lines, problems) =>
  [...near(lines, problems.slice(0, 1)), ...near(lines, problems)].flatMap((at) => {
    const line = lines[at] as string;
    const start = `${line.slice(0, Math.max(0, indentOf(line) - 2))}- `;
    const isAmongOthers = [lines.slice(0, at).reverse(), lines.slice(at + 1)].some((others) =>
      others.find((other) => says(other) && indentOf(other) < indentOf(line))?.startsWith(start),
    );
    const whole = isAmongOthers ? line.replace(/^\s*(?=[A-Za-z]+:( |$)|\{)/, start) : line;
    const slip = {
      message: "a dash is missing before this element of a list",
      hint: `write ${whole.trim()}`,
    };
    return changed(lines, lines.with(at, whole), slip);
  });

/** Removes commas that end a line outside of brackets, as in JSON. */
const commas: Correction = (lines, problems) => {
  const bare = (line: string) => line.replace(/^(\s*(?:- )*[A-Za-z]+: .*[^,\s]),(?=\s*$)/, "$1");
  const slip = {
    message: "a comma ends this line",
    hint: "remove it: commas belong between values in brackets",
  };
  return [
    ...changed(lines, lines.map(bare), slip),
    ...near(lines, problems).flatMap((at) => changed(lines, lines.with(at, bare(lines[at] as string)), slip)),
  ];
};

/** Closes a quote or bracket that a line opens and does not close, near the first syntax error. */
const closers: Correction = (lines, problems) =>
  near(lines, problems).flatMap((at) => {
    const line = lines[at] as string;
    const quotes = [...line.matchAll(/(?<!\\)"/g)].map(({ index }) => index);
    if (quotes.length % 2 === 1) {
      const from = quotes.at(-1) as number;
      const ends = [...line.slice(from).matchAll(/,|\s*[}\]]|\s*$/g)].map(({ index }) => from + index);
      const slip = {
        message: "this quote is never closed",
        hint: "close it, or remove both quotes",
        column: from + 1,
      };
      return ends.flatMap((end) =>
        changed(lines, lines.with(at, `${line.slice(0, end)}"${line.slice(end)}`), slip),
      );
    }
    const missing = unclosed(line);
    if (missing === "") return [];
    const message = `a closing ${[...missing].join(" and ")} is missing in this line`;
    const whole = `${line.trimEnd()} ${missing}`;
    return changed(lines, lines.with(at, whole), { message, hint: `write ${whole.trim()}` });
  });

/** Closing brackets that a line lacks, without its quoted parts. */
function unclosed(line: string): string {
  const open: string[] = [];
  for (const [sign] of line.replace(/"[^"]*"|'[^']*'/g, "").matchAll(/[[\]{}]/g)) {
    if (sign === "[" || sign === "{") open.unshift(sign === "[" ? "]" : "}");
    else if (open[0] === sign) open.shift();
  }
  return open.join("");
}

/** Corrects a line with the wrong indentation, near the first syntax error. */
const indents: Correction = (lines, problems) => {
  const candidates = near(lines, problems).flatMap((at) => {
    const own = indentOf(lines[at] as string);
    const from = lines.slice(0, at).findLastIndex((each) => each.startsWith("---")) + 1;
    const beside = [...lines.slice(from, at).filter(says), lines.slice(at + 1).find(says) ?? ""];
    const wanted = [...new Set(beside.map(indentOf))].filter(
      (each) => each !== own && Math.abs(each - own) <= 3,
    );
    return wanted.map((each) => ({ at, own, each }));
  });
  // If the text is indented by two spaces, an odd number is a typo.
  return candidates
    .sort((a, b) => (b.own % 2) - (a.own % 2) || (a.each % 2) - (b.each % 2))
    .flatMap(({ at, own, each }) =>
      changed(lines, lines.with(at, " ".repeat(each) + (lines[at] as string).trimStart()), {
        message: `this line is indented by ${own} space${own === 1 ? "" : "s"}, but the lines that it belongs to are indented by ${each}`,
        hint: "indent lines that belong together by the same number of spaces",
      }),
    );
};

/**
 * Lines, from 0, near the first syntax error, or else the first problem, since a parser notices a typo late.
 */
function near(lines: readonly string[], problems: readonly Problem[]): readonly number[] {
  const { line } = problems.find(({ path }) => path === "") ?? problems[0] ?? { line: 1 };
  return [line - 1, line - 2, line, line - 3].filter((at) => says(lines[at] ?? ""));
}

/** Whether a line is neither empty nor a comment. */
function says(line: string): boolean {
  return /^\s*[^\s#]/.test(line);
}

export function indentOf(line: string): number {
  return line.length - line.trimStart().length;
}

/** All repairs in the order of the attempts. Those with only one possible meaning come first. */
export const corrections: readonly Correction[] = [
  wrapping,
  conflicts,
  spaces,
  brackets,
  tabs,
  invisible,
  typography,
  colons,
  signs,
  commas,
  closers,
  indents,
  dashes,
];
