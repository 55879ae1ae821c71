/** `npm run release`: tests the current commit and builds its artifacts. It publishes nothing. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { version } from "../src/core/model/version.ts";
import { Progress, resultsDirectory, type Stage } from "./release/progress.ts";
import { installParts, outputOf, releaseStages, root } from "./release/stages.ts";

const log = (line: string): void => console.error(`release: ${line}`);
const commit = outputOf(root, "git", "rev-parse", "HEAD").slice(0, 12);
const directory = join(root, resultsDirectory, version);
const tree = outputOf(root, "git", "ls-tree", "-rz", commit).split("\0");
const progress = new Progress(join(directory, "stages.json"), { id: commit, tree });
const stages = releaseStages(directory);
const usage = `Usage: npm run release [-- STAGE...]

Runs the named stages, or else all that have not passed yet. Publishes nothing.
After a fix, the checks, the fast tier and the artifacts run again, and if leases, fencing or the gate changed,
also the simulator and chaos-synchronous.
Commit ${resultsDirectory}/${version}/stages.json to continue in another clone.
Needs root. Without a STAGE, it first installs what the stages need:
  sh scripts/install-test-parts.sh --kubernetes --lifecycle --drivers --applications

${stages.map(({ name, summary }) => `  ${name.padEnd(19)}${summary}`).join("\n")}`;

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
  try {
    if (names.length === 0) installParts();
  } catch {
    log("cannot install the programs that the stages need, so no stage has run");
    return 1;
  }
  mkdirSync(directory, { recursive: true });
  progress.recordInterrupted(stages);
  // Ctrl-C reaches the stage too. This process outlives it, to record what it has finished.
  process.on("SIGINT", () => undefined);
  const chosen = stages.filter(({ name }) => names.length === 0 || names.includes(name));
  const failed = progress.run(chosen.map(onUnchangedCommit), log, { again: names.length > 0 });
  if (failed !== null) {
    log(`the stage "${failed.name}" did not pass`);
    return 1;
  }
  const open = stages.filter((stage) => !progress.hasPassed(stage)).map(({ name }) => name);
  log(
    open.length === 0
      ? `every stage has passed: commit stages.json, then run "git tag -a v${version}"`
      : `not ready, still to run: ${open.join(", ")}`,
  );
  log(`the results are in ${directory}`);
  return 0;
}

/** A stage can take hours, and its result is recorded for the commit on which the command started. */
function onUnchangedCommit(stage: Stage): Stage {
  const check = (): void => {
    const inputs = ["--", ".", `:!${resultsDirectory}`];
    const changed = outputOf(root, "git", "diff", "--name-only", commit, ...inputs);
    if (changed !== "" || outputOf(root, "git", "status", "--porcelain", ...inputs) !== "")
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
