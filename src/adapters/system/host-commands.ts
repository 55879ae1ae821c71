/**
 * Commands that plans, hooks and singletons may run on this host: each has a name in a file that only its owner can change, and none runs as root.
 *
 * ```yaml
 * stop-import:
 *   run: [/usr/local/bin/import, stop]
 *   as: importer
 * ```
 */

import { spawn } from "node:child_process";
import { accessSync, constants, statSync } from "node:fs";
import { isAbsolute } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { parse } from "yaml";
import { z } from "zod";
import { type Account, readAccounts } from "../../host/accounts.ts";
import { readTextIfAny } from "../../host/files/text-file.ts";
import { resetPriority } from "../../host/priority.ts";
import type { CommandOutcome, HostCommands } from "../../ports/host-commands.ts";

const commandsFile = z.record(
  z.string(),
  z.strictObject({
    run: z.array(z.string("write it in quotes"), "a list: the program, then its arguments").min(1),
    /** Defaults to the agent's user, unless that is root. */
    as: z.string().optional(),
  }),
);

export interface AllowedCommand {
  readonly program: string;
  readonly args: readonly string[];
  /** Null runs the command as the agent's user. */
  readonly account: Account | null;
  /** The file names the user with `as`. */
  readonly namesUser: boolean;
}

interface Surroundings {
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
}

const bare: Surroundings = {
  cwd: "/",
  env: { PATH: "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", LANG: "C.UTF-8" },
};

/** How much of a command's output is reported. */
const outputTailChars = 300;
const stdoutCharsMax = 65_536;
/** Output can arrive after the exit, but a daemon that the command has started may keep the pipe open. */
const lateOutputMs = 200;
const killTimeoutMs = 5000;

/** `file` is reread for each command. */
export function openHostCommands(file: string): HostCommands {
  return {
    whyNotAllowed(name) {
      const found = findCommand(file, name);
      return typeof found === "string" ? found : "";
    },
    run: async (name, variables, signal) => {
      const found = findCommand(file, name);
      return typeof found === "string"
        ? { kind: "failed", because: found }
        : await runCommand(found, variables, signal);
    },
  };
}

/** Returns the command, or the reason why it is not allowed. */
export function findCommand(
  file: string,
  name: string,
  agentUid = process.getuid?.() ?? -1,
): AllowedCommand | string {
  try {
    const text = readTextIfAny(file);
    if (text === null) return `this host allows no commands: there is no ${file}`;
    const { uid, mode } = statSync(file);
    if ((uid !== 0 && uid !== agentUid) || (mode & 0o022) !== 0)
      return `${file} is used only if it belongs to root and no other user can write to it`;
    const command = commandsFile.parse(parse(text))[name];
    if (command === undefined) return `${file} has no command ${name}`;
    const [program = "", ...args] = command.run;
    if (!isAbsolute(program)) return `${name} in ${file}: ${program} is not an absolute path`;
    const account = accountFor(command.as, agentUid);
    if (typeof account === "string") return `${name} in ${file}: ${account}`;
    accessSync(program, constants.X_OK);
    return { program, args, account, namesUser: command.as !== undefined };
  } catch (error) {
    const why =
      error instanceof z.ZodError
        ? error.issues.map(({ path, message }) => `${path.join(".") || "the file"}: ${message}`).join("; ")
        : (error as Error).message;
    return `${name} in ${file} cannot be used: ${why}`;
  }
}

function accountFor(userName: string | undefined, agentUid: number): Account | null | string {
  if (userName === undefined)
    return agentUid === 0 ? "commands may not run as root: name its user with as:" : null;
  const account = readAccounts().find(({ name }) => name === userName);
  if (!account) return `this host has no user ${userName}`;
  if (account.uid === 0) return "commands may not run as root";
  if (agentUid !== 0 && account.uid !== agentUid)
    return `only an agent that is root can run it as ${userName}`;
  return agentUid === 0 ? account : null;
}

/** Returns a command's user, directory and environment. In `variables`, `key` becomes HOLDFAST_KEY. */
export function spawnOptions(
  { account }: AllowedCommand,
  variables: Readonly<Record<string, string>>,
  { cwd, env }: Surroundings = bare,
) {
  const prefixed = Object.fromEntries(
    Object.entries(variables).map(([name, value]) => [`HOLDFAST_${name.toUpperCase()}`, value]),
  );
  return {
    cwd,
    // A session of its own, which can be killed as a whole.
    detached: true,
    env: { ...env, ...prefixed },
    ...(account && { uid: account.uid, gid: account.gid }),
  };
}

/** `inherited` is for a command that a user has typed, instead of one from the file. */
export function runCommand(
  command: AllowedCommand,
  variables: Readonly<Record<string, string>>,
  signal: AbortSignal,
  inherited?: Surroundings,
): Promise<CommandOutcome> {
  return new Promise((resolve) => {
    const child = spawn(command.program, command.args, {
      ...spawnOptions(command, variables, inherited),
      stdio: ["ignore", "pipe", "pipe"],
    });
    resetPriority(child);
    let output = "";
    const onOutput = (part: Buffer) => {
      output = `${output}${part}`.slice(-outputTailChars);
    };
    child.stdout.on("data", onOutput);
    let stdout = "";
    child.stdout.on("data", (part: Buffer) => {
      if (stdout.length < stdoutCharsMax) stdout += part;
    });
    child.stderr.on("data", onOutput);
    const killGroup = (signalName: NodeJS.Signals) => {
      try {
        if (child.pid !== undefined) process.kill(-child.pid, signalName);
      } catch {
        // The process has already exited.
      }
    };
    let timer: NodeJS.Timeout | undefined;
    const terminate = () => {
      killGroup("SIGTERM");
      timer = setTimeout(() => {
        killGroup("SIGKILL");
        // A process that has changed its user, as with sudo, cannot be signalled.
        timer = setTimeout(
          () => finish("failed", "the command timed out, and could not be killed"),
          killTimeoutMs,
        );
      }, killTimeoutMs);
    };
    signal.addEventListener("abort", terminate, { once: true });
    if (signal.aborted) terminate();
    const finish = (kind: CommandOutcome["kind"], summary: string) => {
      clearTimeout(timer);
      signal.removeEventListener("abort", terminate);
      const last = output.trim().replace(/\s+/g, " ");
      resolve({ kind, because: `${summary}${last && `: ${last}`}`, ...(stdout && { output: stdout }) });
    };
    child.on("error", (error) => finish("failed", `the command could not start: ${error.message}`));
    const closed = new Promise((onClose) => child.once("close", onClose));
    const onExit = async (code: number | null, exitSignal: NodeJS.Signals | null) => {
      const isKilled = signal.aborted;
      await Promise.race([closed, pause(lateOutputMs)]);
      if (isKilled) finish("failed", "the command timed out, and was killed");
      else if (code === 0) finish("done", "exit code 0");
      else finish("failed", exitSignal === null ? `exit code ${code}` : `killed by ${exitSignal}`);
    };
    child.on("exit", (code, exitSignal) => void onExit(code, exitSignal));
  });
}
