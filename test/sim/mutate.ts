/**
 * Runs the seed search against a mutant: the core is changed while it is bundled into one file, and simulated
 * from there.
 */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { build, type Plugin } from "esbuild";
import type { Plan } from "../../src/sim/plan.ts";
import type { run } from "../../src/sim/run.ts";
import type { scanPlan } from "../../src/sim/scan.ts";
import type { shrink } from "../../src/sim/shrink.ts";
import type { planFor } from "../../src/sim/swarm.ts";
import type { Mutant } from "./mutants.ts";

const source = new URL("../../src/", import.meta.url);

/** The simulator, with a mutated state machine. */
export interface MutatedSim {
  readonly run: typeof run;
  readonly planFor: typeof planFor;
  readonly scanPlan: typeof scanPlan;
  readonly scanSize: number;
  readonly shrink: typeof shrink;
  /** A seed of the swarm, or a pair of the scan. */
  readonly planOf: typeof planFor;
}

export interface Verdict {
  /** Null: it survived. */
  readonly caught: { readonly invariant: string; readonly text: string; readonly seed: number } | null;
  /** Seeds that were run. */
  readonly seeds: number;
}

/** Why a row of the table cannot be applied, or empty if it can. */
export function whyStale(mutant: Mutant): string {
  for (const { file, find } of changesOf(mutant)) {
    const count = readFileSync(new URL(`core/${file}`, source), "utf8").split(find).length - 1;
    if (count !== 1) return `${file} has ${count} times: ${find}`;
  }
  return "";
}

export async function withMutant<T>(mutant: Mutant, act: (sim: MutatedSim) => T): Promise<T> {
  const changes = changesOf(mutant);
  const mutate: Plugin = {
    name: "mutate",
    setup: ({ onLoad }) => {
      for (const file of new Set(changes.map((change) => change.file)))
        onLoad({ filter: new RegExp(`/core/${file.replace(".", "\\.")}$`) }, ({ path }) => ({
          contents: changes
            .filter((change) => change.file === file)
            .reduce(
              (text, { find, replace }) => text.replace(find, () => replace),
              readFileSync(path, "utf8"),
            ),
          loader: "ts",
        }));
    },
  };
  // One bundle loads in half the time that Node needs for hundreds of files.
  const rooms = ["run", "swarm", "shrink", "scan"].map((room) => `export * from "./${room}.ts";`);
  const { outputFiles } = await build({
    stdin: { contents: rooms.join("\n"), resolveDir: fileURLToPath(new URL("sim", source)) },
    bundle: true,
    format: "esm",
    platform: "node",
    write: false,
    plugins: [mutate],
  });
  const folder = mkdtempSync(join(tmpdir(), "holdfast-mutant-"));
  try {
    const file = join(folder, "sim.mjs");
    writeFileSync(file, outputFiles[0]?.text ?? "");
    const sim = (await import(pathToFileURL(file).href)) as Omit<MutatedSim, "planOf">;
    const firstPair = sim.scanPlan(0).world.seed;
    const planOf = (seed: number) =>
      seed < firstPair || firstPair + sim.scanSize <= seed
        ? sim.planFor(seed)
        : sim.scanPlan(seed - firstPair);
    return act({ ...sim, planOf });
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/**
 * Runs the mutant's `known` seed or saved plan, if it has one. Otherwise, unless the budget is 0, runs the
 * seeds from 1 to `budget`, and then every pair of the scan, whose plans have seeds from a million on.
 */
export function hunt(mutant: Mutant, budget: number, known?: number): Promise<Verdict> {
  return withMutant(mutant, (sim) => {
    let seeds = 0;
    const tried = (seed: number): Verdict | null => {
      seeds++;
      const { violation } = sim.run(sim.planOf(seed));
      if (!violation) return null;
      return { caught: { invariant: violation.invariant, text: violation.text, seed }, seeds };
    };
    const verdict = known === undefined ? null : tried(known);
    if (verdict) return verdict;
    const byPlan = mutant.plan === undefined ? null : sim.run(keptPlan(mutant.plan)).violation;
    if (byPlan) return { caught: { ...byPlan, seed: keptPlan(mutant.plan as string).world.seed }, seeds };
    if (budget === 0) return { caught: null, seeds };
    seeds = 0;
    const { firstSeed = 1 } = mutant;
    for (let seed = firstSeed; seed < firstSeed + budget; seed++) {
      const verdict = tried(seed);
      if (verdict) return verdict;
    }
    for (let index = 0; firstSeed === 1 && index < sim.scanSize; index++) {
      const verdict = tried(sim.scanPlan(index).world.seed);
      if (verdict) return verdict;
    }
    return { caught: null, seeds };
  });
}

function keptPlan(file: string): Plan {
  const text = readFileSync(new URL(`seeds/${file}`, import.meta.url), "utf8");
  return (JSON.parse(text) as { plan: Plan }).plan;
}

function changesOf(
  mutant: Mutant,
): readonly { readonly file: string; readonly find: string; readonly replace: string }[] {
  return [mutant, ...(mutant.also ?? [])];
}
