/** What regions share: the records of the control store, small JSON. How they get new fields and words: `formats.ts`. */

import type { Ask } from "./ask.ts";
import type { SharedReport } from "./database/active-active.ts";
import type { WritesAside } from "./database/loss.ts";
import type { Lsn } from "./database/lsn.ts";
import type { ConnectionCount, CoupledReport, EarlyCommits, PendingSetting } from "./database/postgres.ts";
import type { StorageMove, StorageReport } from "./database/storage.ts";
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
import type { Remark } from "./remark.ts";
import type { SpanMs, WallMs } from "./time.ts";

/**
 * Who may write to a data store, and what is known of its copies. All that a claim depends on is in this one
 * record, so that one compare-and-swap decides.
 *
 * - `claimed`: `holder` may try to become primary of `epoch`; both copies still count.
 * - `committed`: `holder` is the primary of `epoch`.
 * - `vacant`: the holder of `epoch` has given up, fenced and confirmed (LEASE-4): others may claim at once.
 * - `released`: a person has given the data back (`holdfast release`): nobody leads any more. Versions before 0.2.0 read `unknown`.
 * - `unknown`: a word of a newer version. Nobody who reads it so votes, seals, follows, claims or renews.
 */
export interface LeaseRecord {
  readonly schema: 1;
  readonly epoch: Epoch;
  readonly phase: "claimed" | "committed" | "vacant" | "released" | "unknown";
  readonly holder: MemberName;
  /** Rises with each renewal, so that a renewal always changes the record. */
  readonly renewal: number;
  /**
   * Which write of which agent this is. Two tries of one renewal differ in it: the first may be applied long after it was
   * given up, and must not be taken for the second, whose sender counts from later (LEASE-1).
   */
  readonly stamp: string;
  /**
   * Revision at which the last committed primary was last known to hold the lease: what seals refer to.
   * 0 in a record that this primary wrote itself: then it is the revision of the record (see `basisOf`).
   * Negative: that primary has ended, and said so before this record was written (FOLLOWER-6).
   */
  readonly basis: Revision;
  /** The last that committed; null before the first. A claim does not erase it. */
  readonly primary: {
    readonly member: MemberName;
    readonly incarnation: Incarnation;
    readonly epoch: Epoch;
    /** A member that goes over to it knows its history without asking. Absent: it never left a timeline, or an older version wrote this. */
    readonly fork?: TimelineFork;
    /** A person asked for it to lead, so that it is not given back unasked (FAILBACK-1). */
    readonly asked?: true | undefined;
  } | null;
  readonly durable: DurableSet;
  /** A planned change of holder, while it is under way. */
  readonly handover: Handover | null;
  /** Hosts that vote on this lease, with their regions (VOTER-2, `votersOn`). Absent: 0.1.0 wrote this, and counts every region of its file. */
  readonly voters?: readonly string[] | undefined;
  /** Length of the lease that its holder relies on (LEASE-8). Absent: 0.1.0 wrote this; every agent takes that of its own file. */
  readonly leaseMs?: SpanMs | undefined;
  /** The last epoch that may have begun without some acknowledged writes. Absent: none, or an older version dropped it. */
  readonly lossAt?: Epoch | undefined;
  /** How old these were at most. Absent: nobody knows. */
  readonly lossMaxMs?: SpanMs | undefined;
  /** The last epoch whose timeline may have the same number as that of the primary before it (PROOF-9). */
  readonly timelineReusedAt?: Epoch | undefined;
  /** The last epoch that was claimed with restored data, and the request for it (RESTORE-4). Absent: none, or that claim was given up. */
  readonly restored?: { readonly at: Epoch; readonly request: string } | undefined;
  /** The last replacement of all data directories. Absent: there was none. */
  readonly cutover?: Cutover | undefined;
  /** Moves because of stalled or slow storage in the last 24 hours. Absent: none, or version 0.1.0 dropped them. */
  readonly storageMoves?: readonly StorageMove[] | undefined;
  /** Why the record was last changed other than by renewal: one sentence for people. */
  readonly because: string;
}

/**
 * Which standbys hold every acknowledged write: each such write is on at least `acknowledgements` of `standbys`.
 * So more than `standbys.length - acknowledgements` of them together miss none.
 * What PostgreSQL waits for is always at least as strong as what is published here.
 */
