/** Turns test files into jobs: which run in one process, in which order, and how much of the machine each needs. */
import { availableParallelism } from "node:os";
import { mentions, needsOwnProcess } from "./mentions.ts";
import { needs, sharedProcesses } from "./needs.ts";
import { type Selection, secondsOf, tierOf } from "./tiers.ts";

/** The files that one Node process runs. */
export interface Job {
  readonly name: string;
  readonly files: readonly string[];
  /** Its share of the machine. Jobs run in parallel while the sum is at most `capacity`. */
  readonly load: number;
  /** A job that uses a package registry needs the machine's network; every other job gets its own. */
  readonly network: "own" | "machine";
  /** A job that hangs fails, and the run continues. */
  readonly timeoutMs: number;
  /** Processes that load the same files: compiled once, they start in two thirds of the time. */
  readonly startsPrograms: boolean;
  readonly hasProperties: boolean;
  readonly isThorough: boolean;
}

/** A light job waits about half of the time, so two of them fill a core. More would starve the tests that run real leases. */
export const capacity = 2 * Math.max(2, availableParallelism());

/** Whether a job may begin beside `others`. */
export function mayBegin(job: Job, others: readonly Job[], atATime: number): boolean {
  if (job.network === "machine" && others.some(({ network }) => network === "machine")) return false;
  return others.length === 0 || others.reduce((sum, { load }) => sum + load, job.load) <= atATime;
}

/** Mutants run from memory, and would fill the compile cache with hundreds of megabytes. */
const mutating = /mutants\.test\.ts$/;

export function planOf(root: string, { files, isThorough }: Selection): readonly Job[] {
  const jobOf = (file: string): Job => ({
    name: file,
    files: [file],
    load: loadOf(file),
    network: needs(file, "registry") ? "machine" : "own",
    timeoutMs: Math.max(900_000, 3000 * secondsOf(file)),
    startsPrograms: !mutating.test(file),
    hasProperties: mentions(root, file, /"fast-check"/),
    isThorough,
  });
  const longestFirst = sharedProcesses.toSorted((a, b) => b.length - a.length);
  const groups = Map.groupBy(files, (file) => {
    const isLong = needs(file, "deployment") || (isThorough && needs(file, "wholeCore"));
    const shares = tierOf(file) === "fast" && !isLong && !needsOwnProcess(root, file);
    return shares ? longestFirst.find((directory) => file.startsWith(directory)) : undefined;
  });
  const shared = sharedProcesses.flatMap((directory): Job[] => {
    const group = groups.get(directory) ?? [];
    const [first] = group;
    if (first === undefined || group.length === 1) return group.map(jobOf);
    const name = `${group.length} files in ${directory}`;
    return [{ ...jobOf(first), name, files: group, load: 1, hasProperties: true }];
  });
  const single = (groups.get(undefined) ?? [])
    .map(jobOf)
    .sort((a, b) => secondsOf(b.name) - secondsOf(a.name));
  // Deployments run one at a time, so they start first. Long jobs start early, so that none is left for the end.
  return [...shared, ...single].sort((a, b) => b.load - a.load);
}

function loadOf(file: string): number {
  if (needs(file, "wholeMachine")) return capacity;
  if (needs(file, "deployment")) return 3;
  return needs(file, "wholeCore") ? 2 : 1;
}
