/**
 * Commands from the machine to its agent, which performs them in the given order.
 * The order of effects is a contract: persist, fence, confirm the fence, promote, route, validate, declare.
 */

import type { Lsn } from "../model/database/lsn.ts";
import type { Epoch, HostName, MemberName, Revision, StoreName } from "../model/id.ts";
import type {
  AgentRecord,
  DirectHeartbeat,
  DirectReport,
  LeaseRecord,
  RequestRecord,
  TimelineFork,
} from "../model/record.ts";
import type { RoutingTable, SignedTable } from "../model/routing.ts";
import type { NextPrimary } from "../model/session.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";
import type { Address } from "../model/topology.ts";
import type { GateMode } from "../model/traffic/data-plane.ts";
import type { IncidentRecord } from "../review/incident.ts";

export type Command =
  /** Compare-and-swap a record. Yields `write-replied` within `timeoutMs`. */
  | {
      readonly kind: "write";
      readonly id: number;
      readonly key: string;
      readonly expect: Revision;
      readonly record: LeaseRecord | AgentRecord | RequestRecord | IncidentRecord;
      /** An earlier write of this agent that is still in flight. This write may replace its record too. */
      readonly over?: LeaseRecord;
      readonly timeoutMs: SpanMs;
    }
  /** Sign the routing table, and compare-and-swap it. */
  | {
      readonly kind: "publish";
      readonly id: number;
      readonly expect: Revision;
      readonly table: RoutingTable;
      readonly timeoutMs: SpanMs;
    }
  /** Send the table to this region's data planes. Yields `table-applied`. */
  | { readonly kind: "apply-table"; readonly table: SignedTable }
  /** Postpone the fencer, which kills the member at `deadline`. */
  | {
      readonly kind: "keepalive";
      readonly member: MemberName;
      readonly epoch: Epoch;
      readonly deadline: InstantMs;
      /** The previous primary may run until then (FENCER-6). */
      readonly singletonsAfter?: InstantMs;
    }
  | { readonly kind: "disarm"; readonly member: MemberName; readonly epoch: Epoch }
  /** Set the gate's mode. Without a later command it pauses traffic at `holdAt`, and closes sessions at `cutAt`. */
  | {
      readonly kind: "gate";
      readonly member: MemberName;
      readonly epoch: Epoch;
      readonly mode: GateMode;
      readonly holdAt: InstantMs;
      readonly cutAt: InstantMs;
      /** GATE-6. Logins and reads pass from `holdAt` until then. */
      readonly readsUntil?: InstantMs;
      /** GATE-6. Since when PostgreSQL is frozen. */
      readonly frozenAt?: InstantMs;
      /** GATE-7. */
      readonly fencesAtHold?: true;
      readonly keepsLocks?: true;
      /** GATE-8. */
      readonly locksAfter?: InstantMs;
      /** Hosts whose agents have stopped sending heartbeats. */
      readonly lostRegions?: readonly HostName[];
    }
  /** Inspect the member immediately. Yields `member-inspected`. */
  | { readonly kind: "look"; readonly member: MemberName }
  /** Set the passwords in the primary's database: all agents have the same ones, but the database differs. */
  | { readonly kind: "renew-passwords"; readonly member: MemberName }
  /** A hint that `upstream` has claimed, and that this member will follow it after the commit. Yields no event. */
  | { readonly kind: "expect"; readonly member: MemberName; readonly upstream: Upstream }
  /** Save the publication number on the member's disk. Only later inspections confirm it. */
  | {
      readonly kind: "remember";
      readonly member: MemberName;
      readonly epoch: Epoch;
      readonly publication: number;
    }
  /**
   * Run an operation on the member. Yields `member-replied` within `timeoutMs`, which for most operations counts from the last
   * progress (TIMELIMIT-1). `end`, `freeze` and `thaw` preempt others.
   */
  | {
      readonly kind: "member";
      readonly id: number;
      readonly member: MemberName;
      readonly op: MemberOp;
      readonly timeoutMs: SpanMs;
    }
  /** Request a lease extension from other agents. Each response yields `peer-answered`. */
  | {
      readonly kind: "ask-peers";
      readonly id: number;
      readonly regions: readonly HostName[];
      readonly dataStore: StoreName;
      readonly epoch: Epoch;
      readonly revision: Revision;
      readonly timeoutMs: SpanMs;
    }
  /** Respond to a lease holder's extension request. */
  | {
      readonly kind: "answer-peer";
      readonly id: number;
      readonly promised: boolean;
      readonly because: string;
    }
  /** Send a direct heartbeat or its acknowledgement, without confirmation of delivery. */
  | {
      readonly kind: "send-heartbeat";
      readonly regions: readonly HostName[];
      readonly heartbeat: DirectHeartbeat;
    }
  /** Connect to a member's PostgreSQL port. Yields `primary-responded` if that succeeds within `timeoutMs`, and else no event. */
  | {
      readonly kind: "probe-primary";
      readonly member: MemberName;
      readonly address: Address;
      readonly timeoutMs: SpanMs;
    }
  /** Send a member's report directly to these agents, without confirmation of delivery. */
  | {
      readonly kind: "tell-seal";
      readonly regions: readonly HostName[];
      readonly member: MemberName;
      readonly told: DirectReport;
      readonly timeoutMs: SpanMs;
    }
  /** Run the synthetic checks of the services that write to `dataStore`. Yields `validated`. */
  | {
      readonly kind: "validate";
      readonly id: number;
      /** Whether the data store's `checks` run too. A new data store has no tables to check yet. */
      readonly checksData?: true;
      readonly dataStore: StoreName;
      readonly timeoutMs: SpanMs;
    }
  /** Write a line to the log and the journal. */
  | {
      readonly kind: "note";
      readonly level: "info" | "warning" | "alarm";
      readonly subject: string;
      readonly text: string;
    };

