/**
 * `npm run bench -- paging`: how long it takes until an operator is paged when a region fails, and how often a flapping region pages.
 *
 *     npm run bench -- paging --rounds 3 --profile balanced --json FILE
 *
 * Three regions with real processes, and a receiver that implements PagerDuty's Events API v2. The killed region has the primary, and
 * would have sent the notification. The time runs from before the first of its processes is killed until the event has arrived. Then,
 * with `--flaps 20`, the same region is frozen and resumed that many times within a minute. Exits 1 if a page takes longer than 5 s,
 * if one failure pages twice, or if the flaps page more than twice.
 */
import { setTimeout as pause } from "node:timers/promises";
import { leaseProfiles, type ProfileName } from "../src/core/model/profile.ts";
import { monotonicNow } from "../src/host/monotonic.ts";
import { inject } from "../src/lab/faults.ts";
import { PagedRegions } from "../test/lab/paging.ts";
import { benchFlags, numberFlag, refuse } from "./parts/flags.ts";
import { median } from "./parts/median.ts";
import { writeResults } from "./parts/results.ts";

const values = benchFlags(import.meta.url, {
  profile: { type: "string", default: "balanced" },
  rounds: { type: "string", default: "3" },
  flaps: { type: "string", default: "20" },
  json: { type: "string" },
});
const rounds = numberFlag("rounds", values.rounds, 0);
const flaps = numberFlag("flaps", values.flaps, 0);
if (!Object.hasOwn(leaseProfiles, values.profile))
  refuse(`--profile takes one of ${Object.keys(leaseProfiles).join(", ")}, not "${values.profile}"`);
const profile = values.profile as ProfileName;

const targetMs = 5_000;
const ringsMax = 2;
const startWithinMs = 120_000;
/** An agent that does not know of the first message would send its own by then. */
const calmMs = 5_000;
const minuteMs = 60_000;

const deaths: { readonly tookMs: number; readonly rings: number }[] = [];
for (let round = 0; round < rounds; round++) {
  const regions = await PagedRegions.start(profile, AbortSignal.timeout(startWithinMs));
  try {
    const at = await regions.kill(regions.speaker);
    const first = await regions.rings(at, 60_000);
    await pause(calmMs);
    deaths.push({
      tookMs: Math.round((first?.at ?? Number.POSITIVE_INFINITY) - at),
      rings: regions.pager.ringsSince(at).length,
    });
  } finally {
    await regions.close();
  }
}
console.table(deaths);

let flapRings = 0;
if (flaps > 0) {
  const regions = await PagedRegions.start(profile, AbortSignal.timeout(startWithinMs));
  try {
    const at = monotonicNow();
    const everyMs = minuteMs / flaps;
    for (let flap = 0; flap < flaps; flap++) {
      const frozen = await inject(regions.world, "region-freeze", regions.speaker, 0);
      await pause(at + (flap + 0.7) * everyMs - monotonicNow());
      await frozen.end(AbortSignal.timeout(startWithinMs));
      await pause(at + (flap + 1) * everyMs - monotonicNow());
    }
    await pause(calmMs);
    flapRings = regions.pager.ringsSince(at).length;
  } finally {
    await regions.close();
  }
}
const slowest = Math.max(0, ...deaths.map(({ tookMs }) => tookMs));
const isMet = slowest <= targetMs && deaths.every(({ rings }) => rings === 1) && flapRings <= ringsMax;
if (rounds > 0)
  console.log(
    `paged after ${median(deaths.map(({ tookMs }) => tookMs))} ms in the median, ${slowest} ms at most (target ${targetMs} ms)`,
  );
if (flaps > 0) console.log(`${flaps} flaps in a minute rang ${flapRings} times (target at most ${ringsMax})`);
console.log(isMet ? "met" : "MISSED");
writeResults(values.json, { profile, deaths, flaps, flapRings });
if (!isMet) process.exitCode = 1;
