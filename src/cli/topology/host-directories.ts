/** `holdfast init` and `join` may be given other folders than the usual ones. Later commands find them without being told again. */
import { statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import type { Command } from "commander";
import { readEnvironment } from "../../host/files/text-file.ts";
import { loadHostNetwork } from "./host-network.ts";
import { defaultFile, fileFor } from "./topology-file.ts";

/** The state folder that was noted beside the topology in `configDir`; null: none was. */
export const recordedStateDir = (configDir: string) => noteIn(configDir).HOLDFAST_STATE_DIR || null;

/** The region of the host that has this topology file; null: none was noted beside it. */
export const recordedRegion = (file: string) => noteIn(dirname(resolve(fileFor(file)))).REGION || null;

function noteIn(configDir: string): Readonly<Record<string, string | undefined>> {
  try {
    const note = join(configDir, "region");
    return statSync(note).isFile() ? readEnvironment(note) : {};
  } catch {
    // It is no folder of a host, or not for this user to read.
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
  for (const [name, folder] of Object.entries({ stateDir, secretsDir: join(configDir, "secrets") }))
    if (command.getOptionValueSource(name) === "default")
      command.setOptionValueWithSource(name, folder, "config");
}
