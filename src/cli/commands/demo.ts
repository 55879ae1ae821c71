/** `holdfast demo`: three regions, a service, load, and faults of your choice. */

import { existsSync, readdirSync, rmdirSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { type Command, InvalidArgumentError, Option } from "commander";
import { leaseProfiles, type ProfileName } from "../../core/model/profile.ts";
import { version } from "../../core/model/version.ts";
import { type Demo, startDemo, writeReport } from "../../lab/demo.ts";
import { archiveIn } from "../../lab/dropped-table.ts";
import { showEventual } from "../../lab/eventual-demo.ts";
import { type FaultName, faultTexts, isFault } from "../../lab/faults.ts";
import { whyNoHungDisk } from "../../lab/hung-disk.ts";
import { LiveView } from "../../lab/live.ts";
import { isLabState, runningDemoOf } from "../../lab/net/state-file.ts";
import { renderReportPage } from "../../lab/report/page.ts";
import { brokeSafety } from "../../lab/report/report.ts";
import { saveEvidence } from "../../lab/saved-evidence.ts";
import { whyNoDistance } from "../../lab/scenarios/requirements.ts";
import { demoStateFile } from "../connect.ts";
import { exit, exitWith, reportError } from "../exit.ts";
import { parseRpo, parseSpan } from "../input/span.ts";
import { distanceOption } from "../lab/distance-option.ts";
import { summarizeReport } from "../lab/report-summary.ts";
import { beginSession, scheduleExit, untilAborted } from "../lab/session.ts";
import { paintFor } from "../output/paint.ts";

interface Options {
  readonly once?: boolean;
  readonly fault: FaultName;
  readonly region?: string;
  readonly for?: number;
  readonly json?: string;
  readonly html?: string;
  readonly profile: ProfileName;
  readonly delays?: number;
  readonly distance?: number;
  readonly mode: "auto" | "approve";
  readonly witness?: boolean;
  readonly tls?: boolean;
  readonly store: "embedded" | "etcd";
  readonly rto?: number;
  readonly rpo?: number;
  readonly orders: number;
  readonly reads: number;
  readonly load: boolean;
  readonly dns?: boolean;
  readonly eventual?: boolean;
  readonly state: string;
  readonly folder?: string;
}

/** What recovery may take, so that the verdict means something: the promise of the profile, and validation after it. */
const rtoMs: Readonly<Record<ProfileName, number>> = {
  fitted: 10_000,
  fast: 5000,
  balanced: 10_000,
  cautious: 25_000,
};

/** A short stall is ridden out first. */
const hungDiskRtoMs = 15_000;

export function register(program: Command): void {
  program
    .command("demo")
    .description("run a service with PostgreSQL in three simulated regions on this machine, and break one")
    .option(
      "--once",
      "run one rehearsal and exit: load, fault, recovery, return of the region as a standby, failback, verdict",
    )
    .addOption(
      new Option("--fault <name>", "with --once: the fault to inject")
        .choices(Object.keys(faultTexts))
        .default("region-kill"),
    )
    .option("--region <name>", "region to break; default: the region of the primary")
    .option(
      "--for <span>",
      "how long the fault lasts, such as 8s. Default: 8s, store-loss 60s, region-errors, region-slow and disk-hang 20s; primary-crash, flap, agent-kill and switchover have no duration",
      parseSpan,
    )
    .option("--json <file>", "with --once: write the report as JSON")
    .option("--html <file>", "with --once: write the report as one self-contained HTML page")
    .addOption(
      new Option("--profile <name>", "lease profile").choices(Object.keys(leaseProfiles)).default("fitted"),
    )
    .option(
      "--delays <span>",
      "with --profile fitted: begin as if the agents had run for an hour and had measured no delay longer than this, such as 20ms. Default: the agents start without measurements, like those of a new installation",
      parseSpan,
    )
    .addOption(
      new Option("--mode <name>", "who decides on a failover: the agents automatically, or you")
        .choices(["auto", "approve"])
        .default("auto"),
    )
    .addOption(
      distanceOption(
        "Needs Linux and root. Add --store etcd for a control store at that distance too",
      ).conflicts(["dns", "eventual"]),
    )
    .option("--witness", "the third region holds no data and only votes")
    .option("--tls", "the regions use TLS with one another, with certificates of their own")
    .addOption(
      new Option(
        "--store <kind>",
        "control store: one local file, or an etcd member in each region (needs etcd installed)",
      )
        .choices(["embedded", "etcd"])
        .default("embedded"),
    )
    .option(
      "--rto <span>",
      "recovery time objective for the verdict; default: 5s with the profile fast, 25s with cautious, else 10s; at least 15s for disk-hang",
      parseSpan,
    )
    .option(
      "--rpo <span>",
      "recovery point objective, such as 2s. Makes replication asynchronous; the verdict then checks the age of lost writes, not their number. Default: synchronous, no acknowledged write may be lost",
      parseRpo,
    )
    .option(
      "--orders <n>",
      "orders per second, 0 to 10000. Without this option and --reads, the demo lowers both on a slow machine",
      parseRate,
      50,
    )
    .option("--reads <n>", "reads per second, 0 to 10000", parseRate, 100)
    .option(
      "--dns",
      "give clients only a DNS name, which edges serve with a TTL of a second, through a real resolver (needs unbound installed)",
    )
    .option(
      "--eventual",
      "show active-active replication: two regions that are cut off from each other keep accepting writes, and converge afterwards. With --no-load it then keeps running",
    )
    .option("--no-load", "generate no load; you bring clients and faults")
    .option(
      "--state <file>",
      "file for addresses, connection strings and process ids, removed at the end. A second demo in the same directory needs another one, except with --once",
      demoStateFile,
    )
    .option(
      "--folder <path>",
      "keep all data in this directory, which must be empty or new; default: a temporary directory that is removed at the end",
    )
    .addHelpText(
      "after",
      `\nFaults:\n${Object.entries(faultTexts)
        .map(([name, text]) => `  ${name.padEnd(14)} ${text}`)
        .join("\n")}`,
    )
    .action(run);
}

/**
 * While a table is gone, edges hold and retry every request: at the usual rates that leaves two cores no time
 * for the restore.
 */
function ratesOf(options: Options, command: Command): { readonly orders: number; readonly reads: number } {
  const rate = (name: "orders" | "reads") =>
    options.fault === "drop-table" && command.getOptionValueSource(name) === "default"
      ? options[name] / 5
      : options[name];
  return { orders: rate("orders"), reads: rate("reads") };
}

async function run(options: Options, command: Command): Promise<void> {
  const { stop, elapsed } = beginSession();
  const occupied = whyOccupied(options);
  if (occupied !== null) return reportError(occupied, exit.invalid);
  const withDisks = options.fault === "disk-hang";
  if (withDisks && options.folder !== undefined)
    return reportError("the volumes of disk-hang are removed at the end: leave out --folder", exit.usage);
  const noDisks = withDisks ? whyNoHungDisk() : null;
  if (noDisks !== null) return reportError(noDisks, exit.refused);
  const noDistance = options.distance === undefined ? null : whyNoDistance(options.distance);
  if (noDistance !== null) return reportError(noDistance, exit.refused);
  const other = runningDemoOf(options.state);
  // A rehearsal that ends by itself needs no address file.
  const needsStateFile = !options.once || options.state !== demoStateFile;
  if (other !== null && needsStateFile)
    return reportError(
      `a demo runs here already (process ${other}), and keeps its addresses in ${options.state}: stop it, or name another file with --state`,
      exit.refused,
    );

  let view: LiveView | null = null;
  const log = (text: string) => {
    if (view) view.reportProgress(text);
    else process.stderr.write(`${elapsed()}  ${text}\n`);
  };
  let demo: Demo | null = null;
  let isShown = false;
  try {
    if (options.eventual) {
      const print = (text: string) => void process.stdout.write(text);
      const stateFile = options.load || options.once ? null : options.state;
      await showEventual({ reportProgress: log, print, signal: stop.signal, stateFile });
      isShown = true;
      return;
    }
    demo = await startDemo({
      profile: options.profile,
      mode: options.mode,
      ...(options.delays !== undefined && { delaysMs: options.delays }),
      witness: options.witness ?? false,
      tls: options.tls ?? false,
      store: options.store,
      rtoMs: options.rto ?? Math.max(rtoMs[options.profile], withDisks ? hungDiskRtoMs : 0),
      withDisks,
      roundTripMs: options.distance,
      rpoMs: options.rpo ?? 0,
      folder: options.folder === undefined ? null : resolve(options.folder),
      stateFile: other === null ? resolve(options.state) : null,
      withLoad: options.load && !options.once,
      withNames: options.dns ?? false,
      ...(options.once && options.fault === "drop-table" && { archive: archiveIn }),
      rates: ratesOf(options, command),
      // At a distance, the measurement would be one of round trips.
      fitsRates:
        options.load &&
        options.distance === undefined &&
        ["orders", "reads"].every((name) => command.getOptionValueSource(name) === "default"),
      version,
      reportProgress: log,
      signal: stop.signal,
    });
    if (options.once) await runDrillOnce(demo, options, log);
    else {
      if (process.stdout.isTTY && options.load) view = openView(demo, stop);
      else
        log(
          `ready: "holdfast status --state ${options.state}", "holdfast test drill run region-kill --state ${options.state}"; Ctrl-C stops and removes everything`,
        );
      await untilAborted(stop.signal);
    }
  } catch (error) {
    if (!stop.signal.aborted) reportError(`the demo ended: ${(error as Error).message}`, exit.failed);
  } finally {
    view?.close();
    view = null;
    if (!options.eventual) log("stopping all processes");
    await demo?.close();
    if (options.state === demoStateFile) removeIfEmpty(dirname(demoStateFile));
    if (stop.signal.aborted && (options.once || !(demo || isShown))) exitWith(exit.interrupted);
    scheduleExit();
  }
}

/**
 * A demo writes to its directory, and overwrites and finally deletes its state file, so neither may already
 * be in use.
 */
function whyOccupied({ folder, state }: Options): string | null {
  const there = folder === undefined ? [] : listIfAny(resolve(folder));
  if (there === null) return `${folder} is not a directory; choose an empty or new directory`;
  if (there.length > 0) {
    const shown = `${there.slice(0, 3).join(", ")}${there.length > 3 ? ", ..." : ""}`;
    return `${folder} already contains files (${shown}); choose an empty or new directory`;
  }
  if (!existsSync(resolve(state)) || isLabState(resolve(state))) return null;
  return `${state} already exists and was not written by a demo; choose another file with --state`;
}

function removeIfEmpty(directory: string): void {
  try {
    rmdirSync(directory);
  } catch {
    // A user or another demo keeps files there.
  }
}

/** Returns null if the path is not a directory. */
function listIfAny(path: string): readonly string[] | null {
  try {
    return readdirSync(path).sort();
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "ENOENT" ? [] : null;
  }
}

async function runDrillOnce(demo: Demo, options: Options, log: (text: string) => void): Promise<void> {
  const report = await demo.rehearse({
    fault: options.fault,
    region: options.region ?? null,
    durationMs: options.for ?? null,
  });
  if (options.json) writeReport(resolve(options.json), `${JSON.stringify(report, null, 2)}\n`);
  if (options.html) writeReport(resolve(options.html), renderReportPage(report));
  process.stdout.write(summarizeReport(report, paintFor(process.stdout)));
  if (demo.dnsClient)
    process.stdout.write(
      `    a client that knows only the DNS name waited for a region at most ${Math.round(demo.dnsClient.longestMs)} ms; resolvers cache the record for 1000 ms\n`,
    );
  for (const file of [options.json, options.html]) if (file) log(`written: ${file}`);
  if (brokeSafety(report))
    log(`the report, every request and all logs are kept in ${saveEvidence(demo.world.layout.root, report)}`);
  exitWith(report.objectivesMet ? exit.ok : exit.objectivesNotMet);
}

const keys: Readonly<Record<string, FaultName>> = {
  k: "region-kill",
  f: "region-freeze",
  c: "primary-crash",
  a: "agent-freeze",
  l: "store-loss",
  e: "region-errors",
  s: "region-slow",
  d: "disk-hang",
};

function openView(demo: Demo, stop: AbortController): LiveView {
  const hints = Object.entries(keys).map(([key, fault]) => `${key} ${fault}`);
  const view = new LiveView({
    observer: demo.observer,
    stats: () => demo.stats(),
    regions: demo.world.layout.regions.map((region) => region.name),
    memberRegion: Object.fromEntries(
      demo.topology.dataStores.flatMap((store) =>
        store.members.map((member) => [member.name, member.region]),
      ),
    ),
    // In lines that fit into 80 columns.
    hint: `${hints.slice(0, 5).join("  ")}\n${hints.slice(5).join("  ")}  q quit`,
    paint: paintFor(process.stdout),
  });
  if (process.stdin.isTTY) {
    process.stdin.setRawMode(true);
    process.stdin.resume();
    process.stdin.on("data", (data) => {
      const key = data.toString();
      if (key === "q" || key === "\u0003") {
        process.stdin.setRawMode(false);
        process.stdin.pause();
        return stop.abort(new Error("interrupted"));
      }
      const fault = keys[key];
      if (!fault || !isFault(fault)) return;
      const started = demo.control.begin(fault, null, null);
      if (typeof started === "string") view.reportProgress(started);
    });
  }
  return view;
}

function parseRate(text: string): number {
  const rate = Number(text);
  if (!Number.isFinite(rate) || rate < 0 || rate > 10_000)
    throw new InvalidArgumentError("must be a number from 0 to 10000");
  return rate;
}
