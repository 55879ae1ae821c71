/** Renders diagnostics in a terminal. */

import type { SourceSpan } from "../../core/config/decoding/problem.ts";
import { bySeverity, type Diagnostic, type Severity } from "../../core/model/diagnostic.ts";
import { severityNames } from "../../core/model/diagnostic-json.ts";
import { frame } from "./frame.ts";
import type { Colour, Paint } from "./paint.ts";

export const severityColours: Readonly<Record<Severity, Colour>> = {
  error: "red",
  warning: "yellow",
  notice: "yellow",
  info: "green",
};

/** Such as `1 warning` or `0 errors`. */
export function countOf(all: readonly Diagnostic[], severity: Severity, noun: string = severity): string {
  const { length } = all.filter((one) => one.severity === severity);
  return `${length} ${noun}${length === 1 || noun === "ok" ? "" : "s"}`;
}

/** Renders a diagnostic with the line of the topology file that declares its subject. */
export function sourceFrame(
  { code, severity, subject, text, advice }: Diagnostic,
  loaded: { readonly file: string; readonly text: string; readonly places: ReadonlyMap<string, SourceSpan> },
  paint: Paint,
): string {
  const place = loaded.places.get(subject) ?? null;
  const shown = { message: `${subject}: ${text}`, hint: advice, label: code, place, related: [] };
  return frame({ ...shown, severity: severityNames[severity].check }, loaded.file, loaded.text, paint);
}

/** A longer subject, such as a disk with many directories, has a line of its own. */
const subjectWidthMax = 28;

/** Measurements with their wanted values, the most severe first. */
export function measurementTable(all: readonly Diagnostic[], paint: Paint): string {
  const widths = all.map(({ subject }) => subject.length).filter((length) => length <= subjectWidthMax);
  const width = Math.max(...widths, 0);
  const indent = " ".repeat(11 + width);
  const rows = bySeverity(all).flatMap(({ subject, severity, text, advice, params }) => {
    const { fit } = severityNames[severity];
    const name = paint("bold", subject.padEnd(width));
    return [
      `${paint(severityColours[severity], fit.padEnd(9))}${name}${subject.length <= width ? "  " : `\n${indent}`}${text}`,
      ...(fit === "ok" ? [] : [`${indent}${paint("dim", `wanted: ${params.wanted}`)}`]),
      ...(advice === "" ? [] : [`${indent}${paint("dim", `${fit === "ok" ? "hint" : "do"}: ${advice}`)}`]),
    ];
  });
  const counts = [countOf(all, "info", "ok"), countOf(all, "warning"), countOf(all, "error", "problem")];
  return [...rows, "", paint("bold", counts.join(", "))].join("\n");
}

export function numberedList(all: readonly Pick<Diagnostic, "text" | "advice">[]): readonly string[] {
  return all.flatMap(({ text, advice }, at) => [
    `${String(at + 1).padStart(2)}. ${text}`,
    ...(advice === "" ? [] : [`    ${advice}`]),
  ]);
}
