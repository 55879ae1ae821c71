/** `holdfast adopt --finish`: moves writes from an external primary to the member that replicates from it. */

import { spawn } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import {
  addressesOf,
  cancelHandoverOrder,
  findHandoverNotes,
  findHandoverObstacles,
  type Handover,
  handoverOf,
  inspectOldPrimary,
  type Obstacle,
  orderHandover,
  reportStopFailure,
} from "../../adapters/adapters.ts";
import { poll } from "../../host/poll.ts";
import { exit, exitWith, reportError } from "../exit.ts";
import { statusOf } from "../fetch-status.ts";
import { paintFor } from "../output/paint.ts";
import { printJson, printResult } from "../output/print.ts";
import { type AdoptTarget, clientAddressOf, type FromOptions } from "./options.ts";
import { obstacleLines } from "./report.ts";

export async function finish(target: AdoptTarget, options: FromOptions): Promise<void> {
  const { store, member } = target;
  const handover = handoverOf(member);
  if (handover === null || handover.phase === "cancelled")
    return reportError(
      `${member.name} does not replicate from an external primary: begin with "holdfast adopt ${store.name} --from postgres://..."`,
      exit.refused,
    );
  if (handover.phase === "adopted")
    return printResult(options, { phase: "adopted" }, `${member.name} has taken over writes already`);
  const where = addressesOf(handover.from);
  const isFollowing = handover.phase === "following";
  const obstacles = isFollowing ? await findObstacles(target, handover, options) : [];
  const notes = isFollowing && !options.oldIsGone ? await findHandoverNotes(handover) : [];
  if (options.dryRun || 0 < obstacles.length) {
    if (options.json)
      printJson({ dataStore: store.name, member: member.name, phase: handover.phase, obstacles, notes });
    else {
      const lines = [
        `${member.name} takes over the writes of ${where}, which pause for 1 to 2 s (4 s on a busy host); ${describeStop(where, options)}`,
        ...notes,
        ...obstacleLines(obstacles, "the handover", paintFor(process.stdout)),
      ];
      process.stdout.write(`${lines.join("\n")}\n`);
    }
    if (0 < obstacles.length) exitWith(exit.refused);
    return;
  }
  await orderHandover(member, stopMethodOf(options));
  await awaitWrites(target, handover, options, notes);
}

function stopMethodOf({ oldIsGone, stopCommand }: FromOptions): Handover["stop"] {
  return oldIsGone ? "gone" : stopCommand === undefined ? "agent" : "person";
}

function describeStop(where: string, options: FromOptions): string {
  if (options.oldIsGone)
    return `${where} is assumed to be lost, along with any writes that the standby lacks`;
  const how = options.stopCommand === undefined ? "is stopped" : `is stopped with: ${options.stopCommand}`;
  return `${where} ${how}, and refuses writes when it is started again`;
}

async function findObstacles(
  { topology, store, member }: AdoptTarget,
  handover: Handover,
  options: FromOptions,
): Promise<readonly Obstacle[]> {
  const found: Obstacle[] = [];
  const hostOf = (name: string) => topology.regions.find((one) => one.name === name)?.agent?.host ?? name;
  const view = await statusOf(topology, options.tokenFile);
  const unresponsive =
    view?.regions.filter(({ agentAlive, hasAgent }) => !agentAlive && hasAgent !== false) ?? [];
  for (const { name } of unresponsive)
    found.push({
      what: `the agent of ${name} does not respond, and all agents must run to create the first primary`,
      command: `ssh ${hostOf(name)} systemctl start holdfast-agent`,
    });
  if (view === null)
    found.push({
      what: "no agent answers",
      command: "systemctl start holdfast-agent, or name the token of the agents with --token-file",
    });
  const memberStatus = view?.dataStores
    .find((one) => one.name === store.name)
    ?.members.find((one) => one.name === member.name);
  if (memberStatus && !memberStatus.streaming && !options.oldIsGone)
    found.push({
      what: `${member.name} does not replicate from ${addressesOf(handover.from)} now: ${memberStatus.adoption ?? memberStatus.state}`,
      command: "holdfast status",
    });
  if (stopMethodOf(options) === "agent") found.push(...(await findHandoverObstacles(handover)));
  return found;
}

