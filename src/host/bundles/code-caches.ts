/**
 * Writes the code caches of a build, beside its bundles: only an account that may change the code may change its cache, and a
 * sandboxed unit needs nothing writable. A cache belongs to one version of Node, so it is written on the host that runs it.
 *
 * Each program is trained by a short run under Node's permission model, without network, processes or threads, and with only a
 * temporary directory to write to. It stops at the first thing that it may not do, when its modules have been loaded.
 */
import { execFile } from "node:child_process";
import {
  accessSync,
  chmodSync,
  constants,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { replaceFile } from "../files/atomic-file.ts";
import { packageDirectory } from "../program-file.ts";
import { cacheFileOf, compileBundle } from "./bundle.ts";

const example = join(packageDirectory, "examples/topologies/three-regions.yaml");
const topologyFile = ["--topology", "holdfast.yaml"];
const place = [...topologyFile, "--region", "eu-west", "--state-dir", "state"];

/** A bundle -> the arguments of its training. The other bundles are small, or start rarely. */
const trainings: Readonly<Record<string, readonly string[]>> = {
  "cli-help": ["--help"],
  "cli-status": ["status", ...topologyFile, "--token-file", "token"],
  "cli-cli": ["check", "holdfast.yaml"],
  "cli-run": ["run", "--help"],
  "cli-fencer": ["fencer", ...place],
  "cli-edge": ["edge", "run", ...place, "--secrets-dir", "secrets"],
  "cli-agent": ["agent", ...place, "--secrets-dir", "secrets", "--commands", "commands"],
  "fencer-main": [],
  "edge-main": [],
  "edge-processes-worker": [],
};

/** Never rejects, and does nothing where this account may not write: a missing cache only costs time. */
export async function writeCodeCaches(build: string): Promise<void> {
  const programs = join(build, "programs");
  try {
    accessSync(programs, constants.W_OK);
    // One at a time, because a package may be upgraded beside a running primary.
    for (const [name, args] of Object.entries(trainings)) await train(programs, name, args);
  } catch {
    // The installation belongs to another account, or its disk is read-only or full.
  }
}

async function train(programs: string, name: string, args: readonly string[]): Promise<void> {
  const file = join(programs, `${name}.js`);
  if (compileBundle(file).isCached) return;
  // The permission model compares paths as text, and a process sees its working directory without symbolic links.
  const cwd = mkdtempSync(join(realpathSync(tmpdir()), "holdfast-training-"));
  try {
    writeFileSync(join(cwd, "holdfast.yaml"), readFileSync(example));
    writeFileSync(join(cwd, "token"), "0".repeat(64), { mode: 0o600 });
    const confined = ["--permission", "--allow-fs-read=*", `--allow-fs-write=${cwd}`];
    const command = [...confined, join(programs, "training.js"), file, "cache", ...args];
    const options = { cwd, env: { HOME: cwd }, timeout: 60_000, killSignal: "SIGKILL" } as const;
    await new Promise((resolve) => execFile(process.execPath, command, options, resolve));
    replaceFile(cacheFileOf(file), readFileSync(join(cwd, "cache")), 0o644);
    // The services run as other accounts, and a hardened host has the umask 077.
    chmodSync(cacheFileOf(file), 0o644);
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
}
