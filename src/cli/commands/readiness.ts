/** `holdfast readiness`: what each failure would bring now, how well that is known, and what to do about it. */

import { readFileSync } from "node:fs";
import { type Command, Option } from "commander";
import {
  type Assumption,
  alreadyLostSuffix,
  type Grade,
  grades,
  gradeText,
  type ReadinessView,
  sharedSupplierAdvice,
} from "../../core/model/review/readiness.ts";
import { changesSince } from "../../core/review/readiness-changes.ts";
import { readAs } from "../../host/files/read-as.ts";
import { agentCommand, type ConnectOptions, connect } from "../connect.ts";
import { exit, exitWith, reportError } from "../exit.ts";
import { columns } from "../output/columns.ts";
import { numberedList } from "../output/diagnostics.ts";
import { type Colour, type Paint, paintFor } from "../output/paint.ts";

interface Options extends ConnectOptions {
  readonly atLeast: Grade;
  readonly assumptions?: boolean;
  readonly since?: string;
}

export function register(program: Command): void {
  agentCommand(program, "readiness")
    .description("predict the impact of each failure from measurements, and recommend actions")
    .addOption(
      new Option("--at-least <grade>", "exit with 7 if the lowest grade is below this one")
        .choices(grades.slice(0, -1))
        .default("proven"),
    )
    .option("--assumptions", "also print the topology's assumptions, growth forecasts and standby modes")
    .option("--since <file>", "print also what has changed since the review that --json wrote to this file")
    .option("--json", "print the full report as JSON")
    .action(run);
}

async function run(options: Options): Promise<void> {
  const before = options.since === undefined ? null : await reviewIn(options.since);
  if (typeof before === "string") return reportError(before, exit.invalid);
  const connection = connect(options);
  const view = await connection.ask((client) => client.readiness());
  const shown = options.assumptions ? view : { ...view, assumptions: [], standbys: [] };
  const since = before && { at: before.at, changes: changesSince(before, view) };
  process.stdout.write(
    options.json
      ? `${JSON.stringify({ ...view, ...(since && { since }) }, null, 2)}\n`
      : readinessText(shown, since, paintFor(process.stdout)),
  );
  const isEnough = grades.indexOf(view.grade) <= grades.indexOf(options.atLeast);
  exitWith(isEnough ? exit.ok : exit.objectivesNotMet);
}

/** Returns the report, or an error message. */
async function reviewIn(file: string): Promise<ReadinessView | string> {
  const { readinessResponse } = await import("../../agent/api/review-routes.ts");
  try {
    const review = readAs<ReadinessView>(readinessResponse, readFileSync(file, "utf8"));
    return review ?? `${file} is not a review: write one with "holdfast readiness --json > FILE"`;
  } catch (error) {
    return `cannot read ${file}: ${(error as Error).message}`;
  }
}

type Since = { readonly at: number; readonly changes: readonly string[] } | null;

const colours: Readonly<Record<Grade, Colour>> = {
  proven: "green",
  unproven: "yellow",
  weak: "red",
  down: "red",
};

function readinessText(view: ReadinessView, since: Since, paint: Paint): string {
  const { grade, forecasts, findings, assumptions, standbys, sharedSuppliers } = view;
  const section = (title: string, lines: readonly string[]) =>
    lines.length === 0 ? [] : ["", paint("bold", title), ...lines];
  const lines = [
    paint(colours[grade], gradeText(view)),
    "",
    ...forecasts.map(({ grade, text }) =>
      text.endsWith(alreadyLostSuffix)
        ? `${"".padEnd(9)} ${text}`
        : `${paint(colours[grade], grade.padEnd(9))} ${text}`,
    ),
    ...section(
      "Not protected, and not checked",
      view.unprotected.map(({ text, advice }) => `${text}: ${advice}`),
    ),
    ...section(
      "Shared by regions, and not declared",
      sharedSuppliers.length === 0 ? [] : [...sharedSuppliers.map(({ text }) => text), sharedSupplierAdvice],
    ),
    ...section(
      "Possible savings",
      (view.savings ?? []).map(({ text, advice }) => `${text}: ${advice}`),
    ),
    ...section("Assumptions", assumptionLines(assumptions)),
    ...section(
      "Standby modes of regions",
      aligned(
        standbys.map(({ region, mode, pricePerMonth, text }) => [
          region,
          mode,
          pricePerMonth === null ? "" : `${pricePerMonth} a month`,
          text,
        ]),
      ),
    ),
    ...(since
      ? section(
          `Since the review of ${new Date(since.at).toISOString().slice(0, 10)}`,
          since.changes.length === 0 ? ["nothing has changed"] : since.changes,
        )
      : []),
    ...section("To do, in this order", numberedList(findings)),
  ];
  return `${lines.join("\n")}\n`;
}

function assumptionLines(assumptions: readonly Assumption[]): readonly string[] {
  const rows = assumptions.map(({ what, says, is, holds }) => [holds ? "holds" : "fails", what, says, is]);
  return aligned(rows.length === 0 ? [] : [["", "", "by the topology", "measured"], ...rows]);
}

const aligned = (rows: readonly (readonly string[])[]) => columns(rows).split("\n").filter(Boolean);
