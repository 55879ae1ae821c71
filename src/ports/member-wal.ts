/** Port to the WAL of one member on this host, for archives. */

import type { ArchivedUpTo, WalShipResult } from "../core/model/archive.ts";
import type { Lsn } from "../core/model/database/lsn.ts";
import type { Epoch, Incarnation, MemberName } from "../core/model/id.ts";
import type { Objects } from "./objects.ts";

export interface ShipRequest {
  readonly place: Objects;
  /** Up to where the place has everything; null: it has nothing. */
  readonly upTo: ArchivedUpTo | null;
  /** The end of what the member has flushed, in the timeline of the primary. */
  readonly end: Lsn;
  readonly timeline: number;
  /** The primary whose timeline that is. */
  readonly writer: {
    readonly member: MemberName;
    readonly incarnation: Incarnation;
    readonly epoch: Epoch;
  };
}

export interface MemberWal {
  /**
   * Copies to the place what it lacks, for some seconds at most. Rejects if the place does not take it, or WAL cannot be read; what was
   * copied stays, and the next call goes on.
   */
  ship(request: ShipRequest, signal: AbortSignal): Promise<WalShipResult>;
  /** What the place lacks of the base backup `name`, or of the WAL from there to `upTo`; empty: nothing, or it cannot be read. */
  findLoss(place: Objects, name: string, upTo: ArchivedUpTo, signal: AbortSignal): Promise<string>;
  /** Commits an empty transaction on the primary, and resolves with its id. */
  mark(primary: MemberName, signal: AbortSignal): Promise<string>;
  /**
   * Makes PostgreSQL keep its WAL from `position` on, as far as its disk and its settings permit; null: it needs to keep none. Resolves
   * with what it keeps, in bytes; null: nothing, and it had to let go of some.
   */
  keepFrom(position: Lsn | null): Promise<number | null>;
}
