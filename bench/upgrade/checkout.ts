/**
 * Another version of this repository, ready to run: an existing directory, or a temporary checkout of a
 * commit.
 */
import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { packageDirectory } from "../../src/host/program-file.ts";

export interface Checkout extends Disposable {
  readonly folder: string;
  /** The output of its `--version`. */
  readonly version: string;
}

export function thisCheckout(): Checkout {
  return {
    folder: packageDirectory,
    version: versionOf(packageDirectory),
    [Symbol.dispose]: () => undefined,
  };
}

/** `from`: a directory with its packages installed, or a commit of this repository, which gets the packages that it locks. */
export function checkOut(from: string): Checkout {
  if (existsSync(join(from, "package.json"))) {
    const folder = resolve(from);
    return { folder, version: versionOf(folder), [Symbol.dispose]: () => undefined };
  }
  const folder = join(mkdtempSync(join(tmpdir(), "hf-upgrade-")), "before");
  const git = (...args: readonly string[]) =>
    execFileSync("git", ["-C", packageDirectory, ...args], { stdio: ["ignore", "ignore", "pipe"] });
  git("worktree", "add", "--detach", folder, from);
  const remove = () => {
    git("worktree", "remove", "--force", folder);
    rmSync(join(folder, ".."), { recursive: true, force: true });
  };
  try {
    execFileSync("npm", ["ci", "--loglevel=error", "--no-audit", "--no-fund"], { cwd: folder });
    return { folder, version: versionOf(folder), [Symbol.dispose]: remove };
  } catch (error) {
    remove();
    throw error;
  }
}

function versionOf(folder: string): string {
  return execFileSync(process.execPath, [join(folder, "src/cli/cli.ts"), "--version"], {
    encoding: "utf8",
  }).trim();
}
