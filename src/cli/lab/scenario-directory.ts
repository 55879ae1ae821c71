/** The directory of scenario files, either Holdfast's or the user's own. */
import { existsSync, readdirSync } from "node:fs";
import { basename, join } from "node:path";
import { packageDirectory } from "../../host/program-file.ts";

export const defaultDirectory = join(packageDirectory, "scenarios");

export function namesIn(folder: string): string[] {
  if (!existsSync(folder)) return [];
  return readdirSync(folder)
    .filter((file) => file.endsWith(".yaml"))
    .map((file) => basename(file, ".yaml"))
    .sort();
}
