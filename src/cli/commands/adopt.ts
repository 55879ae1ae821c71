/**
 * `holdfast adopt`: make a running PostgreSQL cluster the first primary of a data store, in its own
 * directory.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { type Command, Option } from "commander";
import {
  addressesOf,
  adoptionOf,
  handoverOf,
  inspectCluster,
  markForAdoption,
  maskUnit,
} from "../../adapters/adapters.ts";
import type { DataStore, Member, Topology } from "../../core/model/topology.ts";
import { adoptFrom, readFrom } from "../adopt/from.ts";
import { loweredLimits } from "../adopt/lowered-limits.ts";
import { type AdoptTarget, clientAddressOf, type FromOptions } from "../adopt/options.ts";
import { reportLines } from "../adopt/report.ts";
import { exit, exitWith, fail, reportError } from "../exit.ts";
import { statusOf } from "../fetch-status.ts";
import { absolutePath, requireStore } from "../host-options.ts";
import { spanOption } from "../input/span.ts";
import { paintFor } from "../output/paint.ts";
import { printJson, printResult, progress } from "../output/print.ts";
import { topologyForCommand } from "../topology/effective-topology.ts";
import { defaultFile } from "../topology/topology-file.ts";

interface Options extends FromOptions {
  readonly topology: string;
  readonly dataDir?: string;
  readonly member?: string;
  readonly superuser?: string;
}

export function register(program: Command): void {
  program
    .command("adopt")
    .description("make an existing PostgreSQL cluster the first primary of a data store")
    .argument("<data-store>", "data store that gets the cluster as its first primary")
    .addOption(new Option("--topology <file>", "topology file").env("HOLDFAST_TOPOLOGY").default(defaultFile))
    .option(
      "--data-dir <dir>",
      "the cluster's data directory; default: the member's dataDir. If they differ, dataDir becomes a link to the cluster's directory",
      absolutePath,
    )
    .addOption(
      new Option(
        "--from <url>",
        "replicate from a primary on another host, such as postgres://postgres@10.1.0.7:5432, which stays the primary until --finish. The user must be a superuser. A password can be in PGPASSWORD. With several hosts (postgres://postgres@10.9.0.1,10.9.0.2/) Holdfast uses the one that accepts writes. Parameters: sslmode, sslrootcert, sslcert, sslkey, as in libpq",
      )
        .argParser(readFrom)
        .conflicts(["dataDir", "superuser", "finish"]),
    )
    .addOption(
      new Option(
        "--finish",
        "stop the primary that was named with --from, and take over its writes",
      ).conflicts(["dataDir", "cancel"]),
    )
    .addOption(
      new Option(
        "--stop-command <command>",
        "with --finish: the shell command that stops the old primary. Default: a fast shutdown through SQL",
      ).conflicts(["oldIsGone"]),
    )
    .option(
      "--old-is-gone",
      "with --finish: the old primary is permanently lost, and no other server has replaced it as primary. Writes that the standby has not received are lost",
    )
    .addOption(
      new Option(
        "--cancel",
        "stop replicating from the primary that was named with --from, and remove Holdfast's slot and role from it; the standby's data stays on disk. After the handover: stop monitoring the old primary",
      ).conflicts(["dataDir", "from"]),
    )
    .option(
      "--member <name>",
      "member that the cluster becomes; default: the one on this host that replicates from an external primary, else the first promotable one",
    )
    .option(
      "--superuser <name>",
      "a superuser of the cluster, who can log in at its socket without a password; default: the user that owns its files",
    )
    .option(
      "--pg-user <name>",
      "user that PostgreSQL runs as, if you are root; default: the same as for agents",
    )
    .option("--token-file <file>", "file with the agents' bearer token", "/etc/holdfast/secrets/token")
    .option("--dry-run", "show the findings, the planned changes and any obstacles; change nothing")
    .option("--no-wait", "do not wait until the agent has taken over the cluster")
    .addOption(
      spanOption(
        "--within <span>",
        "how long to wait, such as 10m. The agent can still take over the cluster later",
        "5m",
      ),
    )
    .option("--json", "print the findings and the result as JSON")
    .action(run);
}

async function run(name: string, options: Options): Promise<void> {
  const { topology } = topologyForCommand(options.topology);
  const place = findPlace(topology, name, options);
  const { store, member } = place;
  const { from, finish, cancel, stopCommand, oldIsGone } = options;
  if (!finish && (stopCommand !== undefined || oldIsGone))
    return reportError("--stop-command and --old-is-gone need --finish", exit.usage);
  if (from !== undefined || finish || cancel)
    return await adoptFrom(place, options, () => findObstacles(topology, store, options));
  const copied = handoverOf(member);
  if (copied !== null && copied.phase !== "adopted" && copied.phase !== "cancelled")
    return reportError(
      `${member.name} already replicates from the external primary ${addressesOf(copied.from)}: "holdfast adopt ${name} --finish" switches over to Holdfast, and --cancel stops the replication`,
      exit.refused,
    );
  const adoption = adoptionOf(member);
  const phase = adoption?.phase;
  if (phase === "adopted" || phase === "taken") {
    if (options.dryRun) return printResult(options, { phase }, `${member.name} is already adopted`);
    return await follow(topology, store, member, options);
  }
  const found = await inspectCluster({
    member,
    // A released cluster is back in its original directory.
    dataDir: options.dataDir ?? adoption?.former.dataDir ?? member.dataDir,
    superuser: options.superuser,
    runAs: options.pgUser,
  });
  const obstacles = [...(await findObstacles(topology, store, options)), ...found.survey.obstacles];
  for (const warning of loweredLimits(found.survey, store)) progress()(warning);
  const all = { ...found, survey: { ...found.survey, obstacles } };
  const isBlocked = 0 < obstacles.length;
  if (options.dryRun || isBlocked) {
    if (options.json) printJson({ dataStore: name, member: member.name, phase: "none", ...all.survey });
    else process.stdout.write(`${reportLines(place, all, paintFor(process.stdout)).join("\n")}\n`);
    if (isBlocked) exitWith(exit.refused);
    return;
  }
  await markForAdoption(member, found);
  if (!options.wait)
    return printResult(
      options,
      { phase: "ready" },
      `${member.name} is ready: its agent takes it over when the agents of all regions run`,
    );
  await follow(topology, store, member, options);
}

function findPlace(
  topology: Topology,
  name: string,
  { member: wanted, topology: file, finish, cancel }: Options,
): AdoptTarget {
  const store = requireStore(topology, name, file);
  const able = store.members.filter(({ promotable }) => promotable);
  const isCopy = (one: Member) => (finish || cancel) && handoverOf(one) !== null;
  const member =
    wanted === undefined ? (able.find(isCopy) ?? able[0]) : able.find(({ name }) => name === wanted);
  if (member) return { topology, store, member };
  fail(
    `${name} has no promotable member ${wanted}; promotable members: ${able.map((one) => one.name).join(", ")}`,
    exit.invalid,
  );
}

/** Obstacles in the topology and in the data store, because of which no agent would take the cluster over. */
async function findObstacles(topology: Topology, store: DataStore, { tokenFile }: Options) {
  const view = (await statusOf(topology, tokenFile))?.dataStores.find((one) => one.name === store.name);
  const found = [];
  if (view?.primary)
    found.push({
      what: `${store.name} already has a primary with other data: ${view.primary.member}`,
      command: "add another data store for this cluster to holdfast.yaml",
    });
  if (topology.mode === "observe")
    found.push({
      what: "the topology's mode is observe, in which agents create no first primary",
      command: "set mode: approve in holdfast.yaml, and run holdfast config apply",
    });
  return found;
}

