/** The steps of `holdfast uninstall`. Each can be repeated after an interruption. */
import { spawnSync } from "node:child_process";
import { existsSync, rmdirSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { terminateServer } from "../../adapters/adapters.ts";
import { hasManagedEtcd } from "../../agent/process/local-etcd-member.ts";
import { hostScope } from "../../core/model/scope.ts";
import { isAlive, primariesIn, shutdownBlockers } from "../../core/model/shutdown-blockers.ts";
import type { StatusView } from "../../core/model/status.ts";
import { hostViews } from "../../core/model/status.ts";
import type { Topology } from "../../core/model/topology.ts";
import { isVoteQuorum, votersByRegionOf } from "../../core/model/voters.ts";
import { writeOutputFile } from "../../host/files/atomic-file.ts";
import { findProgram } from "../../host/find-program.ts";
import { connect } from "../connect.ts";
import { exit, reportError } from "../exit.ts";
import { describeFailure, orReportError } from "../failure.ts";
import { statusOfAll } from "../fetch-status.ts";
import { promptUser } from "../input/prompt.ts";
import { savedLogin } from "../login/login-file.ts";
import { move } from "../maintenance.ts";
import { storeQuorumProblem } from "../store-quorum.ts";
import { installedPaths, unitDirectory } from "../systemd-units.ts";
import { effectiveTopology } from "../topology/effective-topology.ts";
import { runningIn, stopRunning } from "./background.ts";
import { defaultConfigDir, filesIn, type HostDirectories, regionOf, whyUnwritable } from "./host.ts";
import { commandUnitsOf, type InstalledFiles, installedFilesOf, unitsOf } from "./installed-files.ts";
import { printStep } from "./print-step.ts";
import { canAsk } from "./questions.ts";
import { hasSystemd } from "./survey.ts";

export interface UninstallArguments {
  readonly configDir: string;
  /** Default: that of the installed units. */
  readonly stateDir?: string;
  readonly purge?: true;
  readonly dryRun?: true;
  /** Uninstalls even if data stores have no primary without this host. */
  readonly force?: true;
  /** File for the package manager, which removes the rest when this program is gone. */
  readonly purgeList?: string;
}

/** A planned change takes a second or two, and may wait for a standby first. A host that is given up waits no longer for others. */
const handOverWithinMs = { usual: 90_000, forced: 15_000 } as const;

export async function uninstall(given: UninstallArguments): Promise<void> {
  const { configDir, purge, dryRun, purgeList } = given;
  const installed = installedPaths(unitDirectory);
  // Its units may name a topology in another directory.
  const own = configDir === defaultConfigDir ? installed : {};
  const host = { configDir, stateDir: given.stateDir ?? installed.stateDir ?? "/var/lib/holdfast" };
  if (configDir !== defaultConfigDir && host.stateDir === installed.stateDir)
    return reportError(
      `${host.stateDir} belongs to the units of this host, whose configuration directory is ${defaultConfigDir}: name the state directory of ${configDir} with --state-dir`,
      exit.invalid,
    );
  const unwritable = whyUnwritable(host);
  if (unwritable !== null && !dryRun) return reportError(unwritable, exit.refused);
  const file = own.topology ?? filesIn(configDir).topology;
  const region = own.region ?? regionOf(configDir) ?? "";
  const topology = existsSync(file)
    ? await orReportError(() => effectiveTopology(file, host.stateDir).topology)
    : null;
  // The topology may be unreadable. Running processes are stopped regardless.
  process.exitCode = exit.ok;
  const units = inOrder([
    ...unitsOf(host),
    ...commandUnitsOf(host).filter((file) => file.endsWith(".socket")),
  ]);
  const belongings = installedFilesOf(host, topology, region);
  const dataDirs = belongings.servers;
  if (topology !== null && !dryRun && canAsk()) {
    const what = `${region} of ${topology.name} stops on this host${purge ? ", and its secrets and state are removed" : ""}`;
    const answer = await promptUser(`${what}. Go on? [y/N] `);
    if (!/^y(es)?$/i.test(answer ?? "")) return reportError("Nothing was changed.", exit.interrupted);
  }
  const view = topology === null ? null : await statusOfAll(topology, filesIn(configDir).token);
  const isForced = given.force === true;
  // No other host depends on a host whose processes have all stopped.
  const hasProcesses =
    runningIn(host.stateDir) !== null || unitsOf(host).some((unit) => is("is-active", unit));
  const runsHere = view !== null && (hasProcesses || isAlive(view, hostScope(view, region)));
  const quorums = runsHere && topology ? await quorumsNeeded(topology, view, region, configDir) : [];
  if (dryRun) {
    const servers = dataDirs.map((dataDir) => `PostgreSQL in ${dataDir}`);
    const ends = [...units.filter((unit) => !isGuard(unit)), ...servers, ...units.filter(isGuard)];
    return printPlan(
      runsHere ? firstSteps(view, region, isForced ? [] : quorums) : [],
      ends,
      belongings,
      purge === true,
    );
  }
  const mayLeave = runsHere && (quorums.length === 0 || isForced);
  const needs = mayLeave ? await handOver(view, region, host, file, isForced) : quorums;
  if (needs.length > 0 && !given.force)
    return reportError(
      `Nothing was stopped, since this host is needed: ${needs.join("; ")}. To stop it anyway: holdfast server uninstall --force`,
      exit.refused,
    );
  // Write the list now, so that the package manager gets it even if a later step fails.
  if (purgeList !== undefined) writeOutputFile(purgeList, listFor(belongings), 0o600);
  await endAll(units, dataDirs, host);
  if (purge && process.exitCode !== exit.ok)
    return reportError("Nothing was removed, since some processes are still running.", exit.failed);
  if (purge) removeAll(belongings);
  for (const { path, what } of belongings.kept) if (existsSync(path)) printStep("kept", `${path}: ${what}`);
  if (topology !== null) process.stdout.write(`\n${whatIsLeft(topology, region, view)}\n`);
}

/** `view` is the status from before the uninstall, or null if no agent responded. */
function whatIsLeft({ name, regions }: Topology, region: string, view: StatusView | null): string {
  if (view === null) return `No host of ${name} runs, as far as this host can detect.`;
  const others = hostViews(view).filter((one) => one.name !== region && one.agentAlive);
  if (others.length === 0) return `This was the last host of ${name} that ran.`;
  const who = others.map((one) => one.name).join(" and ");
  if (!isVoteQuorum(votersByRegionOf({ regions }), (host) => others.some((one) => one.name === host)))
    return `In ${name}, only ${who} ${others.length === 1 ? "is" : "are"} left, too few to agree on a primary or on a change. If the control store runs on its hosts, writes stop.`;
  return `${who} of ${name} ${others.length === 1 ? "waits" : "wait"} for ${region}. To remove it permanently, delete it from the topology and run "holdfast config apply" on a remaining host (a takeover needs three regions that vote). To replace it with another host, run "holdfast invite ${region}".`;
}

/** What `handOver` would do. */
function firstSteps(view: StatusView, region: string, needs: readonly string[]): readonly string[] {
  return [
    ...needs.map(
      (because) => `without --force nothing would be stopped, since this host is needed: ${because}`,
    ),
    ...(needs.length > 0 ? ["with --force:"] : []),
    ...primariesIn(view, hostScope(view, region)).map(
      ({ name }) => `move    ${name}: to another host, if one can take over`,
    ),
  ];
}

/** Without a majority of the agents or of etcd, primaries on other hosts stop too. */
async function quorumsNeeded(
  topology: Topology,
  view: StatusView,
  region: string,
  configDir: string,
): Promise<readonly string[]> {
  if (!view.dataStores.some(({ primary }) => primary !== null)) return [];
  const scope = hostScope(view, region);
  const votes = shutdownBlockers({ ...view, dataStores: [] }, scope).map(({ because }) => because);
  const { secrets } = filesIn(configDir);
  if (votes.length > 0 || !hasManagedEtcd(secrets)) return votes;
  return [await storeQuorumProblem(topology, view, scope, secrets)].filter((problem) => problem !== null);
}

function printPlan(
  first: readonly string[],
  ends: readonly string[],
  { generated, kept }: InstalledFiles,
  purge: boolean,
): void {
  const all = [
    ...first,
    ...ends.map((what) => `end     ${what}`),
    ...(purge ? generated.map((path) => `remove  ${path}`) : []),
    ...kept.map(({ path, what }) => `keep    ${path}: ${what}`),
  ];
  process.stdout.write(`${all.join("\n") || "Holdfast has no processes or files on this host"}\n`);
}

/**
 * A planned change loses no request. Returns why the data stores still need this host. One without a primary,
 * as when the other hosts are gone already, needs no host.
 */
async function handOver(
  view: StatusView,
  region: string,
  { configDir }: HostDirectories,
  file: string,
  force: boolean,
): Promise<readonly string[]> {
  const { token } = filesIn(configDir);
  const needs: string[] = [];
  const primaries = primariesIn(view, hostScope(view, region));
  const connection =
    primaries.length === 0 ? null : await orReportError(() => connect({ topology: file, tokenFile: token }));
  if (connection === null) return primaries.map(({ name }) => `no switchover of ${name} could be requested`);
  for (const { name } of primaries) {
    const request = { kind: "switchover", dataStore: name, toRegion: null } as const;
    // PEOPLE-4
    const withLogin = (error: Error & { code?: string }) => {
      const own = error.code === "HOLDFAST_REQUEST_FORBIDDEN" && savedLogin(connection.login) !== null;
      return own ? move(connect({ topology: file }), request, "uninstall") : Promise.reject(error);
    };
    const refused = await Promise.race([
      move(connection, request, "uninstall").catch(withLogin),
      sleep(handOverWithinMs[force ? "forced" : "usual"], "no member took over in time", { ref: false }),
    ]).catch((error: Error) => describeFailure(error)?.text.split("\n")[0] ?? error.message);
    if (refused === "") printStep("moved", `${name}: its primary is on another host`);
    else needs.push(`the primary of ${name} could not be moved to another host: ${refused}`);
  }
  return needs;
}

/** The agent goes first, then PostgreSQL, and its guards after both. */
function inOrder(units: readonly string[]): readonly string[] {
  const order = ["backup.timer", "backup", "agent", "command", "edge", "fencer", "etcd"];
  const rank = (unit: string) => order.findIndex((name) => unit.startsWith(`holdfast-${name}`));
  return [...units].sort((a, b) => rank(a) - rank(b));
}

const isGuard = (unit: string) => !/^holdfast-(backup\.|agent\.|command-)/.test(unit);

async function endAll(
  units: readonly string[],
  dataDirs: readonly string[],
  { stateDir }: HostDirectories,
): Promise<void> {
  const pid = runningIn(stateDir);
  const because = pid === null ? "" : await stopRunning(pid);
  if (because !== "") reportError(because, exit.failed);
  else if (pid !== null) printStep("ended", "all background processes");
  end(units.filter((unit) => !isGuard(unit)));
  // Commands of other accounts, which outlive their sockets.
  if (hasSystemd() && units.some((unit) => unit.endsWith(".socket")))
    spawnSync("systemctl", ["stop", "holdfast-command-*@*.service"]);
  for (const dataDir of dataDirs)
    if (await terminateServer(dataDir)) printStep("ended", `PostgreSQL in ${dataDir}`);
  end(units.filter(isGuard));
}

/** Also checks the output, because `is-enabled` succeeds for a unit that only a timer starts. */
function is(what: "is-active" | "is-enabled", unit: string): boolean {
  const { status, stdout } = spawnSync("systemctl", [what, unit], { encoding: "utf8" });
  return status === 0 && stdout.trim() !== "static";
}

/** Also works without a running systemd, as in an image, by removing the links that would start the units. */
function end(units: readonly string[]): void {
  if (units.length === 0 || findProgram("systemctl") === null) return;
  const living = units.filter((unit) => is("is-enabled", unit) || is("is-active", unit));
  const args = ["disable", ...(hasSystemd() ? ["--now"] : []), ...units];
  const { status, stderr } = spawnSync("systemctl", args, { encoding: "utf8" });
  // The other units are stopped regardless.
  if (status !== 0) reportError(`systemctl ${args.join(" ")}: ${stderr.trim()}`, exit.failed);
  else if (living.length > 0) printStep("ended", living.join(", "));
}

function removeAll({ generated, directories }: InstalledFiles): void {
  for (const path of generated) {
    // Leave file systems that are mounted below it alone.
    const { stderr } = spawnSync("rm", ["-rf", "--one-file-system", "--", path], { encoding: "utf8" });
    if (existsSync(path)) reportError(`could not remove ${path}: ${stderr.trim()}`, exit.failed);
    else printStep("removed", path);
  }
  for (const directory of directories)
    try {
      rmdirSync(directory);
      printStep("removed", directory);
    } catch {
      // The directory contains preserved files, or is a mount point.
    }
  if (hasSystemd()) spawnSync("systemctl", ["daemon-reload"]);
}

/** Read by the package's `postrm`. */
function listFor({ generated, directories, kept }: InstalledFiles): string {
  const lines = [
    ...generated.map((path) => ["made", path]),
    ...directories.map((path) => ["folder", path]),
    ...kept.map(({ path, what }) => ["kept", path, what]),
  ];
  // A name with a line feed would read as another line.
  const readable = lines.filter((words) => !words.some((word) => /[\t\n]/.test(word)));
  return readable.map((words) => `${words.join("\t")}\n`).join("");
}
