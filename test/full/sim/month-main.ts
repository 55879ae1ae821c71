/**
 * Prints the sizes in bytes after 30 and after 40 virtual days, as JSON. It is a process of its own, because the test runner's
 * records of promises would be most of the heap. Needs `--expose-gc`, and an empty directory as its argument.
 */
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { getHeapSpaceStatistics } from "node:v8";
import { splitKey } from "../../../src/core/model/record.ts";
import { LongRun, lastingHost } from "../../sim/agents/long-run.ts";

/** The real limit of 64 MiB takes years to reach. */
const auditBytesMax = 512 * 1024;
const root = process.argv[2] ?? "";
const run = new LongRun(root, Date.UTC(2026, 0, 1), auditBytesMax);

/** Finalizers and background compilations release objects only after a collection, so the smallest of several samples counts. */
async function liveHeapBytes(): Promise<number> {
  const samples: number[] = [];
  while (samples.length < 10) {
    await sleep(200);
    globalThis.gc?.();
    const spaces = getHeapSpaceStatistics().filter(({ space_name }) => !/code|trusted/.test(space_name));
    samples.push(spaces.reduce((sum, { space_used_size }) => sum + space_used_size, 0));
  }
  return Math.min(...samples);
}

/** The heap is the smaller of the last two days', because a leak raises both, and what Node releases late raises only one. */
async function sizesAfter(days: number): Promise<Record<string, number>> {
  const heaps: number[] = [];
  for (const span of [days - 1, 1]) {
    await run.live(span, 12);
    await run.settle();
    heaps.push(await liveHeapBytes());
  }
  const sizes: Record<string, number> = { heap: Math.min(...heaps) };
  const add = (name: string, bytes: number) => {
    sizes[name] = (sizes[name] ?? 0) + bytes;
  };
  for (const [key, value] of run.records()) add(`store ${splitKey(key)[0]}`, value.length);
  for (const directory of ["audit", "history"])
    for (const name of readdirSync(join(root, lastingHost, directory)))
      add(`disk ${directory}`, statSync(join(root, lastingHost, directory, name)).size);
  return sizes;
}

// The hourly load is kept for four weeks.
const before = await sizesAfter(30);
const after = await sizesAfter(10);
const epoch = run.world.oracle.highestCommitted;
console.log(JSON.stringify({ before, after, epoch, boots: run.observer.boots, auditBytesMax }));
