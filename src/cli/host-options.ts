/** Options that all commands which run a process of a region share: directories and the region's name. */

import { resolve } from "node:path";
import { type Command, Option } from "commander";
import { listsHosts } from "../core/model/hosts.ts";
import { soleHostOf } from "../core/model/id.ts";
import type { DataStore, Topology } from "../core/model/topology.ts";
import { exit, fail } from "./exit.ts";

/** Resolves a path option against the current directory. */
export function absolutePath(path: string): string {
  return resolve(path);
}

export const secretsDir = (description: string) =>
  new Option("--secrets-dir <dir>", description).argParser(absolutePath).default("/etc/holdfast/secrets");
export const stateDir = (description: string) =>
  new Option("--state-dir <dir>", description).argParser(absolutePath).default("/var/lib/holdfast");

/** Adds `--host`, which sets the same value as `--region`: a region that lists no hosts is one host with its name. */
export function onHost(command: Command): Command {
  return command
    .option("--host <name>", "name of this host, in a region that lists hosts; instead of --region")
    .on("option:host", (name: string) => command.setOptionValueWithSource("region", name, "cli"));
}

export function requireHost(topology: Topology, name: string, file: string): void {
  const known = topology.regions.flatMap(
    (region) => region.hosts?.map((host) => host.name) ?? soleHostOf(region.name),
  );
  if (known.includes(name)) return;
  const kind = listsHosts(topology) ? "host" : "region";
  fail(`no ${kind} ${name} in ${file}; known ${kind}s: ${known.join(", ")}`, exit.invalid);
}

export function requireStore({ dataStores }: Topology, name: string, file: string): DataStore {
  const names = dataStores.map((one) => one.name).join(", ") || "none";
  const store = dataStores.find((one) => one.name === name);
  return store ?? fail(`no data store ${name} in ${file}; known data stores: ${names}`, exit.invalid);
}

export const defaultCommandsFile = "/etc/holdfast/commands.yaml";

export function commandsFile(): Option {
  return new Option(
    "--commands <file>",
    "commands that plans, hooks and singletons may run on this host, by name",
  )
    .env("HOLDFAST_COMMANDS")
    .argParser(absolutePath)
    .default(defaultCommandsFile);
}
