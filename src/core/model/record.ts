/**
 * The JSON records that agents share through the control store. `formats.ts` has the rules for adding fields and values.
 * An optional field is absent if it does not apply, or if an older version wrote the record.
 */

import type { ActiveActiveReport } from "./database/active-active.ts";
import type { StateFailovers, StateHold } from "./database/following-state.ts";
import type { DivergedWrites } from "./database/loss.ts";
import type { Lsn } from "./database/lsn.ts";
import type {
  AsyncCommits,
  ConnectionCount,
  HotStandbySettings,
  PendingSetting,
} from "./database/postgres.ts";
import type { AbandonedPrimary, ReachabilityReport } from "./database/reachability.ts";
import type { StorageMove, StorageReport } from "./database/storage.ts";
import type { TimeToServe } from "./database/time-to-serve.ts";
import type {
  Epoch,
  Generation,
  HostName,
  Incarnation,
  MemberName,
  RegionName,
  Revision,
  ServiceName,
  StoreName,
} from "./id.ts";
import type { MemberDiagnostic } from "./member-diagnostic.ts";
import type { PendingDecision } from "./pending-decision.ts";
import type { SessionPolicy } from "./session.ts";
import type { SpanMs, WallMs } from "./time.ts";

/**
 * Which member may accept writes, and which standbys have them. Everything that a claim depends on is in this one record, so
 * that one compare-and-swap decides.
 *
 * - `claimed`: `holder` may try to become primary of `epoch`. The previous primary's data still counts.
 * - `committed`: `holder` is the primary of `epoch`.
 * - `vacant`: the holder has given up, and confirmed that its member is fenced (LEASE-4). Others may claim immediately.
 * - `released`: Holdfast no longer manages the data (`holdfast release`).
 * - `unknown`: a phase from a newer version. An agent that reads it does not vote, seal, follow, claim or renew.
 */
export interface LeaseRecord {
  readonly schema: 1;
  readonly epoch: Epoch;
  readonly phase: "claimed" | "committed" | "vacant" | "released" | "unknown";
  readonly holder: MemberName;
  /** Rises with each renewal, so that a renewal always changes the record. */
  readonly renewal: number;
  /**
   * Identifies one write attempt of one agent. A timed-out attempt may be applied much later, and must not be mistaken for
   * its retry, from which the holder would count a later deadline (LEASE-1). It also carries the writer's uptime (LEASE-10)
   * and its short deadline (SHORT-2).
   */
  readonly stamp: string;
  /**
   * The revision at which the last committed primary last held the lease. Seals refer to it. It is 0 in a record that this
   * primary wrote itself, and then means the record's own revision (`sealRevisionOfLease`). It is negative if that primary's stop was
   * reported directly before this write (FOLLOWER-6).
   */
  readonly basis: Revision;
  /** The last committed primary, or null before the first. A claim does not change it. */
  readonly primary: {
    readonly member: MemberName;
    readonly incarnation: Incarnation;
    readonly epoch: Epoch;
    /** The timeline switch at its promotion, so that standbys need not query its history. */
    readonly fork?: TimelineFork;
    /** Set if an operator chose this primary, which disables automatic failback (FAILBACK-1). */
    readonly asked?: true | undefined;
  } | null;
  readonly durable: DurableSet;
  /** A planned change of holder, while it is under way. */
  readonly handover: Handover | null;
  /** Set while edges hold the clients of following state (STATE-3). */
  readonly stateHold?: StateHold | undefined;
  /** Absent until a primary has taken over without all of its following state (STATE-2). */
  readonly stateFailovers?: StateFailovers | undefined;
  /** The hosts that vote on this lease, with their regions (VOTER-2, `votersOn`). Absent in 0.1.0, which counts every region. */
  readonly voters?: readonly string[] | undefined;
  /** The lease duration that the holder relies on (LEASE-8). Absent in 0.1.0; each agent then uses its own profile. */
  readonly leaseMs?: SpanMs | undefined;
  /** `epoch` was claimed at a short deadline, and an earlier primary may run for `leftMs` after this write was sent (EARLY-3). */
  readonly previousLease?: { readonly epoch: Epoch; readonly leftMs: SpanMs } | undefined;
  /**
   * The last epoch that may have begun without some acknowledged writes. The field is absent if there is no such epoch, or
   * an older version dropped the field.
   */
  readonly lossAt?: Epoch | undefined;
  /** The maximum age of those lost writes, if known. */
  readonly lossMaxMs?: SpanMs | undefined;
  /** The last epoch whose timeline may have the same number as that of the primary before it (PROOF-9). */
  readonly timelineReusedAt?: Epoch | undefined;
  /**
   * The last epoch that was claimed with restored data, and the request for it (RESTORE-4). The field is absent if there
   * was no such claim, or the claim was abandoned.
   */
  readonly restored?: { readonly at: Epoch; readonly request: string } | undefined;
  /** The last replacement of all data directories, if there was one. */
  readonly cutover?: Cutover | undefined;
  /**
   * Moves because of stalled or slow storage in the last 24 hours. The field is absent if there were no moves, or version
   * 0.1.0 dropped them.
   */
  readonly storageMoves?: readonly StorageMove[] | undefined;
  /** Set from the failover of an unusable primary until its successor has proved usable. */
  readonly abandoned?: AbandonedPrimary | undefined;
  /** Set when a holder gives up the lease after writes have stopped. Absent before 0.7.0. */
  readonly writeGap?: WriteGap | undefined;
  /** One sentence that explains the last change other than a renewal. */
  readonly because: string;
}

