/** `npm run release`: tests the current commit and builds its artifacts. It publishes nothing. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { version } from "../src/core/model/version.ts";
import { passedStages, runStages, type Stage } from "./release/progress.ts";
import { outputOf, releaseStages, root } from "./release/stages.ts";

const headCommit = (): string => outputOf(root, "git", "rev-parse", "HEAD").slice(0, 12);
const log = (line: string): void => console.error(`release: ${line}`);
const commit = headCommit();
const directory = join(root, "release", `${version}-${commit}`);
const progressFile = join(directory, "stages.json");
const stages = releaseStages(directory);
const usage = `Usage: npm run release [-- STAGE...]

Runs the stages that have not passed on this commit, or only those named. Publishes nothing.
Needs root, and sh scripts/install-test-parts.sh --kubernetes --lifecycle --drivers.

${stages.map(({ name, summary }) => `  ${name.padEnd(14)}${summary}`).join("\n")}`;

process.exitCode = release(process.argv.slice(2));

function release(names: readonly string[]): number {
  if (names.includes("--help")) {
    console.log(usage);
    return 0;
  }
  const unknown = names.find((name) => !stages.some((stage) => stage.name === name));
  if (unknown !== undefined) {
    log(`there is no stage "${unknown}"\n\n${usage}`);
    return 2;
  }
  mkdirSync(directory, { recursive: true });
  const chosen = stages.filter(({ name }) => names.length === 0 || names.includes(name));
  const failed = runStages(chosen.map(onUnchangedCommit), progressFile, log);
  if (failed !== null) {
    log(`the stage "${failed.name}" failed. On the same commit, the next run continues with it`);
    return 1;
  }
  const passed = passedStages(progressFile);
  const open = stages.map(({ name }) => name).filter((name) => !(name in passed));
  log(open.length === 0 ? "every stage has passed" : `not ready, still to run: ${open.join(", ")}`);
  log(`the results are in ${directory}`);
  return 0;
}

/** A stage can take hours, and its result counts only for the commit that the directory names. */
function onUnchangedCommit(stage: Stage): Stage {
  const check = (): void => {
    if (headCommit() !== commit || outputOf(root, "git", "status", "--porcelain") !== "")
      throw new Error(`the working tree differs from ${commit}: commit or stash the changes`);
  };
  return {
    ...stage,
    run: () => {
      check();
      stage.run();
      check();
    },
  };
}
