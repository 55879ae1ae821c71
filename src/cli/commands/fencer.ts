/** `holdfast fencer`: run the process that kills a PostgreSQL member when its agent stops sending keepalives. */

import { dirname } from "node:path";
import type { Command } from "commander";
import { fencerArguments } from "../../adapters/adapters.ts";
import { membersIn, writeFencerConfig } from "../../agent/units.ts";
import { awaitVolumes } from "../../agent/volumes.ts";
import { execNode } from "../../host/exec.ts";
import { exit, fail } from "../exit.ts";
import { onHost, requireHost, stateDir } from "../host-options.ts";
import { effectiveTopology } from "../topology/effective-topology.ts";

interface Options {
  readonly topology: string;
  readonly region: string;
  readonly member?: string;
  readonly stateDir: string;
}

export function register(program: Command): void {
  onHost(program.command("fencer"))
    .description("run the fencer of a region: it kills a PostgreSQL member when its agent stops responding")
    .requiredOption("--topology <file>", "topology file")
    .requiredOption("--region <name>", "region of this host")
    .option("--member <name>", "guard only this member (default: all members of the region)")
    .addOption(
      stateDir(
        "directory for its state. It contains the socket for the agent, so both must use the same directory",
      ),
    )
    .action(async (options: Options) => {
      await awaitVolumes(dirname(options.topology));
      const inForce = effectiveTopology(options.topology, options.stateDir);
      requireHost(inForce.topology, options.region, options.topology);
      const inRegion = membersIn(inForce.topology, options.region);
      const members = inRegion.filter(({ name }) => name === (options.member ?? name));
      if (members.length === 0) {
        const known = inRegion.map(({ name }) => name).join(", ");
        const what = known
          ? `no member ${options.member} in region ${options.region}; known members: ${known}`
          : `region ${options.region} has no PostgreSQL member, so it needs no fencer`;
        fail(what, exit.invalid);
      }
      const config = writeFencerConfig({ ...options, topology: inForce.topology }, members);
      execNode(fencerArguments(config));
    });
}