/** For how long writes had stopped when the lease of `epoch` became vacant. */
export interface WriteGap {
  readonly epoch: Epoch;
  /** They were held for a planned change. */
  readonly pauseMs?: SpanMs | undefined;
  /** The primary hung, or its disk was full. */
  readonly stuckMs?: SpanMs | undefined;
}

/**
 * The published commit quorum. Each acknowledged write is on at least `acknowledgements` of `standbys`, so any group of more
 * than `standbys.length - acknowledgements` has every write. PostgreSQL's actual setting is always at least this strong.
 */
export interface DurableSet {
  readonly acknowledgements: number;
  readonly standbys: readonly MemberRef[];
  /** All WAL up to here is on that many standbys. It only rises within an epoch, and a standby below it is not trusted. */
  readonly position: Lsn;
  /** Whether the primary shut down cleanly at `position`. One standby at that position is then sufficient proof. */
  readonly final: boolean;
  /**
   * Increases whenever the commit quorum changes within an epoch. Members save it on disk, which reveals a control store that
   * was restored from an older backup. Absent for the first publication.
   */
  readonly publication?: number | undefined;
  /**
   * Members that have streamed in this epoch, and that commits do not wait for (SURVIVE-2). The field is absent if no
   * follower is published.
   */
  readonly followers?: readonly MemberRef[] | undefined;
  /**
   * Bounds the writes that a follower may lack (SURVIVE-3). The field is absent if synchronous replication sets no such
   * limit.
   */
  readonly rpo?: RpoBound | undefined;
  /** The WAL that the promotion itself wrote (PROOF-9). */
  readonly promotion?: { readonly from: Lsn; readonly to: Lsn } | undefined;
}

/** A standby that has reached `position` lacks at most `maxMs` of acknowledged writes. */
export interface RpoBound {
  readonly position: Lsn;
  readonly maxMs: SpanMs;
}

/** The timeline switch of a promotion: WAL before `at` belongs to `parent`, and later WAL to `timeline`. */
export interface TimelineFork {
  readonly timeline: number;
  readonly parent: number;
  readonly at: Lsn;
}

export interface MemberRef {
  readonly member: MemberName;
  readonly incarnation: Incarnation;
  /** The standby's flush position, as the primary last saw it (PROOF-7). */
  readonly flushed?: Lsn | undefined;
}

/** A replacement of all members' data directories, as in a major upgrade (CUTOVER-1). */
export interface Cutover {
  readonly id: string;
  /** The last epoch of the replaced data. */
  readonly epoch: Epoch;
  readonly members: Readonly<Record<MemberName, { readonly from: Incarnation; readonly to: Incarnation }>>;
  /**
   * The first epoch after the last cutover that lost writes, or its first timeline. The value is 0 if no cutover has lost
   * writes.
   */
  readonly intactSince: Epoch;
  /**
   * What the lease recorded about the replaced data. The field is absent if the cutover was rolled back, and `reverted`
   * then has the reason (CUTOVER-3).
   */
  readonly before?: { readonly incarnation: Incarnation; readonly durable: DurableSet } | undefined;
  readonly reverted?: string | undefined;
}

