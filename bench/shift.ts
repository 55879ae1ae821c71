/**
 * `npm run bench -- shift`: how soon traffic moves after a routing table is delivered, on our edge and on HAProxy side by side.
 *
 * Needs haproxy (scripts/install-test-parts.sh). Changes alternate between the two planes, each with new requests all the time; then
 * tables of a thousand services, with a client at a constant rate; then an edge that starts again with that table on its disk and no
 * control plane. Each figure is printed with the machine's own noise: the same client through the same plane in windows of the same
 * length, before anything was changed. Exits 1 when a target is missed that the noise alone would have met.
 */
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { request } from "undici";
import { percentile } from "../src/core/model/primitives/percentile.ts";
import { measureBusyRatio } from "./edge-parts/wrk.ts";
import { compiled } from "./parts/compiled.ts";
import { benchFlags, numberFlag } from "./parts/flags.ts";
import { median } from "./parts/median.ts";
import { writeResults } from "./parts/results.ts";
import { type Load, startLoad } from "./shift-parts/load.ts";
import { measureShift, measureWindow, type Shift, type Window } from "./shift-parts/measure.ts";
import { type BenchPlane, startEdgePlane, startHaproxyPlane, startOrigins } from "./shift-parts/planes.ts";
import { makeTable, type Region, serviceNames } from "./shift-parts/tables.ts";

const values = benchFlags(import.meta.url, {
  changes: { type: "string", default: "200" },
  services: { type: "string", default: "1000" },
  windows: { type: "string", default: "10" },
  rate: { type: "string", default: "500" },
  json: { type: "string" },
});
const changes = numberFlag("changes", values.changes);
const windows = numberFlag("windows", values.windows);
const rate = numberFlag("rate", values.rate);
const serviceCount = numberFlag("services", values.services);
const restarts = 5;
const targets = { shiftMs: 50, shareWithin: 0.99, failed: 0, appliedMs: 50, spikeMs: 20, restartMs: 1000 };

const busyRatio = await measureBusyRatio();
const folder = mkdtempSync(join(tmpdir(), "holdfast-shift-"));
const ends: (() => Promise<void>)[] = [];
let missed = false;
const verdict = (ok: boolean, provable = true) => {
  if (ok) return "met";
  if (!provable) return "not provable: the noise alone is above it";
  missed = true;
  return "MISSED";
};

interface Subject {
  readonly plane: BenchPlane;
  readonly load: Load;
}

const planes = ["edge", "haproxy"] as const;

async function startSubject(
  name: (typeof planes)[number],
  services: readonly string[],
  perSecond: number,
): Promise<Subject> {
  const place = join(folder, `${name}-${services.length}`);
  mkdirSync(place);
  const plane =
    name === "edge" ? await startEdgePlane(place) : await startHaproxyPlane(place, services, origins);
  ends.push(() => plane.stop());
  const first = makeTable({ generation: 1, drained: null, ports: origins, services });
  const outcome = await plane.router.apply(first, AbortSignal.timeout(60_000));
  if (outcome.kind !== "applied") throw new Error(`${name}: ${JSON.stringify(outcome)}`);
  const load = await startLoad(plane.url, `${services[0]}.example`, perSecond);
  ends.push(() => load.stop());
  return { plane, load };
}

/** The first seconds belong to the compilers of the JavaScript engines. */
async function warmUp(subjects: readonly Subject[]): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, 3000));
  for (const { load } of subjects) await load.collect();
}

execFileSync("which", ["haproxy"]);
const origins = await startOrigins(folder);
ends.push(() => origins.stop());
try {
  const shifts = await benchShifts();
  const thousand = await benchThousand();
  const restart = await benchRestart();
  console.log(
    `other processes took ${(busyRatio * 100).toFixed(0)} % of the machine before it began: above 5 % the figures prove little`,
  );
  writeResults(values.json, { busyRatio, targets, shifts, thousand, restart });
  if (missed) process.exitCode = 1;
} finally {
  for (const end of ends.reverse()) await end();
  rmSync(folder, { recursive: true, force: true });
}

