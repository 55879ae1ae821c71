/** The content of a member's disk: PostgreSQL's data directory, and Holdfast's own file beside it. */
import type { PageCorruption } from "../../core/model/record.ts";
import type { Timeline } from "../timeline.ts";

export interface Disk {
  incarnation: string | null;
  timeline: Timeline | null;
  /** The flushed position. */
  position: number;
  role: "standby" | "primary";
  /** The member's epoch, if it is a primary. */
  ledEpoch: number;
  floor: number;
  /** The last publication of epoch `floor` that the member remembers. */
  publication: number;
  upstream: string | null;
  followEpoch: number;
  sealedBasis: number;
  sealedPosition: number;
  frozen: boolean;
  acknowledgements: number;
  standbys: readonly string[];
  damage: PageCorruption | null;
  /** The end of the member's own WAL before it fetched more from the WAL copy, or null if it fetched none. */
  ownEnd: number | null;
  /** The start of the retained WAL. It is above 0 only for the WAL copy. */
  begins: number;
}

export function emptyDisk(): Disk {
  return {
    incarnation: null,
    timeline: null,
    position: 0,
    role: "standby",
    ledEpoch: 0,
    floor: 0,
    publication: 0,
    upstream: null,
    followEpoch: 0,
    sealedBasis: 0,
    sealedPosition: 0,
    frozen: false,
    acknowledgements: 0,
    standbys: [],
    damage: null,
    ownEnd: null,
    begins: 0,
  };
}

export function raiseFloor(disk: Disk, epoch: number): void {
  if (epoch <= disk.floor) return;
  disk.floor = epoch;
  disk.publication = 0;
}
