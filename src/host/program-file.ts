/** Finds the files of this package: in a checkout the sources run as they are, in an installed package what was compiled from them. */
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const isCompiled = import.meta.url.endsWith(".js");

/** The directory of package.json. Compiled files are one level deeper than their sources, below `dist`. */
export const packageDirectory = fileURLToPath(new URL(isCompiled ? "../../.." : "../..", import.meta.url));

/** The file to start as a process or a thread. `source` is its path in the repository: `src/edge/main.ts`. */
export function programFile(source: `${string}.ts`): string {
  return join(packageDirectory, isCompiled ? `dist/${source.replace(/\.ts$/, ".js")}` : source);
}
