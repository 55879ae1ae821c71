/** `holdfast lab`: run three regions in network namespaces, inject faults, and judge the results. */

import { join, resolve } from "node:path";
import { Argument, type Command, InvalidArgumentError, Option } from "commander";
import { layouts } from "../../core/config/starter.ts";
import { shellWord } from "../../core/model/primitives/shell-word.ts";
import { leaseProfiles } from "../../core/model/profile.ts";
import { readTextFile } from "../../host/files/text-file.ts";
import { packagedDrivers } from "../../lab/drivers/workload.ts";
import { diskFaults } from "../../lab/net/disk.ts";
import { linksWithRoundTrip } from "../../lab/net/hub.ts";
import { currentUserNamespace, enterCommand } from "../../lab/net/user-namespace.ts";
import { cutNames } from "../../lab/scenarios/cut.ts";
import { findLabs } from "../../lab/scenarios/labs.ts";
import { missingForScenario, whyNoDisks } from "../../lab/scenarios/requirements.ts";
import { readScenario, type Scenario } from "../../lab/scenarios/scenario.ts";
import { exit, reportError } from "../exit.ts";
import { parseRpo, parseSpan } from "../input/span.ts";
import { chaos } from "../lab/chaos.ts";
import { distanceOption } from "../lab/distance-option.ts";
import { enterOwnNamespaces, inLab, plain, requireLabTools } from "../lab/in-lab.ts";
import { endLabs, heal, injectManualFault } from "../lab/manual-faults.ts";
import { run } from "../lab/run.ts";
import { defaultDirectory, namesIn } from "../lab/scenario-directory.ts";
import { interrupted, scheduleExit, untilAborted } from "../lab/session.ts";

interface UpOptions {
  readonly profile: Scenario["topology"]["profile"];
  readonly witness?: boolean;
  readonly disks?: boolean;
  readonly distance?: number;
}

export function register(program: Command): void {
  const lab = program
    .command("lab")
    .description(
      "run three regions on this machine, each in its own network, to test network faults (Linux)",
    );
  lab
    .command("up")
    .description("start three regions and keep them running until Ctrl-C")
    .addOption(
      new Option("--profile <name>", "lease profile").choices(Object.keys(leaseProfiles)).default("fast"),
    )
    .option("--witness", "the third region has no standby and only votes")
    .option("--disks", "give each member its own disk, to allow disk faults")
    .addOption(distanceOption("Default: none"))
    .action(up);
  lab
    .command("run")
    .description("run scenarios: each injects faults under load and ends with a verdict")
    .argument("[names...]", "scenarios to run: file names without .yaml")
    .option("--all", "run every scenario, one after the other, and print a table at the end")
    .option("--scenarios <dir>", "directory of the scenarios; default: those shipped with Holdfast")
    .option(
      "--for <span>",
      "duration of every fault, instead of the one in the scenario, such as 5m",
      parseSpan,
    )
    .option("--json <file>", "write the verdicts, with every figure, as JSON, after each scenario")
    .option(
      "--logs <dir>",
      "directory for logs, recordings and client requests of scenarios that miss an expectation or cannot run; each gets a subdirectory",
    )
    .action(run);
  lab
    .command("chaos")
    .description("run rounds of random faults in one lab, each with a verdict")
    .option(
      "--for <span>",
      "start no new round after this time, such as 1h, counted from when the lab is ready; default: 10m",
      parseSpan,
    )
    .option(
      "--seed <n>",
      "seed of the random faults: the same seed gives the same faults; default: 1",
      parseSeed,
    )
    .addOption(
      new Option(
        "--installed",
        "run Holdfast as it is installed: lease profile fitted, TLS, zones, a witness, archives and two processes per edge. Also checks SQL drivers, resource growth and a final restore",
      ).implies({ profile: "fitted", distance: 70 }),
    )
    .addOption(
      new Option(
        "--layout <name>",
        'build the hosts and replication of this layout of "holdfast init"; the RPO of zones and two-regions is 5s unless --rpo is given',
      )
        .choices(layouts)
        .conflicts("zones"),
    )
    .option(
      "--session-continuity",
      "with --layout synchronous, turn on sessionContinuity, which init leaves off",
    )
    .option(
      "--at-primary <part>",
      "begin with every kind of fault at the primary's host, even beyond --for: 1/1 for all, or a part such as 2/3. With --layout, first lose that host, and then its region",
    )
    .option(
      "--large",
      "as in a large database, the faults strike during long checkpoints, while one standby replays slowly",
    )
    .option(
      "--power",
      "killed hosts also lose their unsynced data, and clocks jump; needs root and libfaketime",
    )
    .option(
      "--zones",
      "with --rpo: commit synchronously between two zones of one region (survive: zone), beside a remote standby and a witness",
    )
    .addOption(
      new Option("--profile <name>", "lease profile").choices(Object.keys(leaseProfiles)).default("balanced"),
    )
    .addOption(distanceOption("Default: 70ms with --installed, else none"))
    .addOption(
      new Option(
        "--drivers <names...>",
        "with --installed: SQL drivers to run; default: pg-simple and pg-extended, which need no other package",
      ).choices(packagedDrivers),
    )
    .option(
      "--rpo <span>",
      "recovery point objective, such as 2s. Makes replication asynchronous; only younger writes may be lost. Default: synchronous",
      parseRpo,
    )
    .option("--json <file>", "write the verdicts, with every figure, as JSON, after each round")
    .option(
      "--logs <dir>",
      "directory for logs, recordings and client requests of rounds that fail or cannot run; each gets a subdirectory",
    )
    .action(chaos);
  lab
    .command("list")
    .description("list the scenarios, and the labs on this machine")
    .option("--scenarios <dir>", "directory of the scenarios; default: those shipped with Holdfast")
    .action(list);
  lab
    .command("fault")
    .description(
      "inject a network or disk fault into a running lab; it expires on its own after its duration",
    )
    .addArgument(new Argument("<fault>", "fault to inject").choices([...cutNames, ...diskFaults, heal]))
    .option("--region <name>", "region of the fault; required except for heal")
    .option("--to <name>", "with link: the region at the other end")
    .option("--percent <n>", "with loss: share of packets that are lost; default: 5", parsePercent)
    .option("--up-to <span>", "with disk-slow: longest delay of a disk operation; default: 2s", parseSpan)
    .option("--for <span>", "duration of the fault, such as 10s; default: 30s", parseSpan)
    .option("--slot <n>", "number of the lab; may be omitted if only one runs", parseSlot)
    .action(injectManualFault);
  lab
    .command("down")
    .description("stop a lab and remove it completely, including what a killed lab left behind")
    .argument(
      "[slot]",
      "number of the lab from `holdfast test lab list`; may be omitted if there is only one",
      parseSlot,
    )
    .option("--all", "stop every lab on this machine; without root, only your own")
    .action(endLabs);
}

