/** Exit codes of all commands: distinct, so that a script can tell "refused" from "unknown". */
export const exit = {
  /** The command succeeded. */
  ok: 0,
  /** The command certainly failed. */
  failed: 1,
  /** The command line is wrong. */
  usage: 2,
  /** A file cannot be read or is not valid. */
  invalid: 3,
  /** An agent, a store or an edge did not respond. */
  unreachable: 4,
  /** A rule, a changed epoch or a missing permission forbids it; nothing was changed. */
  refused: 5,
  /** It may have happened: check the state before repeating it. */
  unknown: 6,
  /** It worked, but an objective (RTO, RPO, capacity, ...) is missed. */
  objectivesNotMet: 7,
  /** A backup cannot be restored completely, or the audit log was modified. */
  damaged: 8,
  /** `holdfast install` has run out of time, and continues when it is run again. */
  waiting: 9,
  /** `holdfast install --detailed-exit-code` succeeded, and changed the host. */
  changed: 10,
  /** SIGINT ended the command: 128 + 2, as in shells. */
  interrupted: 130,
} as const;

export type ExitCode = (typeof exit)[keyof typeof exit];

/** The exit codes, for `--help`. */
export const exitHelp = `Exit codes:
  0  done           4  unreachable           8  backup or audit damaged
  1  failed         5  refused               9  install is still waiting
  2  wrong usage    6  outcome unknown      10  install changed the host
  3  invalid input  7  objectives not met  130  interrupted`;

/** Sets the exit code; the process ends on its own once its output is written. */
export function exitWith(code: ExitCode): void {
  process.exitCode = code;
}

/** Writes the text to stderr and sets the exit code. */
export function reportError(text: string, code: ExitCode): void {
  if (text !== "") process.stderr.write(`${text}\n`);
  exitWith(code);
}

export class CommandFailure extends Error {
  exitCode: ExitCode = exit.failed;
}

/** Stops the command from any depth; `cli.ts` then reports the error. */
export function fail(text: string, exitCode: ExitCode): never {
  throw Object.assign(new CommandFailure(text), { exitCode });
}
