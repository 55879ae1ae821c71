/** Events that an agent passes to its machine: one closed union. Each has the instant at which it happened on this host. */

import type { CutoverRequest } from "../model/database/cutover.ts";
import type { ExternalWriter } from "../model/database/external.ts";
import type { StateHold } from "../model/database/following-state.ts";
import type { Lsn } from "../model/database/lsn.ts";
import type { ReachabilityReport } from "../model/database/reachability.ts";
import type { FeatureLevel, LocalProcessVersions } from "../model/formats.ts";
import type { Epoch, HostName, MemberName, Revision, StoreName } from "../model/id.ts";
import type { MemberInspection } from "../model/inspection.ts";
import type {
  AgentRecord,
  DirectHeartbeat,
  DirectReport,
  LeaseRecord,
  RequestRecord,
  TimelineFork,
} from "../model/record.ts";
import type { SignedTable } from "../model/routing.ts";
import type { LossyLinks } from "../model/status.ts";
import type { InstantMs, SpanMs, WallMs } from "../model/time.ts";
import type { LevelRecord } from "../model/traffic/degradation.ts";
import type { DrainRecord } from "../model/traffic/drain.ts";
import type { Observation } from "../observe/window.ts";
import type { IncidentRecord } from "../review/incident.ts";
import type { MemberOp } from "./command.ts";

export type AgentEvent = { readonly at: InstantMs; readonly wall: WallMs } & AgentEventBody;

export type AgentEventBody =
  /**
   * A timer fired: `wakeAt` has passed, or the caller is checking for overdue work. `starvedMs`: the agent has run or waited for
   * a CPU this long since the previous such event, if that is unusually long.
   */
  | { readonly kind: "woken"; readonly starvedMs?: SpanMs }
  /**
   * A record as of `revision`. `record` is null if the key was deleted. For each key, events come in the order of
   * revisions.
   */
  | {
      readonly kind: "record-changed";
      readonly key: string;
      readonly revision: Revision;
      readonly record: SharedRecord | null;
    }
  /** The initial read is complete. A record that has not been reported does not exist. */
  | { readonly kind: "store-loaded" }
  /** A watch works, but has no changes. This does not prove that the store accepts writes. */
  | { readonly kind: "store-heard" }
  | { readonly kind: "write-replied"; readonly id: number; readonly outcome: WriteOutcome }
  /** `startedAt`: when the inspection began. The machine drops it if the agent has changed the member since (TRAP-9). */
  | {
      readonly kind: "member-inspected";
      readonly member: MemberName;
      readonly startedAt: InstantMs;
      readonly seen: MemberInspection;
    }
  | {
      readonly kind: "member-replied";
      readonly member: MemberName;
      readonly id: number;
      readonly outcome: MemberOutcome;
    }
  /** The fencer killed the member in this epoch, and refuses further keepalives for it (TRAP-2). */
  | { readonly kind: "fencer-fired"; readonly member: MemberName; readonly epoch: Epoch }
  /** A lease holder requests this agent's promise not to vote (LEASE-6). */
  | {
      readonly kind: "peer-asked";
      readonly id: number;
      readonly from: HostName;
      readonly dataStore: StoreName;
      readonly epoch: Epoch;
      readonly revision: Revision;
    }
  /** Another agent has granted or refused this agent's extension request. */
  | {
      readonly kind: "peer-answered";
      readonly id: number;
      readonly from: HostName;
      readonly promised: boolean;
      readonly because: string;
    }
  /** A holder's direct heartbeat, or another agent's acknowledgement of one, has arrived. */
  | { readonly kind: "heartbeat-received"; readonly from: HostName; readonly heartbeat: DirectHeartbeat }
  /** The member's PostgreSQL port has accepted the connection of a `probe-primary`. */
  | { readonly kind: "primary-responded"; readonly member: MemberName }
  /** The agent stops as soon as its gates can do without direct heartbeats (DIRECT-3). */
  | { readonly kind: "stop-announced" }
  /** Another agent reports directly that its standby is sealed, or that its primary has stopped (FOLLOWER-6). */
  | { readonly kind: "seal-told"; readonly member: MemberName; readonly told: DirectReport }
  /**
   * Changed health observations, by target (`service/region`). `unlisted` is set once the agent has probed every target, and
   * means that targets it never reported are up.
   */
  | {
      readonly kind: "sighted";
      readonly sees: Readonly<Record<string, Observation>>;
      readonly unlisted?: "up";
    }
  /** All data planes of this region have the table of this generation, or a later one. */
  | { readonly kind: "table-applied"; readonly generation: number }
  | { readonly kind: "cutover-ordered"; readonly dataStore: StoreName; readonly order: CutoverRequest | null }
  /** The record of an external data store has changed. This affects only the routing table. */
  | { readonly kind: "external-writer"; readonly dataStore: StoreName; readonly writer: ExternalWriter }
  /** Read-only service needs the local member to run, or no longer does. */
  | { readonly kind: "standby-wanted"; readonly dataStore: StoreName; readonly isWanted: boolean }
  | { readonly kind: "state-reported"; readonly dataStore: StoreName; readonly report: StateReport }
  /** `blocker` is the title of an open operation, or empty (FAILBACK-4). */
  | { readonly kind: "failback-blocked"; readonly dataStore: StoreName; readonly blocker: string }
  /** The reports of the local edges and fencers, or the list of unresponsive data planes, have changed. */
  | {
      readonly kind: "neighbours-heard";
      readonly neighbours: LocalProcessVersions;
      readonly roundTripMs?: AgentRecord["roundTripMs"];
      readonly silent?: readonly string[];
    }
  /** The results of the probes of a data store's members have changed. */
  | { readonly kind: "ports-probed"; readonly dataStore: StoreName; readonly report: ReachabilityReport }
  /** Whether all links from this host to other regions lose packets; null if they do not. */
  | { readonly kind: "links-judged"; readonly lossy: LossyLinks | null }
  /** The archives show no primary of a later recovery (COLD-4). */
  | { readonly kind: "recovery-excluded" }
  /** The result of a `validate` command: synthetic checks through this region's edge. */
  | { readonly kind: "validated"; readonly id: number; readonly ok: boolean; readonly because: string };

