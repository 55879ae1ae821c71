/** What a team's `status` command says about a member of an external data store, or about a copy of following state. */
import type { SpanMs } from "../time.ts";

/** A counter that grows with the writes, or one for each independent stream of them. */
export type Received = number | Readonly<Record<string, number>>;

/** A report has these only while its host finds no primary. */
export interface Progress {
  /** What the member has applied. */
  readonly position?: string | number;
  /** What a primary has written, or what a replica would have after its promotion. */
  readonly received?: Received;
}

export interface Observation extends Progress {
  /** `down`: the command failed. `unknown`: its output is invalid, which says nothing about the database. */
  readonly role: "primary" | "replica" | "fenced" | "down" | "unknown";
  readonly lagMs: SpanMs | null;
  readonly hasPosition: boolean;
  /** Why the role is `down` or `unknown`, or what a member that responds reports, such as a replication error. */
  readonly problem: string;
  /** Following state only: where this copy keeps writes that the primary's copy lacks. */
  readonly setAside?: string;
}

/** Whether `one` includes every write of `other`. */
export function covers(one: Received, other: Received): boolean {
  if (typeof one === "number" || typeof other === "number")
    return typeof one === "number" && typeof other === "number" && other <= one;
  return Object.entries(other).every(([stream, count]) => count <= (one[stream] ?? 0));
}

/** Without `received`, only `position` can tell. A text proves nothing unless it is equal. Members without either count as equal. */
export function hasAllOf(one: Progress, other: Progress): boolean {
  if (one.received !== undefined && other.received !== undefined) return covers(one.received, other.received);
  return typeof one.position === "number" && typeof other.position === "number"
    ? other.position <= one.position
    : one.position === other.position &&
        (one.position !== undefined || (one.received ?? other.received) === undefined);
}
