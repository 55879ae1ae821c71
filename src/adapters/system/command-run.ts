/** What a command receives and reports, whether it runs as the agent's child or in a unit. */
import type { CommandOutcome } from "../../ports/host-commands.ts";

/** How much of a command's output is reported. */
export const outputTailChars = 300;
export const stdoutCharsMax = 65_536;
/** From SIGTERM to SIGKILL, and from there until the command counts as impossible to kill. */
export const killTimeoutMs = 5000;

/** `key` becomes HOLDFAST_KEY. */
export function environmentOf(variables: Readonly<Record<string, string>>): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(variables).map(([name, value]) => [`HOLDFAST_${name.toUpperCase()}`, value]),
  );
}

/** `output` is the end of both streams. */
export function outcomeOf(
  kind: CommandOutcome["kind"],
  summary: string,
  output: string,
  stdout: string,
): CommandOutcome {
  const last = output.slice(-outputTailChars).trim().replace(/\s+/g, " ");
  return { kind, because: `${summary}${last && `: ${last}`}`, ...(stdout && { output: stdout }) };
}