export interface DurableSet {
  readonly acknowledgements: number;
  readonly standbys: readonly CopyRef[];
  /** Everything up to here is on that many standbys. Only rises within an epoch; who lies below it is not trusted. */
  readonly position: Lsn;
  /** True when the holder ended in order and `position` is its very last: one copy that has it is proof enough. */
  readonly final: boolean;
  /**
   * Which publication of this primary's epoch it is: rises when who is waited for changes. Members remember it, so that a
   * store that was restored from before is known. Absent: the first.
   */
  readonly publication?: number | undefined;
  /** Members that have streamed in this epoch, and that commits do not wait for (SURVIVE-2). Absent: none is published. */
  readonly followers?: readonly CopyRef[] | undefined;
  /** SURVIVE-3. Absent: synchronous replication sets no limit on what a follower lacks. */
  readonly rpo?: RpoBound | undefined;
  /** The WAL that the promotion itself wrote (PROOF-9). */
  readonly promotion?: { readonly from: Lsn; readonly to: Lsn } | undefined;
}

/** A copy that has reached `position` lacks at most `maxMs` of acknowledged writes. */
export interface RpoBound {
  readonly position: Lsn;
  readonly maxMs: SpanMs;
}

/** Where a promotion left one timeline for another: WAL before `at` is of `parent`, from there on of `timeline`. */
export interface TimelineFork {
  readonly timeline: number;
  readonly parent: number;
  readonly at: Lsn;
}

export interface CopyRef {
  readonly member: MemberName;
  readonly incarnation: Incarnation;
  /** Published copies: up to where the primary saw it flush (PROOF-7). Absent: not yet, or an older version wrote this. */
  readonly flushed?: Lsn | undefined;
}

/** CUTOVER-1 */
export interface Cutover {
  readonly id: string;
  /** The last epoch of the replaced data. */
  readonly epoch: Epoch;
  readonly members: Readonly<Record<MemberName, { readonly from: Incarnation; readonly to: Incarnation }>>;
  /** The first epoch after the last cutover that lost writes, or its first timeline; 0: none has. */
  readonly intactSince: Epoch;
  /** What the lease said of the replaced data. Absent: it has returned to that data, and `reverted` says why (CUTOVER-3). */
  readonly before?: { readonly incarnation: Incarnation; readonly durable: DurableSet } | undefined;
  readonly reverted?: string | undefined;
}

export interface Handover {
  readonly to: MemberName;
  /** Id of the request that asked for it. */
  readonly request: string;
}

/** What an agent told of a member directly, beside the store. */
export interface ToldReport {
  /** Life of the agent that told it, and the last beat that it had written: what says more is newer. */
  readonly boot: string;
  readonly beat: number;
  readonly report: MemberReport;
  /** It led in `epoch`, is ended, and leads no more in it: `basis` is what the vacated lease will say (FOLLOWER-6). */
  readonly ended?: { readonly epoch: Epoch; readonly basis: Revision } | undefined;
}

/** What an agent says of itself and of what is in its region. Rewritten with each beat and on each change. */
export interface AgentRecord {
  readonly schema: 1;
  /** Its host; the field keeps its released name. */
  readonly region: HostName;
  /** New at each start of the agent. */
  readonly boot: string;
  /** Rises with each writing: a record that stands still is an agent that is silent. */
  readonly beat: number;
  /** Data store -> revision of the lease that this agent saw expire, by its own clock (a vote to let others claim). */
  readonly expired: Readonly<Record<StoreName, Revision>>;
  /** Data stores without a primary -> for how long this agent has heard of none. Absent: none, or an older version wrote this. */
  readonly unledMs?: Readonly<Record<StoreName, SpanMs>> | undefined;
  readonly members: Readonly<Record<MemberName, MemberReport>>;
  /** Target (`service/region`) -> what this vantage point sees. */
  readonly sees: Readonly<Record<string, "up" | "suspected" | "down">>;
  /** What it sees of all other targets of its topology. Absent: it has not looked at them, or there are none. */
  readonly unlisted?: "up" | undefined;
  /** Generation of the routing table that all data planes of its region go by; 0: none yet. */
  readonly applied: Generation;
  /** How long the store takes for a write of this agent, in steps of 40 ms. Absent: an older version wrote this. */
  readonly storeMs?: SpanMs;
  /** Round trip to each distant region, in steps of 10 ms. Absent: none was measured, or an older version wrote this. */
  readonly roundTripMs?: Readonly<Record<RegionName, SpanMs>> | undefined;
  /** Of the product. Absent: 0.1.0 wrote this. */
  readonly version?: string | undefined;
  /** Names of the forms that it reads beyond those of 0.1.0, see `formats.ts`; also ones that this version does not know. */
  readonly reads?: readonly string[] | undefined;
  /** Processes beside it, such as `edge edge-west` or `fencer pg-west` -> version, as they said last. Absent: 0.1.0 wrote this. */
  readonly beside?: Readonly<Record<string, string>> | undefined;
  /** Processes beside it -> changed fields of the topology that they read at their next start. Absent: none, or an older version wrote this. */
  readonly awaits?: Readonly<Record<string, readonly string[]>> | undefined;
  /** Edges and routers beside it that do not answer. Absent: none, or an older version wrote this. */
  readonly silentPlanes?: readonly string[] | undefined;
  /** Digest of the topology that it runs with. */
  readonly topology: string;
  /** Why it holds still where one would expect it to act; empty when it does not. */
  readonly holding: Readonly<Record<StoreName, string>>;
  /** What a person could decide there. Absent: nothing, or an older version wrote this. */
  readonly asks?: Readonly<Record<StoreName, Ask>> | undefined;
  /** Why the leases that it holds are as long as they are. Absent: the topology says how long, or an older version wrote this. */
  readonly fit?: string | undefined;
}

