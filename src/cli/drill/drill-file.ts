/** Reads what `holdfast demo --once --json` and `holdfast lab run --json` have written, as drills to file. */
import { z } from "zod";
import type { DrillBody } from "../../core/model/review/drill.ts";
import { version } from "../../core/model/version.ts";

const objective = z.object({
  label: z.string(),
  unit: z.enum(["ms", "count"]),
  atMost: z.number(),
  measured: z.number().nullable(),
  met: z.boolean(),
});

/** `DrillReport` */
const report = z.object({
  schema: z.literal(1),
  version: z.string(),
  createdAt: z.iso.datetime(),
  fault: z.string(),
  faultText: z.string(),
  objectivesMet: z.boolean(),
  objectives: z.array(objective),
  chronicle: z.object({ t1: z.number().nullable() }),
  events: z.array(z.object({ atMs: z.number(), who: z.string(), what: z.string() })),
  writeGapMs: z.number(),
  problems: z.array(z.string()),
});

/** `Played` */
const verdicts = z.object({
  schema: z.literal(1),
  played: z.array(
    z.object({
      name: z.string(),
      at: z.number().optional(),
      about: z.string().default(""),
      verdict: z
        .object({
          met: z.boolean(),
          checks: z.array(objective),
          figures: z.object({ writeGapMs: z.number() }),
          problems: z.array(z.string()),
        })
        .nullable(),
    }),
  ),
});

const most = { problems: 5, objectives: 20, events: 20, text: 300 } as const;

/** Returns the drills, or an error message. */
export function drillsIn(text: string): readonly DrillBody[] | string {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    return `the file is not JSON: ${(error as Error).message}`;
  }
  const one = report.safeParse(value).data;
  if (one)
    return [
      {
        at: Date.parse(one.createdAt),
        failure: one.fault,
        text: shortened(one.faultText),
        ...outcomeOf(one.objectivesMet, one.problems),
        objectives: one.objectives.slice(0, most.objectives),
        detectedMs: notBelowZero(one.chronicle.t1),
        recoveredMs: notBelowZero(one.writeGapMs),
        events: one.events.slice(0, most.events).map(({ atMs, who, what }) => ({
          atMs: Math.round(atMs),
          who: who.slice(0, 100),
          what: shortened(what),
        })),
        version: one.version,
        report: "",
      },
    ];
  const several = verdicts.safeParse(value).data;
  if (!several)
    return 'it is neither a report of "holdfast demo --once --json" nor verdicts of "holdfast test lab run --json"';
  const drills = several.played.flatMap(({ name, at, about, verdict }): DrillBody[] =>
    verdict === null || at === undefined
      ? []
      : [
          {
            at,
            failure: name,
            text: shortened(about),
            ...outcomeOf(verdict.met, verdict.problems),
            objectives: verdict.checks.slice(0, most.objectives),
            detectedMs: null,
            recoveredMs: notBelowZero(verdict.figures.writeGapMs),
            events: [],
            version,
            report: "",
          },
        ],
  );
  if (drills.length > 0) return drills;
  return several.played.some(({ verdict }) => verdict !== null)
    ? "the file does not record when its scenarios ran: run them again with this version"
    : "none of its scenarios was run";
}

function outcomeOf(isMet: boolean, problems: readonly string[]): Pick<DrillBody, "outcome" | "problems"> {
  return {
    outcome: problems.length > 0 ? "unproven" : isMet ? "met" : "missed",
    problems: problems.slice(0, most.problems).map(shortened),
  };
}

function notBelowZero(ms: number | null): number | null {
  return ms === null ? null : Math.max(0, Math.round(ms));
}

function shortened(text: string): string {
  const line = text.replace(/\s+/g, " ").trim();
  return line.length <= most.text ? line : `${line.slice(0, most.text - 1)}\u2026`;
}
