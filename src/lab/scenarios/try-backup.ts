/** Takes a backup, damages it, and runs the restore test, all with the real commands. Then it reads the readiness report. */
import { type ExecFileException, execFile } from "node:child_process";
import {
  closeSync,
  openSync,
  readdirSync,
  readSync,
  rmSync,
  statSync,
  truncateSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import type { Verdict } from "../../core/config/analysis/ratings.ts";
import type { BackupTest, StoredBackup } from "../../core/model/database/backup.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { LabLayout } from "../layout.ts";
import { cli, type RequestOutcome } from "./operator-request.ts";
import type { ScenarioFault } from "./scenario.ts";

type Damage = Extract<ScenarioFault, { fault: "backup" }>["damage"];

const runFile = promisify(execFile);
/** Exit codes that come with a response: done, not as requested, damaged. */
const answers = [0, 7, 8];

/** `withinMs`: time limit of each of the three commands. Rejects if a command fails without a response. */
export async function tryBackup(
  layout: LabLayout,
  damage: Damage,
  withinMs: SpanMs,
): Promise<RequestOutcome> {
  // As the guide recommends: beside a member with a lease, and with a lower priority.
  const before = [...(layout.regions[0]?.prefix ?? []), "nice", "-n", "10", process.execPath, cli, "backup"];
  const run = async <T>(...words: readonly string[]): Promise<T> => {
    const [program, ...args] = [...before, ...words, "--topology", layout.topologyFile, "--json"];
    const options = { timeout: withinMs, killSignal: "SIGKILL", maxBuffer: 64 << 20 } as const;
    const told = await runFile(program as string, args, options).catch(
      (error: ExecFileException & { stdout: string; stderr: string }) => error,
    );
    if ("killed" in told && told.killed)
      throw new Error(`backup ${words[0]} did not end within ${withinMs} ms`);
    if ("code" in told && !answers.some((code) => code === told.code))
      throw new Error(`backup ${words[0]} could not be run: ${told.stderr.trim() || told.message}`);
    return JSON.parse(told.stdout) as T;
  };
  const taken = await run<StoredBackup>("take", "--secrets-dir", layout.secretsDir);
  const damaged = breakBackup(join(taken.folder, "data"), damage);
  const { outcome, damages } = await run<BackupTest>("test", taken.folder);
  const { dataStores } = await run<{ dataStores: readonly { readiness: Verdict }[] }>("list");
  const readiness = dataStores[0]?.readiness;
  const detail = `readiness ${readiness?.fit}: ${readiness?.advice || "nothing to do"}`;
  const isNamed = damages.some(({ file }) => file === `data/${damaged}`);
  return { status: outcome === "failed" && !isNamed ? "failed without naming it" : outcome, detail };
}

/** Damages a file and returns its path below the data directory, or an empty string if none was damaged. */
function breakBackup(data: string, damage: Damage): string {
  const largest = (folder: string, pattern: RegExp) =>
    readdirSync(join(data, folder), { recursive: true, encoding: "utf8" })
      .map((name) => join(folder, name))
      .filter((path) => pattern.test(path))
      .sort((a, b) => statSync(join(data, b)).size - statSync(join(data, a)).size)[0] ?? "";
  switch (damage) {
    case "none":
      return "";
    case "byte-flipped": {
      const path = largest("base", /\/\d+$/);
      const file = openSync(join(data, path), "r+");
      const byte = Buffer.alloc(1);
      const at = Math.floor(statSync(join(data, path)).size / 2);
      readSync(file, byte, 0, 1, at);
      writeSync(file, Buffer.of((byte[0] ?? 0) ^ 1), 0, 1, at);
      closeSync(file);
      return path;
    }
    case "file-truncated": {
      const path = largest("base", /\/\d+$/);
      truncateSync(join(data, path), statSync(join(data, path)).size - 8192);
      return path;
    }
    case "wal-missing": {
      const path = largest("pg_wal", /\/[0-9A-F]{24}$/);
      rmSync(join(data, path));
      return path;
    }
    default:
      return damage satisfies never;
  }
}