/** What an agent finds out about its member, and tells all others. Absent: nothing, not known yet, or an older version wrote this. */
export interface MemberFacts {
  readonly state: MemberState;
  readonly incarnation: Incarnation | null;
  readonly timeline: number;
  /**
   * Primary: end of the last whole record that is flushed. Standby: end of the WAL that is received and flushed, at least what is
   * replayed. Stopped: last known position, else 0.
   */
  readonly position: Lsn;
  /** Epoch whose primary it follows, or leads; 0: none. */
  readonly epoch: Epoch;
  /** The highest epoch that this member has ever been claimed for, from its own disk. Never goes down. */
  readonly floor: Epoch;
  /** The last publication that was seen beside this member in epoch `floor`, from its own disk. Absent: the first. */
  readonly publication?: number | undefined;
  /** Whether a standby is streaming now. */
  readonly streaming: boolean;
  /** Folder on the disk with the least free space. Absent: its data folder. */
  readonly leastFree?: string | undefined;
  readonly connections?: ConnectionCount | undefined;
  /** Pages that failed their checksum; remembered until the copy is replaced. */
  readonly damaged?: Damage | undefined;
  /** Standby: WAL that is received but not replayed. Absent: none, and nothing blocks the replay. */
  readonly replay?: ReplayLag | undefined;
  /** Digest of the passwords that its agent has. */
  readonly passwords?: string | undefined;
  /** What was wanted of its PostgreSQL and is not so: settings, roles, the order of text, each with the reason. Absent: nothing. */
  readonly refused?: string | undefined;
  /** Settings that need a restart, ten at most. */
  readonly pending?: readonly PendingSetting[] | undefined;
  readonly coupled?: CoupledReport | undefined;
  /** On a primary: whose commits wait for no standby although all should. Absent: nobody's. */
  readonly early?: readonly EarlyCommits[] | undefined;
  /** What was set aside when it came back, the newest five. Absent: nothing. */
  readonly aside?: readonly WritesAside[] | undefined;
  /** What people should know of it besides; nothing is decided by it. Absent: nothing. */
  readonly remarks?: readonly Remark[] | undefined;
  /** Of data that every region writes. Absent: it is none, or an older version wrote this. */
  readonly shared?: SharedReport | undefined;
  /** Logical replication slots that are on this member alone, ten at most. Absent: none is known. */
  readonly slots?: readonly string[] | undefined;
  /** Those that it had as a primary, and that were dropped when another led: their consumers have nothing to read on from. */
  readonly lostSlots?: readonly string[] | undefined;
  /** On a standby: slots of its primary that would go on here. Absent: it keeps no copies. */
  readonly slotCopies?: readonly string[] | undefined;
  /**
   * Its folder holds a cluster of others that a person has ordered to be adopted (ADOPT-1). Its state is `stopped`, whatever runs
   * there: an older version that reads so makes no other member the first. Absent: there is none.
   */
  readonly adoptable?: true | undefined;
  /** It copies a primary that others run, which leads until a person hands its writes over (ADOPT-5). Absent: it does not. */
  readonly follows?: OutsidePrimary | undefined;
  /** Where a primary of others, whose writes it has taken over, accepts writes again. Absent: nowhere, as far as is known. */
  readonly oldPrimary?: string | undefined;
}

