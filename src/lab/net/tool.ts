/** Runs tools of the system (ip, nft, mount, ...) with a time limit. Errors name the command. */
import { spawnSync } from "node:child_process";
import { accessSync, constants } from "node:fs";
import { join } from "node:path";

/** Ample: each tool takes some 5 ms, and half a second on a machine with a load of 30. */
const withinMs = 10_000;

/** Directorys of tools in Debian that may be missing in a user's PATH, also under `sudo`. */
const folders = [
  ...(process.env.PATH ?? "").split(":").filter((folder) => folder !== ""),
  "/usr/sbin",
  "/sbin",
  "/usr/bin",
  "/bin",
];

/** In the form of PATH, for tools that start others. */
export const pathOfTools = folders.join(":");

/** Blocks this thread, for cleanup that must finish before the process exits. */
export function sleepSync(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

/** Returns null if the tool is not installed. */
export function findTool(name: string): string | null {
  for (const folder of folders) {
    const path = join(folder, name);
    try {
      accessSync(path, constants.X_OK);
      return path;
    } catch {
      // The next directory may have it.
    }
  }
  return null;
}

export interface ToolRun {
  readonly input?: string;
  readonly env?: NodeJS.ProcessEnv;
}

/** Returns the output. Throws if the tool fails. */
export function runTool(name: string, args: readonly string[], run: ToolRun = {}): string {
  const told = tryTool(name, args, run);
  if (told.kind === "failed") throw new Error(told.because);
  return told.output;
}

export type ToolOutcome =
  | { readonly kind: "done"; readonly output: string }
  /** `because`: the command with the reason; `why`: the reason alone. */
  | { readonly kind: "failed"; readonly because: string; readonly why: string };

export function tryTool(name: string, args: readonly string[], run: ToolRun = {}): ToolOutcome {
  const path = findTool(name);
  const failed = (why: string): ToolOutcome => ({
    kind: "failed",
    because: `${[name, ...args].join(" ")}: ${why}`,
    why,
  });
  if (path === null) return failed(`${name} is not installed`);
  const { status, signal, stdout, stderr, error } = spawnSync(path, args, {
    encoding: "utf8",
    timeout: withinMs,
    killSignal: "SIGKILL",
    ...run,
  });
  if (status === 0) return { kind: "done", output: stdout };
  return failed(error?.message ?? (stderr.trim() || `exited with ${status ?? signal}`));
}
