/**
 * Validates user-supplied settings before a server is stopped or started. Otherwise an invalid setting would only show when a
 * member stops for another reason, and that member could not start again.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { nearest } from "../../../../core/config/decoding/similar-word.ts";
import {
  managedSettingReason,
  type PostgresConfig,
  settingSyntaxError,
} from "../../../../core/model/database/postgres.ts";
import type { DataStore, Member } from "../../../../core/model/topology.ts";
import { DatabaseError } from "../../database-error.ts";
import type { OsUser } from "../os-user.ts";
import type { Binaries } from "../process/binaries.ts";
import { runTool } from "../process/postmaster.ts";
import type { Settings } from "./settings.ts";

/** The agent's own options override the topology. PostgreSQL ignores case in names. */
export function mergeUserSettings(store: PostgresConfig, agentSettings: Settings): Settings {
  const lowercased = Object.entries(agentSettings).map(
    ([name, value]) => [name.toLowerCase(), value] as const,
  );
  return {
    ...(store.preload?.length && { shared_preload_libraries: store.preload.join(", ") }),
    ...store.settings,
    ...Object.fromEntries(lowercased),
  };
}

/**
 * Checks the settings. A new cluster is not created with a wrong one. A member that has data runs without it and reports that,
 * because a region without an agent would be worse than a missing setting.
 */
export async function validateSettings(
  {
    member,
    settings = {},
    store,
    note,
    found,
  }: {
    readonly member: Member;
    readonly settings?: Settings;
    /** The data store whose topology contains some of the settings. */
    readonly store?: DataStore;
    readonly note?: (text: string) => void;
    /** The result of `findRefused`, if the caller already has it. */
    readonly found?: Refused;
  },
  installed: Installed,
): Promise<{ readonly overrides: Settings; readonly refused: string }> {
  const { invalid, messages } = found ?? (await findRefused({ member, settings, store }, installed));
  const setsManaged = invalid.some(({ name }) => managedSettingReason(name, settings[name]) !== "");
  if (setsManaged || (invalid.length > 0 && !existsSync(join(member.dataDir, "PG_VERSION"))))
    throw new DatabaseError("HOLDFAST_PG_SETTING", messages.join("\n"));
  for (const text of messages) note?.(`${text}; ${member.name} runs without it`);
  const names = new Set(invalid.map(({ name }) => name));
  const accepted = Object.entries(settings).filter(([name]) => !names.has(name));
  return {
    overrides: Object.fromEntries(accepted.map(([name, value]) => [name.toLowerCase(), value])),
    refused: messages.join("; "),
  };
}

/** The settings that the installed PostgreSQL rejects, each with a message that says where it is configured. */
export async function findRefused(
  {
    member,
    settings,
    store,
  }: { readonly member: Member; readonly settings: Settings; readonly store?: DataStore | undefined },
  installed: Installed,
): Promise<Refused> {
  const invalid = await refusedSettings(installed, settings, AbortSignal.timeout(validationTimeoutMs));
  const messages = invalid.map(
    ({ name, because }) =>
      `setting ${name} of ${member.name} is refused: ${because}${topologyFieldOf(name, settings[name], store)}`,
  );
  return { invalid, messages };
}

/** The field of the topology to correct. Returns an empty string if the setting came from the agent's options. */
function topologyFieldOf(name: string, value: string | undefined, store: DataStore | undefined): string {
  const isPreload = name === "shared_preload_libraries" && value === store?.preload?.join(", ");
  if (store === undefined || !(isPreload || store.settings?.[name] === value)) return "";
  return ` (DataStore/${store.name} ${isPreload ? "spec.preload" : `spec.settings.${name}`})`;
}

/** PostgreSQL responds within 30 ms, or within a second on a busy host. */
const validationTimeoutMs = 20_000;

interface RefusedSetting {
  readonly name: string;
  /** The reason, with the valid values if they are known. */
  readonly because: string;
}

interface Refused {
  readonly invalid: readonly RefusedSetting[];
  readonly messages: readonly string[];
}

interface Installed {
  readonly binaries: Binaries;
  readonly account: OsUser;
}

