/**
 * Finds the files of this package. An installation runs the bundles in `dist`. A checkout runs its sources, except under the demo,
 * the lab, the tests and the benchmarks, which first build the current sources (`scripts/build/checkout.ts`).
 */
import { join } from "node:path";
import { fileURLToPath } from "node:url";

export interface Build {
  /** Mirrors the repository: `src/edge/main.ts` becomes `src/edge/main.js`. */
  readonly directory: string;
  readonly packageDirectory: string;
}

/** The build that this code runs from. Undefined when it runs from the sources. */
const ownBuild = (import.meta as { build?: Build }).build;

/** The directory of package.json. */
export const packageDirectory =
  ownBuild?.packageDirectory ?? fileURLToPath(new URL("../..", import.meta.url));

export const isBundled = ownBuild !== undefined;

/** Whether this is a package without sources. */
export const isInstalled = ownBuild?.directory === join(packageDirectory, "dist");

/** The file to start as a process or a thread. `source` is its path in the repository: `src/edge/main.ts`. */
export function programFile(source: `${string}.ts`): string {
  const build = currentBuild();
  return build === null ? join(packageDirectory, source) : join(build, source.replace(/\.ts$/, ".js"));
}

/** Like `programFile`, for a path that is stored, as in a unit. A checkout's build would be outdated by the next edit. */
export function permanentProgramFile(source: `${string}.ts`): string {
  return isInstalled ? programFile(source) : join(packageDirectory, source);
}

/** A file that is no code, and that the build copies or generates: `src/cli/manual.txt`. */
export function assetFile(path: string): string {
  return join(ownBuild?.directory ?? packageDirectory, path);
}

/** The directory whose bundles `programFile` names, or null for the sources. */
export function currentBuild(): string | null {
  if (ownBuild) return ownBuild.directory;
  // The variable names its checkout, because a test may start the programs of another one, such as the previous release.
  const { HOLDFAST_BUILD: chosen } = process.env;
  return chosen?.startsWith(`${packageDirectory}:`) ? chosen.slice(packageDirectory.length + 1) : null;
}

/** Makes this process, and all that it starts, run the programs in `directory`. */
export function useBuild(directory: string): void {
  process.env.HOLDFAST_BUILD = `${packageDirectory}:${directory}`;
}
