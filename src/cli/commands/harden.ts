/** `holdfast harden`: give an existing host the least privilege that `init` and `join` give a new one. */
import { execFileSync, spawnSync } from "node:child_process";
import type { Command } from "commander";
import { exit, reportError } from "../exit.ts";
import { absolutePath, requireHost } from "../host-options.ts";
import { hardenSecrets } from "../secrets/restrict.ts";
import { runningIn } from "../setup/background.ts";
import { finishHardening, harden, undoHardening } from "../setup/harden.ts";
import { filesIn, hostOptions, isRoot, missingStateProblem, regionOf, serviceUserOf } from "../setup/host.ts";
import { unitsOf } from "../setup/installed-files.ts";
import { printStep } from "../setup/print-step.ts";
import { hasSystemd } from "../setup/survey.ts";
import {
  findInstalled,
  installedPaths,
  installUnit,
  makeUnits,
  unitDirectory,
  unitNames,
} from "../systemd-units.ts";
import { effectiveTopology } from "../topology/effective-topology.ts";

interface Options {
  readonly configDir: string;
  readonly stateDir?: string;
  readonly undo?: true;
}

export function register(program: Command): void {
  program
    .command("harden")
    .description("give the edge its own account, and sandbox the units and PostgreSQL of this host")
    .addOption(hostOptions.configDir())
    .option(
      "--state-dir <dir>",
      "directory for data and state (default: that of the installed units, else /var/lib/holdfast)",
      absolutePath,
    )
    .option(
      "--undo",
      "go back to one account and no sandbox, for example before a downgrade; stop the edge first",
    )
    .action(run);
}

async function run({ configDir, undo, ...given }: Options): Promise<void> {
  if (!isRoot())
    return reportError("only root can create accounts and units: run this command with sudo", exit.refused);
  const installed = unitsOf({ configDir, stateDir: "" });
  const places = installed.length > 0 ? installedPaths(unitDirectory) : {};
  const host = { configDir, stateDir: given.stateDir ?? places.stateDir ?? "/var/lib/holdfast" };
  const file = places.topology ?? filesIn(configDir).topology;
  const region = places.region ?? regionOf(configDir);
  if (region === null)
    return reportError(
      `${filesIn(configDir).region} does not name the region of this host: set the host up first`,
      exit.invalid,
    );
  const stateless = missingStateProblem(host);
  if (stateless !== null) return reportError(stateless, exit.invalid);
  const { topology } = effectiveTopology(file, host.stateDir);
  requireHost(topology, region, file);
  const refuse = (obstacles: readonly string[]) =>
    reportError(
      `${obstacles.join("\n")}\nThen run this command again. The host runs as before.`,
      exit.refused,
    );
  if (serviceUserOf(host.stateDir) === null || places.user === "root")
    return refuse([
      `Holdfast runs as root here: make a non-root user the owner of ${host.stateDir} and ${configDir}, and set User= to that user in the systemd units`,
    ]);

  const { user = "holdfast" } = places;
  const wanted = {
    region: places.region ?? null,
    topology: file,
    stateDir: host.stateDir,
    user,
    isHardened: !undo,
  };
  const currentUnits = () =>
    unitNames.flatMap((name) => makeUnits(name, wanted)).filter((unit) => installed.includes(unit.file));
  const edited = currentUnits().filter((unit) => findInstalled(unit, unitDirectory) === "changed");
  if (edited.length > 0)
    return refuse(
      edited.map(
        (unit) =>
          `${unit.file} was edited by hand: move the changes to "systemctl edit ${unit.file}", and run "holdfast server units --install --force"`,
      ),
    );
  if (undo) {
    if (runningIn(host.stateDir) !== null)
      return refuse(['the edge is running: stop it with "holdfast server run --stop"']);
    if (installed.length > 0 && spawnSync("systemctl", ["is-active", "holdfast-edge"]).status === 0)
      return refuse(['the edge is running: stop it with "systemctl stop holdfast-edge"']);
    undoHardening(topology, region, host);
  } else {
    const obstacles = harden(topology, region, host);
    if (obstacles.length > 0) return refuse(obstacles);
  }
  // The units depend on the new location of the secrets.
  const units = currentUnits();
  for (const unit of units) {
    const isCurrent = findInstalled(unit, unitDirectory) === "current";
    if (!isCurrent) installUnit(unit, unitDirectory);
    printStep(isCurrent ? "kept" : "written", `${unitDirectory}/${unit.file}`);
  }
  if (units.length > 0 && hasSystemd()) execFileSync("systemctl", ["daemon-reload"]);
  const services = units
    .filter(({ file }) => !/^holdfast-(backup|handover)\./.test(file))
    .map((unit) => unit.file);
  const restart =
    units.length > 0 ? `systemctl restart ${services.join(" ")}` : 'restart "holdfast server run"';
  if (!undo) await hardenSecrets(topology, region, file, filesIn(configDir).secrets);
  const pending = finishHardening(topology, region, host);
  if (pending === "holdfast" || pending === "unknown")
    printStep("next", `on one host at a time, while it has no primary: ${restart}`);
  if (pending === "holdfast")
    printStep("next", `run this command again, so that the account ${user} can no longer read the secrets`);
  else if (pending === "nothing") printStep("found", "no process needs a restart");
  else printStep("next", 'after the last host, restart PostgreSQL with "holdfast restart"');
}
