/** Warns if the open file limit is below the edge's own limits, because the kernel then refuses clients without a log entry. */
import { readFileSync } from "node:fs";

/** File descriptors per client: its own connection, and the one to its service. */
const filesPerClient = 2;

/** Returns a warning, or null if the limit is sufficient or unknown. `limits`: the content of /proc/self/limits. */
export function openFilesWarning(connectionsMax: number, limits = readProcessLimits()): string | null {
  const files = openFilesLimit(limits);
  if (filesPerClient * connectionsMax <= files) return null;
  return `the edge may have ${files} files open, which is enough for about ${Math.floor(files / filesPerClient)} clients, and not for ${connectionsMax} (connectionsMax): beyond that the system refuses connections without logging it; raise the limit (LimitNOFILE in a unit, "ulimit -Hn" in a shell)`;
}

/** Infinity if the limit is unknown. */
export function openFilesLimit(limits = readProcessLimits()): number {
  return Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Number.POSITIVE_INFINITY);
}

function readProcessLimits(): string {
  try {
    return readFileSync("/proc/self/limits", "utf8");
  } catch {
    return "";
  }
}
