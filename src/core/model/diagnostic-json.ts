/** Renders a diagnostic in each released JSON form. The forms predate the common type, so each has its own field names and scale. */
import type { Diagnostic, Severity } from "./diagnostic.ts";

export const severityNames = {
  error: { urgency: "page", check: "error", fit: "problem", grade: "down" },
  warning: { urgency: "look", check: "warning", fit: "warning", grade: "weak" },
  notice: { urgency: "note", check: "info", fit: "ok", grade: "unproven" },
  info: { urgency: "note", check: "info", fit: "ok", grade: "proven" },
} as const satisfies Record<Severity, object>;

/** The reverse of `severityNames`, for an urgency, a fit or a grade. */
export const severityOf = {
  page: "error",
  look: "warning",
  note: "notice",
  problem: "error",
  warning: "warning",
  ok: "info",
  down: "error",
  weak: "warning",
  unproven: "notice",
  proven: "info",
} as const satisfies Record<string, Severity>;

/** Returns the form of a diagnostic that the status, alerts and notifications use. */
export function alertJson({ key, severity, text, advice }: Diagnostic) {
  return { key, urgency: severityNames[severity].urgency, text, advice };
}

export function checkJson({ code, severity, subject, text: sentence, advice, params }: Diagnostic) {
  return {
    code,
    severity: severityNames[severity].check,
    subject,
    sentence,
    numbers: numbersIn(params),
    advice,
  };
}

export function doctorJson({ code, subject: what, severity, text: measured, advice, params }: Diagnostic) {
  const { fit } = severityNames[severity];
  return { code, what, fit, measured, fits: params.wanted ?? "", advice, numbers: numbersIn(params) };
}

export function readinessJson({ key, severity, text, advice }: Diagnostic) {
  return { key, grade: severityNames[severity].grade, text, advice };
}

function numbersIn(params: Diagnostic["params"]): Readonly<Record<string, number>> {
  return Object.fromEntries(
    Object.entries(params).filter((entry): entry is [string, number] => typeof entry[1] === "number"),
  );
}
