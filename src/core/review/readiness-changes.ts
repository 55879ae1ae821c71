/** Describes the changes since an earlier readiness review, one sentence each. */
import { describeSize, describeSpan } from "../model/primitives/describe.ts";
import type { ReadinessView } from "../model/review/readiness.ts";

/** A smaller difference is measurement noise. */
const changedRatio = 1.2;

export function changesSince(before: ReadinessView, now: ReadinessView): readonly string[] {
  const [earlier, later] = [figuresOf(before), figuresOf(now)];
  const figures = [...new Set([...later.keys(), ...earlier.keys()])].flatMap((name) => {
    const [was, is] = [earlier.get(name), later.get(name)];
    if (was && is && (was.text === is.text || isNear(was.value, is.value))) return [];
    return [`${name}: ${was?.text ?? "none"}, now ${is?.text ?? "none"}`];
  });
  const only = (one: ReadinessView, other: ReadinessView) =>
    one.findings.filter(({ key }) => other.findings.every((finding) => finding.key !== key));
  return [
    ...figures,
    ...only(now, before).map(({ text }) => `new: ${text}`),
    ...only(before, now).map(({ text }) => `closed: ${text}`),
  ];
}

interface Figure {
  readonly text: string;
  /** Absent if the item is not numeric. */
  readonly value?: number;
}

const isNear = (a?: number, b?: number) =>
  a !== undefined && b !== undefined && Math.max(a, b) <= changedRatio * Math.min(a, b);

function figuresOf({ grade, basis, forecasts, standbys }: ReadinessView): ReadonlyMap<string, Figure> {
  const figures = new Map<string, Figure>();
  const number = (name: string, value: number | null, format: (value: number) => string) =>
    value !== null && figures.set(name, { value, text: format(value) });
  figures.set("grade", { text: grade });
  figures.set("version", { text: basis.version });
  figures.set("topology", { text: basis.topology.slice(0, 12) });
  number("requests a second at the peak", basis.peakRps, (rps) => String(Math.round(rps)));
  number("data", basis.bytes, describeSize);
  for (const { key, pauseMs, load } of forecasts) {
    number(`${key}, pause of writes`, pauseMs, (ms) => describeSpan(Math.round(ms)));
    number(`${key}, load of the other regions`, load, (share) => `${Math.round(share * 100)} %`);
  }
  for (const { region, mode, pricePerMonth } of standbys)
    figures.set(region, { text: pricePerMonth === null ? mode : `${mode} for ${pricePerMonth} a month` });
  return figures;
}
