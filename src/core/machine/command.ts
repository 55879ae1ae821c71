/**
 * Commands of the machine to its agent: one closed union. The agent performs them in the given order.
 *
 * The order of effects is a contract: persist, fence, confirm the fence, promote, route, validate, declare.
 */

import type { Lsn } from "../model/database/lsn.ts";
import type { Epoch, MemberName, RegionName, Revision, StoreName } from "../model/id.ts";
import type { AgentRecord, LeaseRecord, RequestRecord, TimelineFork, ToldReport } from "../model/record.ts";
import type { RoutingTable, SignedTable } from "../model/routing.ts";
import type { NextPrimary } from "../model/session.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";
import type { Address } from "../model/topology.ts";
import type { GateMode } from "../model/traffic/plane.ts";
import type { IncidentRecord } from "../review/incident.ts";

export type Command =
  /** Compare-and-swap of a record; answered by `write-replied` within `timeoutMs`. */
  | {
      readonly kind: "write";
      readonly id: number;
      readonly key: string;
      readonly expect: Revision;
      readonly record: LeaseRecord | AgentRecord | RequestRecord | IncidentRecord;
      /** An earlier write of this agent that is still on its way. Its record may be in the store as well. */
      readonly over?: LeaseRecord;
      readonly timeoutMs: SpanMs;
    }
  /** Compare-and-swap of the routing table, which the performer signs. */
  | {
      readonly kind: "publish";
      readonly id: number;
      readonly expect: Revision;
      readonly table: RoutingTable;
      readonly timeoutMs: SpanMs;
    }
  /** Send the table to this region's data planes; answered by `table-applied`. */
  | { readonly kind: "apply-table"; readonly table: SignedTable }
  | {
      readonly kind: "keepalive";
      readonly member: MemberName;
      readonly epoch: Epoch;
      readonly deadline: InstantMs;
    }
  | { readonly kind: "disarm"; readonly member: MemberName; readonly epoch: Epoch }
  | {
      readonly kind: "gate";
      readonly member: MemberName;
      readonly epoch: Epoch;
      readonly mode: GateMode;
      readonly holdAt: InstantMs;
      readonly cutAt: InstantMs;
      /** Absent: none. */
      readonly lostRegions?: readonly RegionName[];
    }
  /** Inspect the member now, before the next round; answered by `member-inspected`. */
  | { readonly kind: "look"; readonly member: MemberName }
  /** Set the passwords in the primary's database: all agents have the same ones, but the database differs. */
  | { readonly kind: "renew-passwords"; readonly member: MemberName }
  /** A hint without an answer: `upstream` has claimed, and this member will follow it after the commit. */
  | { readonly kind: "expect"; readonly member: MemberName; readonly upstream: Upstream }
  /** Store this on the member's disk, beside its floor. Later inspections show it; there is no other answer. */
  | {
      readonly kind: "remember";
      readonly member: MemberName;
      readonly epoch: Epoch;
      readonly publication: number;
    }
  /** One operation on the member; answered by `member-replied` within `timeoutMs`. `end`, `freeze`, `thaw` overtake others. */
  | {
      readonly kind: "member";
      readonly id: number;
      readonly member: MemberName;
      readonly op: MemberOp;
      readonly timeoutMs: SpanMs;
    }
  /** Ask the agents of other regions. Each answers with `peer-answered`, or not at all. */
  | {
      readonly kind: "ask-peers";
      readonly id: number;
      readonly regions: readonly RegionName[];
      readonly dataStore: StoreName;
      readonly epoch: Epoch;
      readonly revision: Revision;
      readonly timeoutMs: SpanMs;
    }
  | {
      readonly kind: "answer-peer";
      readonly id: number;
      readonly promised: boolean;
      readonly because: string;
    }
  /** Inform the agents of these regions. There is no answer, and the message may be lost. */
  | {
      readonly kind: "tell-seal";
      readonly regions: readonly RegionName[];
      readonly member: MemberName;
      readonly told: ToldReport;
      readonly timeoutMs: SpanMs;
    }
  /** Run the journeys of the services that write to `dataStore`; answered by `validated`. */
  | {
      readonly kind: "validate";
      readonly id: number;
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
  /** `adopts`: an existing cluster is taken over (ADOPT-3); `restores`: the restored data beside the member's own (RESTORE-4). */
  | {
      readonly kind: "initialize";
      readonly epoch: Epoch;
      readonly adopts?: true;
      readonly restores?: true;
    }
  /** `reseed`: the request of a person to replace the copy, even if it is intact. */
  | {
      readonly kind: "rejoin";
      readonly upstream: Upstream;
      readonly reseed?: string;
      /** A standby in the same region, from which a new copy is taken first. */
      readonly neighbour?: Upstream;
    }
  /** CUTOVER-2. `to`: an incarnation. */
  | { readonly kind: "switch-data"; readonly to: string }
  | { readonly kind: "start-sealed"; readonly basis: Revision }
  | { readonly kind: "seal"; readonly basis: Revision }
  /** PROOF-8: adds to a sealed copy the WAL that the sealed copy `from` has more, up to `position`. It may end before, to be repeated. */
  | {
      readonly kind: "take-wal";
      readonly basis: Revision;
      readonly from: MemberName;
      readonly region: RegionName;
      readonly position: Lsn;
    }
  /**
   * `promotedAt`: the position of the upstream's promotion, if the seal proves that this copy is a part of what was promoted.
   * Then histories need no comparison first. Null: the member must compare them. `fork`: the fork of the promotion, if known.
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
  | { readonly kind: "freeze" }
  | { readonly kind: "thaw" }
  /** Waits until no session of the gate has an open transaction. */
  | { readonly kind: "drain" }
  /** A checkpoint, which makes the orderly stop after it quick. `next`: where sessions may log in before the stop. */
  | { readonly kind: "prepare-stop"; readonly next?: NextPrimary }
  | { readonly kind: "stop-in-order" }
  /** Starts the member again in the same role, with its current settings. `request`: that of the person who asked. */
  | {
      readonly kind: "restart";
      readonly as: "standby" | "primary";
      readonly request: string;
      /** Of a standby: the least that it starts with (COUPLED-1). */
      readonly atLeast?: Readonly<Record<string, number>>;
    }
  | { readonly kind: "end" };

export interface Upstream {
  readonly member: MemberName;
  readonly address: Address;
  readonly epoch: Epoch;
  /** What it has of the settings of which a standby needs as much. Absent: not known. */
  readonly coupled?: Readonly<Record<string, number>>;
}
