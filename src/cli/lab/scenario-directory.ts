/** The directory of scenario files, either Holdfast's or the user's own. */
import { existsSync, readdirSync } from "node:fs";
import { basename, join } from "node:path";
import { packageDirectory } from "../../host/program-file.ts";

export const defaultDirectory = join(packageDirectory, "scenarios");

export function namesIn(directory: string): string[] {
  if (!existsSync(directory)) return [];
  return readdirSync(directory)
    .filter((file) => file.endsWith(".yaml"))
    .map((file) => basename(file, ".yaml"))
    .sort();
}
