/** `holdfast check`: compute which objectives a topology can meet, before anything runs. */

import { type Command, InvalidArgumentError } from "commander";
import { lint } from "../../core/config/analysis/lint.ts";
import {
  type Assumptions,
  assumptionsFor,
  type Recovery,
  recoveryFrom,
} from "../../core/config/analysis/recovery.ts";
import { parseDuration } from "../../core/config/decoding/units.ts";
import { type Diagnostic, worstOf } from "../../core/model/diagnostic.ts";
import { checkJson } from "../../core/model/diagnostic-json.ts";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import { shellWord } from "../../core/model/primitives/shell-word.ts";
import { exit, exitWith } from "../exit.ts";
import { countOf, sourceFrame } from "../output/diagnostics.ts";
import { type Paint, paintFor } from "../output/paint.ts";
import { printResult } from "../output/print.ts";
import { groupRows } from "../output/rows.ts";
import { runningTopology, warnIfRunningDiffers } from "../topology/effective-topology.ts";
import {
  defaultFile,
  type LoadedTopology,
  printWarnings,
  requireTopology,
} from "../topology/topology-file.ts";

interface Options {
  readonly json?: boolean;
  readonly roundTrip?: number;
}

export function register(program: Command): void {
  program
    .command("check")
    .description(
      "compute whether a topology can meet its objectives: recovery times, loss of a region, capacity, votes",
    )
    .argument("[file]", 'topology file, or "-" for standard input', defaultFile)
    .option(
      "--round-trip <duration>",
      "time from a write to the control store until another region sees it (default: 2ms embedded, 60ms etcd). Measure yours: every figure depends on it",
      roundTrip,
    )
    .option("--json", "print findings as JSON")
    .action((file: string, options: Options, { args }: Command) => {
      const own = requireTopology(file, { ...options, isStrict: true });
      // An explicit file may be a future topology. The host's default file may be older than the applied one.
      const running = args.length === 0 ? runningTopology(file) : null;
      const isOutdated = running !== null && running.topology.digest !== own.topology.digest;
      const loaded = isOutdated ? { ...running, file: "the running topology" } : own;
      if (!options.json && isOutdated)
        process.stderr.write(
          `${own.file} differs from the running topology; "holdfast config check ${shellWord(own.file)}" checks the file\n`,
        );
      if (!options.json) printWarnings(loaded);
      if (!options.json && file === defaultFile) warnIfRunningDiffers(file, loaded.topology);
      const given = options.roundTrip === undefined ? {} : { roundTripMs: options.roundTrip };
      const assumptions = { ...assumptionsFor(loaded.topology.store), ...given };
      const findings = lint(loaded.topology, assumptions);
      const silence = recoveryFrom("silence", loaded.topology, assumptions);
      const crash = recoveryFrom("crash", loaded.topology, assumptions);
      const recovery = { silence, crash };
      printResult(
        options,
        {
          file: loaded.file,
          assumptions,
          recovery,
          findings: findings.map(checkJson),
          warnings: loaded.warnings,
        },
        report(loaded, findings, recovery, assumptions, paintFor(process.stdout)),
      );
      if (worstOf(findings) === "error") exitWith(exit.objectivesNotMet);
    });
}

function roundTrip(text: string): number {
  const ms = parseDuration(text);
  if (ms === null || ms > 60_000)
    throw new InvalidArgumentError("must be a duration up to 60s, such as 80ms");
  return ms;
}

function report(
  loaded: LoadedTopology & { kind: "valid" },
  findings: readonly Diagnostic[],
  recovery: { readonly silence: Recovery; readonly crash: Recovery },
  assumptions: Assumptions,
  paint: Paint,
): string {
  const { topology, file } = loaded;
  const blocks = findings
    .filter(({ severity }) => severity !== "info")
    .map((one) => sourceFrame(one, loaded, paint));
  const infos = findings
    .filter(({ severity }) => severity === "info")
    .map(({ subject, text }) => ({ mark: "", name: subject, text }));
  const numbers = groupRows(infos).map(({ name, text }) => `  ${paint("bold", name)}: ${text}`);
  const warnings = countOf(findings, "warning");
  const verdict =
    worstOf(findings) === "error"
      ? paint("red", `${file} cannot meet its objectives: ${countOf(findings, "error")}, ${warnings}`)
      : paint("green", `${file} can meet its objectives: ${warnings}`);
  const assumed = `assumes that a write to the ${topology.store.kind} store is visible in other regions after ${describeSpan(assumptions.roundTripMs)},\n  and that hosts have CPU time to spare. Busy ones take longer: "holdfast readiness" shows the measured times`;
  return [
    ...blocks,
    ...(topology.dataStores.length === 0 ? [] : [table(recovery, paint), paint("dim", `  ${assumed}`), ""]),
    ...(numbers.length === 0 ? [] : [...numbers, ""]),
    paint("bold", verdict),
  ].join("\n");
}

/** Compares the recovery steps of both failure modes. */
function table(
  { silence, crash }: { readonly silence: Recovery; readonly crash: Recovery },
  paint: Paint,
): string {
  const names = [...new Set([...crash.steps, ...silence.steps].map(({ name }) => name))];
  const shared = names.filter((name) =>
    [silence, crash].every(({ steps }) => steps.some((step) => step.name === name)),
  );
  const own = (recovery: Recovery) =>
    recovery.steps.filter(({ name }) => !shared.includes(name)).map(({ name }) => name);
  const rows = [...own(silence), ...own(crash), ...shared].map((name) => {
    const cell = (recovery: Recovery) => recovery.steps.find((step) => step.name === name);
    const because = cell(silence)?.because ?? cell(crash)?.because ?? "";
    return line(name, cell(silence)?.worstMs, cell(crash)?.worstMs, paint("dim", because));
  });
  return [
    paint("bold", "Computed worst case, step by step"),
    `  ${"".padEnd(10)}${"silence".padStart(10)}${"crash".padStart(10)}`,
    ...rows,
    paint("bold", line("detected", silence.detectMs, crash.detectMs, "TTD")),
    paint("bold", line("recovered", silence.recoverMs, crash.recoverMs, "writes succeed again")),
  ].join("\n");
}

function line(
  name: string,
  silenceMs: number | undefined,
  crashMs: number | undefined,
  because: string,
): string {
  const cell = (ms: number | undefined) => (ms === undefined ? "-" : describeSpan(ms)).padStart(10);
  return `  ${name.padEnd(10)}${cell(silenceMs)}${cell(crashMs)}   ${because}`;
}
