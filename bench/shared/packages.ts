/**
 * Packages that only benchmarks need: pinned in `bench/packages`, and installed into a temporary directory
 * instead of by `npm ci`.
 *
 * `http-cache-tests` depends on all of `npm` for its scripts, so an override replaces that with a package
 * that is installed anyway.
 */
import { execFile } from "node:child_process";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

const installsWithinMs = 120_000;

/** Returns a directory that contains `node_modules`. */
export async function installPackages(folder: string): Promise<string> {
  const place = join(folder, "packages");
  cpSync(fileURLToPath(new URL("../packages", import.meta.url)), place, { recursive: true });
  try {
    await promisify(execFile)("npm", ["ci", "--ignore-scripts", "--no-audit", "--no-fund"], {
      cwd: place,
      timeout: installsWithinMs,
    });
  } catch (cause) {
    throw new Error("cannot install bench/packages: is the package registry within reach?", { cause });
  }
  return place;
}
