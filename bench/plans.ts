/**
 * `npm run bench -- plans`: in five regions with etcd, the agent that runs a step of a plan is killed, or its whole region, at each
 * kind of step in turn. It stays dead until the others have finished the step, or ask an operator.
 *
 *     npm run bench -- plans [--victims agent,region] [--cases planned,unplanned] [--json FILE]
 *
 * In the unplanned case the region that is left is dead too, so two of five are gone. Exits 1 when a run does not end with customers
 * served, or when a command, a request or a switchover that must run once ran twice.
 */
import { setPriority } from "node:os";
import type { PlanCase } from "../src/core/model/plan.ts";
import { inject } from "../src/lab/faults.ts";
import { benchFlags, refuse } from "./parts/flags.ts";
import { writeResults } from "./parts/results.ts";
import { type Carrying, carryOut, type Kill, send } from "./plans-parts/carry-out.ts";
import { type FiveRegions, startFiveRegions } from "./plans-parts/regions.ts";

const values = benchFlags(import.meta.url, {
  victims: { type: "string", default: "agent,region" },
  cases: { type: "string", default: "planned,unplanned" },
  json: { type: "string" },
});
const victims = listOf("victims", ["agent", "region"] as const);
const cases = listOf("cases", ["planned", "unplanned"] as const);

const stopping = new AbortController();
const { signal } = stopping;
for (const name of ["SIGINT", "SIGTERM"] as const)
  process.once(name, () => stopping.abort(new Error(`ended by ${name}`)));

const rows: (Kill & { readonly victim: string; readonly now: PlanCase })[] = [];
const problems: string[] = [];
try {
  for (const now of cases)
    for (const victim of victims) {
      await using regions = await startFiveRegions(signal);
      // As high as that of agents and etcd: else a busy machine lets steps pass before this process sees them.
      if (process.getuid?.() === 0) setPriority(-10);
      await disturb(regions, now, victim);
    }
} catch (error) {
  problems.push((error as Error).message);
}
console.log(
  `${rows.length} kills; the others went on after ${Math.max(0, ...rows.map((row) => row.settledMs))} ms at most`,
);
for (const problem of problems) console.log(`✗ ${problem}`);
writeResults(values.json, { rows, problems });
process.exitCode = signal.aborted ? 130 : problems.length > 0 ? 1 : 0;

/** The steps of `leave` follow one another faster than a region comes back, so each has a run of its own. */
async function disturb(regions: FiveRegions, now: PlanCase, victim: Carrying["victim"]): Promise<void> {
  const data = now === "planned" ? "move/orders-db" : "move/orders-db-taken-over";
  const rounds: readonly (readonly [string, readonly string[]])[] = [
    ["lose-region west", [data, "call", "go", "once", "scale", "tell"]],
    ["leave west", ["orders-db.amounts"]],
    ["leave west", ["served"]],
    ["leave west", ["requests"]],
  ];
  const onKill = (kill: Kill) => {
    rows.push({ now, victim, ...kill });
    const { step, was, killed, settledMs, outcome } = kill;
    console.log(
      `${now}, ${victim} of ${killed} killed at ${step} (${was}): after ${settledMs} ms ${outcome}`,
    );
  };
  if (now === "unplanned") await inject(regions.world, "region-kill", "west", 0);
  for (const [plan, killAt] of rounds) {
    const switchovers = () =>
      [...regions.observer.seen.requests.values()].filter(({ status }) => status === "succeeded").length;
    const before = switchovers();
    if (killAt.includes("requests"))
      await send(
        regions,
        "PUT /v1/drains/west",
        { percent: 0, by: "bench", why: "to drain it again" },
        signal,
      );
    const run = await carryOut(regions, { plan, now, victim, killAt, onKill, signal });
    const isHit = (id: string) =>
      rows.some((row) => row.now === now && row.victim === victim && row.step === id);
    for (const step of killAt.filter((id) => !isHit(id)))
      problems.push(`${now}, ${victim}: ${step} was over before it could be disturbed`);
    if (run.ended?.how !== "done") problems.push(`${plan}: ${run.ended?.because}`);
    if (before + 1 < switchovers()) problems.push(`${plan}: the primary was handed over twice`);
    for (const step of ["once", "scale", "tell"].filter((id) => id in run.progress)) {
      const keys = regions.keys().filter((key) => key.startsWith(`${run.id}/${step}/`));
      const times = step === "scale" ? new Set(keys).size : keys.length;
      if (times !== 1) problems.push(`${plan}: ${step} has happened ${times} times: ${keys.join(", ")}`);
    }
  }
}

function listOf<T extends string>(flag: "victims" | "cases", known: readonly T[]): readonly T[] {
  return values[flag]
    .split(",")
    .map(
      (word) =>
        known.find((one) => one === word) ?? refuse(`--${flag} takes ${known.join(" and ")}, not "${word}"`),
    );
}
