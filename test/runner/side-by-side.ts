/** Runs as many jobs in parallel as the machine allows, and prints each job's output as one block. */
import { chmodSync, cpSync, existsSync, lstatSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { basename, join, relative } from "node:path";
import { run } from "node:test";
import type { TestEvent } from "node:test/reporters";
import { fileURLToPath } from "node:url";
import { costFile } from "./cost.ts";
import { endLeftBehind, filesLeftBehind, runMark } from "./left-behind.ts";
import { networkOf } from "./own-network.ts";
import { type Job, mayBegin } from "./plan.ts";
import { clustersFolder } from "./run-folder.ts";

export interface Finished {
  readonly job: Job;
  readonly tookMs: number;
  /** Its CPU time, or 0 if unknown. */
  readonly workedMs: number;
  /** The processes and files that it left behind. They have been removed. */
  readonly leftBehind: readonly string[];
  /** The files of a shared process that have no result, although the process may have succeeded. */
  readonly unreported: readonly string[];
}

interface Options {
  /** The run's directory. Each lane has a subdirectory, which is the temporary directory of its test files. */
  readonly folder: string;
  readonly capacity: number;
  /** The directory of Node's compile cache. */
  readonly compileCache: string;
  /** The files that a failed job leaves behind are copied into this directory, as evidence. */
  readonly evidence: string;
  readonly signal: AbortSignal;
  /** Receives a job's output when it has finished, or immediately if it is the only job. */
  readonly tell: (job: Job, events: readonly TestEvent[]) => void;
}

/** Passes the files to `together.ts`, one per line. */
const filesToRun = "HOLDFAST_TEST_FILES";
const costModule = new URL("cost.ts", import.meta.url).href;
const sharedMemoryModule = new URL("shared-memory.ts", import.meta.url).href;
const seedModule = new URL("seed.ts", import.meta.url).href;
const togetherFile = fileURLToPath(new URL("together.ts", import.meta.url));

export async function* runSideBySide(jobs: readonly Job[], options: Options): AsyncGenerator<Finished> {
  const waiting = [...jobs];
  const running = new Map<number, { readonly job: Job; readonly end: Promise<[number, Finished]> }>();
  for (;;) {
    const others = [...running.values()].map((each) => each.job);
    const at = options.signal.aborted
      ? -1
      : waiting.findIndex((job) => mayBegin(job, others, options.capacity));
    const [job] = at < 0 ? [] : waiting.splice(at, 1);
    if (job) {
      let lane = 1;
      while (running.has(lane)) lane++;
      const end = runJob(job, join(options.folder, String(lane)), options, jobs.length === 1);
      running.set(lane, { job, end: end.then((finished) => [lane, finished]) });
      continue;
    }
    if (running.size === 0) return;
    const [lane, finished] = await Promise.race([...running.values()].map(({ end }) => end));
    running.delete(lane);
    yield finished;
  }
}

async function runJob(job: Job, folder: string, options: Options, isLive: boolean): Promise<Finished> {
  const startedAt = performance.now();
  // PostgreSQL runs as another user.
  mkdirSync(folder, { recursive: true });
  chmodSync(folder, 0o755);
  const isOne = job.files.length === 1;
  const cost = `${folder}.cost`;
  const events = run({
    files: isOne ? [...job.files] : [togetherFile],
    concurrency: 1,
    execArgv: [
      "--import",
      costModule,
      "--import",
      sharedMemoryModule,
      ...(job.hasProperties ? ["--import", seedModule] : []),
    ],
    // Node's own `timeout` stops tests, but not a process that keeps running after them.
    signal: AbortSignal.any([options.signal, AbortSignal.timeout(job.timeoutMs)]),
    env: {
      ...process.env,
      TMPDIR: folder,
      [runMark]: folder,
      [costFile]: cost,
      [clustersFolder]: join(options.folder, "clusters"),
      // Tests read the output of commands.
      FORCE_COLOR: undefined,
      HOLDFAST_TEST_OVERWRITE_READS: "1",
      HOLDFAST_TEST_THOROUGH: job.isThorough ? "1" : undefined,
      ...networkOf(job.network),
      ...(job.startsPrograms ? { NODE_COMPILE_CACHE: options.compileCache } : { HOLDFAST_BUILD: undefined }),
      ...(isOne ? {} : { [filesToRun]: job.files.join("\n") }),
    },
  }) as unknown as AsyncIterable<TestEvent>;
  const reported: TestEvent[] = [];
  for await (const event of events) {
    reported.push(event);
    if (isLive) options.tell(job, [event]);
  }
  if (!isLive) options.tell(job, reported);
  const tookMs = performance.now() - startedAt;
  const workedMs = existsSync(cost) ? Number(readFileSync(cost, "utf8")) : 0;
  rmSync(cost, { force: true });
  const processes = await endLeftBehind(folder);
  const files = filesLeftBehind(folder).map((name) => join(folder, name));
  const keptIn = reported.some(({ type }) => type === "test:fail")
    ? join(options.evidence, basename(job.name))
    : null;
  if (keptIn !== null) for (const file of files) keepEvidence(file, keptIn);
  for (const file of files) rmSync(file, { recursive: true, force: true, maxRetries: 5 });
  const results = reported.flatMap(({ type, data }) =>
    type === "test:pass" || type === "test:fail" ? [data.name] : [],
  );
  return {
    job,
    unreported: isOne ? [] : job.files.filter((file) => !results.includes(file)),
    tookMs,
    workedMs,
    leftBehind: [
      ...processes.map(({ pid, command }) => `and ended now: process ${pid}: ${command}`),
      ...files.map((file) =>
        keptIn === null
          ? `and removed now: ${file}`
          : `and kept in ${relative(process.cwd(), keptIn)}: ${basename(file)}`,
      ),
    ],
  };
}

/** Only logs and reports, because a data directory would be hundreds of megabytes. */
function keepEvidence(path: string, folder: string): void {
  const filter = (each: string) => lstatSync(each).isDirectory() || /\.(log|jsonl?)$/.test(each);
  cpSync(path, join(folder, basename(path)), { recursive: true, filter });
}