export interface Handover {
  readonly to: MemberName;
  /** The ID of the request that started the handover. */
  readonly request: string;
  /** The following state of which the target has every write (STATE-1). */
  readonly syncedState?: readonly string[] | undefined;
}

/** A member's report that one agent sends directly to another, bypassing the control store. */
export interface DirectReport {
  /** The sender's process and last heartbeat. A stored record with another `boot` or a higher `beat` supersedes this report. */
  readonly boot: string;
  readonly beat: number;
  readonly report: MemberReport;
  /** The member has stopped for good as primary of `epoch`. `basis` is the value that the vacant lease will have (FOLLOWER-6). */
  readonly ended?: { readonly epoch: Epoch; readonly basis: Revision } | undefined;
}

/** A holder's sign of life, which bypasses the control store. An acknowledgement repeats it, with the leases that it accepts. */
export interface DirectHeartbeat {
  readonly kind: "request" | "acknowledgement";
  /** The holder's process, and its number for this heartbeat. */
  readonly boot: string;
  readonly id: number;
  readonly epochs: Readonly<Record<StoreName, Epoch>>;
  /** SHORT-4. This acknowledgement may be late because its sender was short of CPU time. */
  readonly isStarved?: boolean | undefined;
}

/** An agent's heartbeat, with its votes and its reports on local members. Also rewritten after urgent changes. */
export interface AgentRecord {
  readonly schema: 1;
  /** The agent's host; the field keeps its released name. */
  readonly region: HostName;
  /** New at each start of the agent. */
  readonly boot: string;
  /** Increases with each write, so an unchanged record means that the agent has stopped. */
  readonly beat: number;
  /** The agent's votes: for each data store, the lease revision that expired by this agent's clock. */
  readonly expired: Readonly<Record<StoreName, Revision>>;
  /** How long each data store has been without a primary, as this agent sees it. */
  readonly unledMs?: Readonly<Record<StoreName, SpanMs>> | undefined;
  readonly members: Readonly<Record<MemberName, MemberReport>>;
  /** Which ports of the members this agent reaches. */
  readonly reachability?: Readonly<Record<StoreName, ReachabilityReport>> | undefined;
  /** The agent's health observations, by `service/region`. */
  readonly sees: Readonly<Record<string, "up" | "suspected" | "down">>;
  /** The health of all targets that `sees` omits. Absent if there are none, or they were not probed. */
  readonly unlisted?: "up" | undefined;
  /** The generation of the routing table that all local data planes use, or 0. */
  readonly applied: Generation;
  /**
   * How long the store takes for a write of this agent, in steps of 40 ms. The field is absent if an older version wrote
   * the record.
   */
  readonly storeMs?: SpanMs;
  /**
   * Round trip to each distant region, in steps of 10 ms. The field is absent if no round trip was measured, or an older
   * version wrote the record.
   */
  readonly roundTripMs?: Readonly<Record<RegionName, SpanMs>> | undefined;
  /** The Holdfast version. Absent in 0.1.0. */
  readonly version?: string | undefined;
  /** The formats that the agent reads beyond those of 0.1.0 (`formats.ts`). May include names unknown to this version. */
  readonly reads?: readonly string[] | undefined;
  /** The last reported version of each local process, such as `edge edge-west` or `fencer pg-west`. */
  readonly beside?: Readonly<Record<string, string>> | undefined;
  /** Changed topology fields that need a restart, by local process. */
  readonly awaits?: Readonly<Record<string, readonly string[]>> | undefined;
  /** Local edges and routers that do not respond. */
  readonly silentPlanes?: readonly string[] | undefined;
  /** Digest of the topology that it runs with. */
  readonly topology: string;
  /** Why the agent is waiting instead of acting, by data store. */
  readonly holding: Readonly<Record<StoreName, string>>;
  /** The operator action that would end each wait. */
  readonly asks?: Readonly<Record<StoreName, PendingDecision>> | undefined;
  /** The reason for the length of the agent's fitted leases. */
  readonly fit?: string | undefined;
  /** The next heartbeat may follow this much later, if nothing changes (IDLE-1). Absent if it follows at the usual interval. */
  readonly pauseMs?: SpanMs | undefined;
  /** Written by a recovery of the control store, for a host that must join again. */
  readonly isExcluded?: true | undefined;
  /** The agent cannot rule out a recovery on another site yet (COLD-1). */
  readonly isCold?: true | undefined;
  /** The host's wall clock when it sent this record (`clocks.ts`). Absent before 0.8.0. */
  readonly wall?: WallMs | undefined;
}