async function up(options: UpOptions): Promise<void> {
  requireLabTools();
  const noDisks = options.disks ? whyNoDisks() : null;
  if (noDisks !== null)
    return reportError(`cannot create disks on this machine: ${noDisks}`, exit.unreachable);
  const links = linksWithRoundTrip(options.distance ?? 0);
  const missing = missingForScenario({ links, faults: [] });
  if (missing.length > 0)
    return reportError(`the lab cannot run here: ${missing.join("; ")}`, exit.unreachable);
  enterOwnNamespaces();
  const topology = { ...plain, profile: options.profile, witness: options.witness ?? false };
  const disks = options.disks ? ({ of: "members", canBeSlow: true } as const) : null;
  const because = await inLab({ topology, links, faults: [], disks }, async (lab, signal) => {
    const own = currentUserNamespace();
    const commandPrefix = own ? enterCommand(own.pid) : [];
    process.stdout.write(
      [
        ...lab.world.layout.regions.map(
          ({ name, host, ports }) =>
            `${name.padEnd(12)} ${host.padEnd(12)} edge http://${host}:${ports.edge}  agent http://${host}:${ports.agent}`,
        ),
        `status:         holdfast status --state ${shellWord(lab.stateFile)}`,
        ...(own ? [`enter the lab:  ${[...commandPrefix, "sh"].join(" ")}`] : []),
        `enter a region: ${[...commandPrefix, ...(lab.network.regions[0]?.prefix ?? []), "sh"].join(" ")}`,
        "Ctrl-C stops and removes everything",
        "",
      ].join("\n"),
    );
    await untilAborted(signal);
  });
  if (because !== null && because !== interrupted) reportError(`the lab ended: ${because}`, exit.failed);
  scheduleExit();
}

function list(options: { readonly scenarios?: string }): void {
  const directory = resolve(options.scenarios ?? defaultDirectory);
  const lines = namesIn(directory).map((name) => {
    const read = readScenario(readTextFile(join(directory, `${name}.yaml`)), name);
    const about =
      read.kind === "valid"
        ? read.scenario.about.trim().replaceAll(/\s+/g, " ")
        : `INVALID: ${read.problems.join("; ")}`;
    return `${name.padEnd(28)} ${about}`;
  });
  const labs = findLabs().map(
    ({ slot, isRunning, state }) =>
      `lab ${slot}: ${isRunning ? `running (process ${state?.pid})` : 'stopped, but not removed; run "holdfast test lab down"'}`,
  );
  process.stdout.write(
    `${[...lines, "", ...(labs.length > 0 ? labs : ["no lab on this machine"])].join("\n")}\n`,
  );
}

function parseSlot(text: string): number {
  if (!/^\d$/.test(text)) throw new InvalidArgumentError("must be a number from `holdfast test lab list`");
  return Number(text);
}

function parseSeed(text: string): number {
  if (!/^\d{1,9}$/.test(text)) throw new InvalidArgumentError("must be a whole number from 0 to 999999999");
  return Number(text);
}

function parsePercent(text: string): number {
  const percent = Number(text);
  if (!(0 < percent && percent <= 100)) throw new InvalidArgumentError("must be a number above 0, up to 100");
  return percent;
}
