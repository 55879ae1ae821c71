/**
 * The state of an agent's machine. It is immutable plain data, so that any moment can be saved, compared and replayed.
 * Recordings store it: when you rename a field, add its released name to `observers/recording.ts`.
 */

import type { QuorumSet } from "../act/quorum.ts";
import type { SagaEntry } from "../act/saga.ts";
import type { FetchedWal } from "../decide/proof.ts";
import type { Symptom } from "../decide/usability.ts";
import type { Move } from "../decide/voluntary-move.ts";
import { type Delays, delaysFrom, type StoredDelays } from "../lease/fit.ts";
import type { ObservedLease } from "../lease/lease.ts";
import type { CatchUp } from "../model/database/catch-up.ts";
import type { CutoverRequest } from "../model/database/cutover.ts";
import type { ExternalWriter } from "../model/database/external.ts";
import type { Lsn } from "../model/database/lsn.ts";
import type { ReachabilityReport } from "../model/database/reachability.ts";
import type { StorageMove } from "../model/database/storage.ts";
import type { ClusterVersions, LocalProcessVersions } from "../model/formats.ts";
import { hostOf } from "../model/hosts.ts";
import type {
  Epoch,
  Generation,
  HostName,
  Incarnation,
  MemberName,
  Revision,
  ServiceName,
  StoreName,
} from "../model/id.ts";
import type { MemberInspection } from "../model/inspection.ts";
import type { PendingDecision } from "../model/pending-decision.ts";
import type {
  AgentRecord,
  DirectReport,
  LeaseRecord,
  MemberRef,
  RequestRecord,
  TimelineFork,
} from "../model/record.ts";
import type { SignedTable } from "../model/routing.ts";
import type { LossyLinks } from "../model/status.ts";
import { type InstantMs, NEVER, type SpanMs } from "../model/time.ts";
import { type DataStore, membersAndWalCopy, type Topology } from "../model/topology.ts";
import type { LevelRecord } from "../model/traffic/degradation.ts";
import type { DrainRecord } from "../model/traffic/drain.ts";
import type { VersionInfo } from "../model/version.ts";
import type { ReplayRate } from "../observe/replay.ts";
import type { StorageWatch } from "../observe/storage.ts";
import type { Observation } from "../observe/window.ts";
import type { IncidentRecord } from "../review/incident.ts";
import type { MemberOp } from "./command.ts";
import type { StateReport } from "./event.ts";
import { type Timing, timing } from "./timing.ts";

export type Draft<T> = { -readonly [K in keyof T]: T[K] };