/** The part of a member's inspection that its agent reports to the others. */
export interface MemberFacts {
  readonly state: MemberState;
  readonly incarnation: Incarnation | null;
  readonly timeline: number;
  /**
   * A primary reports the end of its last whole flushed WAL record. A standby reports the end of the WAL that it has
   * received and flushed, which is at least what it has replayed. A stopped member reports its last known position, or 0.
   */
  readonly position: Lsn;
  /** The epoch in which the member is primary, or whose primary it follows; 0 if neither. */
  readonly epoch: Epoch;
  /** The highest epoch that this member has ever been claimed for, from its own disk. Never goes down. */
  readonly floor: Epoch;
  /** The last publication number of epoch `floor` on the member's disk. Absent for the first. */
  readonly publication?: number | undefined;
  /** Whether a standby is streaming now. */
  readonly streaming: boolean;
  /** The directory whose volume has the least free space, if it is not the data directory. */
  readonly leastFree?: string | undefined;
  readonly connections?: ConnectionCount | undefined;
  /** Checksum failures, reported until the member is reseeded. */
  readonly damaged?: PageCorruption | undefined;
  /**
   * The WAL that a standby has received but not replayed. The field is absent if there is no such WAL and nothing blocks
   * the replay.
   */
  readonly replay?: ReplayLag | undefined;
  /** The digest of the passwords that the member's agent has. */
  readonly passwords?: string | undefined;
  /** Configuration that could not be applied, such as settings, roles or collation, with the reasons. */
  readonly refused?: string | undefined;
  /** Settings that need a restart, ten at most. */
  readonly pending?: readonly PendingSetting[] | undefined;
  /** The settings that must be at least as high on a standby as on its primary, such as `max_connections`. */
  readonly coupled?: HotStandbySettings | undefined;
  /** On a primary: roles, databases and subscriptions whose commits bypass synchronous replication. */
  readonly early?: readonly AsyncCommits[] | undefined;
  /** The five newest sets of diverged writes that were saved when the member rejoined. */
  readonly aside?: readonly DivergedWrites[] | undefined;
  /** Further diagnostics for operators. */
  readonly remarks?: readonly MemberDiagnostic[] | undefined;
  /** The progress of active-active replication. */
  readonly shared?: ActiveActiveReport | undefined;
  /** Logical replication slots that are on this member alone, ten at most. The field is absent if no such slot is known. */
  readonly slots?: readonly string[] | undefined;
  /** Logical slots that were dropped when this member lost the primary role. Their consumers cannot resume. */
  readonly lostSlots?: readonly string[] | undefined;
  /** On a standby: the primary's logical slots that would survive a failover to it. */
  readonly slotCopies?: readonly string[] | undefined;
  /**
   * The data directory holds an existing cluster that is marked for adoption (ADOPT-1). The state is reported as `stopped`
   * even if it runs, so that an older version does not bootstrap another member.
   */
  readonly adoptable?: true | undefined;
  /** The external primary that the member follows until an operator orders the handover (ADOPT-5). */
  readonly follows?: ExternalPrimary | undefined;
  /** The address of a former external primary that accepts writes again after the handover. */
  readonly oldPrimary?: string | undefined;
}

