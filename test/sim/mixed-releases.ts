/** Runs simulated plans in which some agents have the state machine of the previous release, taken from the Git history. */

import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { lastRelease } from "../../scripts/release/stages.ts";
import { Random } from "../../src/core/model/primitives/random.ts";
import { Agent, type Release } from "../../src/sim/agent.ts";
import { noTimingGuarantees, type Plan } from "../../src/sim/plan.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));

export async function loadRelease(): Promise<Release> {
  return (await importRelease(lastRelease, "src/core", [
    "machine/machine.ts",
    "machine/state.ts",
    "model/formats.ts",
  ])) as Release;
}

/** The exports of these files, which lie below the directory `part` of that commit. */
export async function importRelease(
  commit: string,
  part: string,
  files: readonly string[],
): Promise<unknown> {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-release-"));
  try {
    const input = execFileSync("git", ["archive", commit, part], { cwd: root, maxBuffer: 2 ** 26 });
    execFileSync("tar", ["-x", "-C", directory], { input });
    writeFileSync(join(directory, "package.json"), '{ "type": "module" }');
    symlinkSync(join(root, "node_modules"), join(directory, "node_modules"));
    const modules = await Promise.all(
      files.map((file) => import(pathToFileURL(join(directory, part, file)).href)),
    );
    return Object.assign({}, ...modules);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Each start of an agent draws its release, so a restart may be an upgrade or a downgrade. Each gate draws once. Only safety is checked. */
export function withRelease(plan: Plan, release: Release, share = 0.5): Plan {
  const createAgent: Plan["world"]["createAgent"] = (options) => {
    const random = new Random(plan.world.seed, `release ${options.site.region}`);
    const { gate } = options.site;
    if (gate)
      gate.isPreviousRelease = new Random(plan.world.seed, `gate ${options.site.region}`).chance(share / 2);
    return new Agent({ ...options, releaseIn: () => (random.chance(share) ? release : undefined) });
  };
  return { ...plan, ...noTimingGuarantees, boundsOutage: false, world: { ...plan.world, createAgent } };
}
