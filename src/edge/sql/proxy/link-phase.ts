/** The states of a session's connection to a gate (`gate-link.ts`). */
import type { Socket } from "node:net";
import type { Epoch, RegionName } from "../../../core/model/id.ts";
import type { Address } from "../../../core/model/topology.ts";
import type { SessionMove } from "../handover/session-move.ts";
import type { Replica } from "./read-routing.ts";
import type { ExpectedPrimary } from "./session-listener.ts";

/** One connection to a gate. */
export interface GateTarget {
  readonly socket: Socket;
  readonly gate: Address;
  readonly region: RegionName;
  /** The replica behind the gate, or null if the gate is the primary's. */
  readonly replica: Replica | null;
  /** The next primary, while no routing table names it yet, or null if the table names this gate. */
  expected: ExpectedPrimary | null;
  /** The epoch of that primary. */
  epoch: Epoch;
}

/** A series of attempts to find a gate that accepts the session. */
export interface RetryLoop {
  /** The session to restore, or null if the client is still logging in. */
  readonly move: SessionMove | null;
  /** The replica that the session has left, and does not return to. */
  readonly excludedReplica: Replica | null;
  /** The deadline for all attempts. A parked session has none. */
  timer?: NodeJS.Timeout;
  retries: number;
}

export interface Attempt {
  readonly retryLoop: RetryLoop;
  readonly target: GateTarget;
}

/** During a `retryLoop`, the client's bytes are buffered, so any attempt can be abandoned. */
export type LinkPhase =
  /** The client has not sent its startup packet. */
  | { readonly kind: "new" }
  | { readonly kind: "backoff"; readonly retryLoop: RetryLoop; readonly timer?: NodeJS.Timeout }
  /** The session waits for its turn in the `MoveQueue`. */
  | { readonly kind: "queued"; readonly retryLoop: RetryLoop }
  | (Attempt & { readonly kind: "dialing"; readonly timer: NodeJS.Timeout })
  /** The gate has the startup packet. PostgreSQL has not responded, or the session's state is being restored. */
  | (Attempt & { readonly kind: "starting"; readonly timer?: NodeJS.Timeout })
  /** The session waits until the previous gate has closed (OLDGATE-1), or for the routing table. */
  | (Attempt & { readonly kind: "restored"; readonly resume: () => void })
  | { readonly kind: "established"; readonly target: GateTarget }
  | { readonly kind: "closed" };