export interface AgentState {
  /** The host of this agent. */
  readonly self: HostName;
  /** Identifies this agent process; changes at each start. */
  readonly boot: string;
  /** This agent's version and supported formats (`model/formats.ts`). */
  readonly versionInfo?: VersionInfo;
  /** The latest reports of the local edges and fencers. Absent until one responds. */
  readonly localProcesses?: LocalProcessVersions;
  /** Local edges and routers that do not respond. */
  readonly unresponsivePlanes?: readonly string[] | undefined;
  readonly roundTripMs?: AgentRecord["roundTripMs"];
  readonly lossyLinks?: LossyLinks | undefined;
  readonly topology: Topology;
  readonly timing: Timing;
  /** Measured delays of this agent, which size a fitted lease. Absent with a fixed profile. */
  readonly delays?: Delays;
  /** How long this agent, or its links as a holder, were silent (SHORT-4). Absent with a fixed profile. */
  readonly silences?: Delays;
  /** SHORT-4. When this agent last found that it had been short of CPU time. */
  readonly starvedAt?: InstantMs;
  /** The last direct heartbeats that this agent sent, oldest first. */
  readonly directHeartbeats?: readonly { readonly id: number; readonly sentAt: InstantMs }[];
  /** The agent is about to stop or to be replaced (DIRECT-3). */
  readonly isStopping?: true;
  /** How late a write to the store has been since the last one succeeded. An election may still explain it (FIT-6). */
  readonly storeDelayMs?: SpanMs;
  /**
   * The Raft term of the last successful write, when this agent first saw it, and how late its election made a write. Absent if the
   * store is not a cluster.
   */
  readonly storeTerm?: { readonly term: number; readonly since: InstantMs; readonly delayMs: SpanMs };
  /** Absent in recordings of versions that renewed each lease on its own schedule. */
  readonly alignsRenewals?: boolean;
  /** Absent in recordings of versions that applied LEASE-10 only where regions list hosts. */
  readonly stampsUptime?: boolean;
  /** Whether another site may have taken over before this agent started (COLD-1). */
  readonly isCold?: boolean;
  /** COLD-4. Whether the archives may still show such a takeover. */
  readonly mustReadArchive?: boolean;
  /** Absent in recordings of versions whose heartbeats had no wall time. */
  readonly reportsClock?: boolean;
  readonly startedAt: InstantMs;
  readonly nextId: number;
  /** When the agent must wake the machine next. */
  readonly wakeAt: InstantMs;
  /** Whether the initial read of the control store is complete. */
  readonly storeLoaded: boolean;
  /** When the store last accepted or reported a write, which it can only do with a quorum. */
  readonly lastStoreWriteAt: InstantMs;
  /** When the store last responded at all. An etcd member reports watch progress even without a quorum. */
  readonly lastStoreResponseAt: InstantMs;
  /** Why the store rejected the last write, if the cause needs an operator. */
  readonly storeRefusal?: string | undefined;
  readonly agents: Readonly<Record<HostName, ObservedAgent>>;
  /** Absent until an agent has stored it. */
  readonly featureLevel?: ClusterVersions["featureLevel"];
  readonly externalWriters?: Readonly<Record<StoreName, ExternalWriter>>;
  /** Direct reports of other agents about their sealed members (REPORT-1). */
  readonly directReports: Readonly<Record<MemberName, DirectReport>>;
  readonly requests: Readonly<Record<string, ObservedRequest>>;
  /** Degradation levels that operators have set. Only the routing table uses them. */
  readonly levels: Readonly<Record<ServiceName, ObservedLevel>>;
  /** Drain orders, by the name in `recordKeys.drain`. */
  readonly drains?: Readonly<Record<string, ObservedDrain>>;
  /** Service health as this agent observes it, by target. The object is replaced only when an observation changes. */
  readonly healthByTarget: Readonly<Record<string, Observation>>;
  /**
   * Health of every target of the topology that `healthByTarget` does not name. The field is absent if the agent has not probed all
   * of them yet.
   */
  readonly unlisted?: "up";
  /** The state of this agent's heartbeat writes. */
  readonly heartbeat: HeartbeatState;
  readonly routing: Routing;
  readonly dataStores: Readonly<Record<StoreName, DataStoreState>>;
}

export interface ObservedAgent {
  readonly record: AgentRecord;
  readonly revision: Revision;
  readonly seenAt: InstantMs;
  /** The start of that agent's current run of heartbeats, without a gap longer than `silentMs`. */
  readonly aliveSince: InstantMs;
}

export interface ObservedRequest {
  readonly record: RequestRecord;
  readonly revision: Revision;
  /** This agent's unconfirmed update of the request: in flight, or to be retried at `retryAt` (REQUEST-1). */
  readonly pendingUpdate?: { readonly id: number; readonly retryAt: InstantMs };
  /** When this agent first saw or created the request. */
  readonly seenAt?: InstantMs;
}

export interface ObservedLevel {
  readonly record: LevelRecord;
  readonly revision: Revision;
}

export interface ObservedDrain {
  readonly record: DrainRecord;
  readonly revision: Revision;
}

/** The record of this agent, and the progress of its writes. */
export interface HeartbeatState {
  readonly revision: Revision;
  readonly sequence: number;
  /** Whether something that other agents wait for has changed since the last write. */
  readonly dirty: boolean;
  readonly pending: {
    readonly id: number;
    readonly record: AgentRecord;
    readonly sentAt: InstantMs;
  } | null;
  readonly nextWriteAt: InstantMs;
  /** Round trips of the last writes, oldest first. */
  readonly roundTripsMs: readonly SpanMs[];
  /** Their median. Absent before the first write. */
  readonly usualMs?: SpanMs;
  /** When a write last had an unknown outcome, if ever. */
  readonly unknownOutcomeAt?: InstantMs;
  /** When the last heartbeat was sent, and the last one after a pause (IDLE-3). */
  readonly sentAt?: InstantMs;
  readonly resumedAt?: InstantMs;
  /** When an agent last reported a change, and when one last reported only a new WAL position (IDLE-2). */
  readonly changeSeenAt?: InstantMs;
  readonly walSeenAt?: InstantMs;
}