/** What is known of a member, as its own agent measured it. */
export interface MemberReport extends MemberFacts {
  /** Set while the member receives from nobody: see `Seal`. */
  readonly seal: Seal | null;
  /** Its disk takes not a page more. */
  readonly full?: true | undefined;
  /** Absent: the member does not run, or a version before 0.4.0 wrote this. */
  readonly storage?: StorageReport | undefined;
  /** On a primary: the copies that stream from it, as it sees them. Absent: it does not know, or an older version wrote this. */
  readonly streamsTo?: readonly MemberName[] | undefined;
  /** Of its disk that it may still use, whole percent from 0 to 100, rounded down. Absent: not known. */
  readonly freePercent?: number | undefined;
  /**
   * Why it neither leads nor streams: what is done to it now, else how its last operation failed. Absent: it does, nobody knows, or an
   * older version wrote this.
   */
  readonly because?: string | undefined;
  /** `because` tells of a failure, and not of work that is under way. */
  readonly isFailing?: true | undefined;
}

/** A primary that Holdfast does not run, and how far a copy is behind it. Both distances are null while it is not connected. */
export interface OutsidePrimary {
  /** Host and port. */
  readonly address: string;
  readonly behindBytes: number | null;
  readonly behindMs: SpanMs | null;
  /** What is done to the copy before it can follow. Absent: nothing. */
  readonly activity?: string | undefined;
}

/** Replay takes some 100 MB a second: less than this is done while a claim is on its way. */
export const replayLeftMaxBytes = 64 * 1024 * 1024;

/**
 * A standby that has received more than it has replayed. What it received is safe, and counts for every proof; but it leads, or
 * follows another primary, only when it has replayed it.
 */
export interface ReplayLag {
  readonly behindBytes: number;
  /** Age of the last transaction that it has replayed, at most the time for which more has waited; null: it has replayed none since its start. */
  readonly behindMs: SpanMs | null;
  /** Who or what holds replay up: a reader, a setting, a pause; empty: nothing, it is busy. */
  readonly heldBy: string;
  /** A user called `pg_wal_replay_pause()`, so the replay does not continue by itself. */
  readonly isPausedByUser?: true | undefined;
}

/** Of a member's disk: with less left, people get a warning. */
export const lowFreePercent = 10;
/** Share of a server's connections from which on people are warned. */
export const manyConnections = 0.9;

/** Pages of a copy that are not what was written to disk. Remembered until the copy is replaced. */
export interface Damage {
  /** How often PostgreSQL read a page whose checksum is wrong; at least. */
  readonly failures: number;
  /** When it was first noticed. */
  readonly since: WallMs;
}

/**
 * `absent`: no data. `stopped`: data, no process. `standby`, `primary`: running. `hung`: processes that do not answer.
 * `rejoining`: being seeded, rewound or caught up. `unknown`: not measured yet.
 */
export type MemberState = "unknown" | "absent" | "stopped" | "standby" | "primary" | "hung" | "rejoining";

/**
 * "I no longer receive from the primary whose last renewal was at `basis`, and what I have ends at `position`."
 * Worth something only against a lease whose basis is the same: any renewal in between makes it void.
 */
export interface Seal {
  readonly basis: Revision;
  readonly position: Lsn;
}

/** What a person, a drill or a schedule asks for. Created once, then answered by the agent that it concerns. */
export interface RequestRecord {
  readonly schema: 1;
  readonly id: string;
  /** `unknown`: of a newer version, and left to agents of that version. */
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
  /** Region that should lead, where one is named; `reseed`: whose copy is to be replaced. */
  readonly toRegion: RegionName | null;
  /** One of several members in that region. Absent: any. */
  readonly toMember?: MemberName | undefined;
  /** Refused unless this is the epoch when it is taken up; 0: any. */
  readonly ifEpoch: Epoch;
  readonly by: string;
  readonly why: string;
  readonly at: WallMs;
  /** `unknown`: nobody can say what came of it, or a newer version can. */
  readonly status: "pending" | "running" | "succeeded" | "refused" | "failed" | "unknown";
  /** Why it was refused or failed, or what came of it; how far it is. */
  readonly detail: string;
  /** `restart` only: how far it is. Absent: nobody has begun. */
  readonly restart?: RestartProgress | undefined;
  /** `restore` only. */
  readonly restore?: RestoreWish | undefined;
}

