/** `holdfast sim`: run the agents' state machine in a simulated world with faults, and report broken invariants. */

import { type Command, InvalidArgumentError, Option } from "commander";
import { HoldfastError } from "../../core/model/error-code.ts";
import { leaseProfiles, type ProfileName } from "../../core/model/profile.ts";
import { firstVersion, version } from "../../core/model/version.ts";
import { writeOutputFile } from "../../host/files/atomic-file.ts";
import { parseJson } from "../../host/files/json.ts";
import { readTextFile } from "../../host/files/text-file.ts";
import { type HuntReport, hunt } from "../../sim/hunt.ts";
import { excusedRuns } from "../../sim/liveness/oracle.ts";
import { livenessPlan } from "../../sim/liveness/plans.ts";
import type { Plan } from "../../sim/plan.ts";
import { run } from "../../sim/run.ts";
import { scanPlan, scanSize } from "../../sim/scan.ts";
import { shrink } from "../../sim/shrink.ts";
import { neverHappened } from "../../sim/sometimes.ts";
import { storyText } from "../../sim/story-text.ts";
import { planFor } from "../../sim/swarm.ts";
import { exit, exitWith } from "../exit.ts";
import { print } from "../output/print.ts";

interface Options {
  readonly seed?: number;
  readonly file?: string;
  readonly from: number;
  readonly seeds?: number;
  readonly seconds: number;
  readonly scan?: boolean;
  readonly liveness?: boolean;
  readonly keep?: string;
  readonly profile?: ProfileName;
}

export function register(program: Command): void {
  program
    .command("sim")
    .description(
      "test Holdfast's own decisions in a simulation on virtual time, with thousands of random faults",
    )
    .option("--seed <n>", "run one seed and print every event", whole)
    .option("--file <plan.json>", "run a saved plan and print every event")
    .option("--seconds <n>", "run random seeds for this many seconds", whole, 60)
    .option("--seeds <n>", "run this many seeds instead", whole)
    .option("--from <n>", "first seed", whole, 1)
    .option("--scan", `run all ${scanSize} pairs of faults instead of random ones`)
    .addOption(
      new Option(
        "--liveness",
        "leave a minority of regions faulty for good; clients of a majority must commit",
      ).conflicts("scan"),
    )
    .addOption(
      new Option("--profile <name>", "lease profile of all seeds; default: each seed has its own").choices(
        Object.keys(leaseProfiles),
      ),
    )
    .option("--keep <plan.json>", "save the smallest plan that reproduces the first failure to this file")
    .action((options: Options) => {
      if (options.file !== undefined) return replaySaved(options.file);
      if (options.seed !== undefined) return runOne(planOf(options.seed, options));
      return searchSeeds(options);
    });
}

function planOf(seed: number, { liveness, profile }: Options): Plan {
  return liveness ? livenessPlan(seed, profile) : planFor(seed, false, profile);
}

/**
 * Includes the version that saved the plan, because another version may decide differently and violate
 * nothing.
 */
type KeptPlan = Plan & { readonly version?: string };

function replaySaved(file: string): void {
  const kept = parseJson(readTextFile(file), file) as KeptPlan | null;
  if (typeof kept?.world?.seed !== "number")
    throw new HoldfastError(
      "HOLDFAST_FILE_UNREADABLE",
      `${file} is not a plan that "holdfast test sim --keep" wrote`,
    );
  const { version: keptBy = firstVersion, ...plan } = kept;
  runOne(plan);
  if (keptBy !== version)
    print(`version ${keptBy} saved this plan: the result of this version (${version}) may differ`);
}

function runOne(plan: Plan): void {
  const again = run(plan);
  const result = run({ ...plan, world: { ...plan.world, tellStory: true } });
  print(storyText(result.story));
  const { seed, shape, store } = plan.world;
  print(
    `\nseed ${seed}: ${shape.members} members, ${shape.witnesses} witnesses, ${shape.replication}, ${shape.profile}, ${store} store; ${(result.span / 1e6).toFixed(0)} s, ${result.acts} events, ${result.acknowledged} writes acknowledged`,
  );
  print(
    `digest ${hex(result.digest)}${again.digest === result.digest ? ", identical in both runs" : `, and ${hex(again.digest)} without event logging`}`,
  );
  if (again.digest !== result.digest || result.violation) exitWith(exit.failed);
  print(
    result.violation
      ? `BROKEN ${result.violation.invariant}: ${result.violation.text}`
      : "no invariant was broken",
  );
}