export interface Routing {
  readonly signed: SignedTable | null;
  readonly revision: Revision;
  readonly pending: number | null;
  /** Generation of the table that this region's data planes use. */
  readonly applied: Generation;
  readonly retryAt: InstantMs;
  /** When the agent sends the table to this region's data planes again, unless they confirm it before. */
  readonly applyAt: InstantMs;
  /** Whether something that the table depends on has changed since the last comparison. */
  readonly stale: boolean;
  /** After compiling a large table, health changes alone trigger no new one until this time. */
  readonly throttledUntil?: InstantMs;
  /** Whether every serving region has a live agent. Only tracked during a canary release (TRIAL-1). */
  readonly areAllRegionsAlive?: boolean;
  /** Whether this agent publishes. Only tracked where no lease may name the publisher. */
  readonly isPublisher?: boolean;
  /** Why this agent failed to publish its last table, if it did. */
  readonly problem?: string;
}

/** The state of one data store in one agent. */
export interface DataStoreState {
  readonly dataStore: DataStore;
  /** The local member or WAL copy. Null on a host that only votes. */
  readonly member: MemberName | null;
  readonly lease: ObservedLease | null;
  /** Highest known revision of the lease's key, including its deletion (TRAP-9). */
  readonly leaseRevision: Revision;
  /** The last claim that this agent saw, with the claimant's position at that time. */
  readonly claim: ObservedClaim | null;
  /** The cutover that a feature has requested, if any. */
  readonly cutover?: CutoverRequest | null;
  /** The title of the open operation that an automatic failback waits for, if any (FAILBACK-4). */
  readonly failbackBlocker?: string;
  readonly stateReport?: StateReport;
  /** Whether read-only service needs the local member to run (READONLY-1). */
  readonly isStandbyWanted?: boolean;
  /** The last direct report that a primary has stopped (FOLLOWER-6), with the `boot` of its agent. */
  readonly stopReport: { readonly boot: string; readonly epoch: Epoch; readonly basis: Revision } | null;
  /** This agent's last claim: the member's proven position, and the ID of the approving request, which may be empty. */
  readonly proof: {
    readonly epoch: Epoch;
    readonly position: Lsn;
    readonly approval: string;
    /** The standbys have yet to confirm their seals (EARLY-5). */
    readonly isProvisional?: boolean;
  } | null;
  /** The lease write in flight. */
  readonly write: LeaseWrite | null;
  /**
   * The revision that the last write with an unknown outcome expected, or null. The store may still apply that write until
   * the lease has a higher revision (TRAP-8).
   */
  readonly unknownOutcomeRevision: Revision | null;
  /** This agent's state as the lease holder of one epoch, or null if it is not the holder. */
  readonly holderState: HolderState | null;
  /** Until when this agent has promised a holder not to vote that its lease has expired (LEASE-6). */
  readonly promisedUntil: InstantMs;
  /** The lease's revision when this agent first read the store. It may have voted on that before a restart (DIRECT-1). */
  readonly loadedRevision?: Revision;
  /** When this agent last acknowledged a direct heartbeat of a holder (SHORT-3). */
  readonly acknowledgedAt?: InstantMs;
  /** The probes of a silent holder's PostgreSQL before the vote that is due at `voteAt` (EARLY-1). */
  readonly primaryProbes?: {
    readonly voteAt: InstantMs;
    readonly unanswered: number;
    readonly nextAt: InstantMs;
  };
  /** The last epoch that was claimed early, and until when an earlier primary may run (EARLY-3). */
  readonly previousLease?: { readonly epoch: Epoch; readonly until: InstantMs };
  /** The lease revision that this agent has voted expired. */
  readonly voted: Revision | null;
  /** When this agent last saw a write of a committed lease. An outage cannot have begun earlier. */
  readonly lastRenewalSeenAt: InstantMs;
  /** When this agent first saw the lease expired or vacant. Null while the lease is valid. */
  readonly leaseEndedAt: InstantMs | null;
  /** The number of votes and seals for an expired or vacant lease revision, and when it last rose. */
  readonly evidence?: { readonly revision: Revision; readonly count: number; readonly since: InstantMs };
  readonly local: LocalMemberState;
  /** The results of this agent's probes of the members' ports. */
  readonly reachability?: ReachabilityReport;
  /** The members whose gates this agent had reached before it restarted. */
  readonly knownGates?: readonly MemberName[];
  /** Why the agent is waiting instead of acting, for the status. Empty if there is nothing to do. */
  readonly waitReason: string;
  /** The operator action that would end the wait. Valid only while `waitReason` equals `because`. */
  readonly pendingDecision?: { readonly because: string; readonly decision: PendingDecision } | undefined;
  readonly wakeAt: InstantMs;
  readonly incident: OpenIncident | null;
}

