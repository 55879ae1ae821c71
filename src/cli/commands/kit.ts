/** `holdfast kit`: export what a restore on new hosts needs besides the archive. */
import { dirname, join } from "node:path";
import { type Command, Option } from "commander";
import { withLocalData } from "../../agent/process/host-checks/requirements.ts";
import { whyNoPasswords } from "../../host/witness-secrets.ts";
import { exit, reportError } from "../exit.ts";
import { statusOf } from "../fetch-status.ts";
import { absolutePath, commandsFile, secretsDir } from "../host-options.ts";
import { regionOf } from "../setup/host.ts";
import { makeKit, otherRequirements, publicOnlyKeyFiles } from "../setup/kit.ts";
import { writeKit } from "../setup/kit-file.ts";
import { topologyForCommand } from "../topology/effective-topology.ts";
import { defaultFile } from "../topology/topology-file.ts";

interface Options {
  readonly topology: string;
  readonly secretsDir: string;
  readonly commands: string;
}

export function register(program: Command): void {
  program
    .command("kit")
    .description("write the recovery kit: everything besides the archive that a restore on new hosts needs")
    .argument(
      "<file>",
      "file to write, to keep in a location that survives the loss of all hosts",
      absolutePath,
    )
    .addOption(new Option("--topology <file>", "topology file").env("HOLDFAST_TOPOLOGY").default(defaultFile))
    .addOption(secretsDir("secrets directory of this host"))
    .addOption(commandsFile())
    .action(write);
}

async function write(file: string, { topology: named, secretsDir, commands }: Options): Promise<void> {
  const loaded = topologyForCommand(named);
  const lacking = whyNoPasswords(secretsDir);
  if (lacking !== null)
    return reportError(`${lacking}: make the kit on a host with a database`, exit.refused);
  const { topology, text } = loaded;
  const status = await statusOf(topology, join(secretsDir, "token"));
  const requirements = withLocalData(
    topology,
    regionOf(dirname(secretsDir)) ?? "",
    status?.requirements ?? {},
  );
  const kit = makeKit(topology, text, { secretsDir, commandsFile: commands, requirements });
  writeKit(file, kit, topology, secretsDir);
  const places = topology.dataStores.flatMap(({ archive }) => archive?.places ?? []);
  process.stdout.write(
    `${file} has the topology, ${commands in kit.files ? "this host's commands.yaml, " : ""}the passwords and the keys of ${topology.name}. Move it off this host, to a location that survives the loss of all regions, and keep it as secret as a password. Make a new one after each "holdfast config apply", "holdfast security secrets rotate" and major upgrade\n`,
  );
  const needed = otherRequirements(kit, topology, secretsDir);
  if (needed.length > 0) process.stdout.write(`New hosts also need: ${needed.join(", ")}\n`);
  for (const keyFile of publicOnlyKeyFiles(topology))
    process.stderr.write(
      `note: ${keyFile} has only public keys, so the kit cannot decrypt the archive: keep the secret key as safe as the kit\n`,
    );
  if (places.length === 0)
    process.stderr.write(
      "note: no data store has an archive, so the kit restores everything but the data: add spec.archive\n",
    );
  else if (places.every(({ to }) => to.kind === "folder"))
    process.stderr.write(
      "note: the archive is in directories of the hosts. Unless one of them survives the loss of its host, the kit restores no data: add a bucket\n",
    );
}
