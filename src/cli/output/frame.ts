/** Shows a problem as compilers do: the line, and a caret below the word. */

import type { Problem, SourceSpan } from "../../core/config/decoding/problem.ts";
import { terminalText } from "../../core/model/primitives/terminal-text.ts";
import type { Colour, Paint } from "./paint.ts";

export interface Framed {
  readonly severity: "error" | "warning" | "info";
  readonly message: string;
  readonly hint: string;
  /** Path in the topology, shown beside the caret. */
  readonly label: string;
  readonly place: SourceSpan | null;
  readonly related: readonly (SourceSpan & { readonly label: string })[];
}

const colours: Readonly<Record<Framed["severity"], Colour>> = {
  error: "red",
  warning: "yellow",
  info: "blue",
};

/** Ends with a line feed. */
export function frame(framed: Framed, file: string, text: string, paint: Paint): string {
  const { severity, message, hint, label, place, related } = framed;
  const colour = colours[severity];
  const head = `${paint(colour, paint("bold", severity))}${paint("bold", `: ${terminalText(message)}`)}`;
  if (place === null) return `${head}\n${hint === "" ? "" : `  = help: ${terminalText(hint)}\n`}`;

  const lines = text.split(/\r\n|\r|\n/);
  const width = String(Math.max(place.line, ...related.map(({ line }) => line))).length;
  const gutter = (number: number | null) =>
    paint("blue", `${(number === null ? "" : String(number)).padStart(width)} |`);
  const show = (at: SourceSpan, mark: string, note: string, markColour: Colour): readonly string[] => {
    const line = lines[at.line - 1] ?? "";
    const [shown, from, length] = window(line, at);
    return [
      `${gutter(at.line)} ${shown}`,
      `${gutter(null)} ${" ".repeat(from)}${paint(markColour, `${mark.repeat(length)} ${terminalText(note)}`.trimEnd())}`,
    ];
  };
  const others = related.flatMap((other) => [
    `${" ".repeat(width)} ${paint("blue", `::: ${file}:${other.line}:${other.column}`)}`,
    ...show(other, "-", other.label, "blue"),
  ]);
  return [
    head,
    `${" ".repeat(width)}${paint("blue", "-->")} ${file}:${place.line}:${place.column}`,
    gutter(null),
    ...show(place, "^", label, colour),
    ...others,
    ...(hint === ""
      ? []
      : [`${" ".repeat(width)} ${paint("blue", "=")} ${paint("bold", "help")}: ${terminalText(hint)}`]),
    "",
  ].join("\n");
}

export function frameProblem(problem: Problem, text: string, paint: Paint): string {
  const { severity, message, hint, path, related, file } = problem;
  return frame({ severity, message, hint, label: path, place: problem, related }, file, text, paint);
}

/** Longest part of a line that is shown: a minified file must not flood the terminal. */
const shownMax = 110;

/** Returns the excerpt around the span, and the marker's offset and length in it. */
function window(
  line: string,
  { column, length }: SourceSpan,
): readonly [shown: string, from: number, length: number] {
  const start = column - 1 < shownMax - 30 ? 0 : column - 31;
  const cut = start === 0 ? "" : "...";
  const shown = cut + terminalText(line.slice(start, start + shownMax));
  const from = cut.length + column - 1 - start;
  return [shown, from, Math.max(1, Math.min(length, shown.trimEnd().length - from))];
}
