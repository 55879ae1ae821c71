/**
 * `npm run bench -- host-count`: simulated traffic of the control store, and the pause after the loss of the primary's host, from 3 to 100 hosts.
 * Two regions and a witness, 40 ms apart, with the lease profile `fast`. The simulator charges nothing for CPU time or bandwidth.
 *
 *     npm run bench -- host-count --runs 5 --json FILE
 */

import { nothingAblated } from "../src/sim/ablation.ts";
import { fault, forever } from "../src/sim/fault.ts";
import { FaultInjector } from "../src/sim/fault-injector.ts";
import { shapeWith } from "../src/sim/host-plans.ts";
import { millis, seconds } from "../src/sim/kernel.ts";
import { World } from "../src/sim/world.ts";
import { benchFlags, numberFlag } from "./parts/flags.ts";
import { writeResults } from "./parts/results.ts";

const values = benchFlags(import.meta.url, {
  runs: { type: "string", default: "3" },
  json: { type: "string" },
});
const runs = numberFlag("runs", values.runs);

/** Every host but the witness has a member. */
function measure(hosts: number, seed: number) {
  const zones = (count: number) => "abc".repeat(count).slice(0, count);
  const first = Math.floor(hosts / 2);
  const shape = shapeWith([zones(first), zones(hosts - 1 - first), "a"], first > 1 ? "zone" : "region");
  const world = new World({
    seed,
    shape: { ...shape, profile: "fast" },
    store: "etcd",
    oneWayMs: 20,
    clients: 3,
    thinkMs: 20,
    ablation: nothingAblated,
    tellStory: false,
    drift: 0,
  });
  const { store, oracle, kernel } = world;
  world.run(seconds(3));
  const before = store.revision;
  let bytes = 0;
  // No key is written twice within one step.
  for (let ms = 3020; ms <= 4000; ms += 20) {
    const seen = store.revision;
    world.run(millis(ms));
    for (const { revision, record } of store.records.values())
      if (seen < revision) bytes += JSON.stringify(record).length;
  }
  const writesPerS = store.revision - before;
  oracle.longestGap = 0;
  new FaultInjector(world).inflict(fault("kill-region", kernel.now, { lasts: forever }));
  for (let ms = 5000; ms < 15_000 && oracle.lastAckAt < seconds(5); ms += 100) world.run(millis(ms));
  if (kernel.violation || oracle.lastAckAt < seconds(5))
    throw new Error(kernel.violation?.text ?? "writes did not resume");
  return {
    writesPerS,
    watchKbPerS: Math.round((bytes * hosts) / 1000),
    pauseMs: Math.round(oracle.longestGap / 1000),
  };
}

const rows = [3, 6, 12, 25, 50, 100].map((hosts) => {
  const all = Array.from({ length: runs }, (_, run) => measure(hosts, run + 1)).sort(
    (a, b) => a.pauseMs - b.pauseMs,
  );
  const row = { hosts, ...all[Math.floor(runs / 2)], worstMs: all.at(-1)?.pauseMs };
  process.stdout.write(
    `${hosts} hosts: ${row.writesPerS} writes/s, ${row.watchKbPerS} kB/s to all watches, pause ${row.pauseMs} ms (worst ${row.worstMs})\n`,
  );
  return row;
});
writeResults(values.json, { rows });
