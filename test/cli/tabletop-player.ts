/** Plays a tabletop exercise in this process, with scripted decisions. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { drillBodySchema } from "../../src/agent/api/schema.ts";
import { drillsIn } from "../../src/cli/drill/drill-file.ts";
import { debriefText, reportOf } from "../../src/cli/tabletop/debrief.ts";
import { Exercise } from "../../src/cli/tabletop/exercise.ts";
import { outagesOf } from "../../src/cli/tabletop/outages.ts";
import { play } from "../../src/cli/tabletop/tabletop.ts";
import { TabletopWorld } from "../../src/cli/tabletop/world.ts";
import type { Topology } from "../../src/core/model/topology.ts";
import { failureKinds } from "../../src/core/review/failures.ts";
import { topologyOf } from "../core/config/text.ts";

const directory = new URL("../../examples/topologies/", import.meta.url);
/** Every example topology, by its file name. */
export const examples: ReadonlyMap<string, Topology> = new Map(
  readdirSync(directory).map((file) => [file, topologyOf(readFileSync(new URL(file, directory), "utf8"))]),
);

/** Decides only while writes are stopped, with the least harmful remedy first. */
export function* cautiously(exercise: Exercise): Generator<string> {
  while (!exercise.hasUnfolded()) yield "wait";
  for (const word of ["approve", "wait", "switchover", "repair", "wait", "wait", "approve", "wait"])
    if (!exercise.isServed()) yield word;
}

/** Asserts that the simulator found no violation, and that an agent would accept the result as a drill. */
export async function played(
  topology: Topology,
  outageName: string,
  script: (exercise: Exercise) => Iterable<string>,
  { dataStore = topology.dataStores[0] ?? assert.fail(), thinkMs = 0 } = {},
) {
  const outage =
    outagesOf(topology, dataStore).find(({ name }) => name === outageName) ?? assert.fail(outageName);
  const exercise = new Exercise(new TabletopWorld(topology, dataStore, 1), outage);
  assert.ok(exercise.begin(), exercise.world.kernel.violation?.text ?? "the system did not become healthy");
  const lines = script(exercise)[Symbol.iterator]();
  const printed: string[] = [];
  const conduct = await play(exercise, {
    paint: (_, text) => text,
    print: (text) => void printed.push(text),
    async ask(prompt) {
      const { done, value: line } = lines.next();
      printed.push(`${prompt}${line}`);
      return done ? null : { line, tookMs: thinkMs };
    },
  });
  const report = reportOf(exercise, conduct, { by: "ada", at: 1_800_000_000_000, seed: 1 });
  const text = [...printed, debriefText(report)].join("\n");
  assert.deepEqual(report.problems, [], text);
  const [drill] = drillsIn(JSON.stringify(report));
  assert.ok(typeof drill === "object");
  drillBodySchema.parse({ ...drill, by: "ada" });
  assert.ok(failureKinds.some(({ faults, scenarios }) => [...faults, ...scenarios].includes(drill.failure)));
  return { ...report, drill, text, exercise, missing: report.missingSteps.map(({ key }) => key) };
}
