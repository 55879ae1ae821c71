/** Port for archiving the WAL of one member on this host. */

import type { ArchivedUpTo, WalShipResult } from "../core/model/archive.ts";
import type { Lsn } from "../core/model/database/lsn.ts";
import type { Epoch, Incarnation, MemberName } from "../core/model/id.ts";
import type { Objects } from "./objects.ts";

export interface ShipRequest {
  readonly place: Objects;
  /** The position up to which the destination is complete, or null if it is empty. */
  readonly upTo: ArchivedUpTo | null;
  /** The member's flush position, on the primary's timeline. */
  readonly end: Lsn;
  readonly timeline: number;
  /** The primary that writes this timeline. */
  readonly writer: {
    readonly member: MemberName;
    readonly incarnation: Incarnation;
    readonly epoch: Epoch;
  };
}

export interface MemberWal {
  /**
   * Uploads missing WAL to the destination, for a few seconds at most. Rejects if an upload fails or WAL
   * cannot be read. Completed uploads remain, and the next call continues after them.
   */
  uploadWal(request: ShipRequest, signal: AbortSignal): Promise<WalShipResult>;
  /** Records that a base backup found a damaged page. Inspections report it for as long as the data has this incarnation. */
  reportDamage(incarnation: Incarnation): void;
  /** Commits an empty transaction on the primary, and resolves with its id. */
  commitMarker(primary: MemberName, signal: AbortSignal): Promise<string>;
  /**
   * Makes PostgreSQL retain WAL from `position` on, as far as its disk and settings permit. A null position
   * releases all WAL. Resolves with the bytes retained, or with null if needed WAL had to be released.
   */
  retainWalFrom(position: Lsn | null): Promise<number | null>;
}
