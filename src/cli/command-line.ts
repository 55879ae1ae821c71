/** Loads and runs the requested command. */

import { Command, CommanderError, Help, Option } from "commander";
import { version } from "../core/model/version.ts";
import { currentBuild, isInstalled } from "../host/program-file.ts";
import { guardOutput } from "../host/terminal.ts";
import { exit, exitHelp, exitWith } from "./exit.ts";
import { orReportError } from "./failure.ts";
import { overview, spellingOf, subcommandsOf, withoutNoun } from "./help/nouns.ts";
import { suggestedCommand } from "./help/synonyms.ts";
import { wrapProse } from "./help/wrap.ts";
import { guardRepeatedOptions } from "./input/repeated-options.ts";
import { addManual } from "./manual.ts";
import { withRootPrograms } from "./root-path.ts";

/** A command's name -> a function that loads its file. */
export type Commands = Readonly<Record<string, () => Promise<{ register(program: Command): void }>>>;

/** npm runs no script at an installation, so the commands that set up a host or a lab write the code caches. */
const writesCodeCaches = ["adopt", "demo", "dev", "init", "install", "join", "lab", "practice", "units"];

/** A bundle that serves one command passes only that one (`scripts/build/programs.ts`). */
export async function runCommandLine(commands: Commands): Promise<void> {
  process.env.PATH = withRootPrograms(process.env.PATH ?? "/usr/bin:/bin");

  const program = new Command("holdfast")
    .description("Multi-region high availability and disaster recovery for PostgreSQL services.")
    .version(version)
    .showHelpAfterError('(add "--help" to see arguments and options)')
    .showSuggestionAfterError()
    .addHelpText("after", `\n${exitHelp}`)
    .configureHelp({
      commandUsage: (command) => new Help().commandUsage(command).replace(/(?<=^holdfast ).*/, spellingOf),
    })
    .configureOutput({
      writeOut: (text) => void process.stdout.write(wrapProse(text, process.stdout.columns ?? 80)),
    })
    // Commands inherit this, so that a usage error exits with 2 instead of commander's 1.
    .exitOverride();

  // Before the noun is removed, because "holdfast list" is another tool's status, and not "holdfast incident list".
  const typed = process.argv[2] ?? "";
  const suggestion = suggestedCommand(typed);
  // Modified in place, because the lab restarts this process with the same arguments.
  process.argv.splice(2, Number.POSITIVE_INFINITY, ...withoutNoun(process.argv.slice(2)));
  const [requested = "", next = ""] = process.argv.slice(2);
  // Otherwise `upgrade` would take the option --to of its subcommand.
  program.enablePositionalOptions(requested === "upgrade" && next === "postgres");
  const isServer = ["agent", "edge", "fencer", "run"].includes(requested);
  // The log of a server escapes its own text.
  if (!isServer) for (const stream of [process.stdout, process.stderr]) guardOutput(stream);
  const isKnown = Object.hasOwn(commands, requested);
  if (suggestion !== null) {
    process.stderr.write(
      `error: unknown command '${typed}'\n(Did you mean ${spellingOf(suggestion)}?)\n(add "--help" to see all commands)\n`,
    );
    process.exit(exit.usage);
  }
  const subject = requested === "help" ? next : requested;
  // Shell completion needs all commands.
  const needed = requested === "completion" ? Object.keys(commands) : (subcommandsOf(subject) ?? [subject]);
  for (const [name, load] of Object.entries(commands)) {
    if (needed.includes(name)) (await load()).register(program);
    // The name is enough to suggest it for a misspelt command.
    else if (!isKnown) program.command(name);
  }
  addManual(program.commands);
  addNoun(program, subject);
  // Set after the commands are added, so that they do not inherit it.
  program.configureHelp({ formatHelp: () => overview(program.description()) });
  addVersionOption(program.commands);
  guardRepeatedOptions(program);
  program.hook("preAction", async (_program, command) => {
    const build = isInstalled && writesCodeCaches.includes(requested) ? currentBuild() : null;
    if (build !== null) await (await import("../host/bundles/code-caches.ts")).writeCodeCaches(build);
    const hasDirectories = command.options.some(({ long }) =>
      /^--(state-dir|secrets-dir|topology)$/.test(long ?? ""),
    );
    // Imported lazily, so that other commands start quickly.
    if (hasDirectories) (await import("./topology/host-directories.ts")).applyHostDirectories(command);
  });

  process.stdout.on("error", isServer ? () => undefined : onOutputError);
  process.stderr.on("error", () => undefined);

  try {
    const hasFailed = (await orReportError(() => program.parseAsync())) === null;
    // Open sockets would keep a failed server alive.
    if (hasFailed && isServer) process.exit();
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    // Help and version are not errors. Commander has already printed any other message.
    exitWith(error.exitCode === 0 ? exit.ok : exit.usage);
  }
}

/** A noun that came without a known subcommand lists its subcommands, or suggests the nearest. */
function addNoun(program: Command, noun: string): void {
  const words = subcommandsOf(noun);
  if (words === undefined) return;
  const group = program.command(noun).helpCommand(false);
  for (const word of words)
    group.command(word).description(program.commands.find((one) => one.name() === word)?.description() ?? "");
}

/** Adds `--version` to every command, so that `holdfast fencer --version` shows what a unit runs. */
function addVersionOption(all: readonly Command[]): void {
  for (const command of all) {
    command.addOption(new Option("--version").hideHelp());
    command.on("option:version", () => {
      process.stdout.write(`${version}\n`);
      process.exit(exit.ok);
    });
    addVersionOption(command.commands);
  }
}

/** Exits when output cannot be written. Servers keep running, even if their log's disk is full. */
function onOutputError(error: NodeJS.ErrnoException): void {
  // `holdfast schema | head`: the reader has seen enough.
  if (error.code === "EPIPE") process.exit(exit.ok);
  process.stderr.write(`error: cannot write the output: ${error.message}\n`);
  process.exit(exit.failed);
}
