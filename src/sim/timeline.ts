/** The history of a member's data: its place in a tree of timelines, each written by one primary, and its position there. */

/** One timeline, written by one primary without a break. `forkedAt`: where it left its parent. */
export interface Timeline {
  /** Unique in the world. `number` is PostgreSQL's own, which two timelines may share. */
  readonly id: number;
  readonly number: number;
  readonly parent: Timeline | null;
  readonly forkedAt: number;
  /** The member that wrote it, and its epoch. */
  readonly member: string;
  readonly epoch: number;
  /** The highest position that was acknowledged to a client, or -1. */
  acknowledged: number;
  /** (position, instant in microseconds) of the latest acknowledged writes, newest last, for the RPO. */
  readonly recent: [number, number][];
}

/** Whether a member at `position` of `own` has the write at position `at` of `other`. */
export function holds(own: Timeline, position: number, other: Timeline, at: number): boolean {
  let limit = position;
  for (let ancestor: Timeline | null = own; ancestor !== null; ancestor = ancestor.parent) {
    if (ancestor === other) return at <= limit;
    limit = Math.min(limit, ancestor.forkedAt);
  }
  return false;
}

/**
 * Returns the timeline that contains `position`. A member may know a newer one without having any of its
 * data. The adapter's tests show with real PostgreSQL that the files of such timelines are removed first.
 */
export function lineAt(timeline: Timeline, position: number): Timeline {
  let ancestor = timeline;
  while (ancestor.parent !== null && position <= ancestor.forkedAt) ancestor = ancestor.parent;
  return ancestor;
}

/**
 * Whether a member at `position` of `own` can continue with what `other` has up to `end`: it has no data of
 * its own beyond the fork.
 */
export function canFollow(own: Timeline, position: number, other: Timeline, end: number): boolean {
  let limit = end;
  for (let ancestor: Timeline | null = other; ancestor !== null; ancestor = ancestor.parent) {
    if (ancestor === own) return position <= limit;
    limit = Math.min(limit, ancestor.forkedAt);
  }
  return false;
}
