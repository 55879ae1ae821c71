/** Runs a scenario, prints its verdict, keeps logs of a failure, and chooses the exit code. */

import { mkdirSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { writeOutputFile } from "../../host/files/atomic-file.ts";
import type { Lab } from "../../lab/scenarios/lab.ts";
import { executeScenario, type ScenarioOptions } from "../../lab/scenarios/play.ts";
import { saveLogs } from "../../lab/scenarios/save-logs.ts";
import type { Verdict } from "../../lab/scenarios/verdict.ts";
import { describeVerdict, type Played } from "../../lab/scenarios/verdict-text.ts";
import { type ExitCode, exit } from "../exit.ts";
import { paintFor } from "../output/paint.ts";
import { interrupted } from "./session.ts";

/** Prints a failed verdict, and keeps the logs if the scenario failed or could not run; the lab's other files are removed. */
export async function runAndSaveLogs(
  directory: string | undefined,
  options: ScenarioOptions,
): Promise<Verdict> {
  const { lab, scenario, signal } = options;
  let verdict: Verdict | null = null;
  try {
    verdict = await executeScenario(options);
    return verdict;
  } finally {
    if (verdict?.met === false) process.stdout.write(describeVerdict(verdict, paintFor(process.stdout)));
    if (!verdict?.met && !signal.aborted) keepLogs(lab, scenario.name, directory);
  }
}

export function keepLogs(lab: Lab, name: string, directory: string | undefined): void {
  if (directory === undefined)
    return void process.stderr.write(
      "to find the cause, run it again with --logs FOLDER, which keeps logs and recordings\n",
    );
  const to = resolve(directory, name);
  try {
    saveLogs(lab.world.layout, to);
    process.stderr.write(`logs and recordings are in ${to}\n`);
  } catch (error) {
    process.stderr.write(
      `some logs and recordings could not be copied to ${to}: ${(error as Error).message}\n`,
    );
  }
}

export function codeOf(results: readonly Played[]): ExitCode {
  if (results.some(({ because }) => because === interrupted)) return exit.interrupted;
  if (results.some(({ verdict, isLeftOut }) => verdict === null && !isLeftOut)) return exit.failed;
  if (results.some(({ verdict }) => verdict?.met === false)) return exit.objectivesNotMet;
  return results.some(({ isLeftOut }) => isLeftOut) ? exit.unreachable : exit.ok;
}

export function writeJson(file: string, results: readonly Played[], more: object = {}): void {
  mkdirSync(dirname(file), { recursive: true });
  writeOutputFile(file, `${JSON.stringify({ schema: 1, played: results, ...more }, null, 2)}\n`);
}
