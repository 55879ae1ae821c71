/** Installs a socket and a service template for each command of `commands.yaml` that runs under another account than the agent's (ADR 0080). */
import { spawnSync } from "node:child_process";
import {
  closeSync,
  constants,
  existsSync,
  fstatSync,
  lstatSync,
  openSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  rmSync,
  statSync,
} from "node:fs";
import { dirname, join, resolve } from "node:path";
import {
  accountFor,
  type CommandDefinition,
  ownerAdvice,
  parseCommands,
  socketOf,
} from "../adapters/adapters.ts";
import { readAccounts } from "../host/accounts.ts";
import { syncFileSystem } from "../host/files/durable.ts";
import { packageDirectory } from "../host/program-file.ts";
import { defaultCommandsFile } from "./host-options.ts";
import {
  findInstalled,
  installedUnits,
  installUnit,
  markedUnit,
  type Unit,
  unitDirectory,
  withinLine,
} from "./systemd-units.ts";

export const installedCommandUnits = () =>
  installedUnits(unitDirectory, /^holdfast-command-[a-z0-9-]+(\.socket|@\.service)$/);

/** Makes the installed units match the file, and leaves running commands alone. `agent` is the agent's user. Needs root. */
export function installCommandUnits(agent: string): {
  changes: readonly string[];
  problems: readonly string[];
} {
  const { units, problems } = commandUnits(defaultCommandsFile, agent);
  if (units === null) return { changes: [], problems };
  const removed = installedCommandUnits().filter((file) => !units.some((unit) => unit.file === file));
  const changed = units.filter((unit) => findInstalled(unit, unitDirectory) !== "current");
  const isRunning = existsSync("/run/systemd/system");
  const failures: string[] = [];
  const systemctl = (...args: readonly string[]) => {
    const { status, stderr, error } = spawnSync("systemctl", args, { encoding: "utf8" });
    if (status !== 0) failures.push(`systemctl ${args.join(" ")}: ${error?.message ?? stderr.trim()}`);
  };
  const switchSockets = (verb: "enable" | "disable", files: readonly string[]) => {
    const sockets = files.filter((file) => file.endsWith(".socket"));
    if (sockets.length > 0) systemctl(verb, ...(isRunning ? ["--now"] : []), ...sockets);
  };
  // A socket must stop while systemd still knows its old path.
  const replaced = changed.map(({ file }) => file).filter((file) => existsSync(join(unitDirectory, file)));
  switchSockets("disable", [...removed, ...replaced]);
  for (const file of removed) rmSync(join(unitDirectory, file));
  for (const unit of changed) installUnit(unit, unitDirectory);
  if (isRunning && removed.length + changed.length > 0) systemctl("daemon-reload");
  switchSockets(
    "enable",
    units.map(({ file }) => file),
  );
  if (removed.length + units.length > 0) syncFileSystem(unitDirectory);
  return {
    changes: [
      ...changed.map(({ file }) => `written    ${join(unitDirectory, file)}`),
      ...removed.map((file) => `removed    ${join(unitDirectory, file)}`),
    ],
    problems: [...problems, ...failures],
  };
}

