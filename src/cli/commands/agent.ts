/** `holdfast agent`: run the agent of one region until it is stopped. */

import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { type Command, InvalidArgumentError, Option } from "commander";
import { awaitVolumes } from "../../agent/volumes.ts";
import { votersOf } from "../../core/model/voters.ts";
import { raiseOwnPriority } from "../../host/priority.ts";
import { exit, fail, reportError } from "../exit.ts";
import { describeFailure } from "../failure.ts";
import { absolutePath, commandsFile, onHost, requireHost, secretsDir, stateDir } from "../host-options.ts";
import { effectiveTopology } from "../topology/effective-topology.ts";
import { logWarnings } from "../topology/topology-file.ts";

interface Options {
  readonly topology: string;
  readonly region: string;
  readonly stateDir: string;
  readonly secretsDir: string;
  readonly commands: string;
  readonly pgBin?: string;
  readonly pgUser?: string;
  readonly pgSetting: Readonly<Record<string, string>>;
}

export function register(program: Command): void {
  onHost(program.command("agent"))
    .description(
      "run the agent of a region: it monitors all regions, votes on failovers, and controls PostgreSQL in its own",
    )
    .requiredOption("--topology <file>", "topology file; the same in all regions")
    .requiredOption("--region <name>", "region of this host")
    .addOption(stateDir("directory for its journal and sockets"))
    .addOption(
      secretsDir(
        "directory with token, keys and passwords; the same in all regions. The first start creates it if it does not exist. For etcd it may contain etcd-ca.pem, etcd-cert.pem, etcd-key.pem and etcd-user.json",
      ),
    )
    .addOption(commandsFile())
    .option(
      "--pg-bin <dir>",
      "directory of PostgreSQL's programs; default: HOLDFAST_PG_BIN, else the newest installed PostgreSQL (15 to 19), else the npm package. Existing data always runs with its own major version",
      absolutePath,
    )
    .option(
      "--pg-user <name>",
      "user to run PostgreSQL as, if the agent runs as root; default: postgres, else nobody",
    )
    .addOption(
      new Option(
        "--pg-setting <name=value>",
        "a setting of PostgreSQL for this host, such as shared_buffers=16GB; may be repeated. It overrides spec.settings of the topology. Settings that Holdfast itself needs, or that the installed PostgreSQL does not know, are refused",
      )
        .argParser(collectSetting)
        .default({}, "none"),
    )
    .action(async (options: Options) => {
      await awaitVolumes(dirname(options.topology));
      // An agent that restarts beside a primary has to be back within the lease, and loading takes most of that time.
      if (existsSync(join(options.stateDir, "journal.jsonl"))) raiseOwnPriority();
      const inForce = effectiveTopology(options.topology, options.stateDir);
      logWarnings(inForce.loaded);
      const { topology } = inForce;
      requireHost(topology, options.region, options.topology);
      if (!votersOf(topology).includes(options.region))
        return reportError(
          `${options.region} has no agent in ${options.topology}: set spec.agent of the region to its listen address, in the file of every region, because the agent gets a vote`,
          exit.invalid,
        );
      const { runAgentProcess } = await import("../../agent/process/main.ts");
      const run = runAgentProcess({
        inForce,
        file: options.topology,
        region: options.region,
        stateDir: options.stateDir,
        secretsDir: options.secretsDir,
        commandsFile: options.commands,
        pgBin: options.pgBin,
        pgUser: options.pgUser,
        pgSettings: options.pgSetting,
      });
      await run.catch((error) => {
        const failure = describeFailure(error);
        if (!failure) throw error;
        fail(`cannot run the agent of ${options.region}: ${failure.text}`, failure.code);
      });
    });
}

function collectSetting(text: string, before: Readonly<Record<string, string>>): Record<string, string> {
  const equals = text.indexOf("=");
  if (equals < 1) throw new InvalidArgumentError("must have the form name=value");
  return { ...before, [text.slice(0, equals).trim()]: text.slice(equals + 1).trim() };
}
