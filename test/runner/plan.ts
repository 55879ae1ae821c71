/** Turns test files into jobs: which run in one process, in which order, and how much of the machine each needs. */
import { availableParallelism } from "node:os";
import { mentions, onlyComputes } from "./mentions.ts";
import { type Selection, secondsOf } from "./tiers.ts";

/** What is run at a time by one process of Node. */
export interface Job {
  readonly name: string;
  readonly files: readonly string[];
  /** How much of the machine: jobs run side by side while the sum is at most `capacity`. */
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

/** The core has no clock and no process: its tests compute only, whatever they name. */
const pure = /^test\/(core\/|features\/[^/]+\/decisions)/;

/** These use a whole core, and never wait. */
const simulated = /^test\/(integration\/|full\/)?sim\//;

/** What is mutated and run in memory would be written down as compiled code, hundreds of megabytes of it. */
const mutating = /mutants\.test\.ts$/;

const withRegistry = /\/(sdk\/package|cli\/debian-package|kubernetes\/kubelet|lifecycle\/lifecycle)/;

/** Promises of 50 ms by a real clock, a whole Kubernetes node, and hosts that boot systemd. */
const alone = /\/(fencer\/(fencer|postgres)|kubernetes\/kubelet|lifecycle\/lifecycle)\./;

/** Starts the agents of several regions. On two cores only one such deployment runs at a time, beside one light job. */
const deployment =
  /\bDemoProcess\.start\(|new DemoProcess\(\[|\bstartDemo\(|= newWorld\(|\bnew (Hosts|Installation|PagedRegions|Containers)\b|\/(adopting-region|copying-regions|lab-process)\.ts"|\[(cli, )?"(demo|dev|practice)",/;

export function planOf(root: string, { files, isThorough }: Selection): readonly Job[] {
  const jobOf = (file: string): Job => ({
    name: file,
    files: [file],
    load: loadOf(root, file),
    network: withRegistry.test(file) ? "machine" : "own",
    timeoutMs: Math.max(900_000, 3000 * secondsOf(file)),
    startsPrograms: !mutating.test(file),
    hasProperties: mentions(root, file, /"fast-check"/),
    isThorough,
  });
  const inOneProcess = (name: string, group: readonly string[]): readonly Job[] => {
    const [first, ...rest] = group;
    if (first === undefined) return [];
    return [{ ...jobOf(first), name: rest.length === 0 ? first : name, files: group, hasProperties: true }];
  };
  const computing = files.filter((file) => pure.test(file) || onlyComputes(root, file));
  const rules = computing.filter((file) => !simulated.test(file));
  // A short simulation spends most of its time loading and optimizing the code that all of them share.
  const simulations = isThorough ? [] : computing.filter((file) => file.startsWith("test/sim/"));
  const others = files.filter((file) => !rules.includes(file) && !simulations.includes(file));
  // Deployments follow one another, so they begin first; and no long job is left for the end.
  const jobs = [...inOneProcess("simulations, in one process", simulations), ...others.map(jobOf)].sort(
    (a, b) => b.load - a.load || secondsOf(b.name) - secondsOf(a.name),
  );
  const shared = inOneProcess("files that only compute, in one process", rules);
  return [...shared.map((job) => ({ ...job, load: 1 })), ...jobs];
}

function loadOf(root: string, file: string): number {
  if (alone.test(file)) return capacity;
  if (simulated.test(file) || withRegistry.test(file)) return 2;
  return mentions(root, file, deployment) ? 3 : 1;
}
