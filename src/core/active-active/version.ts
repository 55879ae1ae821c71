/**
 * The hybrid logical clock of active-active rows. One number orders all writes to a row, and identifies the
 * region.
 *
 * CLOCK-1. A write gets a higher version than every write that its region has merged into the row, regardless
 *   of clock skew. Clocks therefore decide only between concurrent writes.
 */
import type { WallMs } from "../model/time.ts";

/**
 * Ticks of 10 microseconds since 2020, times 32, plus the region's number (1 to 31). A safe integer until
 * 2109.
 */
export type Version = number;

/** The newest write to a row from each region, newest first. */
export type VersionVector = readonly Version[];

/** Each clock tick has one version for each region number. */
export const versionsPerTick = 32;
export const beginsAtMs: WallMs = 1_577_836_800_000;

/** CLOCK-1. */
export function versionAfter(vector: VersionVector, at: WallMs, region: number): Version {
  const ticks = Math.floor((at - beginsAtMs) * 100);
  return Math.max(ticks, Math.floor((vector[0] ?? 0) / versionsPerTick) + 1) * versionsPerTick + region;
}

/** The time of a write on its region's clock, or slightly later. */
export const writtenAt = (version: Version): WallMs =>
  beginsAtMs + Math.floor(version / versionsPerTick) / 100;

export const writerOf = (version: Version): number => version % versionsPerTick;

/** Version 0 is the initial state, which every region has. */
export function includesVersion(vector: VersionVector, version: Version): boolean {
  return version === 0 || vector.some((one) => writerOf(one) === writerOf(version) && version <= one);
}

export function newestOf(vector: VersionVector, region: number): Version {
  return vector.find((one) => writerOf(one) === region) ?? 0;
}

export function mergeVectors(a: VersionVector, b: VersionVector): VersionVector {
  const isNotSuperseded = (one: Version) =>
    !a.some((other) => one < other && writerOf(other) === writerOf(one));
  const missing = b.filter((one) => isNotSuperseded(one) && !a.includes(one));
  if (missing.length === 0) return a;
  const kept = a.filter((one) => !missing.some((other) => writerOf(other) === writerOf(one)));
  return [...kept, ...missing].sort((one, other) => other - one);
}
