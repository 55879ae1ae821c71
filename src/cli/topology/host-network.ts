/** The NAT settings of a host (`host/network/nat.ts`): from options, from the environment, or from a file beside its topology. */
import { statSync } from "node:fs";
import { join } from "node:path";
import { InvalidArgumentError, Option } from "commander";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { readEnvironment } from "../../host/files/text-file.ts";
import { connectLocally, parseListen, parsePeerNetworks, peerNetworks } from "../../host/network/nat.ts";

const variables = ["HOLDFAST_LISTEN", "HOLDFAST_PEER_NETWORKS"] as const;

export const networkFile = (configDir: string) => join(configDir, "network");

export const networkOptions = {
  listen: () =>
    new Option(
      "--listen <advertised=local>",
      "behind NAT: this host's address in the topology, and the local IP address to listen on instead",
    ).argParser(setVariable("HOLDFAST_LISTEN", parseListen)),
  peerNetworks: () =>
    new Option(
      "--peer-networks <cidrs>",
      "source addresses of other hosts, if NAT makes them differ from those in the topology; comma-separated",
    ).argParser(setVariable("HOLDFAST_PEER_NETWORKS", parsePeerNetworks)),
};

function setVariable(name: (typeof variables)[number], validate: (text: string) => unknown) {
  return (text: string, previous: readonly string[] | undefined): readonly string[] => {
    try {
      validate(text);
    } catch (error) {
      throw new InvalidArgumentError((error as Error).message.replace(/^.* in \w+: w/, "W"));
    }
    const all = [...(previous ?? []), text];
    process.env[name] = all.join(",");
    return all;
  };
}

/** Applies the settings to this process and its children. Throws HOLDFAST_ADDRESS_UNUSABLE if one is invalid. */
export function loadHostNetwork(configDir: string): void {
  const saved = readSaved(networkFile(configDir));
  for (const name of variables) if (saved[name] !== undefined) process.env[name] ??= saved[name];
  peerNetworks();
  connectLocally();
}

function readSaved(file: string): Readonly<Record<string, string>> {
  try {
    return statSync(file).isFile() ? readEnvironment(file) : {};
  } catch {
    // Most hosts have none, and a topology may be in any directory.
    return {};
  }
}

/** Saves the settings of this process for later commands and restarts. */
export function saveHostNetwork(configDir: string): void {
  const lines = variables.flatMap((name) =>
    name in process.env ? [`${name}="${process.env[name]}"\n`] : [],
  );
  if (lines.length > 0) replaceFile(networkFile(configDir), lines.join(""), 0o644);
}
