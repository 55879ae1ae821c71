/** Chooses the part of the full tier that CI runs for a commit: tests of recently changed files first, within a fixed budget. */
import { execFileSync } from "node:child_process";
import { hash } from "node:crypto";
import { relativePathsIn } from "./mentions.ts";
import { isTimed, secondsOf } from "./tiers.ts";

/** Files with this sum of durations take about two minutes on two slow cores. */
export const shardSeconds = 90;
/** A clone does not tell which commits were pushed together. */
const recentCommits = 30;

interface Changes {
  readonly commit: string;
  /** The paths that each recent commit changed, newest first. */
  readonly paths: readonly (readonly string[])[];
}

/** A test is affected when it changed, or a file that it imports directly. Files that were never timed could exceed the budget. */
export function commitShard(root: string, files: readonly string[], changes: Changes): readonly string[] {
  const candidates = files.filter(isTimed).map((file) => {
    const inputs = new Set([file, ...relativePathsIn(root, file)]);
    const age = changes.paths.findIndex((paths) => paths.some((path) => inputs.has(path)));
    return { file, age: age < 0 ? changes.paths.length : age, lot: hash("sha256", changes.commit + file) };
  });
  const shard: string[] = [];
  let secondsLeft = shardSeconds;
  for (const { file } of candidates.sort((a, b) => a.age - b.age || a.lot.localeCompare(b.lot))) {
    if (secondsLeft < secondsOf(file)) continue;
    secondsLeft -= secondsOf(file);
    shard.push(file);
  }
  return shard.sort();
}

export function recentChanges(root: string): Changes {
  const git = (...args: string[]) =>
    execFileSync("git", args, { cwd: root, encoding: "utf8", maxBuffer: 2 ** 26 });
  const log = git("log", `-${recentCommits}`, "--name-only", "--no-renames", "--format=%x00");
  return { commit: git("rev-parse", "HEAD").trim(), paths: log.split("\0").map((each) => each.split("\n")) };
}
