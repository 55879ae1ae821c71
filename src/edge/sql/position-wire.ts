/**
 * The protocol in which an edge asks a gate for its member's WAL position. After the greeting, the edge sends a newline for each request,
 * without waiting for earlier ones. The gate sends lines of JSON, and one response may cover several requests.
 */
import type { MemberPosition } from "../../core/model/database/lsn.ts";

/** A gate before 0.7 closes the connection. */
export const positionGreeting = "HOLDFAST-POSITION";

export interface GatePosition {
  /** Null if it is unknown. `isPrimary` also means that the gate's lease was valid after the position was read. */
  readonly position: MemberPosition | null;
  /** Whether the gate may have read-only sessions on a standby. */
  readonly servesReaders: boolean;
}

export interface PositionResponse extends GatePosition {
  /** The number of the connection's requests that had arrived before the position was read. */
  readonly requests: number;
}