/** What the following state of the local primary needs. */
export interface StateReport {
  readonly epoch: Epoch;
  /** Absent if its clients may continue. */
  readonly hold?: StateHold;
  /** The result of the step `state` of a planned change. An empty `problem` lets the change continue. */
  readonly sync?: { readonly request: string; readonly synced: readonly string[]; readonly problem: string };
}

export type SharedRecord =
  | LeaseRecord
  | AgentRecord
  | RequestRecord
  | SignedTable
  | IncidentRecord
  | LevelRecord
  | DrainRecord
  | FeatureLevel;

export type WriteOutcome =
  /** `term` changes with the leader of a clustered store. */
  | { readonly kind: "succeeded"; readonly revision: Revision; readonly term?: number }
  /** Certainly not written. The current record arrives as `record-changed` before this reply. */
  | {
      readonly kind: "conflict";
      /** The current revision, or 0 if the record does not exist. Absent in older recordings. */
      readonly revision?: Revision;
    }
  | {
      readonly kind: "unknown";
      readonly because: string;
      /** Retries will fail until an operator fixes the cause. */
      readonly lasting?: boolean;
    };

export type MemberOutcome =
  | {
      readonly kind: "succeeded";
      readonly op: MemberOp["kind"];
      readonly position?: Lsn;
      readonly incarnation?: string;
      readonly timeline?: number;
      readonly fork?: TimelineFork;
      readonly detail?: string;
      /** `take-wal`: only a part of a record lies between `position` and the end of the source's WAL. */
      readonly isComplete?: true;
      /** `prepare-stop`: a checkpoint is still running, so the operation must be repeated. */
      readonly isPartial?: true;
      /** `prepare-stop`: the sessions because of which it did nothing. `drain`: those that could not move. */
      readonly sessions?: string;
    }
  | {
      readonly kind: "failed";
      readonly op: MemberOp["kind"];
      readonly because: string;
      /** The standby cannot follow that upstream without a rewind or a reseed. */
      readonly mustRejoin?: true;
      /** `drain`: the sessions that could not move. */
      readonly sessions?: string;
      /** `drain`: the target flushes no WAL. */
      readonly isTargetStalled?: true;
    }
  | { readonly kind: "unknown"; readonly op: MemberOp["kind"]; readonly because: string };