/** The settings that the installed programs refuse. Only these programs know the settings of extensions. */
async function refusedSettings(
  installed: Installed,
  settings: Settings,
  signal: AbortSignal,
): Promise<readonly RefusedSetting[]> {
  const entries = Object.entries(settings);
  const checked = entries.map(([name, value]) => ({
    name,
    because: settingSyntaxError(name, value) || managedSettingReason(name, value),
  }));
  const invalid = checked.filter(({ because }) => because !== "");
  const others = entries.filter(([name]) => !invalid.some((setting) => setting.name === name));
  if (others.length === 0 || (await startupError(installed, others, signal)) === "") return invalid;
  const found: RefusedSetting[] = [];
  for (const [name, value] of others) {
    const because = await startupError(installed, [[name, value]], signal);
    if (because !== "") found.push({ name, because: await explain(installed, name, because, signal) });
  }
  return [...invalid, ...found];
}

/**
 * Returns why PostgreSQL would not start with these settings, or an empty string if it would start. `-C` reads all
 * settings, prints one, and touches no data.
 */
async function startupError(
  { binaries, account }: Installed,
  settings: readonly (readonly [name: string, value: string])[],
  signal: AbortSignal,
): Promise<string> {
  const missing = settings.flatMap(([name, value]) =>
    name.toLowerCase() === "shared_preload_libraries" ? missingLibraries(binaries, value) : [],
  );
  if (missing.length > 0)
    return `there is no library ${missing.join(", ")} in the PostgreSQL of ${binaries.binDir}`;
  // PostgreSQL applies options in order. With `lc_messages` last, errors in the other settings are reported in English.
  const isLanguage = ([name]: readonly [string, string]) => name.toLowerCase() === "lc_messages";
  const options = [
    ...settings.filter((setting) => !isLanguage(setting)),
    ...settings.filter(isLanguage),
  ].flatMap(([name, value]) => ["-c", `${name}=${value}`]);
  const args = ["-D", binaries.binDir, "-c", "config_file=/dev/null", ...options, "-C", "max_connections"];
  try {
    await runTool({ binaries, account, program: binaries.postgres, args, cwd: "/", signal });
    return "";
  } catch (error) {
    signal.throwIfAborted();
    const text = error instanceof Error ? error.message : String(error);
    // Output that does not concern a setting is no reason to refuse one.
    const output = [...text.matchAll(/(?:FATAL|HINT):\s+([^\n;]+)/g)].map((match) => match[1]?.trim());
    return output.length === 0 ? "" : output.join("; ");
  }
}

async function explain(
  { binaries, account }: Installed,
  name: string,
  because: string,
  signal: AbortSignal,
): Promise<string> {
  if (!because.includes("unrecognized configuration parameter")) return because;
  const text = await runTool({
    binaries,
    account,
    program: binaries.postgres,
    args: ["--describe-config"],
    cwd: "/",
    signal,
  }).catch(() => "");
  const knownNames = text.split("\n").map((line) => line.split("\t")[0] as string);
  const suggestion = nearest(name, knownNames.filter(Boolean));
  return `PostgreSQL ${binaries.major} has no such setting${suggestion === null ? "" : `; did you mean ${suggestion}?`}`;
}

/**
 * Libraries of `value` that are missing. Their directory is compiled in, and the program that prints it may not be installed. So
 * this looks for the directory of a library that every server has; if it finds none, the result is empty.
 */
export function missingLibraries({ binDir }: Binaries, value: string): readonly string[] {
  const candidates = ["../lib", "../lib/postgresql", "../lib64", "../lib/pgsql", "../lib64/pgsql"].map(
    (candidate) => join(binDir, candidate),
  );
  const directory = candidates.find((candidate) => existsSync(join(candidate, "libpqwalreceiver.so")));
  if (directory === undefined) return [];
  const exists = (library: string) => {
    const path = library.startsWith("/") ? library : join(directory, library.replace(/^\$libdir\//, ""));
    return existsSync(path) || existsSync(`${path}.so`);
  };
  return value
    .split(",")
    .map((library) => library.trim().replace(/^"(.*)"$/, "$1"))
    .filter((library) => library !== "" && !exists(library));
}
