/** Repairs what programs have changed in a copied text, and the few typos whose cause YAML's own errors do not name. */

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
}

/** Returns null if it changes nothing. */
type Correction = (lines: readonly string[]) => Repair | null;

function changed(before: readonly string[], after: readonly string[], typo: Typo | null): Repair | null {
  const lines = after.flatMap((line, at) => (line === before[at] ? [] : [at]));
  return lines.length === 0 ? null : { text: after.join("\n"), lines, typo };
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
        .replace(/(?<=[:,\-[{])\s+|(?<!\s)\s+(?=[#\]},]|\r?$)/g, (gap) => gap.replace(oddSpaces, " "))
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
  if (at < 0) return null;
  const key = /([A-Za-z]+):(?=[^\s/:])/.exec(lines[at] as string)?.[1] ?? "";
  return changed(lines, lines.with(at, spaced(lines[at] as string)), {
    message: `a space is missing after "${key}:"`,
    hint: `write ${spaced(lines[at] as string).trim()}`,
  });
};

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
];
