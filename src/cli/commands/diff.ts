/** `holdfast diff`: show what a change to the topology does, with warnings about risky changes. */
import type { Command } from "commander";
import { compileRunning } from "../../agent/process/stored-topology.ts";
import { type Change, diffTopologies } from "../../core/config/diff.ts";
import { agentCommand, type ConnectOptions, connectBy } from "../connect.ts";
import { exit, exitWith, reportError } from "../exit.ts";
import { changeLines } from "../output/changes.ts";
import { type Paint, paintFor } from "../output/paint.ts";
import { print, printJson } from "../output/print.ts";
import { baseDirOf, defaultFile, requireTopology } from "../topology/topology-file.ts";

interface Options extends ConnectOptions {
  readonly running?: boolean;
  readonly exitCode?: boolean;
}

export function register(program: Command): void {
  agentCommand(program, "diff")
    .description(
      "show the differences between two topology files, or between a file and the running topology",
    )
    .argument("[before]", 'topology file, or "-" for standard input')
    .argument("[after]", "topology file")
    .option("--running", "compare one file with the topology that each region runs")
    .option("--exit-code", "exit with 1 if there are differences")
    .option("--json", "print the changes as JSON")
    .action(async (beforeFile: string | undefined, afterFile: string | undefined, options: Options) => {
      if (options.running && afterFile === undefined)
        return await compareRunning(beforeFile ?? options.topology ?? defaultFile, options);
      if (beforeFile === undefined || afterFile === undefined || options.running)
        return reportError(
          'name two files, or one with --running; "holdfast config diff --running" uses the file of this host',
          exit.usage,
        );
      // One directory for both: the same relative path is the same path, wherever the two versions lie.
      const baseDir = baseDirOf(afterFile);
      const before = requireTopology(beforeFile, { ...options, baseDir });
      const after = requireTopology(afterFile, { ...options, baseDir });
      const changes = diffTopologies(before.topology, after.topology);
      if (options.json) printJson({ before: before.file, after: after.file, changes });
      else print(report(before.file, after, changes, paintFor(process.stdout)));
      if (options.exitCode && changes.length > 0) exitWith(exit.failed);
    });
}

function report(
  before: string,
  after: { readonly file: string; readonly text: string },
  changes: readonly Change[],
  paint: Paint,
): string {
  if (changes.length === 0) return `${before} and ${after.file} are equivalent.`;
  return changeLines(changes, paint, after.text).join("\n");
}

/** What a region runs, compared with the file. */
interface Drift {
  readonly region: string;
  /** Null if the region's agent did not respond. */
  readonly source: "applied" | "file" | null;
  readonly number: number;
  readonly because: string;
  readonly changes: readonly Change[];
}

async function compareRunning(file: string, options: Options): Promise<void> {
  const wanted = requireTopology(file, options);
  const connection = connectBy(file, options);
  const responses = await connection.askEach((client) => client.topology());
  const drifts = responses.map(({ region, answer, because }): Drift => {
    if (answer === null) return { region, source: null, number: 0, because, changes: [] };
    const running = compileRunning(file, answer);
    const { source, number } = answer;
    if (typeof running === "string") return { region, source, number, because: running, changes: [] };
    return { region, source, number, because: "", changes: diffTopologies(running, wanted.topology) };
  });
  const paint = paintFor(process.stdout);
  if (options.json) printJson({ file: wanted.file, regions: drifts });
  else print(drifts.map((drift) => describeDrift(drift, drifts, wanted, paint)).join("\n"));
  if (drifts.some(({ source }) => source === null)) exitWith(exit.unreachable);
  else if (options.exitCode && drifts.some(({ changes }) => changes.length > 0)) exitWith(exit.failed);
}

function describeDrift(
  { region, source, number, because, changes }: Drift,
  all: readonly Drift[],
  { file, text }: { readonly file: string; readonly text: string },
  paint: Paint,
): string {
  const name = paint("bold", region);
  if (source === null) return `${name}: ${paint("red", "its agent does not answer")}: ${because}`;
  const from = source === "applied" ? `topology ${number}, which was applied` : "a topology from its file";
  if (because !== "") return `${name} runs ${from}, which this version cannot read: ${because}`;
  if (changes.length === 0) return `${name} runs ${from}: the same as ${file}`;
  const first = all.find((one) => JSON.stringify(one.changes) === JSON.stringify(changes))?.region;
  if (first !== region) return `${name} runs ${from}. ${file} would change it in the same way as in ${first}`;
  const lines = changeLines(changes, paint, text).map((line) => (line === "" ? line : `  ${line}`));
  return [`${name} runs ${from}. ${file} would change it:`, ...lines].join("\n");
}
