/** Runs the stages of a release in order, and remembers on which files each one has passed. */
import { createHash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { replaceFile } from "../../src/host/files/atomic-file.ts";

export interface Stage {
  readonly name: string;
  readonly summary: string;
  /** Files that cannot change the result. A change to any other file makes the stage run again. */
  readonly ignores?: (path: string) => boolean;
  /** A file that the stage builds. Without it, as in another clone, the stage runs again. */
  readonly output?: string;
  /** Throws if the stage fails. */
  run(): void;
}

export interface Commit {
  readonly id: string;
  /** The entries of `git ls-tree -r`: mode, type and hash, then a tab and the path. */
  readonly tree: readonly string[];
}

interface Pass {
  readonly commit: string;
  readonly inputsHash: string;
  readonly seconds: number;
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

  /** Skips the stages that have passed, and stops at the first failure. Returns the stage that failed, or null. */
  run(stages: readonly Stage[], log: (line: string) => void): Stage | null {
    for (const stage of stages) {
      const hasPassed = this.hasPassed(stage);
      log(`${stage.name}: ${hasPassed ? "has already passed" : stage.summary}`);
      if (hasPassed) continue;
      // The stage overwrites the reports of an earlier pass.
      this.#record(stage, undefined);
      const startedAt = performance.now();
      try {
        stage.run();
      } catch (error) {
        log(`${stage.name}: ${error instanceof Error ? error.message : String(error)}`);
        return stage;
      }
      const seconds = Math.round((performance.now() - startedAt) / 1000);
      this.#record(stage, { commit: this.#commit.id, inputsHash: this.#inputsHash(stage), seconds });
    }
    return null;
  }

  #inputsHash({ ignores }: Stage): string {
    const isInput = (path: string): boolean => !path.startsWith(`${resultsDirectory}/`) && !ignores?.(path);
    const inputs = this.#commit.tree.filter((entry) => isInput(entry.slice(entry.indexOf("\t") + 1)));
    return createHash("sha256").update(inputs.join("\0")).digest("hex");
  }

  #read(): Readonly<Record<string, Pass>> {
    return existsSync(this.#file) ? JSON.parse(readFileSync(this.#file, "utf8")) : {};
  }

  #record({ name }: Stage, pass: Pass | undefined): void {
    replaceFile(this.#file, `${JSON.stringify({ ...this.#read(), [name]: pass }, null, 2)}\n`, 0o644);
  }
}
