/** Runs the stages of a release in order, and remembers those that have passed. */
import { existsSync, readFileSync } from "node:fs";
import { replaceFile } from "../../src/host/files/atomic-file.ts";

export interface Stage {
  readonly name: string;
  readonly summary: string;
  /** Throws if the stage fails. */
  run(): void;
}

/** Stage -> its duration in seconds. */
type Passed = Readonly<Record<string, number>>;

export function passedStages(file: string): Passed {
  return existsSync(file) ? (JSON.parse(readFileSync(file, "utf8")) as Passed) : {};
}

/** Skips the stages that `file` lists, and stops at the first failure. Returns the stage that failed, or null. */
export function runStages(stages: readonly Stage[], file: string, log: (line: string) => void): Stage | null {
  for (const stage of stages) {
    const passed = passedStages(file);
    log(`${stage.name}: ${stage.name in passed ? "has already passed" : stage.summary}`);
    if (stage.name in passed) continue;
    const startedAt = performance.now();
    try {
      stage.run();
    } catch (error) {
      log(`${stage.name}: ${error instanceof Error ? error.message : String(error)}`);
      return stage;
    }
    const seconds = Math.round((performance.now() - startedAt) / 1000);
    replaceFile(file, `${JSON.stringify({ ...passed, [stage.name]: seconds }, null, 2)}\n`, 0o644);
  }
  return null;
}
