/** A result of `holdfast doctor`: the measured value, the expected value and advice. */

import type { Verdict } from "../../core/config/analysis/ratings.ts";
import { type Diagnostic, diagnostic } from "../../core/model/diagnostic.ts";
import { severityOf } from "../../core/model/diagnostic-json.ts";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import { percentile } from "../../core/model/primitives/percentile.ts";

export function measurement(
  code: string,
  subject: string,
  measured: string,
  { fit, fits, advice }: Verdict,
  numbers: Readonly<Record<string, number>> = {},
): Diagnostic {
  return diagnostic(code, subject, severityOf[fit], measured, advice, { ...numbers, wanted: fits });
}

export interface Summary {
  readonly text: string;
  readonly p99Ms: number;
  readonly numbers: Readonly<Record<string, number>>;
}

/** Returns null if there are no samples. */
export function summarize(ms: readonly number[]): Summary | null {
  const sorted = ms.toSorted((a, b) => a - b);
  const [median, p99] = [percentile(sorted, 0.5), percentile(sorted, 0.99)];
  if (median === null || p99 === null) return null;
  return {
    text: `median ${formatLatency(median)}, p99 ${formatLatency(p99)} (${ms.length})`,
    p99Ms: p99,
    numbers: { samples: ms.length, medianMs: round(median), p99Ms: round(p99) },
  };
}

export function formatLatency(ms: number): string {
  return describeSpan(Number(ms.toPrecision(3)));
}

export function round(value: number): number {
  return Number(value.toPrecision(4));
}
