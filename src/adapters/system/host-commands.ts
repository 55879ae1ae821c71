/**
 * Commands that plans, hooks and singletons may run on this host: each has a name in a file that only its owner can change, and none runs as root.
 *
 * ```yaml
 * stop-import:
 *   run: [/usr/local/bin/import, stop]
 *   as: importer
 * ```
 *
 * An agent that is not root cannot change its user. It runs a command of another account through that command's systemd unit.
 */

import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { accessSync, constants, existsSync, statSync } from "node:fs";
import { isAbsolute } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { parse } from "yaml";
import { z } from "zod";
import { type Account, readAccounts } from "../../host/accounts.ts";
import { readTextIfAny } from "../../host/files/text-file.ts";
import { resetPriority } from "../../host/priority.ts";
import { commandUnitsDirectory } from "../../host/singleton-processes.ts";
import type { CommandOutcome, HostCommands } from "../../ports/host-commands.ts";
import { environmentOf, killTimeoutMs, outcomeOf, outputTailChars, stdoutCharsMax } from "./command-run.ts";
import { installAdvice, runInUnit } from "./command-unit.ts";

const commandsFile = z.record(
  z.string(),
  z.strictObject({
    run: z.array(z.string("write it in quotes"), "a list: the program, then its arguments").min(1),
    /** Defaults to the agent's user, unless that is root. */
    as: z.string().optional(),
    directory: z.string().startsWith("/", "an absolute path").optional(),
    environment: z
      .record(z.string(), z.string("write it in quotes"))
      .refine(
        (variables) => Object.keys(variables).every((name) => /^(?!HOLDFAST_)[A-Za-z_]\w*$/.test(name)),
        "a name has letters, digits and underscores, and does not start with HOLDFAST_",
      )
      .optional(),
  }),
);

export type CommandDefinition = z.infer<typeof commandsFile>[string];

export interface AllowedCommand {
  readonly program: string;
  readonly args: readonly string[];
  /** Null runs the command as the agent's user. */
  readonly account: Account | null;
  /** The file names the user with `as`. */
  readonly namesUser: boolean;
  readonly directory?: string | undefined;
  readonly environment?: Readonly<Record<string, string>> | undefined;
  /** The socket of the unit that runs it, if the agent cannot run it itself. */
  readonly socket?: string;
}

interface Surroundings {
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
}

const bare: Surroundings = {
  cwd: "/",
  env: { PATH: "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", LANG: "C.UTF-8" },
};

/** Output can arrive after the exit, but a daemon that the command has started may keep the pipe open. */
const lateOutputMs = 200;

/** `file` is reread for each command. */
export function openHostCommands(file: string): HostCommands {
  return {
    whyNotAllowed(name) {
      const found = findCommand(file, name);
      return typeof found === "string" ? found : "";
    },
    run: async (name, variables, signal) => {
      const found = findCommand(file, name);
      if (typeof found === "string") return { kind: "failed", because: found };
      return await (found.socket === undefined
        ? runCommand(found, variables, signal)
        : runInUnit(found.socket, variables, signal));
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
    const command = parseCommands(text).get(name);
    if (command === undefined) return `${file} has no command ${name}`;
    const account = accountFor(command, agentUid);
    if (typeof account === "string") return `${name} in ${file}: ${account}`;
    const { run, directory, environment } = command;
    const [program = "", ...args] = run;
    const allowed = { program, args, account, namesUser: command.as !== undefined, directory, environment };
    if (account === null || agentUid === 0) {
      accessSync(program, constants.X_OK);
      return allowed;
    }
    if (isMissing(program)) return `${name} in ${file}: there is no ${program}`;
    const socket = socketOf(name, command);
    if (existsSync(socket)) return { ...allowed, socket };
    const advice = existsSync("/run/systemd/system")
      ? `${uid === 0 ? "" : `${ownerAdvice(file)}, and then `}${installAdvice}`
      : "this host has no systemd, so only an agent that is root can change the user";
    return `${name} in ${file} has no current unit that runs it as ${account.name}: ${advice}`;
  } catch (error) {
    return `${name} in ${file} cannot be used: ${(error as Error).message}`;
  }
}

/** Throws with the fields that are wrong. */
export function parseCommands(text: string): ReadonlyMap<string, CommandDefinition> {
  const { data, error } = commandsFile.safeParse(parse(text) ?? {});
  if (data) return new Map(Object.entries(data));
  throw new Error(
    error.issues.map(({ path, message }) => `${path.join(".") || "the file"}: ${message}`).join("; "),
  );
}

/** The path has a digest of the definition, so the socket of an outdated unit is never found. */
export function socketOf(name: string, { run, as, directory, environment }: CommandDefinition): string {
  const definition = JSON.stringify([run, as, directory, environment]);
  const digest = createHash("sha256").update(definition).digest("hex").slice(0, 12);
  return `${commandUnitsDirectory}/${name}.${digest}`;
}

/** The agent must not choose what runs under other accounts, so units are made only from a file that it cannot have written. */
export function ownerAdvice(file: string): string {
  return `check what the file lists, give it to root with "sudo chown root ${file} && sudo chmod 644 ${file}"`;
}

/** Returns null for the agent's own account, and a text if no account may run the command. */
export function accountFor({ run, as }: CommandDefinition, agentUid: number): Account | null | string {
  if (!isAbsolute(run[0] ?? "")) return `${run[0]} is not an absolute path`;
  if (as === undefined) return agentUid === 0 ? "commands may not run as root: name its user with as:" : null;
  const account = readAccounts().find(({ name }) => name === as);
  if (!account) return `this host has no user ${as}`;
  if (account.uid === 0) return "commands may not run as root";
  return account.uid === agentUid ? null : account;
}

/** The program of another account may be in a directory that the agent cannot enter. */
function isMissing(program: string): boolean {
  try {
    return statSync(program, { throwIfNoEntry: false }) === undefined;
  } catch {
    return false;
  }
}

/** Returns a command's user, directory and environment. */
export function spawnOptions(
  { account, directory, environment }: AllowedCommand,
  variables: Readonly<Record<string, string>>,
  { cwd, env }: Surroundings = bare,
) {
  return {
    cwd: directory ?? cwd,
    // A session of its own, which can be killed as a whole.
    detached: true,
    env: { ...env, ...environment, ...environmentOf(variables) },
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
      resolve(outcomeOf(kind, summary, output, stdout));
    };
    // Node reports a missing directory as a missing program.
    const where = command.directory === undefined ? "" : ` in ${command.directory}`;
    child.on("error", (error) => finish("failed", `the command could not start${where}: ${error.message}`));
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
