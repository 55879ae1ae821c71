/**
 * Gray failures, in which a service passes its health check but fails requests, and the wait for its
 * evacuation.
 */
import { join } from "node:path";
import type { InstantMs, SpanMs } from "../core/model/time.ts";
import { monotonicNow } from "../host/monotonic.ts";
import type { Observer } from "./observer.ts";

export const grayFaults = {
  "region-errors": { fails: true, delayMs: 0 },
  "region-slow": { fails: false, delayMs: 500 },
} as const;

export type GrayFault = keyof typeof grayFaults;

export const noGrayFault = { fails: false, delayMs: 0 };

export const grayFaultMs: SpanMs = 20_000;

export function isGrayFault(name: string): name is GrayFault {
  return Object.hasOwn(grayFaults, name);
}

/** The file from which the demo's service reads its fault. */
export function faultFileOf(root: string, region: string): string {
  return join(root, `fault-${region}.json`);
}

/** Returns the time when the routing table was seen to drain a service in the region, or null on timeout. */
export async function untilEvacuated(
  observer: Observer,
  region: string,
  withinMs: SpanMs,
  signal: AbortSignal,
): Promise<InstantMs | null> {
  const isDrained = () =>
    Object.keys(observer.seen.table?.table.drains ?? {}).some((name) => name.startsWith(`${region}/`));
  await observer.until("an evacuation", withinMs, isDrained, signal).catch(() => signal.throwIfAborted());
  return isDrained() ? monotonicNow() : null;
}
