/**
 * Runs a command in this process, because a separate process takes most of a second, and much longer on a
 * busy machine.
 */
import { Command } from "commander";
import { commands } from "../../src/cli/command-groups.ts";
import { orReportError } from "../../src/cli/failure.ts";
import { withoutNoun } from "../../src/cli/help/nouns.ts";
import type { Run } from "./run.ts";

/** Run one at a time, because all output meanwhile counts as the command's. `onText` is called with the output so far. */
export async function runHere(
  words: readonly string[],
  env: Readonly<Record<string, string | undefined>> = {},
  onText: (text: string) => void = () => undefined,
): Promise<Run> {
  const args = withoutNoun(words);
  const { register } = await commands[args[0] as keyof typeof commands]();
  const program = new Command("holdfast").exitOverride();
  program.enablePositionalOptions(args[0] === "upgrade" && args[1] === "postgres");
  register(program);
  const { stdout, stderr } = process;
  const before = { write: stdout.write, complain: stderr.write, env: process.env };
  const output = { stdout: "", stderr: "" };
  const hearing = (stream: keyof typeof output) =>
    ((text: string | Uint8Array, ...rest: []) => {
      // The runner reports tests through the same stream, as bytes.
      if (typeof text !== "string") return before.write.call(stdout, text, ...rest);
      output[stream] += text;
      onText(output.stdout + output.stderr);
      return true;
    }) as typeof stdout.write;
  stdout.write = hearing("stdout");
  stderr.write = hearing("stderr");
  process.env = { ...process.env, ...env };
  process.exitCode = 0;
  try {
    await orReportError(() => program.parseAsync(args, { from: "user" }));
    return { code: Number(process.exitCode), ...output };
  } finally {
    stdout.write = before.write;
    stderr.write = before.complain;
    process.env = before.env;
    process.exitCode = 0;
  }
}