/** What is known of a member, as its own agent measured it. */
export interface MemberReport extends MemberFacts {
  /** Set while the member is sealed. */
  readonly seal: Seal | null;
  /** Absent if the member runs and has nothing to replay, or a version before 0.8.0 wrote the record. */
  readonly timeToServe?: TimeToServe | undefined;
  /** Set if the disk is full. */
  readonly full?: true | undefined;
  /**
   * The health of the member's storage. The field is absent if the member is not running, or a version before 0.4.0 wrote
   * the record.
   */
  readonly storage?: StorageReport | undefined;
  /** On a primary: the standbys that stream from it, if known. */
  readonly streamsTo?: readonly MemberName[] | undefined;
  /** On a primary whose standbys in other regions are lost or lag. */
  readonly rpo?: RpoReport | undefined;
  /** Usable free disk space in whole percent, rounded down. */
  readonly freePercent?: number | undefined;
  /** Why the member is neither primary nor streaming: the running operation, or the last one's error. */
  readonly because?: string | undefined;
  /** Set if `because` describes a failure, rather than work in progress. */
  readonly isFailing?: true | undefined;
}

/** What a primary does about standbys that are lost or lag (RPO-3), and what the best of them lacks, as far as that is known. */
export interface RpoReport {
  /** `off`: remote protection is off, and writes continue. `held`: writes wait. */
  readonly state: "off" | "held" | "unknown";
  /** The age of the oldest write that it lacks, in whole seconds. */
  readonly lagMs?: SpanMs | undefined;
  readonly lagBytes?: number | undefined;
}

/** A primary that Holdfast does not manage, and the local standby's lag behind it. Both lags are null while disconnected. */
export interface ExternalPrimary {
  /** Host and port. */
  readonly address: string;
  readonly behindBytes: number | null;
  readonly behindMs: SpanMs | null;
  /** The operation that is preparing the standby to follow. */
  readonly activity?: string | undefined;
}

/**
 * A standby's replay backlog. Received WAL is durable and counts in every proof, but the standby must replay it before it can
 * be promoted or follow another primary.
 */
export interface ReplayLag {
  readonly behindBytes: number;
  /** The age of the last replayed transaction, capped at how long the backlog has existed. Null if none was replayed since startup. */
  readonly behindMs: SpanMs | null;
  /** What blocks replay, such as a query, a setting or a pause. Empty if replay is just busy. */
  readonly heldBy: string;
  /** A user called `pg_wal_replay_pause()`, so the replay does not continue by itself. */
  readonly isPausedByUser?: true | undefined;
}

/** Free disk space below this raises a warning. */
export const lowFreePercent = 10;
/** Connection usage from this share on raises a warning. */
export const highConnectionShare = 0.9;

/** Page corruption of a member, reported until it is reseeded. */
export interface PageCorruption {
  /** A lower bound on the number of checksum failures. */
  readonly failures: number;
  /** When it was first noticed. */
  readonly since: WallMs;
}

/**
 * `absent`: no data. `stopped`: data, but no process. `standby`, `primary`: running. `hung`: running, but unresponsive.
 * `rejoining`: being seeded, rewound or caught up. `unknown`: not inspected yet.
 */
export type MemberState = "unknown" | "absent" | "stopped" | "standby" | "primary" | "hung" | "rejoining";

/**
 * A standby's guarantee that its WAL ends at `position`, and that it no longer receives from the primary whose last renewal
 * had the revision `basis`. Any later renewal invalidates the seal.
 */
export interface Seal {
  readonly basis: Revision;
  readonly position: Lsn;
}

/** A request from an operator, a drill or a schedule. The agent that performs it updates its status. */
export interface RequestRecord {
  readonly schema: 1;
  readonly id: string;
  /** `unknown` is a kind from a newer version, and is left to agents of that version. */
  readonly kind:
    | "switchover"
    | "failback"
    | "approve"
    | "allow-data-loss"
    | "reseed"
    | "restart"
    | "restore"
    | "unknown";
  readonly dataStore: StoreName | null;
  /** The region of the wanted primary, if any. For `reseed`, the region of the standby. */
  readonly toRegion: RegionName | null;
  /** Selects one of several members in the target region. If the field is absent, any of them may be chosen. */
  readonly toMember?: MemberName | undefined;
  /** The request is refused in any other epoch; 0 allows all. */
  readonly ifEpoch: Epoch;
  readonly by: string;
  readonly why: string;
  readonly at: WallMs;
  /** `unknown`: the outcome is uncertain, or the value is from a newer version. */
  readonly status: "pending" | "running" | "succeeded" | "refused" | "failed" | "unknown";
  /** The request's progress, its result, or the reason for its failure. */
  readonly detail: string;
  /** Set while the request waits for the condition that `detail` names. A reseed that waits has not deleted any data. */
  readonly isWaiting?: true | undefined;
  /** The progress of a `restart`, once it has begun. */
  readonly restart?: RestartProgress | undefined;
  /** `restore` only. */
  readonly restore?: RestoreTarget | undefined;
  /** `switchover` and `failback` only. */
  readonly sessions?: SessionPolicy | undefined;
  /** `switchover` only: following state that cannot be synchronized does not prevent it. */
  readonly acceptsStateLoss?: boolean | undefined;
  /** `approve` and `allow-data-loss` of an external data store: the region whose database is off, and needs no fence. */
  readonly confirmOff?: RegionName | undefined;
  /** Names the SQL sessions that could not move, once the old primary has drained. */
  readonly interrupted?: string | undefined;
  /** The user who has cancelled the request. It stays open until the primary's agent has stopped it (CANCEL-1). */
  readonly cancelledBy?: string | undefined;
}