async function benchShifts() {
  const services = serviceNames(1);
  const subjects: Subject[] = [];
  for (const name of planes) subjects.push(await startSubject(name, services, rate));
  await warmUp(subjects);
  const results = new Map(subjects.map(({ plane }) => [plane.name, [] as Shift[]]));
  const noise = new Map(subjects.map(({ plane }) => [plane.name, [] as Window[]]));
  for (let change = 0; change < changes; change++) {
    const [drained, wanted]: readonly [Region, Region] =
      change % 2 === 0 ? ["west", "central"] : ["central", "west"];
    const table = makeTable({ generation: change + 2, drained, ports: origins, services });
    for (const { plane, load } of subjects) {
      if (change % 20 === 0) noise.get(plane.name)?.push(await measureWindow(plane, load, null, 120));
      await load.collect();
      results.get(plane.name)?.push(await measureShift(plane, load, table, wanted));
    }
  }
  for (const { load } of subjects) await load.stop();
  const rows = subjects.map(({ plane: { name } }) => {
    const all = results.get(name) as Shift[];
    const took = all.map(({ tookMs }) => tookMs).sort((a, b) => a - b);
    return {
      plane: name,
      changes: all.length,
      medianMs: percentile(took, 0.5) ?? Number.NaN,
      p99Ms: percentile(took, 0.99) ?? Number.NaN,
      maxMs: took.at(-1) ?? Number.NaN,
      within50Ms: took.filter((ms) => ms <= targets.shiftMs).length / took.length,
      requests: all.reduce((sum, { requests }) => sum + requests, 0),
      failed: all.reduce((sum, { failed }) => sum + failed, 0),
      noiseMaxMs: Math.max(...(noise.get(name) as Window[]).map(({ longestMs }) => longestMs)),
    };
  });
  console.log(`\nshift: ${changes} planned drains on each plane, ${rate} new requests a second`);
  console.table(rows.map(rounded));
  for (const { plane, within50Ms, failed, noiseMaxMs } of rows) {
    const within = verdict(targets.shareWithin <= within50Ms, noiseMaxMs < targets.shiftMs);
    console.log(
      `${plane}: ${(within50Ms * 100).toFixed(1)} % within ${targets.shiftMs} ms (target 99 %) ${within}; ${failed} failed (target 0) ${verdict(failed === 0)}`,
    );
  }
  return rows;
}