const pollEveryMs = 200;
const reportEveryMs = 5000;

async function follow(topology: Topology, store: DataStore, member: Member, options: Options): Promise<void> {
  const until = performance.now() + options.within;
  const showProgress = progress();
  let reportAt = performance.now() + 1000;
  for (;;) {
    const adoption = adoptionOf(member);
    if (adoption === null || adoption.phase === "released")
      return reportError(`the adoption of ${member.name} was cancelled`, exit.refused);
    if (adoption.phase === "failed") return reportError(adoption.problem, exit.failed);
    if (adoption.phase === "adopted") {
      const unit = await maskUnit(adoption.former, true);
      const service = unit === null ? "" : `; ${unit} is stopped and masked`;
      const text = `${member.name} is the primary of ${store.name}${service}. Connect clients to ${clientAddressOf({ topology, store, member })}, with the same databases, roles and passwords. "holdfast status" shows the progress of the standbys in other regions`;
      return printResult(options, { phase: "adopted", masked: unit }, text);
    }
    if (until < performance.now())
      return reportError(
        `no agent has taken over ${member.name} yet, and the cluster runs as before; its agent takes it over as soon as the agents of all regions run: "holdfast status" shows what they wait for, "holdfast release ${store.name}" cancels the adoption`,
        exit.unreachable,
      );
    if (reportAt < performance.now()) {
      reportAt = performance.now() + reportEveryMs;
      const view = await statusOf(topology, options.tokenFile);
      const holding = view?.dataStores.find((one) => one.name === store.name)?.holding;
      const text =
        view === null ? "waiting for an agent: start the agents of all regions" : `waiting: ${holding}`;
      if (holding !== "" && !options.json) showProgress(text);
    }
    await sleep(pollEveryMs);
  }
}
