/** The content of a member's disk: PostgreSQL's data directory, and Holdfast's own file beside it. */
import type { PageCorruption } from "../core/model/record.ts";
import type { Timeline } from "./timeline.ts";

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
  /**
   * End of the WAL that it received by itself, before it took over that of the WAL copy. Null if it received
   * all of its WAL itself.
   */
  ownEnd: number | null;
  /** Where the WAL begins that it has: more than 0 only for the copy of the WAL. */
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
