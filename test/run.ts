/**
 * Runs the tests of a tier, side by side where they do not disturb one another. The runner retries no test.
 *
 * Processes and files that a test leaves behind are removed, named, and count as a failure.
 */
import { accessSync, constants, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { spec as Spec, type TestEvent } from "node:test/reporters";
import { fileURLToPath } from "node:url";
import { useCheckoutBuild } from "../scripts/build/checkout.ts";
import { readCommandLine } from "./runner/command-line.ts";
import { watchIdle } from "./runner/idle.ts";
import { endLeftBehind } from "./runner/left-behind.ts";
import { needsBuild } from "./runner/needs.ts";
import { addEvent, hasFailed, noOutcome, type Outcome, sumOf } from "./runner/outcome.ts";
import { giveOwnNetworks } from "./runner/own-network.ts";
import { capacity, type Job, planOf } from "./runner/plan.ts";
import { makeRunFolder } from "./runner/run-folder.ts";
import { type Finished, runSideBySide } from "./runner/side-by-side.ts";
import { saveDurations } from "./runner/tiers.ts";

const root = fileURLToPath(new URL("..", import.meta.url));
process.chdir(root);

const { selection, title, allowsSkips, savesDurations, countsFile } = readCommandLine(root);
const jobs = planOf(root, selection);

// A build takes some seconds, which a few files of the fast tier would not win back.
if (jobs.some(({ files }) => files.some(needsBuild))) await useCheckoutBuild();

const folder = makeRunFolder();

const stopping = new AbortController();
let interruptedBy: NodeJS.Signals | null = null;
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const)
  process.on(signal, () => {
    // A second signal exits immediately.
    if (interruptedBy)
      void endLeftBehind(folder).then(
        () => process.exit(1),
        () => process.exit(1),
      );
    interruptedBy = signal;
    stopping.abort();
  });

/** By job. */
const outcomes = new Map<string, Outcome>();
/** The outcomes that belong to no job. */
const whole = noOutcome();
const times = new Map<string, Pick<Finished, "tookMs" | "workedMs">>();
const lines: string[] = [];
const startedAt = performance.now();
const idleShare = watchIdle();

const report = new Spec();
report.pipe(process.stdout, { end: false });
say(title);
const whyNoNetworks = giveOwnNetworks(join(folder, "node"));
if (whyNoNetworks !== null)
  say(`test files run one after the other: they can have no networks of their own here (${whyNoNetworks})`);
else if (jobs.length > 1) say("test files run side by side, each in a network of its own");

const compileCache = makeCompileCache();
const running = runSideBySide(jobs, {
  folder,
  capacity: whyNoNetworks === null ? capacity : 1,
  compileCache,
  evidence: join(root, "test-evidence"),
  signal: stopping.signal,
  tell,
});
for await (const { job, leftBehind, unreported, ...time } of running) {
  times.set(job.name, time);
  outcomeOf(job.name).problems.push(...leftBehind.map((what) => `left behind by ${job.name}, ${what}`));
  outcomeOf(job.name).problems.push(...unreported.map((file) => `${file} reported no result`));
}
if (interruptedBy) whole.problems.push(`interrupted by ${interruptedBy}: not all tests were run`);
rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
await new Promise((resolve) => report.on("end", resolve).end());

const all = [...outcomes.values(), whole];
const leftOut = Map.groupBy(
  all.flatMap((each) => each.leftOut),
  (because) => because,
);
for (const [because, { length }] of leftOut)
  lines.push(`LEFT OUT (${length} ${length === 1 ? "test" : "tests"}) ${because}`);
if (!allowsSkips && leftOut.size > 0)
  whole.problems.push(
    "no test may be skipped in the fast tier, or with CI=true (run scripts/install-test-parts.sh)",
  );
if (savesDurations)
  saveDurations(root, new Map([...times].map(([name, { tookMs }]) => [name, tookMs / 1000])));
