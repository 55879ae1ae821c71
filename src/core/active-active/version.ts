/**
 * The hybrid logical clock of rows that every region may write: one number orders all writes to a row, and names the region.
 *
 * CLOCK-1. A write gets a greater version than every write that its region had joined into the row before, however wrong clocks are.
 *     So clocks decide only between writes that did not know of each other.
 */
import type { WallMs } from "../model/time.ts";

/** Hundredths of a millisecond since 2020, times 32, and the number of the region, 1 to 31. Exact as a number of JavaScript until 2109. */
export type Version = number;

/** The newest write of each region that wrote a row, the newest first: what somebody knew who wrote or joined it. */
export type VersionVector = readonly Version[];

export const perTick = 32;
export const beginsAtMs: WallMs = 1_577_836_800_000;

/** CLOCK-1. */
export function versionAfter(seen: VersionVector, at: WallMs, region: number): Version {
  const ticks = Math.floor((at - beginsAtMs) * 100);
  return Math.max(ticks, Math.floor((seen[0] ?? 0) / perTick) + 1) * perTick + region;
}

/** As the clock of its region showed it, or later. */
export const writtenAt = (version: Version): WallMs => beginsAtMs + Math.floor(version / perTick) / 100;

export const writerOf = (version: Version): number => version % perTick;

/** Version 0 is what all regions began with. */
export function includesVersion(seen: VersionVector, version: Version): boolean {
  return version === 0 || seen.some((one) => writerOf(one) === writerOf(version) && version <= one);
}

export function newestOf(seen: VersionVector, region: number): Version {
  return seen.find((one) => writerOf(one) === region) ?? 0;
}

export function mergeVectors(a: VersionVector, b: VersionVector): VersionVector {
  const newest = (one: Version) => !a.some((other) => one < other && writerOf(other) === writerOf(one));
  const missing = b.filter((one) => newest(one) && !a.includes(one));
  if (missing.length === 0) return a;
  const kept = a.filter((one) => !missing.some((other) => writerOf(other) === writerOf(one)));
  return [...kept, ...missing].sort((one, other) => other - one);
}
