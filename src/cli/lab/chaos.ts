/** `holdfast lab chaos`: rounds of random faults in one lab. */

import { resolve } from "node:path";
import { groupBy } from "../../core/model/primitives/group-by.ts";
import { chanceFrom } from "../../core/model/primitives/random.ts";
import { drawRound } from "../../lab/scenarios/chaos.ts";
import type { Scenario } from "../../lab/scenarios/scenario.ts";
import type { Verdict } from "../../lab/scenarios/verdict.ts";
import { type Played, tableOf } from "../../lab/scenarios/verdict-text.ts";
import { exit, exitWith, reportError } from "../exit.ts";
import { enterOwnNamespaces, inLab, noLinks, plain, requireLabTools } from "./in-lab.ts";
import { codeOf, runAndSaveLogs, writeJson } from "./run-scenario.ts";
import { interrupted, quitSoon } from "./session.ts";

interface ChaosOptions {
  readonly for?: number;
  readonly seed?: number;
  readonly profile: Scenario["topology"]["profile"];
  readonly rpo?: number;
  readonly json?: string;
  readonly logs?: string;
}

export async function chaos(options: ChaosOptions): Promise<void> {
  requireLabTools();
  enterOwnNamespaces();
  const { for: forMs = 600_000, seed = 1 } = options;
  const chance = chanceFrom(seed, "faults");
  const { profile, rpo = 0 } = options;
  const topology: Scenario["topology"] =
    rpo > 0 ? { ...plain, profile, replication: "asynchronous", rpo } : { ...plain, profile };
  const played: Played[] = [];
  const faults: string[] = [];
  const because = await inLab({ topology, links: noLinks, faults: [] }, async (lab, signal, say) => {
    const until = Date.now() + forMs;
    while (Date.now() < until) {
      const scenario = drawRound(chance, played.length + 1, topology, noLinks);
      say(`--- ${scenario.name}: ${scenario.about}`);
      const verdict = await runAndSaveLogs(options.logs, { lab, scenario, say, signal });
      faults.push(...scenario.faults.map(({ fault }) => fault));
      played.push({ name: `${scenario.name} ${scenario.about}`, verdict, because: null });
      if (options.json) writeJson(resolve(options.json), played);
    }
  });
  if (because !== null && because !== interrupted) {
    played.push({ name: `round-${played.length + 1}`, verdict: null, because });
    reportError(`round ${played.length} of seed ${seed} could not run: ${because}`, exit.failed);
  }
  process.stdout.write(tableOf(played));
  process.stdout.write(`${describeChaos(played, faults)}\n`);
  exitWith(because === interrupted ? exit.interrupted : codeOf(played));
  quitSoon();
}

function describeChaos(played: readonly Played[], faults: readonly string[]): string {
  const verdicts = played.flatMap(({ verdict }) => verdict ?? []);
  const sum = (of: (verdict: Verdict) => number) => verdicts.reduce((all, verdict) => all + of(verdict), 0);
  const kinds = [...groupBy(faults, (kind) => kind)].map(([kind, some]) => `${some.length} ${kind}`);
  return [
    `${verdicts.length} ${verdicts.length === 1 ? "round" : "rounds"}, ${verdicts.filter(({ met }) => met).length} passed; ${faults.length} faults: ${kinds.join(", ")}`,
    `${sum(({ figures }) => figures.epoch.after - figures.epoch.before)} changes of primary; ${sum(({ figures }) => figures.acknowledged.outside + figures.acknowledged.inside)} orders acknowledged; ${sum(({ figures }) => figures.history?.ok ?? 0)} statements in the checked histories, ${sum(({ figures }) => figures.history?.moved ?? 0)} sessions moved; ${sum(({ figures }) => figures.safeFailed)} idempotent requests failed`,
  ].join("\n");
}