lines.push(...all.flatMap(({ problems }) => problems.map((problem) => `✖ ${problem}`)));
const byTime = [...times].sort(([, a], [, b]) => b.tookMs - a.tookMs);
const seconds = (ms: number) => `${(ms / 1000).toFixed(1).padStart(7)} s`;
const timeLine = ([file, { tookMs, workedMs }]: (typeof byTime)[number]) =>
  `${seconds(tookMs)} ${seconds(workedMs)}  ${file}`;
const timesFile = join(compileCache, "times.txt");
const areTimesKept = existsSync(compileCache);
if (areTimesKept)
  writeFileSync(timesFile, `${[...byTime.map(timeLine), ...timesBefore()].sort().reverse().join("\n")}\n`);
const failed = [...outcomes].filter(([, outcome]) => hasFailed(outcome));
lines.push(...failed.map(([name, { failing }]) => `FAILED ${name}: ${failing.join("; ")}`));
lines.unshift(
  "",
  `slowest jobs, each with the time that it had a processor${areTimesKept ? ` (all: ${relative(root, timesFile)})` : ""}:`,
  ...byTime.slice(0, 8).map(timeLine),
  `processors had nothing to do for ${Math.round(100 * idleShare())} % of the time`,
  "",
);
const sum = sumOf(all);
const retried = lines.filter((line) => line.startsWith("RETRIED ")).length;
// The release commits these counts, and the text of a problem can have this machine's paths.
const failedTests = failed.flatMap(([name, { failing }]) =>
  failing.length === 0 ? [name] : failing.map((one) => `${name}: ${one}`),
);
if (countsFile)
  writeFileSync(
    countsFile,
    `${JSON.stringify({ ...sum, retried, ...(failedTests.length > 0 && { failedTests }) })}\n`,
  );
const closing = { ...sum, duration_ms: Math.round(performance.now() - startedAt) };
const word: Readonly<Record<string, string>> = { passed: "pass", failed: "fail" };
for (const [name, count] of Object.entries(closing)) lines.push(`ℹ ${word[name] ?? name} ${count}`);
process.stdout.write(`${lines.join("\n")}\n`, () => process.exit(sum.failed + sum.cancelled > 0 ? 1 : 0));

function outcomeOf(name: string): Outcome {
  const known = outcomes.get(name) ?? noOutcome();
  outcomes.set(name, known);
  return known;
}

/** The compile cache stays beside the packages for the next run, because hundreds of processes load the same files. */
function makeCompileCache(): string {
  const kept = join(root, "node_modules", ".cache", "holdfast-test");
  try {
    mkdirSync(kept, { recursive: true, mode: 0o755 });
    accessSync(kept, constants.W_OK);
    return kept;
  } catch {
    // The clone belongs to another user.
    return join(folder, "compiled");
  }
}

/** Keeps the lines of files that this run skipped. Each line begins with the seconds, at a fixed width. */
function timesBefore(): readonly string[] {
  const lines = existsSync(timesFile) ? readFileSync(timesFile, "utf8").trimEnd().split("\n") : [];
  return lines.filter((line) => !times.has(line.replace(/^.* s {2}/, "")));
}

function tell(job: Job, events: readonly TestEvent[]): void {
  if (jobs.length > 1 && !outcomes.has(job.name)) say(`— ${job.name}`);
  for (const event of events) {
    addEvent(outcomeOf(job.name), event, root);
    // A test that repeats an invalid measurement says so, and the summary shows it again.
    if (event.type === "test:stdout") lines.push(...(event.data.message.match(/^RETRIED .*/gm) ?? []));
    // Drops a job's own summary, because the run prints one.
    const isClosing = event.type === "test:diagnostic" && event.data.file === undefined;
    if (!isClosing && event.type !== "test:summary") report.write(event);
  }
}

function say(message: string): void {
  report.write({ type: "test:stdout", data: { file: "", message: `${message}\n` } });
}