export type MemberOp =
  /** Creates a cluster. With `adopts` it uses an existing one (ADOPT-3), and with `restores` the staged restore (RESTORE-4). */
  | {
      readonly kind: "initialize";
      readonly epoch: Epoch;
      readonly adopts?: true;
      readonly restores?: true;
    }
  /** Makes the member a standby of `upstream`. `reseed` is the ID of an operator's request to discard its data first. */
  | {
      readonly kind: "rejoin";
      readonly upstream: Upstream;
      readonly reseed?: string;
      /** A standby in the same region, which is the preferred source of a base backup. */
      readonly neighbour?: Upstream;
    }
  /** Switches to the data directory with the incarnation `to` (CUTOVER-2). */
  | { readonly kind: "switch-data"; readonly to: string }
  | { readonly kind: "start-sealed"; readonly basis: Revision }
  | { readonly kind: "seal"; readonly basis: Revision }
  /** Fetches missing WAL from `from`, up to `position` (PROOF-8). Both must be sealed. If it stops early, the machine repeats it. */
  | {
      readonly kind: "take-wal";
      readonly basis: Revision;
      readonly from: MemberName;
      readonly region: HostName;
      readonly position: Lsn;
    }
  /** Replays archived WAL into a sealed standby (CLAIM-6). The machine repeats it until its outcome has a `detail`. */
  | { readonly kind: "replay-archive"; readonly basis: Revision }
  /**
   * Streams from `upstream`. If the standby's WAL is a proven prefix of the upstream's, `promotedAt` is the position of the
   * promotion and `fork` its timeline switch. If `promotedAt` is null, the member must compare timeline histories first.
   */
  | {
      readonly kind: "follow";
      readonly upstream: Upstream;
      readonly promotedAt: Lsn | null;
      readonly fork?: TimelineFork;
    }
  | {
      readonly kind: "promote";
      readonly epoch: Epoch;
      readonly acknowledgements: number;
      readonly standbys: readonly MemberName[];
    }
  | {
      readonly kind: "set-quorum";
      readonly epoch: Epoch;
      readonly acknowledgements: number;
      readonly standbys: readonly MemberName[];
    }
  /** Blocks commits. It leaves those in flight to the gate. */
  | { readonly kind: "freeze" }
  | { readonly kind: "thaw" }
  /**
   * Waits until no session of the gate has an open transaction. If some remain, it checks that `target` flushes WAL. `isUrgent`: the
   * primary's host is unhealthy, so a gate that responds late is not awaited.
   */
  | { readonly kind: "drain"; readonly target?: MemberName; readonly isUrgent?: true }
  /** Runs a checkpoint, to shorten the clean shutdown that follows. Sessions may log in to `next` meanwhile, which must flush WAL. */
  | {
      readonly kind: "prepare-stop";
      readonly next?: NextPrimary;
      /** If sessions have `work`, or `any` would break, the operation only names them. */
      readonly unlessSessions?: "work" | "any";
      /** Clients are waiting already, and a primary without writes usually stops without a checkpoint. */
      readonly skipsCheckpoint?: true;
      /** The singletons that serve requests keep running until those are held. */
      readonly keepsServices?: true;
    }
  /** Shuts the primary down cleanly, and reports its final WAL position. */
  | { readonly kind: "stop-in-order" }
  /** Restarts the member in the same role, with its current settings. `request` is the ID of the rolling restart. */
  | {
      readonly kind: "restart";
      readonly as: "standby" | "primary";
      readonly request: string;
      /** A standby's minimum values of hot standby settings (COUPLED-1). */
      readonly atLeast?: Readonly<Record<string, number>>;
    }
  /** Kills the member's processes. */
  | { readonly kind: "end" };

export interface Upstream {
  readonly member: MemberName;
  readonly address: Address;
  readonly epoch: Epoch;
  /** The upstream's values of the settings that a standby must match or exceed, if known. */
  readonly coupled?: Readonly<Record<string, number>>;
  /** The last epoch whose failover may have lost acknowledged writes, if any. */
  readonly lossAt?: Epoch;
}
