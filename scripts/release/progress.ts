/** Runs the stages of a release in order, and records every attempt and the files on which each stage has passed. */
import { createHash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { availableParallelism, cpus, loadavg, totalmem } from "node:os";
import { replaceFile } from "../../src/host/files/atomic-file.ts";

export interface Stage {
  readonly name: string;
  readonly summary: string;
  /** Whether a change to this file makes the stage run again. By default, every change does. */
  readonly dependsOn?: (path: string) => boolean;
  /** The test files that the stage runs. A pass does not count for another list. */
  readonly files?: readonly string[];
  /** A file that the stage builds. Without it, as in another clone, the stage runs again. */
  readonly output?: string;
  /** Throws if the stage fails. */
  run(): void;
  /** Removes the report of the last attempt. */
  clear?(): void;
  /** Reads the counts of the last attempt, even if it was interrupted. */
  results?(): object | undefined;
}

export interface Commit {
  readonly id: string;
  /** The entries of `git ls-tree -r`: mode, type and hash, then a tab and the path. */
  readonly tree: readonly string[];
}

interface Attempt {
  readonly commit: string;
  readonly hardware: string;
  readonly outcome: "passed" | "failed" | "interrupted";
  readonly seconds?: number;
  /** The last minute's load average at the start, and the last five minutes' at the end. */
  readonly load?: { readonly before: number; readonly during: number };
  readonly results?: object | undefined;
}

interface StageRecord {
  /** Set only if the last attempt passed. */
  readonly inputsHash?: string;
  readonly attempts: readonly Attempt[];
}

/** Holds the results, of which `stages.json` is committed. No stage depends on it. */
export const resultsDirectory = "release";

export class Progress {
  readonly #file: string;
  readonly #commit: Commit;

  constructor(file: string, commit: Commit) {
    this.#file = file;
    this.#commit = commit;
  }

  hasPassed(stage: Stage): boolean {
    if (stage.output !== undefined && !existsSync(stage.output)) return false;
    return this.#read()[stage.name]?.inputsHash === this.#inputsHash(stage);
  }

  /** Skips the stages that have passed, unless `again` is set, and stops at the first failure. Returns the stage that failed, or null. */
  run(stages: readonly Stage[], log: (line: string) => void, { again = false } = {}): Stage | null {
    for (const stage of stages) {
      const hasPassed = !again && this.hasPassed(stage);
      log(`${stage.name}: ${hasPassed ? "has already passed" : stage.summary}`);
      if (hasPassed) continue;
      if (!this.#attempt(stage, log)) return stage;
    }
    return null;
  }

  /** Adds what an attempt had finished when this process was killed. Call it before a new attempt clears that report. */
  recordInterrupted(stages: readonly Stage[]): void {
    for (const stage of stages) {
      const attempts = this.#read()[stage.name]?.attempts ?? [];
      const last = attempts.at(-1);
      const results = last?.outcome === "interrupted" && !last.results && stage.results?.();
      if (last && results) this.#record(stage, { attempts: attempts.with(-1, { ...last, results }) });
    }
  }

  #attempt(stage: Stage, log: (line: string) => void): boolean {
    const earlier = this.#read()[stage.name]?.attempts ?? [];
    const hardware = `${availableParallelism()} cores of ${cpus()[0]?.model}, ${Math.round(totalmem() / 2 ** 30)} GiB`;
    const attempt = { commit: this.#commit.id, hardware };
    stage.clear?.();
    // The stage overwrites the reports of an earlier pass, and this process may be killed meanwhile.
    this.#record(stage, { attempts: [...earlier, { ...attempt, outcome: "interrupted" }] });
    const startedAt = performance.now();
    const [before = 0] = loadavg();
    let outcome: Attempt["outcome"] = "passed";
    try {
      stage.run();
    } catch (error) {
      log(`${stage.name}: ${error instanceof Error ? error.message : String(error)}`);
      outcome = wasInterrupted(error) ? "interrupted" : "failed";
    }
    const seconds = Math.round((performance.now() - startedAt) / 1000);
    this.#record(stage, {
      ...(outcome === "passed" && { inputsHash: this.#inputsHash(stage) }),
      attempts: [
        ...earlier,
        {
          ...attempt,
          outcome,
          seconds,
          load: { before, during: loadavg()[1] ?? 0 },
          results: stage.results?.(),
        },
      ],
    });
    return outcome === "passed";
  }

  #inputsHash({ dependsOn = () => true, files = [] }: Stage): string {
    const isInput = (path: string): boolean => !path.startsWith(`${resultsDirectory}/`) && dependsOn(path);
    const inputs = this.#commit.tree.filter((entry) => isInput(entry.slice(entry.indexOf("\t") + 1)));
    return createHash("sha256")
      .update([...inputs, ...files].join("\0"))
      .digest("hex");
  }

  #read(): Readonly<Record<string, StageRecord>> {
    return existsSync(this.#file) ? JSON.parse(readFileSync(this.#file, "utf8")) : {};
  }

  #record({ name }: Stage, record: StageRecord): void {
    replaceFile(this.#file, `${JSON.stringify({ ...this.#read(), [name]: record }, null, 2)}\n`, 0o644);
  }
}

/** Whether `execFileSync` threw because of Ctrl-C or a kill. */
function wasInterrupted(error: unknown): boolean {
  const { status, signal } = error as { readonly status?: number | null; readonly signal?: string | null };
  return status === 130 || signal === "SIGINT" || signal === "SIGTERM";
}