function searchSeeds(options: Options): void {
  const startedAt = performance.now();
  const limit = options.scan ? scanSize : (options.seeds ?? Number.POSITIVE_INFINITY);
  const bounded = options.scan || options.seeds !== undefined;
  const report = hunt(
    (index) => (options.scan ? scanPlan(index) : planOf(options.from + index, options)),
    (runs, failures) =>
      runs < limit && failures < 20 && (bounded || performance.now() - startedAt < options.seconds * 1000),
  );
  const tookS = (performance.now() - startedAt) / 1000;
  print(reportText(report, tookS, options));
  for (const { outcome, count, atMost } of options.liveness
    ? excusedRuns(report.sometimes, report.runs)
    : []) {
    print(`${outcome}: ${count} runs, of at most ${atMost}`);
    if (atMost < count) exitWith(exit.failed);
  }
  const [failure] = report.failures;
  if (!failure?.violation) {
    const missing =
      options.scan || options.liveness ? [] : neverHappened(report.sometimes, options.from, report.runs);
    if (missing.length > 0) {
      print(`these situations never occurred, so the run proves little: ${missing.join(", ")}`);
      exitWith(exit.failed);
    }
    return;
  }
  exitWith(exit.failed);
  const plan = options.scan ? scanPlan(failure.seed - scanPlan(0).world.seed) : planOf(failure.seed, options);
  const { plan: small, runs } = shrink(plan, failure.violation.invariant);
  const { story } = run({ ...small, world: { ...small.world, tellStory: true } });
  print(
    `\nseed ${failure.seed}, shrunk from ${plan.faults.length} to ${small.faults.length} faults in ${runs} runs:\n`,
  );
  print(storyText(story.slice(-40)));
  if (options.keep !== undefined)
    writeOutputFile(options.keep, `${JSON.stringify({ version, ...small } satisfies KeptPlan, null, 2)}\n`);
}

function reportText(report: HuntReport, tookS: number, options: Options): string {
  const list = (counts: ReadonlyMap<string, number>) =>
    [...counts]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([name, count]) => `  ${String(count).padStart(9)}  ${name}`)
      .join("\n");
  const { reached, declared, missing, undeclared } = report.coverage.summary();
  const share = ((100 * reached) / declared).toFixed(1);
  return [
    `faults\n${list(report.inflicted)}`,
    `sometimes\n${list(report.sometimes)}`,
    `states and transitions of the machine: ${reached} of ${declared} declared (${share} %)${missing.length > 0 ? `\n  not reached: ${missing.join(", ")}` : ""}${undeclared.length > 0 ? `\n  not declared: ${undeclared.join(", ")}` : ""}`,
    `${report.runs} ${options.scan ? "pairs" : `seeds from ${options.from}`} in ${tookS.toFixed(1)} s: ${report.hours.toFixed(1)} simulated hours, ${(report.hours / tookS).toFixed(2)} hours and ${(report.acts / tookS / 1e6).toFixed(2)} million events a second, ${report.acknowledged} writes acknowledged, ${report.changes} changes of primary`,
    report.failures.length === 0
      ? "no invariant was broken"
      : report.failures
          .map(({ seed, violation }) => `BROKEN ${violation?.invariant} by seed ${seed}: ${violation?.text}`)
          .join("\n"),
  ].join("\n\n");
}

function hex(digest: number): string {
  return digest.toString(16).padStart(8, "0");
}

function whole(text: string): number {
  const value = Number(text);
  if (!Number.isSafeInteger(value) || value < 0) throw new InvalidArgumentError("must be a whole number");
  return value;
}
