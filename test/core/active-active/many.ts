/**
 * Runs many random histories for each rule: `node test/core/active-active/many.ts 100000`. Prints the seed of
 * the first that fails.
 */
import { makeHistory, rules } from "./history.ts";
import { Model } from "./model.ts";

/** Throws with the seed in its message. */
export function playMany(name: string, count: number, firstSeed: number): { readonly lost: number } {
  const rule = rules[name];
  if (!rule) throw new Error(`no rule "${name}": ${Object.keys(rules).join(", ")}`);
  let lost = 0;
  for (let seed = firstSeed; seed < firstSeed + count; seed++) {
    const regions = seed % 2 === 0 ? 3 : 5;
    const model = new Model(rule, regions);
    try {
      for (const step of makeHistory(rule, seed, regions)) model.play(step);
      model.judge();
    } catch (error) {
      throw new Error(`rule "${name}", seed ${seed}: ${(error as Error).message}`, { cause: error });
    }
    lost += model.lost.length;
  }
  return { lost };
}

if (import.meta.main) {
  const count = Number(process.argv[2] ?? 100_000);
  for (const name of Object.keys(rules)) {
    const begun = performance.now();
    const { lost } = playMany(name, count, 1);
    const seconds = ((performance.now() - begun) / 1000).toFixed(1);
    process.stdout.write(
      `${name}: ${count} histories, 0 wrong ends, ${lost} versions lost and kept, ${seconds} s\n`,
    );
  }
}
