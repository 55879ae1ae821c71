/**
 * Finds the custom directories that were passed to `holdfast init` or `join`, so that later commands need no
 * options.
 */
import { statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import type { Command } from "commander";
import { readEnvironment } from "../../host/files/text-file.ts";
import { loadHostNetwork } from "./host-network.ts";
import { defaultFile, fileFor } from "./topology-file.ts";

/** Returns the state directory recorded in `configDir`, or null. */
export const recordedStateDir = (configDir: string) => readHostSettings(configDir).HOLDFAST_STATE_DIR || null;

/** Returns the region recorded beside this topology file, or null. */
export const recordedRegion = (file: string) =>
  readHostSettings(dirname(resolve(fileFor(file)))).REGION || null;

function readHostSettings(configDir: string): Readonly<Record<string, string | undefined>> {
  try {
    const settingsFile = join(configDir, "region");
    return statSync(settingsFile).isFile() ? readEnvironment(settingsFile) : {};
  } catch {
    // This is not a host's configuration directory, or this user cannot read it.
    return {};
  }
}

/** Applies the directories and NAT settings of the host whose topology or configuration the command uses. Options take precedence. */
export function applyHostDirectories(command: Command): void {
  const options = command.opts<{ topology?: string; configDir?: string }>();
  // `doctor` and `trust` take the topology as their argument.
  const at = command.registeredArguments.findIndex(({ defaultValue }) => defaultValue === defaultFile);
  const { topology = command.processedArgs[at] as string | undefined, configDir: given } = options;
  const configDir = given ?? (topology === undefined ? null : dirname(resolve(fileFor(topology))));
  try {
    loadHostNetwork(configDir ?? dirname(resolve(fileFor(defaultFile))));
  } catch (error) {
    command.error(`error: ${(error as Error).message}`);
  }
  const stateDir = configDir && recordedStateDir(configDir);
  if (!configDir || !stateDir) return;
  for (const [name, directory] of Object.entries({ stateDir, secretsDir: join(configDir, "secrets") }))
    if (command.getOptionValueSource(name) === "default")
      command.setOptionValueWithSource(name, directory, "config");
}
