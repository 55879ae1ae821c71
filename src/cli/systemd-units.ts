/**
 * Generates systemd units with this installation's paths.
 *
 * A unit's first line has a digest of the rest, which distinguishes a manually edited unit from one that an
 * older version wrote.
 */

import { createHash } from "node:crypto";
import { existsSync, lstatSync, readdirSync, readFileSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { preparedConfigFile } from "../agent/prepared-edge.ts";
import { HoldfastError } from "../core/model/error-code.ts";
import { noInspector } from "../host/exec.ts";
import { replaceFile } from "../host/files/atomic-file.ts";
import { findProgram } from "../host/find-program.ts";
import { packageDirectory, permanentProgramFile, programFile } from "../host/program-file.ts";
import { groupsOption, isInVault, secretsGroup } from "./secrets-vault.ts";

export const unitNames = ["fencer", "agent", "edge", "backup", "etcd"] as const;
export type UnitName = (typeof unitNames)[number];

export interface UnitPaths {
  /** If null, each host reads its region from /etc/holdfast/region. */
  readonly region: string | null;
  readonly topology: string;
  readonly stateDir: string;
  readonly user: string;
  /** The units are sandboxed, and the edge runs as `edgeUser`. */
  readonly isHardened?: boolean;
}

export const edgeUser = "holdfast-edge";

/** The arguments for Node that start the edge. */
export const edgeArguments = (config: string) => [programFile("src/edge/main.ts"), "--config", config];

export interface Unit {
  readonly file: string;
  readonly text: string;
}

/** Includes the timer that starts the unit. The fencer, which runs beside every member, brings the handover unit. */
export function makeUnits(name: UnitName, places: UnitPaths): Unit[] {
  const { region, topology, stateDir, user, isHardened } = places;
  const etcd = findProgram("etcd") ?? "/usr/bin/etcd";
  const hasVault = isHardened && isInVault("/etc/holdfast/secrets");
  const node = [process.execPath, ...(isHardened ? [noInspector] : [])];
  const path = (text: string) => text.replaceAll("%", "%%");
  const mounts = (directory: string) => path(/\s/.test(directory) ? `"${directory}"` : directory);
  const values: Readonly<Record<string, string>> = {
    PACKAGE: path(packageDirectory.replace(/\/$/, "")),
    NODE: path(process.execPath),
    ETCD_FILE: path(etcd),
    HOLDFAST: [...node, join(packageDirectory, "bin", "holdfast.mjs")].map(word).join(" "),
    ETCD: word(etcd),
    REGION: region === null ? "EnvironmentFile=/etc/holdfast/region" : `Environment=REGION=${region}`,
    TOPOLOGY: word(topology),
    STATE: word(stateDir),
    MOUNTS: mounts(stateDir),
    ETCD_MOUNTS: mounts(join(stateDir, "etcd")),
    USER: user,
    EDGE: [
      process.execPath,
      permanentProgramFile("src/edge/main.ts"),
      "--config",
      preparedConfigFile(stateDir),
    ]
      .map(word)
      .join(" "),
    GROUPS: hasVault ? groupsOption(user) : "--init-groups",
    SECRETS_GROUP: secretsGroup,
    EDGE_USER: edgeUser,
    SETPRIV: word(findProgram("setpriv") ?? "/usr/bin/setpriv"),
  };
  const directory = join(packageDirectory, "systemd");
  const files = readdirSync(directory).filter((file) => file.startsWith(`holdfast-${name}.`));
  if (name === "fencer") files.push("holdfast-handover.service");
  const secrets = hasVault && name !== "edge" ? ["secrets"] : [];
  return files.sort().map((file) => {
    const sandbox = isHardened && file.endsWith(".service") ? ["common", name, ...secrets] : [];
    const template = [
      join(directory, file),
      ...sandbox.map((part) => join(directory, "sandbox", `${part}.conf`)),
    ]
      .filter((part) => existsSync(part))
      .map((part) => readFileSync(part, "utf8"))
      .join("");
    const text = template.replace(/@([A-Z_]+)@/g, (_, key: string) => withinLine(values[key] as string));
    return markedUnit(file, text);
  });
}

export function markedUnit(file: string, text: string): Unit {
  return { file, text: `${markOf(file, text)}\n${text}` };
}

/** The directory for an administrator's units. */
export const unitDirectory = "/etc/systemd/system";

/** Lists the unit files that Holdfast wrote, including those edited since. */
export function installedUnits(
  directory: string,
  names = /^holdfast-\w+\.(service|timer)$/,
): readonly string[] {
  const files = existsSync(directory) ? readdirSync(directory) : [];
  return files.filter(
    (file) =>
      names.test(file) &&
      readFileSync(join(directory, file), "utf8").startsWith(`# ${file}, written by "holdfast units"`),
  );
}

/** Reads the host's settings from its installed units, so that an upgrade preserves them. */
export function installedPaths(directory: string): Partial<UnitPaths> {
  const file = ["agent", "edge", "fencer"]
    .map((name) => join(directory, `holdfast-${name}.service`))
    .find((path) => existsSync(path));
  if (file === undefined) return {};
  const text = readFileSync(file, "utf8");
  const words = wordsOf(/^ExecStart=(.*)$/m.exec(text)?.[1] ?? "");
  const after = (flag: string) => words[words.indexOf(flag) + 1 || words.length];
  const found = {
    region: /^Environment=REGION=(.*)$/m.exec(text)?.[1],
    user: /^User=(.*)$/m.exec(text)?.[1],
    topology: after("--topology"),
    stateDir: after("--state-dir"),
    isHardened: /^# Least privilege, by "holdfast harden"/m.test(text) || undefined,
  };
  return Object.fromEntries(Object.entries(found).filter(([, value]) => value !== undefined));
}

/** The reverse of `word`. */
function wordsOf(line: string): readonly string[] {
  return [...line.matchAll(/"((?:[^"\\]|\\.)*)"|(\S+)/g)].map(([, quoted, plain = ""]) =>
    (quoted?.replace(/\\(.)/g, "$1") ?? plain).replaceAll("$$", "$").replaceAll("%%", "%"),
  );
}

