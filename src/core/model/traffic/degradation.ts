/** Graceful degradation: request classes, and the levels that define how each class is treated when capacity is short. */
import type { RegionName } from "../id.ts";
import type { OrderRecord, TimedOrder } from "../order.ts";
import type { SpanMs } from "../time.ts";

/**
 * Under overload, `sheddable` requests are rejected first. `critical` requests are never rejected in favour of another
 * class.
 */
export type Priority = "critical" | "standard" | "sheddable";

export type ClassName = string;

/** The first class that matches decides; a condition that is not named matches everything. */
export interface TrafficClass {
  readonly name: ClassName;
  readonly priority: Priority;
  readonly methods?: readonly string[];
  /** Patterns for the raw path without its query. `*` matches zero or more characters. */
  readonly paths?: readonly string[];
  /** The name is in lower case. A null `value` matches whenever the header is present. */
  readonly header?: { readonly name: string; readonly value: string | null };
  /** The requests wait on purpose, so their duration is no sign of a fault. */
  readonly isLongRunning?: boolean;
  /** The requests are safe (RFC 9110 section 9.2.1), whatever their method. */
  readonly isReadOnly?: boolean;
  /** The requests are treated like a POST, whatever their method. */
  readonly isWrite?: boolean;
  /** Slower responses are counted as late, and a request waits at most this long for capacity. */
  readonly latencyTargetMs?: SpanMs;
  /** The regions that serve this class under the treatment `divert`. */
  readonly divertTo?: readonly RegionName[];
}

/**
 * `serve`: no change. `queue`: wait for capacity, within the service's limits. `refuse`: respond with 503. `stale`: use a
 * cached response if there is one. `divert`: serve only in the regions that the class names.
 */
export type DegradationAction = "serve" | "queue" | "refuse" | "stale" | "divert";

export type LevelMode = "rw" | "ro" | "static";

/** A fully resolved level, including what it inherits from lower levels. */
export interface Level {
  readonly name: string;
  readonly mode: LevelMode;
  /** Features of the service, on or off. */
  readonly flags: Readonly<Record<string, boolean>>;
  /** A class that is not named is served. */
  readonly classes: Readonly<Record<ClassName, DegradationAction>>;
  /** The author's estimate of the share of normal load that this level saves, 0 to 1. */
  readonly saves: number;
}

export interface Levels {
  /** The highest level that an edge may enter automatically; 0 disables that. */
  readonly automatic: number;
  /** The features at level 0. */
  readonly flags: Readonly<Record<string, boolean>>;
  /** The response in mode `static` if nothing is cached. Null means 503. */
  readonly page: Page | null;
  /** Level 1, 2, ... */
  readonly steps: readonly Level[];
}

export interface Page {
  readonly status: number;
  readonly contentType: string;
  readonly body: string;
}

/** The stored degradation orders of a service. */
export interface LevelRecord extends OrderRecord<LevelOrder> {
  readonly service: string;
}

export interface LevelOrder extends TimedOrder {
  readonly level: number;
}

/** A degradation order as an entry in the list of incidents. */
export interface Degradation extends LevelOrder {
  readonly kind: "degradation";
  readonly id: string;
  readonly service: string;
}

/** Lists a service's degradations, newest first. An order for level 0 only ends a degradation, and is omitted. */
export function degradationsOf({ service, order, before }: LevelRecord): readonly Degradation[] {
  return [order, ...before]
    .filter(({ level }) => level > 0)
    .map((each) => ({ kind: "degradation", id: `${service}-level-${each.number}`, service, ...each }));
}

/** The currently ordered level, or 0 if the last order has ended. */
export function requestedLevel(record: LevelRecord): number {
  return record.order.ended === null ? record.order.level : 0;
}
