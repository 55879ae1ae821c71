/** Finds the last error in a host's log, for a command that timed out waiting for its processes. */
import { spawnSync } from "node:child_process";
import { logFileIn } from "./background.ts";
import type { HostDirectories } from "./host.ts";
import { serviceManagerOf } from "./start.ts";

const charactersMax = 300;

/** What the log says last, and the command that shows the rest. */
export function describeLastLogError(host: HostDirectories, units = "holdfast-*"): string {
  const lastError = findLastError(host, units);
  const command =
    serviceManagerOf(host.configDir) === "systemd"
      ? `journalctl -u "${units}" -n 100`
      : `tail -n 100 ${logFileIn(host.stateDir)}`;
  return lastError === "" ? `its log says why (${command})` : `${lastError} (more: ${command})`;
}

/** Returns an empty string if the log has no error. */
function findLastError({ configDir, stateDir }: HostDirectories, units: string): string {
  // Exclude systemd's own messages about the units.
  const journal = ["-u", units, "_TRANSPORT=stdout", "-n", "200", "-o", "cat", "--no-pager"];
  const text =
    serviceManagerOf(configDir) === "systemd"
      ? (spawnSync("journalctl", journal, { encoding: "utf8" }).stdout ?? "")
      : (spawnSync("tail", ["-n", "200", logFileIn(stateDir)], { encoding: "utf8" }).stdout ?? "");
  return lastErrorIn(text.split("\n"));
}

/** A process that cannot start says so in plain text; one that runs, in JSON, and etcd also in lines that begin with the date. */
export function lastErrorIn(lines: readonly string[]): string {
  const plain = lines.findLast((line) => /^[^\s\d{]/.test(line) && !line.endsWith("it is started again"));
  const found = plain ?? lines.map(warningIn).findLast((warning) => warning !== "") ?? "";
  return found.length <= charactersMax ? found : `${found.slice(0, charactersMax)}...`;
}

/**
 * Holdfast's lines have `text`, and etcd's have `msg`. Returns an empty string if the line is not a warning.
 */
function warningIn(line: string): string {
  try {
    const { level = "", text, msg, error } = JSON.parse(line) as Readonly<Record<string, string>>;
    if (!/^(warn|alarm|error|fatal)/.test(level)) return "";
    return [text ?? msg, error].filter(Boolean).join(": ");
  } catch {
    return "";
  }
}