export interface ObservedClaim {
  readonly epoch: Epoch;
  readonly basis: Revision;
  /** The epoch of the last committed primary. */
  readonly primaryEpoch: Epoch;
  /** The previous primary shut down cleanly, so no standby has WAL beyond `position`, sealed or not. */
  readonly final: boolean;
  /** The claimant's WAL position, or null if unknown. */
  readonly position: Lsn | null;
  /** That position is from a provisional seal (EARLY-4). */
  readonly isProvisional?: true;
  /** The standbys that the previous primary published. */
  readonly standbys: readonly MemberRef[];
}

export interface LeaseWrite {
  /** LEASE-11. How much later than usual the guards may act once this write is confirmed. */
  readonly graceMs?: SpanMs;
  readonly id: number;
  readonly sentAt: InstantMs;
  readonly record: LeaseRecord;
  readonly purpose:
    | "bootstrap"
    | "claim"
    | "renew"
    | "commit"
    | "publish"
    | "announce"
    | "state-hold"
    | "vacate";
}

/** The state of the lease holder during one epoch. */
export interface HolderState {
  readonly epoch: Epoch;
  readonly since: InstantMs;
  /** When a long operation on the member last succeeded. The time limit of a claim then begins again (TIMELIMIT-1). */
  readonly workedAt?: InstantMs;
  /** No promotion before this instant: this agent may have promised a holder to wait, perhaps before a restart (LEASE-6). */
  readonly promoteFrom: InstantMs;
  /** When the last confirmed renewal was sent (LEASE-1); -Infinity after a restart, until the first. */
  readonly renewedAt: InstantMs;
  /** Writes that timed out since the last confirmed one. Any of them may be in the store. */
  readonly unconfirmedWrites: readonly LeaseWrite[];
  /** When the holder sent the last extension request that a majority granted (LEASE-6). */
  readonly extendedAt: InstantMs;
  /** For each host, when the last direct heartbeat that it has acknowledged was sent. */
  readonly acknowledgedBy?: Readonly<Record<HostName, InstantMs>>;
  /** The shortest round trip of a heartbeat to a majority, which is not part of a silence (SHORT-4). */
  readonly roundTripMs?: SpanMs;
  /** No order so far lets the gate serve clients, or keep their advisory locks, after this instant (SHORT-2). */
  readonly gateFencedAt?: InstantMs;
  readonly nextRenewAt: InstantMs;
  /** Why writes are frozen: the lease was not renewed, or the RPO would be exceeded. Empty if they are not frozen. */
  readonly frozen: "" | "lease" | "rpo";
  /** When the last freeze was confirmed. */
  readonly frozenAt?: InstantMs;
  /** Why the holder is giving up the lease, or empty. Once this is set, the holder stops renewing, kills its member and then writes `vacant`. */
  readonly giveUpReason: string;
  /** Whether the member is confirmed to have stopped, so that the holder may vacate the lease. */
  readonly isMemberStopped: boolean;
  /** Since when this agent has watched for renewals by a cloned host (HOLDER-8). Absent once its member is confirmed as primary. */
  readonly cloneWatchSince?: InstantMs | undefined;
  /** The seal revision that the holder announced after its member stopped (FOLLOWER-6). */
  readonly announcedBasis: Revision | null;
  /** The final WAL position after a clean shutdown. */
  readonly finalPosition: Lsn | null;
  readonly hungSince: InstantMs | null;
  /** BUSY-2. When this member became primary without a handover. */
  readonly tookOverAt?: InstantMs;
  /** BUSY-3. While the primary is busy: the highest position of any member, and since when that has not advanced. */
  readonly busy?: { readonly sent: Lsn; readonly since: InstantMs } | undefined;
  /** Since when the member's disk has been full. */
  readonly diskFullSince: InstantMs | null;
  /** Changes of primary caused by storage, with their ages at `since`. */
  readonly storageMoves?: readonly StorageMove[];
  /** The decision on the most serious fault of the primary. Absent while it has none. */
  readonly move?: Move | undefined;
  /** Set while clients or standbys cannot use the primary (USABLE-1). `position` covers all acknowledged writes. */
  readonly unusable?:
    | {
        readonly symptom: Symptom["kind"];
        readonly since: InstantMs;
        readonly position: Lsn;
      }
    | undefined;
  /** When all standbys were last far behind (USABLE-2). */
  readonly walBacklogAt?: InstantMs;
  /** The member has adopted an existing cluster, and awaits promotion (ADOPT-3). */
  readonly adopted?: true;
  readonly promoted: {
    readonly position: Lsn;
    readonly incarnation: Incarnation;
    readonly fork?: TimelineFork;
  } | null;
  /** Revision of the lease that a vacating write was last sent against. */
  readonly vacateRevision: Revision | null;
  /** The holder's recent lease extension requests, with the hosts that granted each (LEASE-6). */
  readonly extensionRequests: readonly ExtensionRequest[];
  /** The commit quorum that this agent last set in PostgreSQL, or will set at the promotion. */
  readonly configured: QuorumSet;
  /** When that setting took effect; `NEVER` while it is being applied. */
  readonly configuredAt: InstantMs;
  /**
   * The position up to which commits may have waited for fewer standbys than published, because `synchronous_standby_names`
   * was changed outside Holdfast. Infinite until the setting is restored.
   */
  readonly underReplicatedUpTo?: Lsn;
  /** Since when each standby has not streamed in this epoch, or has had no live agent. */
  readonly detachedSince: Readonly<Record<MemberName, InstantMs>>;
  /** The standbys that have streamed at any time in this epoch. */
  readonly haveStreamed?: readonly MemberName[];
  /** Lagging standbys, and when the flush position of each last advanced (SURVIVE-5). */
  readonly behind?: Readonly<Record<MemberName, { readonly flushed: Lsn; readonly since: InstantMs }>>;
  readonly change: PlannedChange | null;
  /** The result of the last planned change that was cancelled. */
  readonly cancelled?: Pick<RequestRecord, "id" | "status" | "detail">;
  /** The start of the healthy period that automatic failback waits out, or null if none has begun (FAILBACK-2). */
  readonly healthySince: InstantMs | null;
  /** The current step of a rolling restart, and when it began. */
  readonly restart?: { readonly step: string; readonly since: InstantMs };
  /** When the holder last wrote a reason for waiting into a request. */
  readonly waitReportedAt?: InstantMs;
  /** The progress of the standbys' replay during each wait for them (TIMELIMIT-1). */
  readonly catchUp?: Readonly<Record<string, CatchUp>>;
  readonly gateOpen: boolean;
  /** The primary's WAL positions, oldest first, each with the earliest time of its writes. Recorded only with an RPO. */
  readonly walSamples: WalSamples;
  /** When the position was last measured. */
  readonly walSampledAt: InstantMs;
  /** How far each other member is, as the primary sees it. Recorded only with an RPO. */
  readonly progress?: Readonly<Record<MemberName, StandbyProgress>>;
  /** When this agent began to record that. */
  readonly trackedSince?: InstantMs;
  /** The primary before this agent's promotion. It lacks only the writes since then, while other members may lack older ones. */
  readonly formerPrimary?: MemberName;
}

