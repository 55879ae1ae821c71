/** Traffic failover on seeded simulated traffic: when it moves, when it must not, and how it returns. */
import { test } from "node:test";
import { scenarios } from "../../core/traffic/failover/scenarios.ts";
import { play } from "../../core/traffic/failover/world.ts";

const seeds = Number(process.env.SEEDS ?? 1);

for (const [name, scenario] of Object.entries(scenarios))
  test(name, () => {
    for (let seed = 1; seed <= seeds; seed++) scenario.check(play(scenario, seed));
  });