/** `units` is null if the file cannot be used, so that a typing error removes no unit. */
export function commandUnits(
  file: string,
  agent: string,
  ownerUid = 0,
): { units: readonly Unit[] | null; problems: readonly string[] } {
  const agentUid = readAccounts().find(({ name }) => name === agent)?.uid;
  // An agent that is root changes the user itself.
  if (!agentUid || !existsSync(file)) return { units: [], problems: [] };
  try {
    const { text, isTrusted } = readList(file, ownerUid);
    const [units, problems]: [Unit[], string[]] = [[], []];
    for (const [name, command] of parseCommands(text)) {
      const account = accountFor(command, agentUid);
      if (account === null) continue;
      const exposed = pathOwnedBy(agentUid, command);
      if (typeof account === "string") problems.push(`${name} in ${file}: ${account}`);
      else if (!/^[a-z0-9][a-z0-9-]{0,62}$/.test(name))
        problems.push(
          `${JSON.stringify(name)} in ${file}: a name has up to 63 lower-case letters, digits and dashes`,
        );
      else if (exposed)
        problems.push(
          `${name} in ${file}: ${agent} owns ${exposed}, and could change what runs as ${account.name}: use another path`,
        );
      else units.push(...unitsOf(name, command, agent));
    }
    if (isTrusted || units.length === 0) return { units, problems };
    const advice = `${ownerAdvice(file)}, and run "sudo holdfast server units --install"`;
    return { units: null, problems: [`${file} names other accounts, so only root may write it: ${advice}`] };
  } catch (error) {
    return { units: null, problems: [`${file} cannot be used: ${(error as Error).message}`] };
  }
}

/** The agent owns the directory, and could replace the file between a check of its path and the read. */
function readList(file: string, ownerUid: number): { text: string; isTrusted: boolean } {
  const descriptor = openSync(file, constants.O_RDONLY | constants.O_NONBLOCK);
  try {
    const { uid, mode, ino } = fstatSync(descriptor);
    const entry = lstatSync(file);
    // Root may link to the file. The descriptor must be of the file that the checked entry leads to.
    const target = entry.isSymbolicLink() ? statSync(resolve(dirname(file), readlinkSync(file))) : entry;
    const isTrusted =
      uid === ownerUid && entry.uid === ownerUid && target.ino === ino && (mode & 0o022) === 0;
    return { text: readFileSync(descriptor, "utf8"), isTrusted };
  } finally {
    closeSync(descriptor);
  }
}

/** Finds the program, the working directory or one of their parents, such as /etc/holdfast, if that user owns it. */
function pathOwnedBy(
  uid: number,
  { run: [program = "/"], directory = "/" }: CommandDefinition,
): string | undefined {
  const withParents = (path: string): readonly string[] =>
    path === "/" ? [] : [path, ...withParents(dirname(path))];
  return [program, directory]
    .flatMap((path) => [resolve(path), ...(existsSync(path) ? [realpathSync(path)] : [])])
    .flatMap(withParents)
    .find((path) => existsSync(path) && statSync(path).uid === uid);
}

function unitsOf(name: string, command: CommandDefinition, agent: string): readonly Unit[] {
  const { run, as = "", directory = "/", environment } = command;
  const script = join(packageDirectory, "systemd", "command.sh");
  const values: Readonly<Record<string, string>> = {
    NAME: name,
    PACKAGE: packageDirectory.replace(/\/$/, "").replaceAll("%", "%%"),
    SOCKET: socketOf(name, command),
    AGENT: agent,
    USER: as,
    COMMAND: [script, directory, ...run].map((word) => quoted(word).replaceAll("$", "$$$$")).join(" "),
    ENVIRONMENT: Object.entries({ LANG: "C.UTF-8", ...environment })
      .map(([key, value]) => quoted(`${key}=${value}`))
      .join(" "),
  };
  return [".socket", "@.service"].map((suffix) => {
    const template = readFileSync(
      join(packageDirectory, "systemd", `command${suffix.replace("@", "")}`),
      "utf8",
    );
    const text = template.replace(/@([A-Z]+)@/g, (_, key: string) => withinLine(values[key] as string));
    return markedUnit(`holdfast-command-${name}${suffix}`, text);
  });
}

/** One word, which may be empty or have several lines (systemd.syntax(7), "Quoting"). */
function quoted(text: string): string {
  const escaped = text
    .replaceAll("%", "%%")
    .replace(/["\\]/g, "\\$&")
    .replace(/\p{Cc}/gu, (control) => `\\u${control.charCodeAt(0).toString(16).padStart(4, "0")}`);
  return `"${escaped}"`;
}
