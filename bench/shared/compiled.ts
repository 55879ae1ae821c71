/** Builds the package, for benchmarks whose result differs between the sources and what users install. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { packageDirectory } from "../../src/host/program-file.ts";

/** Returns the path of `program`, which is relative to `dist`. */
export function compiled(program: `${string}.js`): string {
  execFileSync(process.execPath, [join(packageDirectory, "scripts", "build.mjs")], { stdio: "inherit" });
  return join(packageDirectory, "dist", program);
}
