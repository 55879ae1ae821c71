/** The verdict of `holdfast demo --once` as text: objectives, each broken promise by name, and the timeline. */
import type { Violation } from "../../lab/oracle/evidence.ts";
import { brokeSafety, type DrillReport, markNames, marks } from "../../lab/report/report.ts";
import type { Paint } from "../output/paint.ts";

const violationNames: Readonly<Record<Violation["kind"], string>> = {
  lost: "acknowledged order missing",
  doubled: "order stored twice",
  fabricated: "order stored but never sent",
  altered: "order stored with other content",
  torn: "transaction stored in part",
  overlap: "two primaries acknowledged writes",
  "epoch-went-down": "acknowledgement from an older epoch",
  "epoch-shared": "two primaries in one epoch",
};

export function summarizeReport(report: DrillReport, paint: Paint): string {
  const rows = report.objectives.map(({ label, unit, atMost, measured, met, required }) => {
    const shown = unit === "ms" ? ms(measured) : String(measured ?? "not measured");
    const mark = met ? paint("green", "✓") : paint(required ? "red" : "yellow", "✗");
    return `  ${mark} ${label.padEnd(36)} ${shown.padStart(12)}   (at most ${atMost}${unit === "ms" ? " ms" : ""})`;
  });
  const { chronicle, orders, requests, failback } = report;
  const timeline = markNames.flatMap((mark) =>
    mark === "t0" || chronicle[mark] === null ? [] : `${marks[mark]} ${Math.round(chronicle[mark])}`,
  );
  const details = [
    ...brokenPromises(report).map((line) => `${paint("red", "broken promise:")} ${line}`),
    ...overlapDetail(report),
    ...(timeline.length === 0 ? [] : [`ms after the fault: ${timeline.join(", ")}`]),
    `${orders.acknowledged} orders acknowledged in ${requests.total} requests, ${orders.lost} lost; edges held ${requests.held} requests for at most ${ms(requests.longestWaitMs)}; ${requests.unsafeFailed} non-idempotent requests failed`,
    `epoch ${report.epoch.before} -> ${report.epoch.after}; standby again after ${ms(report.rejoin.asStandbyMs)}; failback paused writes for ${ms(failback.writeGapMs)}, ${failback.requestsFailed ?? 0} requests failed`,
    ...report.problems.map((problem) => `${paint("red", "the measurement is not valid:")} ${problem}`),
  ];
  const verdict = report.objectivesMet ? "objectives met" : "OBJECTIVES NOT MET";
  return [
    "",
    paint("bold", `${report.fault} with profile ${report.profile}: ${verdict}`),
    ...rows,
    ...details.map((line) => `    ${line}`),
    "",
  ].join("\n");
}

function brokenPromises(report: DrillReport): readonly string[] {
  if (!brokeSafety(report)) return [];
  const isLossAllowed = report.objectives.some(({ id, met }) => id === "lost" && met);
  return report.violations
    .filter(({ kind }, at, all) => all.findIndex((other) => other.kind === kind) === at)
    .filter(({ kind }) => kind !== "lost" || !isLossAllowed)
    .map(({ kind, because }) => `${violationNames[kind]} (${report.violated[kind]}), such as ${because}`);
}

function overlapDetail({ writers }: DrillReport): readonly string[] {
  if (writers.overlapMs === 0) return [];
  return [
    `responses of two primaries overlapped for ${ms(writers.overlapMs)}: ${writers.lateResponses} were read late and had committed before the promotion; proven overlap: ${ms(writers.overlapProvenMs)}`,
  ];
}

function ms(value: number | null): string {
  return value === null ? "not measured" : `${Math.round(value)} ms`;
}