/** One word of a command line, as systemd reads it (systemd.service(5), "Command lines"). */
function word(text: string): string {
  const escaped = text.replaceAll("%", "%%").replaceAll("$", "$$$$");
  return /[\s"'\\;]/.test(text) ? `"${escaped.replace(/["\\]/g, "\\$&")}"` : escaped;
}

/** Every value of a unit passes through here. A line feed would add a setting, and not every setting has an escape for it. */
export function withinLine(value: string): string {
  if (!/\p{Cc}/u.test(value)) return value;
  throw new HoldfastError(
    "HOLDFAST_FILE_UNWRITABLE",
    `a systemd unit cannot contain ${JSON.stringify(value)}: choose a path or name without control characters, such as a line feed`,
  );
}

function markOf(file: string, text: string): string {
  const digest = createHash("sha256").update(text).digest("hex").slice(0, 16);
  return `# ${file}, written by "holdfast units" (${digest}). For changes of yours: systemctl edit ${file}`;
}

export type Installed = "absent" | "current" | "outdated" | "changed";

/** `changed` means that the file differs from what Holdfast wrote. */
export function findInstalled({ file, text }: Unit, directory: string): Installed {
  const path = join(directory, file);
  if (!existsSync(path)) return "absent";
  const there = readFileSync(path, "utf8");
  // A power cut could empty the units of earlier releases. A link to /dev/null is an operator's mask.
  if (there === "" && lstatSync(path).isFile()) return "absent";
  if (there === text) return "current";
  const [first, ...rest] = there.split("\n");
  return first === markOf(file, rest.join("\n")) ? "outdated" : "changed";
}

/** Finds a parent directory of the programs that the units' user cannot enter, such as the installing user's home. */
export function findInaccessibleDirectory(): string | null {
  for (const path of [process.execPath, packageDirectory])
    for (let directory = dirname(path); directory !== "/"; directory = dirname(directory))
      if ((statSync(directory).mode & 0o001) === 0) return directory;
  return null;
}

/** Keeps a manually edited unit as a backup, under a name that systemd ignores. */
export function installUnit(unit: Unit, directory: string): void {
  const path = join(directory, unit.file);
  if (findInstalled(unit, directory) === "changed") replaceFile(`${path}.old`, readFileSync(path), 0o644);
  replaceFile(path, unit.text, 0o644);
}
