/** Options that all commands which run a process of a region share: folders and the region's name. */
import { resolve } from "node:path";
import { Option } from "commander";
import type { Topology } from "../core/model/topology.ts";
import { complain } from "./connect.ts";
import { exit } from "./exit.ts";

/** Resolves a path option against the current folder. */
export function fromHere(path: string): string {
  return resolve(path);
}

/** Of a host. `about`: what the command finds there. */
export const secretsDir = (about: string) =>
  new Option("--secrets-dir <dir>", about).argParser(fromHere).default("/etc/holdfast/secrets");
export const stateDir = (about: string) =>
  new Option("--state-dir <dir>", about).argParser(fromHere).default("/var/lib/holdfast");

/** False after printing the known regions and setting the exit code. */
export function hasRegionOrComplains({ regions }: Topology, region: string, file: string): boolean {
  if (regions.some(({ name }) => name === region)) return true;
  complain(
    `no region ${region} in ${file}; known regions: ${regions.map(({ name }) => name).join(", ")}`,
    exit.invalid,
  );
  return false;
}