export function isOpenRequest({ status }: Pick<RequestRecord, "status">): boolean {
  return status === "pending" || status === "running";
}

type RequestArguments = Pick<
  RequestRecord,
  "kind" | "dataStore" | "toRegion" | "toMember" | "sessions" | "restore" | "acceptsStateLoss"
>;

/** Whether both ask for the same change, in whichever epoch. */
export function isSameRequest(a: RequestArguments, b: RequestArguments): boolean {
  return (
    a.kind === b.kind &&
    a.dataStore === b.dataStore &&
    a.toRegion === b.toRegion &&
    a.toMember === b.toMember &&
    a.sessions?.keep === b.sessions?.keep &&
    a.acceptsStateLoss === b.acceptsStateLoss &&
    a.restore?.to === b.restore?.to &&
    a.restore?.branch === b.restore?.branch &&
    a.restore?.acceptsSuspectBackup === b.restore?.acceptsSuspectBackup &&
    a.restore?.acceptsVersionChange === b.restore?.acceptsVersionChange
  );
}

/** The target of an in-place restore. */
export interface RestoreTarget {
  /** The recovery target time. Null returns to the data that the last restore replaced. */
  readonly to: WallMs | null;
  /** The archive destination to read, or null for the first usable one. */
  readonly from: string | null;
  /** The branch to restore along, if several were active at that time (HISTORY-3). */
  readonly branch?: string | undefined;
  /** The data store may run another major version of PostgreSQL afterwards. */
  readonly acceptsVersionChange?: boolean | undefined;
  /** DAMAGE-3 */
  readonly acceptsSuspectBackup?: boolean | undefined;
}

/** The progress of a rolling restart. */
export interface RestartProgress {
  readonly members: readonly MemberName[];
  readonly done: readonly MemberName[];
  /** The member restart in progress, or null while the primary's agent has yet to choose the next one. */
  readonly turn: MemberRestart | null;
}

/**
 * The restart of one member. `start`: a standby restarts. `hand-over`: the primary switches over and returns as a standby.
 * `in-place`: the primary restarts and keeps its role. `unknown`: a value from a newer version.
 */
export interface MemberRestart {
  readonly member: MemberName;
  readonly how: "start" | "hand-over" | "in-place" | "unknown";
}