async function benchThousand() {
  const services = serviceNames(serviceCount);
  let generation = 1;
  let [drained, holds]: [Region | null, readonly number[]] = [null, services.map(() => 10_000)];
  // Each on top of the last: only what it names is changed.
  const kinds = {
    nothing: null,
    "nothing, in between": null,
    "one service": () => {
      holds = holds.with(1, generation);
    },
    "a region drained": () => {
      drained = drained === null ? "central" : null;
    },
    "every service": () => {
      holds = services.map(() => generation);
    },
  };
  const rows = [];
  // One after the other: two planes, each with its load, are more than a machine of two cores has room for.
  for (const name of planes) {
    const subject = await startSubject(name, services, 200);
    await warmUp([subject]);
    const { plane, load } = subject;
    [generation, drained, holds] = [1, null, services.map(() => 10_000)];
    const found = new Map<string, Window[]>(Object.keys(kinds).map((kind) => [kind, []]));
    // Noise is what there is before the first change: what follows one may be its doing, and is judged too.
    for (let n = 0; n < windows; n++) found.get("nothing")?.push(await measureWindow(plane, load, null, 300));
    for (let n = 0; n < windows; n++)
      for (const [kind, change] of Object.entries(kinds).filter(([kind]) => kind !== "nothing")) {
        generation++;
        change?.();
        const table = makeTable({
          generation,
          drained,
          ports: origins,
          services,
          holdMaxMs: (at) => holds[at]!,
        });
        found.get(kind)?.push(await measureWindow(plane, load, change && table, 300));
      }
    await load.stop();
    for (const [kind, all] of found) {
      const applied = all.flatMap(({ appliedMs }) => appliedMs ?? []).sort((a, b) => a - b);
      const longest = all.map(({ longestMs }) => longestMs).sort((a, b) => a - b);
      rows.push({
        plane: plane.name,
        changed: kind,
        appliedMedianMs: percentile(applied, 0.5) ?? Number.NaN,
        appliedMaxMs: applied.at(-1) ?? Number.NaN,
        latencyMedianMs: median(all.map(({ p50Ms }) => p50Ms)),
        longestMedianMs: percentile(longest, 0.5) ?? Number.NaN,
        longestMaxMs: longest.at(-1) ?? Number.NaN,
        failed: all.reduce((sum, { failed }) => sum + failed, 0),
      });
    }
  }
  console.log(
    `\n${services.length} services in a table: ${windows} windows of 300 ms each, 200 requests a second`,
  );
  console.table(rows.map(rounded));
  const noise = rows.find(({ plane, changed }) => plane === "edge" && changed === "nothing");
  for (const row of rows.filter(({ plane, changed }) => plane === "edge" && changed !== "nothing")) {
    const quiet = (noise?.longestMaxMs ?? 0) <= targets.spikeMs;
    const isTable = Number.isFinite(row.appliedMedianMs);
    const applied = isTable
      ? `applied in ${row.appliedMedianMs.toFixed(0)} ms (target ${targets.appliedMs}) ${verdict(row.appliedMedianMs < targets.appliedMs, busyRatio < 0.5)}; `
      : "";
    console.log(
      `edge, ${row.changed}: ${applied}longest request ${row.longestMedianMs.toFixed(1)} ms in the median window, ${row.longestMaxMs.toFixed(1)} ms in the worst (target ${targets.spikeMs}; noise ${noise?.longestMedianMs.toFixed(1)} and ${noise?.longestMaxMs.toFixed(1)}) ${verdict(row.longestMaxMs <= targets.spikeMs, quiet)}`,
    );
  }
  return rows;
}

/** From the start of the process to the first answer: what is on disk is all that it has. */
async function benchRestart() {
  const services = serviceNames(serviceCount);
  const place = join(folder, "restart");
  const first = await startEdgePlane(place);
  const table = makeTable({ generation: 1, drained: null, ports: origins, services });
  await first.router.apply(table, AbortSignal.timeout(60_000));
  await first.stop();
  // As it is installed. From the sources, most of the time goes into loading modules and stripping their types.
  const main = compiled("src/edge/main.js");
  const tookMs: number[] = [];
  for (let run = 0; run < restarts; run++) {
    const began = performance.now();
    const again = await startEdgePlane(place, main);
    const answer = await request(again.url, { headers: { host: `${services[0]}.example` } });
    const said = await answer.body.text();
    tookMs.push(performance.now() - began);
    await again.stop();
    if (answer.statusCode !== 200)
      throw new Error(`the edge that started again said ${answer.statusCode} ${said}`);
  }
  tookMs.sort((a, b) => a - b);
  const row = {
    restarts,
    medianMs: percentile(tookMs, 0.5) ?? Number.NaN,
    maxMs: tookMs.at(-1) ?? Number.NaN,
  };
  const met = verdict(row.maxMs < targets.restartMs, busyRatio < 0.5);
  console.log(
    `\nedge, started again with ${services.length} services on its disk: serves after ${row.medianMs.toFixed(0)} ms, at most ${row.maxMs.toFixed(0)} (target ${targets.restartMs}) ${met}`,
  );
  return row;
}

function rounded<T extends object>(row: T): T {
  const entries = Object.entries(row).map(([key, value]) => [
    key,
    typeof value === "number" ? Number(value.toFixed(2)) : value,
  ]);
  return Object.fromEntries(entries) as T;
}
