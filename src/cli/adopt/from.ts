/** `holdfast adopt --from` and `--cancel`: start or stop replicating from an external primary. */

import { setTimeout as sleep } from "node:timers/promises";
import { InvalidArgumentError } from "commander";
import {
  addressesOf,
  beginCopy,
  cancelCopy,
  handoverOf,
  inspectRemotePrimary,
  type Obstacle,
  parseOldPrimary,
  watchRoleOf,
} from "../../adapters/adapters.ts";
import type { DataStore, Member, Topology } from "../../core/model/topology.ts";
import { exit, exitWith, reportError } from "../exit.ts";
import { statusOf } from "../fetch-status.ts";
import { paintFor } from "../output/paint.ts";
import { printJson, printResult, progress } from "../output/print.ts";
import { finish } from "./finish.ts";
import { loweredLimits } from "./lowered-limits.ts";
import type { AdoptTarget, FromOptions } from "./options.ts";
import { copyReportLines } from "./report.ts";

/** Validates the URL of `--from`. */
export function readFrom(url: string): string {
  try {
    parseOldPrimary(url);
    return url;
  } catch (error) {
    throw new InvalidArgumentError(error instanceof Error ? error.message : String(error));
  }
}

/** `others` returns the obstacles of the topology or data store that apply to any adoption. */
export async function adoptFrom(
  target: AdoptTarget,
  options: FromOptions,
  others: () => Promise<readonly Obstacle[]>,
): Promise<void> {
  if (options.cancel) return await cancel(target, options);
  if (options.finish) return await finish(target, options);
  await begin(target, options, await others());
}

async function begin(target: AdoptTarget, options: FromOptions, others: readonly Obstacle[]): Promise<void> {
  const { store, member } = target;
  const from = parseOldPrimary(options.from ?? "");
  const phase = handoverOf(member)?.phase;
  if (phase === "adopted" || phase === "taken" || phase === "fenced")
    return reportError(`${member.name} belongs to ${store.name} already`, exit.refused);
  const found = await inspectRemotePrimary({ member, from, runAs: options.pgUser });
  const obstacles = [...others, ...found.survey.obstacles];
  for (const warning of loweredLimits(found.survey, store)) progress()(warning);
  const inspection = { ...found, survey: { ...found.survey, obstacles } };
  const isBlocked = 0 < obstacles.length;
  if (options.dryRun || isBlocked) {
    const { survey, later } = inspection;
    if (options.json)
      printJson({ dataStore: store.name, member: member.name, phase: "none", ...survey, later });
    else
      process.stdout.write(`${copyReportLines(target, inspection, paintFor(process.stdout)).join("\n")}\n`);
    if (isBlocked) exitWith(exit.refused);
    return;
  }
  const where = addressesOf(from);
  const unwatched = await beginCopy(member, inspection);
  if (unwatched !== "" && !options.json)
    process.stderr.write(
      `after the handover, "holdfast status" will be unable to detect whether ${where} accepts writes again: let the role ${watchRoleOf(member.name)} log in to the database postgres on that server (${unwatched})\n`,
    );
  if (!options.wait)
    return printResult(
      options,
      { phase: "following" },
      `the agent of ${member.name} copies ${where}, which is still the primary`,
    );
  await awaitCopy(target, where, options);
}

const pollIntervalMs = 500;
const progressIntervalMs = 5000;

async function awaitCopy({ topology, store, member }: AdoptTarget, where: string, options: FromOptions) {
  const deadline = performance.now() + options.within;
  const report = progress();
  let nextReportAt = performance.now() + 1000;
  for (;;) {
    const memberStatus = await viewOf(topology, store, member, options);
    if (memberStatus?.streaming && memberStatus.lagBytes !== null)
      return printResult(
        options,
        { phase: "following", lagBytes: memberStatus.lagBytes },
        `${member.name} replicates from ${where}, which is still the primary; "holdfast adopt ${store.name} --finish" switches over to Holdfast`,
      );
    if (deadline < performance.now())
      return reportError(
        `${member.name} does not replicate from ${where} yet; its agent keeps trying, and "holdfast status" shows the progress`,
        exit.unreachable,
      );
    if (nextReportAt < performance.now() && !options.json) {
      nextReportAt = performance.now() + progressIntervalMs;
      report(memberStatus?.adoption ?? `waiting for the agent of ${member.region}: start it`);
    }
    await sleep(pollIntervalMs);
  }
}

async function viewOf(
  topology: Topology,
  store: DataStore,
  { name }: Member,
  { tokenFile }: Pick<FromOptions, "tokenFile">,
) {
  const view = await statusOf(topology, tokenFile);
  return view?.dataStores.find((one) => one.name === store.name)?.members.find((one) => one.name === name);
}

async function cancel({ store, member }: AdoptTarget, options: FromOptions): Promise<void> {
  const handover = handoverOf(member);
  if (handover === null)
    return reportError(`${member.name} does not replicate from an external primary`, exit.refused);
  const where = addressesOf(handover.from);
  const leftovers = await cancelCopy(member);
  if (handover.phase === "adopted")
    return printResult(
      options,
      { phase: "adopted" },
      `${where} is no longer monitored; ${member.name} keeps its data`,
    );
  if (leftovers !== "" && !options.json) process.stderr.write(`on ${where}, ${leftovers}\n`);
  printResult(
    options,
    { phase: "cancelled" },
    `${member.name} no longer replicates from ${where}, which is still the primary; remove ${store.name} from holdfast.yaml, and ${member.dataDir} when you no longer need the standby's data`,
  );
}
