/**
 * The topology that this host runs, for the next start of its processes.
 *
 * An agent keeps it in `topology.json` of its state directory, with the digest of the host's file at that
 * time. As long as the file is the same, the stored topology applies. A file that was changed since takes
 * precedence, for operators who prefer to manage files.
 */

import { once } from "node:events";
import { existsSync, readFileSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { Worker } from "node:worker_threads";
import { compileTopology } from "../../core/config/spec.ts";
import { defaultsOf, type StoredDefaults, withStoredDefaults } from "../../core/model/stored/defaults.ts";
import type { Topology } from "../../core/model/topology.ts";
import type { ActiveTopology } from "../../features/rollout/record.ts";
import { digest } from "../../host/digest.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { readTextFile } from "../../host/files/text-file.ts";
import { programFile } from "../../host/program-file.ts";

interface KeptTopology extends StoredDefaults {
  readonly schema: 1;
  /** The number of the rollout that delivered the topology, or 0 if it came from the file. */
  readonly number: number;
  readonly text: string;
  /** SHA-256 of the host's file when this was written, or an empty string if it could not be read. */
  readonly file: string;
  /** The host's file, if it was changed since and ran instead (ROLLOUT-4). */
  readonly changed?: string;
}

export const storedTopologyName = "topology.json";

/** Remembers what this host runs, for the next start of its processes. */
export function storeAppliedTopology(
  stateDir: string,
  file: string,
  { topology, text, number, overrides }: ActiveTopology,
): void {
  const before = readStoredTopology(stateDir);
  const now = digestOf(file);
  const isKept = before?.number === number && before.text === text;
  // Keep the old digest, so that an unusable file counts as unchanged once it is restored.
  if (isKept && before.file !== now && !isUsable(file)) return;
  const next: KeptTopology =
    before && overrides ? { ...before, changed: text } : { schema: 1, number, text, file: now };
  const value = `${JSON.stringify({ ...next, defaults: defaultsOf(topology).defaults })}\n`;
  const path = join(stateDir, storedTopologyName);
  if (existsSync(path) && readFileSync(path, "utf8") === value) return;
  // Use the same permissions as the host's file.
  replaceFile(path, value, (statSync(file, { throwIfNoEntry: false })?.mode ?? 0o600) & 0o777);
}

function isUsable(file: string): boolean {
  try {
    const text = readTextFile(file);
    return asideFrom <= text.length || compileInPlace(file, text).kind === "valid";
  } catch {
    return false;
  }
}

/** Compiles a text in place of the host's file. Returns the topology, or an error message. */
export function compileFor(file: string, text: string): Topology | string {
  const compiled = compileInPlace(file, text);
  if (compiled.kind === "valid") return compiled.topology;
  const [first] = compiled.problems;
  return first ? `line ${first.line}: ${first.message}` : "it is not valid";
}

/** Like `compileFor`, for the text that an agent runs. */
export function compileRunning(
  file: string,
  running: StoredDefaults & { readonly text: string },
): Topology | string {
  const topology = compileFor(file, running.text);
  return typeof topology === "string" ? topology : withStoredDefaults(topology, running);
}

/** Some 50 services, which take 0.1 s. A thread needs longer to start. */
const asideFrom = 50_000;

/**
 * Like `compileFor`, but does not block this process: a thousand services take 1 s of a core, and 4 s on a
 * busy host. The agent of a primary could not renew its lease meanwhile. Rejects if the thread fails, for
 * example for lack of memory, which does not mean that the text is invalid.
 */
export async function compileInThread(file: string, text: string): Promise<Topology | string> {
  if (text.length < asideFrom) return compileFor(file, text);
  const thread = new Worker(programFile("src/agent/process/compiling-thread.ts"), {
    workerData: { file, text },
  });
  const [compiled] = await once(thread, "message");
  return compiled as Topology | string;
}

/** Relative paths in the text are resolved against the directory of `file`. */
export function compileInPlace(file: string, text: string) {
  return compileTopology({ text, file, baseDir: dirname(resolve(file)) }, digest);
}

export function readStoredTopology(stateDir: string): KeptTopology | null {
  try {
    const kept = JSON.parse(readFileSync(join(stateDir, storedTopologyName), "utf8")) as KeptTopology;
    const { schema, number, text, file, changed = "" } = kept;
    const isWhole = Number.isSafeInteger(number) && 0 <= number && [text, file, changed].every(isText);
    return schema === 1 && isWhole ? kept : null;
  } catch {
    return null;
  }
}

/** A schema would make every command that calls an agent load the schema library. */
const isText = (value: unknown) => typeof value === "string";

export function digestOf(file: string): string {
  try {
    return digest(readFileSync(file, "latin1"));
  } catch {
    return "";
  }
}