export const recordKeys = {
  lease: (store: StoreName) => `lease/${store}`,
  agent: (host: HostName) => `agent/${host}`,
  routing: "routing",
  request: (id: string) => `request/${id}`,
  incident: (id: string) => `incident/${id}`,
  /** A service's degradation orders: see `degradation.ts`. */
  level: (service: ServiceName) => `level/${service}`,
  /** The drain orders of `REGION` or `REGION/SERVICE`: see `drain.ts`. */
  drain: (name: string) => `drain/${name}`,
  topology: "topology",
  /** The figures of the latest reviews: see `review/review.ts`. Read only by `agent/history/`. */
  impacts: "impacts",
  /** The open operations. Read by `features/operations/` alone. */
  operations: "operations",
  featureLevel: "feature-level",
  /** The recovery that created this store: see `features/store-recovery/`. */
  recovery: "recovery",
  /** How the secrets of all regions were changed last: see `secrets.ts`. Read by `features/secrets/controller.ts` alone. */
  secrets: "secrets",
  /** Users and permissions: see `access/users.ts`. Read only by `features/auth/`. */
  people: "people",
  /** An entry of the audit log, by its number: see `audit.ts`. Read only by `features/auth/`. */
  audit: (n: number) => `audit/${String(n).padStart(12, "0")}`,
  /** The latest alert: see `notification.ts`. Read only by `features/alerts/controller.ts`. */
  alarm: "alarm",
  /** See `silence.ts`. Read only by `features/alerts/silences.ts`. */
  silences: "silences",
  /** A region's evidence about an alert, and its review: see `review.ts`. Read only by `agent/history/reviews.ts`. */
  evidence: (alertId: string, host: HostName) => `evidence/${alertId}/${host}`,
  review: (id: string) => `review/${id}`,
  /** Which losses of writes are settled: see `loss.ts`. Read by `agent/history/losses.ts` alone. */
  losses: "losses",
  /** A drill that was filed: see `model/review/drill.ts`. Read by `features/drills/record.ts` alone. */
  drill: (id: string) => `drill/${id}`,
  /** The live drill, and those before it: see `fault.ts`. Read by `features/drills/live-drills.ts` alone. */
  fault: "fault",
  /** A region's load history: see `demand.ts`. Read only by `agent/history/demand.ts`. */
  demand: (host: HostName) => `demand/${host}`,
  /**
   * The request measurements of an agent's edges, and the evacuations of the last day. Read only by
   * `features/traffic-failover/`.
   */
  traffic: (host: HostName) => `traffic/${host}`,
  evacuations: "evacuations",
  /** The state of an archive destination: see `archive.ts`. Read only by `features/archive/`. */
  archive: (store: StoreName, destination: string) => `archive/${store}/${destination}`,
  /** See `database/major-upgrade.ts`. Read by `features/major-upgrade/` alone. */
  majorUpgrade: (store: StoreName) => `upgrade/${store}`,
  /** A run of a plan: see `model/run.ts`. Read only by `features/plans/`. */
  run: (id: string) => `run/${id}`,
  /** A host's latest dry-run results for plans. Read only by `features/plans/diagnostics.ts`. */
  planChecks: (host: HostName) => `plan-checks/${host}`,
  /** See `host-requirements.ts`. Only `features/host-checks/` reads these two. */
  requirements: (store: StoreName) => `requirements/${store}`,
  hostCheck: (host: HostName) => `host-check/${host}`,
} as const;

/** Parts of a key: `lease/orders-db` -> ["lease", "orders-db"]. */
export function splitKey(key: string): readonly [prefix: string, name: string] {
  const slash = key.indexOf("/");
  return slash < 0 ? [key, ""] : [key.slice(0, slash), key.slice(slash + 1)];
}

/** The highest epoch on a member's disk, or 0 if nothing is known of the member. */
export function diskEpochOf(member: MemberFacts | null | undefined): Epoch {
  return member?.floor ?? 0;
}

/** The last primary's incarnation in a recovered control store. No member has it, so none counts as that primary (PROOF-3). */
export const unknownIncarnation = "unknown";

/** Whether the data store has had no primary since the control store was recovered. */
export function awaitsPromotion({ primary }: LeaseRecord): boolean {
  return primary?.incarnation === unknownIncarnation;
}

export function isChosenByOperator(primary: LeaseRecord["primary"]): boolean {
  return primary?.asked === true;
}

/** Whether the member is sealed against this revision of the lease. */
export function isSealedAt(
  report: MemberReport | undefined,
  revision: Revision,
): report is MemberReport & { readonly seal: Seal } {
  return report?.seal?.basis === revision;
}

/** The lease's note about its last primary, if that was given up as unusable. */
export function abandonedPrimaryOf({ abandoned, primary }: LeaseRecord): AbandonedPrimary | undefined {
  return abandoned?.epoch === primary?.epoch ? abandoned : undefined;
}

/** The short deadline that a record states in its stamp, if any (SHORT-2). */
export function shortDeadlineOf({ phase, stamp }: Pick<LeaseRecord, "phase" | "stamp">): SpanMs | undefined {
  const deadlineMs = phase === "committed" ? Number(stamp.split("/")[3]) : 0;
  return 0 < deadlineMs ? deadlineMs : undefined;
}
