/** `holdfast units`: systemd units for agent, fencer, edge and backups, and for etcd as an example. */
import { existsSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { Argument, type Command } from "commander";
import { installCommandUnits } from "../command-units.ts";
import { exit, reportError } from "../exit.ts";
import { requireHost } from "../host-options.ts";
import { installPackageSettings } from "../package-settings.ts";
import { isHardened, isRoot } from "../setup/host.ts";
import { processesIn } from "../setup/processes.ts";
import {
  findInaccessibleDirectory,
  findInstalled,
  installedPaths,
  installedUnits,
  installUnit,
  makeUnits,
  type Unit,
  type UnitName,
  unitDirectory,
  unitNames,
} from "../systemd-units.ts";
import { loadTopology } from "../topology/topology-file.ts";

interface GivenOptions extends Omit<Options, "user" | "topology" | "stateDir"> {
  readonly user?: string;
  readonly topology?: string;
  readonly stateDir?: string;
}

interface Options {
  readonly region?: string;
  readonly topology: string;
  readonly stateDir: string;
  readonly user: string;
  readonly install?: true;
  readonly folder: string;
  readonly force?: true;
}

const usual: readonly UnitName[] = ["fencer", "agent", "edge"];

export function register(program: Command): void {
  program
    .command("units")
    .description("print the systemd units of this installation, or install them")
    .addArgument(
      new Argument(
        "[unit...]",
        `units to print (default: those of ${usual.join(", ")} that the region needs); etcd is an example`,
      ).choices(unitNames),
    )
    .option(
      "--region <name>",
      "region of this host (default: the region of the installed units, else REGION in /etc/holdfast/region, read at each start)",
    )
    .option(
      "--topology <file>",
      "topology file (default: that of the installed units, else /etc/holdfast/holdfast.yaml)",
    )
    .option(
      "--state-dir <dir>",
      "directory for the state of agent, edge and fencer (default: that of the installed units, else /var/lib/holdfast)",
    )
    .option(
      "--user <name>",
      "user that runs the units and PostgreSQL (default: the user of the installed units, else holdfast)",
    )
    .option(
      "--install",
      "write the units to --folder, and print the next steps. Without names it also updates installed optional units, such as backup",
    )
    .option("--folder <dir>", "directory for the units", "/etc/systemd/system")
    .option("--force", "replace units that were edited by hand; the old files are kept as *.old")
    .action((names: readonly UnitName[], given: GivenOptions) => {
      const before = installedPaths(given.folder);
      const region = given.region ?? before.region;
      const options: Options = {
        ...given,
        user: given.user ?? before.user ?? "holdfast",
        topology: given.topology ?? before.topology ?? "/etc/holdfast/holdfast.yaml",
        stateDir: given.stateDir ?? before.stateDir ?? "/var/lib/holdfast",
        ...(region != null && { region }),
      };
      for (const name of [options.region, options.user])
        if (name !== undefined && !/^\w[\w.-]*$/.test(name))
          return reportError(
            `"${name}" cannot be the name of a region or user: use letters, digits, ".", "_" and "-"`,
            exit.usage,
          );
      const places = {
        region: options.region ?? null,
        topology: resolve(options.topology),
        stateDir: resolve(options.stateDir),
        user: options.user,
        isHardened: before.isHardened ?? isHardened(dirname(resolve(options.topology))),
      };
      const needed = names.length === 0 ? neededIn(options) : names;
      // Those that were installed on request are renewed too.
      const there = options.install && names.length === 0 ? installedUnits(options.folder) : [];
      const more = unitNames.filter(
        (name) => !needed.includes(name) && there.includes(`holdfast-${name}.service`),
      );
      const units = [...needed, ...more].flatMap((name) => makeUnits(name, places));
      if (options.install) install(units, options);
      else process.stdout.write(units.map(({ text }) => text).join("\n"));
    });
}

/** The units that the region needs. */
function neededIn({ region, topology: file }: Options): readonly UnitName[] {
  const loaded = region === undefined ? null : loadTopology(file);
  if (region === undefined || loaded?.kind !== "valid") return usual;
  const { topology } = loaded;
  requireHost(topology, region, file);
  const needed: readonly UnitName[] = processesIn(topology, region);
  return usual.filter((name) => needed.includes(name));
}

function install(units: readonly Unit[], { folder, force, region, user }: Options): void {
  const changed = units.filter((unit) => findInstalled(unit, folder) === "changed");
  if (changed.length > 0 && !force) {
    const files = changed.map(({ file }) => join(folder, file)).join(", ");
    const advice =
      'move your changes to "systemctl edit UNIT", or add --force, which keeps the old files as *.old';
    return reportError(`nothing was written, because ${files} was edited by hand; ${advice}`, exit.refused);
  }
  for (const unit of units) {
    const path = join(folder, unit.file);
    const state = findInstalled(unit, folder);
    try {
      if (state !== "current") installUnit(unit, folder);
    } catch (error) {
      return reportError(`cannot write ${path}: ${(error as Error).message}`, exit.failed);
    }
    console.log(`${state === "current" ? "unchanged" : "written  "}  ${path}`);
  }
  if (isRoot() && folder === unitDirectory) {
    installPackageSettings();
    const { changes, problems } = installCommandUnits(user);
    for (const line of changes) console.log(line);
    for (const problem of problems) reportError(problem, exit.invalid);
  }
  const closed = user === "root" ? null : findInaccessibleDirectory();
  if (closed !== null)
    process.stderr.write(
      `warning: user ${user} cannot enter ${closed}, so the units will not start; install Node and holdfast in a directory that all users can read\n`,
    );
  const enabled = units.filter(({ text }) => text.includes("[Install]")).map(({ file }) => file);
  const next = [`systemctl daemon-reload && systemctl enable --now ${enabled.join(" ")}`];
  if (region === undefined && !existsSync("/etc/holdfast/region"))
    next.unshift('echo "REGION=NAME" > /etc/holdfast/region');
  if (existsSync(join(folder, "holdfast-fencer@.service")))
    next.unshift(
      'systemctl disable --now "holdfast-fencer@*": one fencer now guards all members of the region',
    );
  console.log(`\nNext:\n${next.map((line) => `  ${line}`).join("\n")}`);
}