const pollIntervalMs = 20;

/** Waits for the handover, then prints `notes` for the old primary's consumers. */
async function awaitWrites(
  target: AdoptTarget,
  before: Handover,
  options: FromOptions,
  notes: readonly string[],
): Promise<void> {
  const { store, member } = target;
  const where = addressesOf(before.from);
  const deadline = performance.now() + options.within;
  let hasStopped = false;
  for (;;) {
    const handover = handoverOf(member);
    if (handover?.phase === "adopted") break;
    if (handover?.phase === "following" && handover.problem !== "")
      return reportError(handover.problem, exit.failed);
    if (handover === null || handover.phase === "following" || handover.phase === "cancelled")
      return reportError(
        `the handover was cancelled by another command, and ${where} is still the primary`,
        exit.refused,
      );
    if (handover.phase === "fenced" && options.stopCommand !== undefined && !hasStopped) {
      hasStopped = true;
      void runCommand(options.stopCommand).then((failure) =>
        failure === "" ? undefined : reportStopFailure(member, failure),
      );
    }
    if (deadline < performance.now()) {
      const isCancelled = await cancelHandoverOrder(member);
      const because = isCancelled
        ? `no agent has started the handover, and ${where} is still the primary`
        : `the handover has begun, and the agent of ${member.name} continues it`;
      return reportError(`${because}: see "holdfast status"`, exit.unreachable);
    }
    await sleep(pollIntervalMs);
  }
  const problem = await checkOldPrimary(before);
  if (problem !== "") return reportError(problem, exit.failed);
  const others = store.members.filter(({ name }) => name !== member.name).map(({ name }) => name);
  const rest =
    others.length === 0 ? "" : `; "holdfast status" shows when ${others.join(" and ")} can take over from it`;
  printResult(
    options,
    { phase: "adopted", member: member.name },
    [
      `${member.name} is the primary of ${store.name}: connect clients to ${clientAddressOf(target)}; ${where} accepts no writes any more${rest}`,
      ...decommissionAdvice(before, options),
      ...notes,
    ].join("\n"),
  );
}

/** Returns the manual steps that keep the old cluster from accepting writes again. */
function decommissionAdvice({ from, manager }: Handover, { oldIsGone }: FromOptions): readonly string[] {
  if (manager !== "")
    return [
      `${manager} would promote a server of the old cluster again: disable it on all its hosts, and do not end its maintenance mode before that`,
    ];
  if (!oldIsGone) return [];
  return [
    `if ${addressesOf(from)} comes back, it accepts writes that Holdfast does not replicate: remove its data, or create the file standby.signal in its data directory`,
  ];
}

/** Resolves with an error message, or an empty string on success. */
function runCommand(command: string): Promise<string> {
  return new Promise((resolve) => {
    const child = spawn("sh", ["-c", command], { stdio: ["ignore", process.stderr, process.stderr] });
    child.once("error", (error) => resolve(`"${command}" did not start: ${error.message}`));
    child.once("close", (code, signal) =>
      resolve(code === 0 ? "" : `"${command}" exited with ${signal ?? code}`),
    );
  });
}

/** Longer than a service manager takes to restart a server. */
const oldPrimaryWatchMs = 3000;

/** Resolves with a problem if the old primary accepts writes again. */
async function checkOldPrimary({ from }: Handover): Promise<string> {
  if (
    !(await poll(200, oldPrimaryWatchMs, async () => (await inspectOldPrimary(from, 1000)).kind === "writes"))
  )
    return "";
  return `the old primary ${addressesOf(from)} accepts writes again, which Holdfast does not replicate: stop it now, and whatever has started it`;
}