export interface StandbyProgress {
  /** The position that the standby confirmed last, or 0. */
  readonly flushed: Lsn;
  /** Whether it is too far behind to stay published (RPO-3). */
  readonly isLagging: boolean;
  /** When it last lagged although it was streaming (RPO-4). */
  readonly laggedAt?: InstantMs;
  /** It has every write from before this instant. Absent if it has all writes, or the instant is unknown. */
  readonly lacksSince?: InstantMs;
}

export type WalSamples = readonly (readonly [InstantMs, Lsn])[];

export interface ExtensionRequest {
  readonly id: number;
  readonly sentAt: InstantMs;
  readonly promised: readonly HostName[];
}

export interface PlannedChange {
  readonly request: string;
  readonly to: MemberName;
  readonly log: readonly SagaEntry[];
  /** Set if the same member remains primary after the change. */
  readonly inPlace?: "restart" | "restore" | "cutover";
  /** Set while the change waits for SQL sessions: since when, when it checks again, and their names. */
  readonly sessionWait?: {
    readonly since: InstantMs;
    readonly checkAt: InstantMs;
    readonly sessions: string;
  };
  /** Set if the primary is to move because it is unhealthy, so that it waits for no session. */
  readonly isUrgent?: true;
  /** No client can write until this change is done. */
  readonly isOutage?: true;
  /** Set if the change has the step `state`, in which following state moves (STATE-1). */
  readonly movesState?: true;
}