/** Which data all members of a data store are to begin again with. */
export interface RestoreWish {
  /** The moment; null: what the last restore has set aside. */
  readonly to: WallMs | null;
  /** Place of the archive; null: the first that can. */
  readonly from: string | null;
  /** The data store may run another major version of PostgreSQL afterwards. */
  readonly acceptsVersionChange?: boolean | undefined;
}

/** Members that are started again one after the other. */
export interface RestartProgress {
  readonly members: readonly MemberName[];
  readonly done: readonly MemberName[];
  /** Null: the next is chosen by the agent of the primary. */
  readonly turn: RestartTurn | null;
}

/**
 * `start`: a standby, by its own agent. `hand-over`: the primary, which hands over to a standby and comes back as one. `in-place`: the
 * primary, which stays it. `unknown`: a word of a newer version.
 */
export interface RestartTurn {
  readonly member: MemberName;
  readonly how: "start" | "hand-over" | "in-place" | "unknown";
}

export const recordKeys = {
  lease: (store: StoreName) => `lease/${store}`,
  agent: (host: HostName) => `agent/${host}`,
  routing: "routing",
  request: (id: string) => `request/${id}`,
  incident: (id: string) => `incident/${id}`,
  /** What a person ordered for a service: see `degradation.ts`. */
  level: (service: ServiceName) => `level/${service}`,
  /** What a person led requests out of: `REGION`, or `REGION/SERVICE`. See `drain.ts`. */
  drain: (name: string) => `drain/${name}`,
  topology: "topology",
  featureLevel: "feature-level",
  /** How the secrets of all regions were changed last: see `secrets.ts`. Read by `features/secrets/controller.ts` alone. */
  secrets: "secrets",
  /** Who may do what: see `people.ts`. Read by `features/auth/` alone. */
  people: "people",
  /** An entry of the audit trail, by its number: see `audit.ts`. Read by `features/auth/` alone. */
  audit: (n: number) => `audit/${String(n).padStart(12, "0")}`,
  /** The trouble that people were told of last: see `notice.ts`. Read by `features/alerts/controller.ts` alone. */
  alarm: "alarm",
  /** What a region saw of an alarm, and what people add to it: see `review.ts`. Read by `agent/history/reviews.ts` alone. */
  evidence: (alarm: string, region: RegionName) => `evidence/${alarm}/${region}`,
  review: (id: string) => `review/${id}`,
  /** Which losses of writes are settled: see `loss.ts`. Read by `agent/history/losses.ts` alone. */
  losses: "losses",
  /** A drill that was filed: see `model/review/drill.ts`. Read by `features/drills/record.ts` alone. */
  drill: (id: string) => `drill/${id}`,
  /** The live drill, and those before it: see `fault.ts`. Read by `features/drills/live-drills.ts` alone. */
  fault: "fault",
  /** What the edges of a region are asked for: see `demand.ts`. Read by `agent/history/demand.ts` alone. */
  demand: (region: RegionName) => `demand/${region}`,
  /** What an agent's edges show of requests, and the evacuations of the last day. Read by `features/traffic-failover/` alone. */
  traffic: (region: RegionName) => `traffic/${region}`,
  evacuations: "evacuations",
  /** How a place of an archive stands: see `archive.ts`. Read by `agent/archive/` alone. */
  archive: (store: StoreName, place: string) => `archive/${store}/${place}`,
  /** See `database/major-upgrade.ts`. Read by `features/major-upgrade/` alone. */
  majorUpgrade: (store: StoreName) => `upgrade/${store}`,
  /** A plan that is carried out, or was: see `model/run.ts`. Read by `agent/plans/` alone. */
  run: (id: string) => `run/${id}`,
  /** What the host of a region found when it last tried the steps of plans. Read by `features/plans/diagnostics.ts` alone. */
  planChecks: (region: RegionName) => `plan-checks/${region}`,
  /** See `host-requirements.ts`. Only `features/host-checks/` reads these two. */
  requirements: (store: StoreName) => `requirements/${store}`,
  hostCheck: (host: HostName) => `host-check/${host}`,
} as const;

/** Parts of a key: `lease/orders-db` -> ["lease", "orders-db"]. */
export function splitKey(key: string): readonly [room: string, name: string] {
  const slash = key.indexOf("/");
  return slash < 0 ? [key, ""] : [key.slice(0, slash), key.slice(slash + 1)];
}
