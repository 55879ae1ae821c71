/** One result of status, check, doctor or readiness. Alerts and the console show the same values. */
import type { RegionName } from "./id.ts";
import { joinClauses } from "./primitives/colons.ts";
import type { SpanMs } from "./time.ts";

/** The most severe first. `diagnostic-json.ts` has the released name of each in every output. */
const severities = ["error", "warning", "notice", "info"] as const;
export type Severity = (typeof severities)[number];

export interface Diagnostic {
  /** The kind of result, such as `service-down`. Rules depend on it, never on `text`. */
  readonly code: string;
  /** What the diagnostic concerns, such as `orders/eu-west`. An empty string means the whole installation. */
  readonly subject: string;
  /** `code/subject`. Stored alerts are identified by it. */
  readonly key: string;
  readonly severity: Severity;
  readonly text: string;
  /** What the operator should do. The string is empty if no action is needed, or if the text already names it. */
  readonly advice: string;
  readonly params: DiagnosticParams;
}

/** The values behind the text. The name of a number ends in its unit. */
export interface DiagnosticParams {
  readonly [name: string]: number | string | boolean | undefined;
  /** The case of the code, where rules treat cases differently: `disk-full`, `replay-paused`. */
  readonly variant?: string | undefined;
  /** The region whose loss would explain it. */
  readonly region?: RegionName;
  /**
   * How long the problem can remain before clients notice it. The field is absent if the problem does not worsen by
   * itself.
   */
  readonly hurtsInMs?: SpanMs;
  /** The key of a diagnostic that states the same problem. While both exist, this one is listed under it. */
  readonly causeKey?: string;
  /** How long the problem had lasted when it was diagnosed. */
  readonly lastedMs?: SpanMs;
  /** The problem either passes within seconds or becomes another diagnostic, so it is neither a task nor an alert. */
  readonly isPassing?: boolean;
  /** The values that a measurement should have. */
  readonly wanted?: string;
}

export function diagnostic<Code extends string>(
  code: Code,
  subject: string,
  severity: Severity,
  text: string,
  advice = "",
  params: DiagnosticParams = {},
): Diagnostic {
  return { code, subject, key: subject === "" ? code : `${code}/${subject}`, severity, text, advice, params };
}

/** Negative if `a` is more severe than `b`. */
export function compareSeverity(a: Severity, b: Severity): number {
  return severities.indexOf(a) - severities.indexOf(b);
}

/** The most severe first, otherwise in the given order. */
export function bySeverity(all: readonly Diagnostic[]): readonly Diagnostic[] {
  return all.toSorted((a, b) => compareSeverity(a.severity, b.severity));
}

export function worstOf(all: readonly Diagnostic[]): Severity {
  return bySeverity(all)[0]?.severity ?? "info";
}

/** One line for status and notifications. */
export function withAdvice({ text, advice }: Pick<Diagnostic, "text" | "advice">): string {
  return advice === "" ? text : joinClauses(text, advice);
}