/** The local member: its last inspection and the operations running on it. */
export interface LocalMemberState {
  /** The last inspection of the member, updated with the results of later operations. It is null before the first one. */
  readonly inspection: MemberInspection | null;
  /** When that inspection began. */
  readonly inspectionStartedAt: InstantMs;
  /** The observed health of the member's storage. The field is absent if storage is not measured. */
  readonly storage?: StorageWatch | undefined;
  /** Absent until the member has had WAL to replay. */
  readonly replayRate?: ReplayRate | undefined;
  /** The WAL that a seal has revealed since the last inspection. */
  readonly uninspectedBytes?: number;
  /** Set from a failed start until the next operation that succeeds. */
  readonly hasStartFailed?: boolean;
  /** While a primary's inspections time out: the last successful one, and when the timeouts began. */
  readonly lastResponsive?: { readonly inspection: MemberInspection; readonly since: InstantMs } | undefined;
  /** When an operation last changed the member: older inspections are dropped. */
  readonly changedAt: InstantMs;
  readonly op: RunningOp | null;
  /** A running `end`, `freeze` or `thaw`. These fencing operations do not wait for `op`. */
  readonly fencingOp: RunningOp | null;
  readonly retryAt: InstantMs;
  /** Like `retryAt`, for fencing operations, which use no exponential backoff. */
  readonly fencingRetryAt: InstantMs;
  readonly failures: number;
  /** Why the last operation failed; empty if it succeeded. */
  readonly problem: string;
  /** The highest epoch for which the fencer has reported that it fired, or 0. */
  readonly firedEpoch: Epoch;
  /** When to retry saving the publication number to the member's disk. */
  readonly publicationRetryAt: InstantMs;
  readonly notStreamingSince: InstantMs | null;
  readonly mustRejoin: boolean;
  /** WAL fetched after the seal (PROOF-8). Valid while the member is sealed against `basis`. */
  readonly fetchedWal?: FetchedWal & { readonly basis: Revision };
  /** Set once the archive was replayed after the seal against `basis` (CLAIM-6). */
  readonly archiveReplay?: { readonly basis: Revision; readonly summary: string };
}

export interface RunningOp {
  readonly id: number;
  readonly op: MemberOp;
  readonly startedAt: InstantMs;
}

/** A change of primary that this agent performs and records. */
export interface OpenIncident {
  readonly record: IncidentRecord;
  readonly revision: Revision;
  readonly startedAt: InstantMs;
  readonly dirty: boolean;
  readonly pending: number | null;
  /** The ID of the request that caused the change, or empty. */
  readonly request: string;
  /** The ID of the running `validate` command. */
  readonly validating: number | null;
  readonly validateAt: InstantMs;
}

