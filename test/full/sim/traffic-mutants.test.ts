/** Breaks each rule of traffic failover in a copy of its source, and expects a simulated scenario to notice. */
import assert from "node:assert/strict";
import { cpSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath, pathToFileURL } from "node:url";
import { scenarios } from "../../core/traffic/failover/scenarios.ts";
import { type Modules, play } from "../../core/traffic/failover/world.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const core = fileURLToPath(new URL("../../../src/core", import.meta.url));

/** The file, the text, its replacement, and the start of the name of the scenario that detects it. */
const mutants: readonly (readonly [string, string, string, string])[] = [
  ["compare", "evidence: 10", "evidence: 0", "a bad release"],
  ["compare", "lastsMs: 4000", "lastsMs: 0", "a freeze"],
  ["compare", "if (gain < ", "if (gain + 9 < ", "a region that responds"],
  ["compare", 'isOnlySource(all, "client", measure)', "false", "one client"],
  ["evacuation", " && failed < responses / 2", "", "a region whose users"],
  ["evacuation", "queriesMax = 200", "queriesMax = 0", "pages that are slow"],
  ["sampler", "quietSamples = 400", "quietSamples = 0", "a region with one request a minute"],
  ["shift", "return mayRetest ?", "return false ?", "a small region"],
  ["shift", "if (hasHarmed || !facts.doProbesPass)", "if (false)", "traffic that was sent back"],
  ["compare", "rules.slowdown * usualMs", "99 * usualMs", "a region that is ten times"],
  ["compare", ", hangsOf(elsewhere, rules)]", "]", "a region in which four"],
  [
    "compare",
    "logLikelihoodRatio(lostHere, lostElsewhere) < strictness.evidence",
    "false",
    "a database lock",
  ],
  ["suspicion", "bad: overdue }", "bad: 0 }", "a region in which one request"],
  ["suspicion", "return isAffected ?", "return true ?", "a crawler on a URL"],
  ["suspicion", "if (!fails && !isSlow) return;", "", "a healthy region"],
  ["sampler", "!this.#isInVain(region, samples, now)", "true", "a slow release"],
  ["sampler", "if (!this.rules.enabled) return null;", "", "with traffic failover"],
  ["evacuation", "mayHaveBacklog(samples, region, rules.slowdown)", "false", "a backlog after"],
  ["backlog", "periodsMin = 2", "periodsMin = 1", "a region that hangs"],
  ["surge", "2 * usual.perSecond", "20 * usual.perSecond", "ten busy minutes in one"],
  ["evacuation", "ageMs < databaseStableMs - settleMs", "true", "a database failover"],
  ["evacuation", "traffic?.slowed.includes(region) ?? false", "true", "a region that was always slower"],
  ["evacuation", "if (facts.isNeeded)", "if (false)", "sovereignty"],
  ["evacuation", "facts.percentMax === 0", "false", "a lack of capacity"],
  ["evacuation", "if (otherRegion)", "if (false)", "the hold-down"],
  [
    "evacuation",
    "rules.movesPerDay <= facts.movesToday",
    "rules.movesPerDay < facts.movesToday",
    "the daily limit",
  ],
  ["evacuation", 'mode === "approve"', "false", "in mode approve"],
  ["shift", "holdDownMs <= unchangedMs", "true", "traffic returns in steps"],
  ["shift", "2 ** doublings", "1", "a region that keeps"],
  ["shift", "toStep: 5", "toStep: 1e9", "traffic returns early"],
];

async function mutated(folder: string, file: string, text: string, replacement: string): Promise<Modules> {
  const rules = join(folder, "traffic/failover");
  cpSync(join(core, "traffic/failover"), rules, { recursive: true });
  symlinkSync(join(core, "model"), join(folder, "model"));
  symlinkSync(join(core, "traffic/worker-share.ts"), join(folder, "traffic/worker-share.ts"));
  const source = readFileSync(join(rules, `${file}.ts`), "utf8");
  assert.ok(source.includes(text), `${file}.ts no longer contains ${text}`);
  writeFileSync(join(rules, `${file}.ts`), source.replace(text, replacement));
  const load = (name: string) => import(pathToFileURL(join(rules, `${name}.ts`)).href);
  return {
    evacuation: await load("evacuation"),
    sampler: await load("sampler"),
    shifts: await load("service-shifts"),
    surge: await load("surge"),
  };
}

for (const [file, text, replacement, noticedBy] of mutants)
  test(`a scenario notices a change of "${text}" in ${file}.ts`, async (t) => {
    const folder = temporaryDirectory(t);
    const modules = await mutated(folder, file, text, replacement);
    const [, scenario] = Object.entries(scenarios).find(([name]) => name.startsWith(noticedBy)) ?? [];
    assert.ok(scenario);
    assert.throws(() => {
      for (const seed of [1, 2]) scenario.check(play(scenario, seed, modules));
    }, assert.AssertionError);
  });
