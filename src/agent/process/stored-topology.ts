/**
 * The topology that this host runs, for the next start of its processes.
 *
 * An agent keeps it in `topology.json` of its state folder, with the digest of the host's file at that time. As long as the file is the
 * same, the kept topology counts. A file that was changed since counts instead: somebody prefers files.
 */
import { once } from "node:events";
import { existsSync, readFileSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { Worker } from "node:worker_threads";
import { compileTopology } from "../../core/config/spec.ts";
import type { Topology } from "../../core/model/topology.ts";
import type { TopologyInForce } from "../../features/rollout/record.ts";
import { digest } from "../../host/digest.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { readTextFile } from "../../host/files/text-file.ts";
import { programFile } from "../../host/program-file.ts";

interface KeptTopology {
  readonly schema: 1;
  /** Of the rollout that it came with; 0: it was the file. */
  readonly number: number;
  readonly text: string;
  /** SHA-256 of the host's file when this was written; empty: it could not be read. */
  readonly file: string;
  /** The host's file, if it was changed since and ran instead (ROLLOUT-4). */
  readonly changed?: string;
}

export const storedTopologyName = "topology.json";

/** Remembers what this host runs, for the next start of its processes. */
export function storeAppliedTopology(
  stateDir: string,
  file: string,
  { text, number, overrides }: TopologyInForce,
): void {
  const before = readStoredTopology(stateDir);
  const now = digestOf(file);
  const isKept = before?.number === number && before.text === text;
  // Once a file that cannot be used is as it was, nobody has changed it.
  if (isKept && before.file !== now && !isUsable(file)) return;
  const next: KeptTopology =
    before && overrides ? { ...before, changed: text } : { schema: 1, number, text, file: now };
  const value = `${JSON.stringify(next)}\n`;
  const path = join(stateDir, storedTopologyName);
  if (existsSync(path) && readFileSync(path, "utf8") === value) return;
  // Who may read the host's file may read this one.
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

/** The topology of a text that stands in for the host's file; a sentence: why it cannot be used. */
export function compileFor(file: string, text: string): Topology | string {
  const compiled = compileInPlace(file, text);
  if (compiled.kind === "valid") return compiled.topology;
  const [first] = compiled.problems;
  return first ? `line ${first.line}: ${first.message}` : "it is not valid";
}

/** Some 50 services, which take 0.1 s. A thread needs longer to start. */
const asideFrom = 50_000;

/**
 * The same without holding this process up: a thousand services take 1 s of a core, and 4 s on a busy host. The agent of a primary could
 * not renew its lease meanwhile. Rejects if the thread fails, as without memory: that says nothing of the text.
 */
export async function compileInThread(file: string, text: string): Promise<Topology | string> {
  if (text.length < asideFrom) return compileFor(file, text);
  const thread = new Worker(programFile("src/agent/process/compiling-thread.ts"), {
    workerData: { file, text },
  });
  const [compiled] = await once(thread, "message");
  return compiled as Topology | string;
}

/** Relative paths in the text begin at the folder of `file`. */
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

/** Not by a schema: each command that asks an agent would load the library. */
const isText = (value: unknown) => typeof value === "string";

export function digestOf(file: string): string {
  try {
    return digest(readFileSync(file, "latin1"));
  } catch {
    return "";
  }
}