export function initialState(options: {
  readonly self: HostName;
  readonly boot: string;
  readonly speaks?: VersionInfo;
  readonly topology: Topology;
  readonly at: InstantMs;
  /** Overrides the control store timeout derived from the lease profile. */
  readonly storeTimeoutMs?: SpanMs;
  /** Delays measured before this start. */
  readonly delays?: StoredDelays;
  readonly alignsRenewals?: boolean;
  readonly stampsUptime?: boolean;
  readonly isCold?: boolean;
  readonly mustReadArchive?: boolean;
  readonly reportsClock?: boolean;
}): AgentState {
  const { self, boot, speaks: versionInfo, topology, at } = options;
  const dataStores: Record<StoreName, DataStoreState> = {};
  for (const dataStore of topology.dataStores) {
    dataStores[dataStore.name] = {
      dataStore,
      member: membersAndWalCopy(dataStore).find((member) => hostOf(member) === self)?.name ?? null,
      lease: null,
      leaseRevision: 0,
      claim: null,
      stopReport: null,
      proof: null,
      write: null,
      unknownOutcomeRevision: null,
      holderState: null,
      promisedUntil: Number.NEGATIVE_INFINITY,
      voted: null,
      lastRenewalSeenAt: at,
      leaseEndedAt: null,
      local: {
        inspection: null,
        inspectionStartedAt: Number.NEGATIVE_INFINITY,
        changedAt: Number.NEGATIVE_INFINITY,
        op: null,
        fencingOp: null,
        retryAt: Number.NEGATIVE_INFINITY,
        fencingRetryAt: Number.NEGATIVE_INFINITY,
        failures: 0,
        problem: "",
        firedEpoch: 0,
        publicationRetryAt: Number.NEGATIVE_INFINITY,
        notStreamingSince: null,
        mustRejoin: false,
      },
      waitReason: "this agent has not read the control store yet",
      wakeAt: NEVER,
      incident: null,
    };
  }
  return {
    self,
    boot,
    ...(versionInfo && { versionInfo }),
    topology,
    timing: timing(topology.profile, options.storeTimeoutMs),
    ...(topology.profile.name === "fitted" && {
      delays: delaysFrom(options.delays, at),
      // A stored file without silences has only delays, which stand in for them.
      silences: delaysFrom(options.delays?.silences ?? options.delays, at),
    }),
    ...(options.alignsRenewals && { alignsRenewals: true }),
    ...(options.stampsUptime && { stampsUptime: true }),
    ...(options.isCold && { isCold: true }),
    ...(options.mustReadArchive && { mustReadArchive: true }),
    ...(options.reportsClock && { reportsClock: true }),
    startedAt: at,
    nextId: 1,
    wakeAt: at,
    storeLoaded: false,
    lastStoreWriteAt: Number.NEGATIVE_INFINITY,
    lastStoreResponseAt: Number.NEGATIVE_INFINITY,
    agents: {},
    directReports: {},
    requests: {},
    levels: {},
    healthByTarget: {},
    heartbeat: { revision: 0, sequence: 0, dirty: true, pending: null, nextWriteAt: at, roundTripsMs: [] },
    routing: {
      signed: null,
      revision: 0,
      pending: null,
      applied: 0,
      retryAt: at,
      applyAt: NEVER,
      stale: true,
    },
    dataStores,
  };
}

/** The operator action that would end the wait, unless it was recorded for another reason than `waitReason`. */
export function pendingDecisionOf(
  { pendingDecision }: DataStoreState,
  waitReason: string,
): PendingDecision | undefined {
  return pendingDecision?.because === waitReason ? pendingDecision.decision : undefined;
}

/** Whether the agent has written since this one started. The first record that an agent reads may be of any age. */
export function isKnownAlive({ aliveSince, seenAt }: ObservedAgent): boolean {
  return aliveSince < seenAt;
}

/** The epoch of a data store of either kind, or undefined before it has a record. */
export function epochOf({ dataStores, externalWriters }: AgentState, name: StoreName): number | undefined {
  return dataStores[name]?.lease?.record.epoch ?? externalWriters?.[name]?.epoch;
}
