/** Which test files there are, which are run in one process, and how much of the machine each of them needs. */
import { globSync } from "node:fs";
import { availableParallelism } from "node:os";
import { onlyComputes } from "./computing.ts";

/** What is run at a time by one process of Node. */
export interface Job {
  readonly name: string;
  readonly files: readonly string[];
  /** How much of the machine: jobs run side by side while the sum is at most `capacity`. */
  readonly load: number;
  /** Whoever talks to a registry needs the machine's; everybody else gets a network of their own. */
  readonly network: "own" | "machine";
  /** One that hangs fails, and the run goes on. */
  readonly timeoutMs: number;
  /** Processes that load the same files: compiled once, they start in two thirds of the time. */
  readonly startsPrograms: boolean;
  /** Each test may do less of the same, such as fewer seeds. */
  readonly isQuick: boolean;
  /** Only tests whose name it finds; default: all. */
  readonly only?: RegExp;
}

/**
 * Most tests wait most of the time, for leases to end and servers to start: four at a time keep two processors busy,
 * and more of them starve one another, also where processors are idle at times.
 */
export const capacity = 2 * Math.max(2, availableParallelism());

/** Whether a job may begin beside `others`. */
export function mayBegin(job: Job, others: readonly Job[], atATime: number): boolean {
  if (job.network === "machine" && others.some(({ network }) => network === "machine")) return false;
  return others.length === 0 || others.reduce((sum, { load }) => sum + load, job.load) <= atATime;
}

/** Whether a small job may begin beyond that, because processors are idle. */
export function mayJoin(job: Job, others: readonly Job[], atATime: number): boolean {
  const isSmall = job.load === 1 && job.network === "own";
  return isSmall && others.length < 2 * atATime && others.every(({ load }) => load < atATime);
}

/** The core has no clock and no process: its tests compute only, whatever they name. */
const pure = /^test\/core\//;

/** What is mutated and run in memory would be written down as compiled code, hundreds of megabytes of it. */
const mutated = /^test\/sim\//;

const withRegistry = /^test\/(sdk\/package|cli\/debian-package)/;

/** Some fifteen processes each, or a processor for itself. */
const heavy = [
  /^test\/lab\/(apply|archive|certificates|demo|dev\/dev|followed|paged|drain|load|plans|power-cut|restored-store|takeover|history\/(postgres|workload))/,
  /^test\/lab\/net\/(disk|enclosure|lab|network|wall-clock)/,
  /^test\/cli\/(join|store)/,
  /^test\/sim\//,
  /^test\/(sdk\/package|cli\/debian-package)/,
];

/** Promises of 50 ms by a real clock: with nobody beside them. */
const alone = [/^test\/fencer\/(fencer|postgres)\./];

/** What takes longest begins first, so that nobody waits for it at the end. */
const longFirst = [
  "test/lab/demo.",
  "test/adapters/postgres/coming-back.",
  "test/cli/doctor.",
  "test/lab/net/lab.",
  "test/adapters/etcd/faults.",
  "test/lab/certificates.",
  "test/lab/takeover.",
  "test/lab/adopted-by-hand.",
  "test/lab/drain.",
  "test/lab/net/disk.",
  "test/adapters/postgres/backup.",
  "test/cli/store.",
  "test/cli/join.",
  "test/adapters/postgres/contract.",
  "test/adapters/postgres/heard-timeline.",
  "test/sim/swarm.",
  "test/sim/mutants.",
];

/** What `--quick` runs: whatever needs seconds at most, and a region that is really killed. */
const quick = [
  /^test\/(core|stories|host|bench)\//,
  /^test\/[^/]*$/,
  /^test\/sim\/(queue|determinism|recording|swarm)/,
  /^test\/agent\/[^/]*$/,
  /^test\/adapters\/system\//,
  /^test\/cli\/(paint|rows|span|reference)/,
  /^test\/lab\/(demo|report|oracle\.|history\/(accepted|rejected|search))/,
  /^test\/edge\/(table|telemetry)\//,
];
const quickOnly: Readonly<Record<string, RegExp>> = {
  "test/lab/demo.test.ts": /^demo --once with region-kill, synchronous/,
};

/** `words`: only files whose path contains one of them; none: all. */
export function planOf(root: string, words: readonly string[], isQuick: boolean): readonly Job[] {
  const files = globSync("test/**/*.test.ts", { cwd: root })
    .map((file) => file.replaceAll("\\", "/"))
    .filter((file) => words.length === 0 || words.some((word) => file.includes(word)))
    .filter((file) => !isQuick || isAny(quick, file))
    .sort();
  const together = files.filter(
    (file) => pure.test(file) || (!mutated.test(file) && onlyComputes(root, file)),
  );
  const jobs = files
    .filter((file) => !together.includes(file))
    .map((file) => {
      const only = isQuick ? quickOnly[file] : undefined;
      return { ...jobOf(file, isQuick), ...(only && { only }) };
    });
  const rank = ({ name }: Job) => {
    const at = longFirst.findIndex((start) => name.startsWith(start));
    return at < 0 ? longFirst.length : at;
  };
  // Whole worlds follow one another beside smaller files, and are not all left for the end.
  jobs.sort((a, b) => rank(a) - rank(b) || b.load - a.load);
  const [first, ...others] = together;
  if (first !== undefined) {
    const name = others.length === 0 ? first : "files that only compute, in one process";
    // It takes a minute of one processor, which would be waited for at the end.
    jobs.splice(longFirst.length, 0, { ...jobOf(first, isQuick), name, files: together });
  }
  return jobs;
}

function jobOf(file: string, isQuick: boolean): Job {
  return {
    name: file,
    files: [file],
    load: isAny(alone, file) ? capacity : isAny(heavy, file) ? 2 : 1,
    network: withRegistry.test(file) ? "machine" : "own",
    timeoutMs: 900_000,
    isQuick,
    startsPrograms: !mutated.test(file),
  };
}

function isAny(patterns: readonly RegExp[], file: string): boolean {
  return patterns.some((pattern) => pattern.test(file));
}
