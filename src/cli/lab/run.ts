/** `holdfast lab run`: run scenarios, each in a new lab, and report their verdicts. */

import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { readTextFile } from "../../host/files/text-file.ts";
import { missingForScenario } from "../../lab/scenarios/requirements.ts";
import { readScenario, type Scenario } from "../../lab/scenarios/scenario.ts";
import type { Verdict } from "../../lab/scenarios/verdict.ts";
import { describeVerdict, type Played, tableOf } from "../../lab/scenarios/verdict-text.ts";
import { exit, exitWith, reportError } from "../exit.ts";
import { paintFor } from "../output/paint.ts";
import { enterOwnNamespaces, inLab, requireLabTools } from "./in-lab.ts";
import { codeOf, runAndSaveLogs, writeJson } from "./run-scenario.ts";
import { defaultDirectory, namesIn } from "./scenario-directory.ts";
import { interrupted, scheduleExit } from "./session.ts";

interface RunOptions {
  readonly all?: boolean;
  readonly scenarios?: string;
  readonly for?: number;
  readonly json?: string;
  readonly logs?: string;
}

export async function run(names: readonly string[], options: RunOptions): Promise<void> {
  const directory = resolve(options.scenarios ?? defaultDirectory);
  const known = namesIn(directory);
  if (options.all ? names.length > 0 : names.length === 0)
    return reportError(
      `name scenarios, or use --all without names; known scenarios: ${known.join(", ")}`,
      exit.usage,
    );
  const scenarios: Scenario[] = [];
  for (const name of options.all ? known : names) {
    const file = join(directory, `${name}.yaml`);
    if (!existsSync(file))
      return reportError(
        `no scenario ${name} in ${directory}; known scenarios: ${known.join(", ")}`,
        exit.invalid,
      );
    const read = readScenario(readTextFile(file), name);
    if (read.kind === "invalid")
      return reportError(`${file} is not valid:\n  ${read.problems.join("\n  ")}`, exit.invalid);
    const { for: forMs } = options;
    const faults = read.scenario.faults.map((fault) =>
      forMs === undefined ? fault : { ...fault, for: forMs },
    );
    scenarios.push({ ...read.scenario, faults });
  }
  requireLabTools();
  const missing = scenarios.map((scenario) => missingForScenario(scenario).join("; "));
  if (missing.every((text) => text !== ""))
    return reportError(`this machine cannot run it: ${[...new Set(missing)].join("; ")}`, exit.unreachable);
  enterOwnNamespaces();
  const results: Played[] = [];
  // Saved after each scenario, so that a crash of this machine loses at most one result.
  const keep = (one: Played) => {
    results.push(one);
    if (options.json) writeJson(resolve(options.json), results);
  };
  for (const [index, scenario] of scenarios.entries()) {
    process.stderr.write(`--- ${scenario.name}: ${scenario.about.trim().replaceAll(/\s+/g, " ")}\n`);
    const unmet = missing[index];
    if (unmet) {
      process.stderr.write(`skipped: ${unmet}\n`);
      keep({ name: scenario.name, verdict: null, because: unmet, isLeftOut: true });
      continue;
    }
    const at = Date.now();
    const kept: { verdict: Verdict | null } = { verdict: null };
    const because = await inLab(scenario, async (lab, signal, report) => {
      kept.verdict = await runAndSaveLogs(options.logs, { lab, scenario, reportProgress: report, signal });
      if (kept.verdict.met) process.stdout.write(describeVerdict(kept.verdict, paintFor(process.stdout)));
    });
    const about = scenario.about.trim().replaceAll(/\s+/g, " ");
    keep({ name: scenario.name, at, about, verdict: kept.verdict, because });
    if (because === interrupted) break;
    if (because !== null) reportError(`${scenario.name} could not run: ${because}`, exit.failed);
  }
  if (results.length > 1) process.stdout.write(tableOf(results));
  exitWith(codeOf(results));
  scheduleExit();
}
