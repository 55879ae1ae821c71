/**
 * The status: one agent's view of the whole installation, for the API, the command line and the console.
 * An optional field is absent if it does not apply. `npm run test:update` derives its schema in OpenAPI from these types and comments.
 */

import type { BreakGlassAccess, ProposalView } from "./access/users.ts";
import type { ArchiveView } from "./archive.ts";
import type { ActiveActiveReport } from "./database/active-active.ts";
import type { ExternalView } from "./database/external.ts";
import type { StateLoss } from "./database/following-state.ts";
import type { LossView } from "./database/loss.ts";
import type { Lsn } from "./database/lsn.ts";
import type { CommitWait } from "./database/storage.ts";
import type { HostCheck, RequirementsByStore } from "./host-requirements.ts";
import type { Epoch, Generation, HostName, MemberName, RegionName, ServiceName, StoreName } from "./id.ts";
import type { DiagnosticFields, MemberDiagnostic } from "./member-diagnostic.ts";
import type { Operation, OperationScope } from "./operations/operation.ts";
import type { PendingDecision } from "./pending-decision.ts";
import type { PlanProblem } from "./plan.ts";
import type { LeaseProfile } from "./profile.ts";
import type { LeaseRecord, MemberState, RequestRecord, RestoreTarget, RpoReport } from "./record.ts";
import type { DependencyView } from "./review/checks.ts";
import type { FaultOrder } from "./review/fault.ts";
import type { OutcomesView } from "./review/outcomes.ts";
import type { Silence } from "./review/silence.ts";
import type { ActiveTopologyView } from "./rollout.ts";
import type { RegionState } from "./routing.ts";
import type { RunSummary } from "./run.ts";
import type { SituationView } from "./situation.ts";
import type { SpanMs, WallMs } from "./time.ts";
import type { HostLocation, PolicyMode } from "./topology.ts";
import type { ServiceCall } from "./traffic/call-graph.ts";
import type { LevelOrder } from "./traffic/degradation.ts";
import type { DrainOrder } from "./traffic/drain.ts";
import type { TrafficView } from "./traffic/traffic-failover.ts";

export interface StatusView {
  /** The reporting agent's version. */
  readonly version?: string;
  readonly topology: string;
  readonly mode: PolicyMode;
  readonly profile: LeaseProfile["name"];
  /** The reporting agent's region. */
  readonly region: RegionName;
  /** The reporting agent's host, unless it has the region's name. */
  readonly hostName?: HostName;
  /** The time since the last contact with the control store, or null if there was none. */
  readonly storeSeenMsAgo: SpanMs | null;
  /** Whether the control store counts as unreachable. */
  readonly isStoreLost?: boolean;
  /**
   * Why the control store refuses writes, for example because it is full. This is set only with `isStoreLost`, and only if
   * the store gives a reason.
   */
  readonly storeRefusal?: string;
  /** Control store members that do not respond to this agent. */
  readonly silentStoreMembers?: readonly string[];
  /** With `silentStoreMembers`: how many more members may fail before the control store loses its majority. */
  readonly spareStoreMembers?: number;
  /**
   * Who serves, and what would happen now: "customers are served by eu-west; if it fails now, eu-central takes over (2 copies
   * hold every acknowledged write)".
   */
  readonly servedBy: string;
  readonly dataStores: readonly DataStoreView[];
  readonly regions: readonly RegionView[];
  readonly services: readonly ServiceView[];
  /** Absent unless required calls connect data stores. */
  readonly storeGroups?: readonly StoreGroupView[];
  /** The current routing table, or null if there is none yet. */
  readonly routing: {
    readonly generation: Generation;
    readonly epoch: Epoch;
    readonly because: string;
    /** Regions with a live agent whose data planes do not have this table yet. */
    readonly waitsFor?: readonly HostName[];
    /** The number of each drain order that the table reflects, by `REGION` or `REGION/SERVICE`. */
    readonly drains?: Readonly<Record<string, number>>;
  } | null;
  /** One-way network links between regions, measured at the receiver. */
  readonly links?: readonly LinkView[];
  /** The topology that this region runs. */
  readonly inForce?: ActiveTopologyView;
  /** The certificates of this agent, its local processes and the other agents. Absent without TLS. */
  readonly certificates?: readonly CertificateView[];
  /** The certificates that this region's edges present to clients. */
  readonly clientCertificates?: readonly {
    readonly edge: string;
    readonly file: string;
    readonly endsAt: WallMs;
  }[];
  /** This agent's certificate revocation lists that have an expiry time. */
  readonly revocationLists?: readonly RevocationListView[];
  /** Why this agent could not publish its newest routing table. Edges then use an older one, or none. */
  readonly unpublished?: string;
  /** Active break-glass access. */
  readonly breakGlass?: readonly BreakGlassAccess[];
  /** Break-glass access that was closed in the last seconds, so that even the shortest one raises an alert. */
  readonly closedBreakGlass?: readonly BreakGlassAccess[];
  /** Actions that await a second user's confirmation. */
  readonly proposals?: readonly ProposalView[];
  /** The open alert. */
  readonly alarm?: AlertView;
  /** One sentence for each notifier to which delivery fails. */
  readonly unsent?: readonly string[];
  /** The names of those notifiers, in the same order. */
  readonly unsentTo?: readonly string[];
  /** Whether all notifiers fail, so that the next fault would page no operator. */
  readonly isMute?: boolean;
  /** The silences that have not ended. */
  readonly silences?: readonly Silence[];
  /** The last scheduled run of each synthetic check through this region's edge. */
  readonly journeys?: readonly SyntheticCheckView[];
  /** This region's latest checks of external dependencies. */
  readonly dependencies?: readonly DependencyView[];
  /** Measurements of real client requests. */
  readonly traffic?: TrafficView;
  /** What users get in every region. */
  readonly outcomes?: OutcomesView;
  /** The state of each archive destination. */
  readonly archives?: readonly ArchiveView[];
  /** Everything that is in progress, oldest first. Absent if there is nothing. */
  readonly operations?: readonly Operation[];
  /** The plans that are running, if any. */
  readonly runs?: readonly RunSummary[];
  /** The live drill that is running, if any. */
  readonly drill?: Pick<FaultOrder, "id" | "fault" | "region" | "by" | "why" | "at">;
  /** When the agent produced this status, by its wall clock. */
  readonly saidAt?: WallMs;
  /** The summary for the on-call operator. */
  readonly account?: SituationView;
  /** Steps of user-defined plans that failed this agent's daily dry run. */
  readonly planTroubles?: readonly PlanProblem[];
  /** What each data store needs of a host. */
  readonly requirements?: RequirementsByStore;
  /** The check results of the hosts whose agent is running. */
  readonly hostChecks?: readonly HostCheck[];
  /** Pending and running requests. */
  readonly requests: readonly RequestRecord[];
}

export interface SyntheticCheckView {
  readonly service: ServiceName;
  readonly name: string;
  readonly at: WallMs;
  readonly tookMs: SpanMs;
  /** The number of consecutive failures. */
  readonly failed: number;
  /** Why the synthetic check failed. The string is empty if the check passed. */
  readonly problem: string;
}

export interface AlertView {
  readonly id: string;
  readonly openedAt: WallMs;
  /** Null until an operator acknowledges the alert. */
  readonly acknowledgedBy: string | null;
  /** The operator who acknowledged the alert before it worsened. */
  readonly lapsedBy?: string;
  /** The alert's main condition. */
  readonly text?: string;
  /** When that condition began or, once resolved, when it ended. */
  readonly since?: WallMs;
  /** Whether all conditions are resolved. The alert closes after two more healthy minutes. */
  readonly isPast?: boolean;
}

export interface CertificateView {
  /** Such as `agent eu-west` or `edge edge-west`. */
  readonly process: string;
  readonly endsAt: WallMs;
  /** Set if the certificate has expired. */
  readonly hasEnded?: true;
}

/** After a revocation list expires, new connections with certificates from its CA are rejected. */
export interface RevocationListView {
  /** The CA's name. */
  readonly authority: string;
  /** The region where the list is overdue. Absent for the reporting agent's own list. */
  readonly region?: RegionName;
  readonly endsAt: WallMs;
  /** Once the next list is due: the time until this one expires, negative afterwards. */
  readonly lateMs?: SpanMs;
}

export interface LinkView {
  readonly from: HostName;
  readonly to: HostName;
  /** Packet loss over the last ten seconds, 0 to 100. */
  readonly lostPercent: number;
  /** Null if unknown. */
  readonly roundTripMs: SpanMs | null;
  /** Whether the link itself is faulty, rather than one of its regions. */
  readonly isBad: boolean;
}

/** All links from one host to other regions lose packets. */
export interface LossyLinks {
  readonly lostPercent: number;
  /** Whether the loss stalls connections for seconds, so that a switchover would take longer than a failover. */
  readonly isHeavy?: boolean;
  /** The links between other hosts that are healthy in both directions. */
  readonly clean: readonly Pick<LinkView, "from" | "to">[];
}

export interface DataStoreView {
  readonly name: StoreName;
  /** The active-active data store of which this is one region's part. */
  readonly partOf?: StoreName;
  /** Set if Holdfast does not run this database. It then has no lease, and its members have no position. */
  readonly external?: ExternalView;
  readonly epoch: Epoch;
  /** `none`: there is no lease record yet. */
  readonly phase: "none" | LeaseRecord["phase"];
  readonly primary: ({ readonly member: MemberName } & HostLocation) | null;
  readonly holder: MemberName | null;
  /** The remaining lease time by this agent's clock, or null if the lease has no holder or has not been timed yet. */
  readonly leaseLeftMs: SpanMs | null;
  /** The current length of a fitted lease, the reason for it, and its short deadline if it has one (SHORT-1). */
  readonly fitted?: { readonly leaseMs: SpanMs; readonly because: string; readonly shortDeadlineMs?: SpanMs };
  /** While there is no primary: the time since the last one renewed its lease. */
  readonly unledMs?: SpanMs;
  /** There is no primary because of a major upgrade or its rollback, which is within its time limit. */
  readonly isPausePlanned?: true;
  /** A sentence that says why commits may block although there is a primary. */
  readonly stalled?: string;
  /** How long commits have been blocked, as the primary's agent measures it. */
  readonly commitWait?: CommitWait;
  /** Whether commits block, rather than continue, without enough standbys. */
  readonly isStrict?: boolean;
  /** Set if the topology allows no loss of acknowledged writes. */
  readonly isRpoZero?: true;
  /** Set while the standbys in other regions are lost or lag. */
  readonly rpo?: RpoReport;
  readonly frozen: boolean;
  readonly durable: { readonly acknowledgements: number; readonly standbys: readonly MemberName[] };
  /**
   * What the loss of the primary's host, zone and region would cost now. The field is absent if no region has members on
   * several hosts, or there is no primary.
   */
  readonly survival?: readonly SurvivalView[];
  readonly members: readonly MemberView[];
  /** The witness's WAL copy, which is never promoted. */
  readonly walCopy?: MemberView;
  /** What would happen if the primary's region failed now. Absent without a primary. */
  readonly takeover?: TakeoverView;
  /** How the current primary got its role. Absent for the first primary. */
  readonly lastMove?: PrimaryMove;
  /** Writes lost in a failover that no operator has settled yet. */
  readonly losses?: readonly LossView[];
  /** A sentence that names the commits which bypass synchronous replication, and the fix. */
  readonly early?: string;
  /** A warning that agents have different passwords. */
  readonly passwords?: string;
  /** Why the agents are waiting instead of acting. Empty if there is nothing to do. */
  readonly holding: string;
  /** The operator action that would unblock a failover. */
  readonly asks?: PendingDecision;
}

export interface PrimaryMove {
  readonly kind: "failover" | "switchover" | "restore";
  /** Regions, or members if the primary moved within a region. */
  readonly from: string;
  readonly to: string;
  /** When the new primary accepted writes. */
  readonly at: WallMs;
  /** The new primary had no proof of every acknowledged write. */
  readonly mayHaveLostWrites: boolean;
  /** Set if following state, such as uploads, may lack writes: their maximum age by name, or null if it is unknown. */
  readonly stateLoss?: StateLoss;
}

/** The members and the WAL copy. */
export function memberAndWalCopyViews({ members, walCopy }: DataStoreView): readonly MemberView[] {
  return walCopy ? [...members, walCopy] : members;
}

/** The text that follows the member's name in `holding` while an automatic failback is waiting. */
export const failbackWaitText = "gets its role back when nothing has been degraded";

/** The text of `stalled` for a primary with a full disk. */
export function diskFullText(member: MemberName): string {
  return `the disk of ${member} is full`;
}

/** Whether commits have waited so long that writes count as not served. A standby that has just failed is replaced within 30 s. */
export function isBlocked({ commitWait }: Pick<DataStoreView, "commitWait">): boolean {
  return commitWait !== undefined && (commitWait.on === "standbys" ? 30_000 : 5000) <= commitWait.ms;
}

export interface SurvivalView extends TakeoverView {
  readonly scope: "host" | "zone" | "region";
  /** The name of the host, zone or region. */
  readonly name: string;
  /** Longest pause of writes with the current lease. The value is null if the pause lasts until an operator acts. */
  readonly downtimeMs: SpanMs | null;
}

export interface TakeoverView {
  /**
   * The member that is likely to take over. The field is absent if no member can take over, or each region has only one
   * member.
   */
  readonly member?: MemberName;
  /** How much of the latest acknowledged writes `member` may lack. If the field is absent, only `text` describes the loss. */
  readonly lossMaxMs?: SpanMs;
  /** How long the successor must replay first. Absent unless that delays the takeover by several seconds. */
  readonly replayMs?: SpanMs;
  /** The RTO that the takeover would miss because of that replay. */
  readonly missedRtoMs?: SpanMs;
  /** The region that takes over, or null if no region can. */
  readonly region: RegionName | null;
  /** Regions that take over instead if their standby has more WAL at the failure. */
  readonly alternatives?: readonly RegionName[];
  /** What must happen before the failover. `recovery`: an operator recovers the control store in a region without a vote. */
  readonly needs: "nothing" | "approval" | "recovery" | "repair";
  /** "eu-central takes over (pg-central and pg-north together hold every acknowledged write)" */
  readonly text: string;
}

/** A member's status, in which some diagnostics also have a field of their own. */
export interface MemberView extends DiagnosticFields, HostLocation {
  readonly name: MemberName;
  readonly state: MemberState;
  readonly role: "primary" | "standby" | "none";
  /** Replication lag behind the primary, or null if unknown. */
  readonly lagBytes: number | null;
  readonly position: Lsn;
  readonly epoch: Epoch;
  readonly streaming: boolean;
  readonly sealed: boolean;
  /** Whether `because` describes a failure, rather than work in progress. */
  readonly isFailing?: boolean;
  /** Diagnostics, most important first. */
  readonly remarks?: readonly MemberDiagnostic[];
  /** Usable free disk space, 0 to 100, or null if unknown. */
  readonly freePercent: number | null;
  /** The average sync time on the member's WAL volume. Absent if the member is not running. */
  readonly syncMs?: SpanMs;
  readonly connectionsTaken?: number;
  /** The limit for ordinary clients, without the slots reserved for superusers. */
  readonly connectionsMax?: number;
  /** WAL that is received but not replayed yet. */
  readonly replayLagBytes?: number;
  /** The progress of active-active replication. */
  readonly shared?: ActiveActiveReport;
  /** The age of the last replayed transaction, capped at how long unreplayed WAL has been waiting. */
  readonly replayLagMs?: SpanMs;
  /** How long the member must replay before it can be promoted, at its measured rate. Absent if that takes under a second. */
  readonly timeToServeMs?: SpanMs;
}

export interface RegionView {
  /** The region, or in a `HostView` the host. */
  readonly name: string;
  /** The agent's URL, such as `http://10.1.0.7:7070`. */
  readonly agent?: string;
  readonly state: RegionState | "unknown";
  readonly agentAlive: boolean;
  /** Whether the region only votes, and serves no requests. */
  readonly isWitness?: boolean;
  /**
   * This is false if the region serves without an agent, and so without a vote. The field is absent if the region has an
   * agent.
   */
  readonly hasAgent?: boolean;
  /** Present if the region has agents, but no vote. */
  readonly votes?: false;
  /** Whether the agent was alive until the control store, which carries heartbeats, became unreachable. */
  readonly isHidden?: boolean;
  /** The agent's last reported version, or null if it never reported. */
  readonly version?: string | null;
  /** The last reported versions of the agent's edges and fencers. */
  readonly beside?: Readonly<Record<string, string>>;
  /** Changed topology fields that need a restart, by edge. */
  readonly awaits?: Readonly<Record<string, readonly string[]>>;
  /** Edges and routers that do not respond to their live agent. */
  readonly silentPlanes?: readonly string[];
  /** Whether both heartbeats and beacons have stopped. Set before `agentAlive` becomes false, and never used for failover. */
  readonly isGone?: boolean;
  /** Whether the control store was recovered without this host, and it has not joined since. */
  readonly isExcluded?: boolean;
  /** Whether the next heartbeat is overdue, so that the last report may be stale. */
  readonly isLate?: boolean;
  /** Whether the agent has come back within the last half minute. */
  readonly isJustBack?: boolean;
  /** Whether only one stored heartbeat was read, which may be older than `beatMsAgo`. */
  readonly isAgeUnknown?: boolean;
  /** The time since the last heartbeat, or null if there was none. */
  readonly beatMsAgo: SpanMs | null;
  /** The agent's health observations, by `service/region`. */
  readonly sees: Readonly<Record<string, "up" | "suspected" | "down">>;
  readonly drains?: readonly DrainView[];
  /** Reasons why the region's hosts cannot be shut down safely now. */
  readonly needed?: readonly string[];
  /** Present if the region lists hosts. The fields above then describe its most responsive agent. */
  readonly hosts?: readonly HostView[];
}

/** The fields of a region, for one of its hosts. */
export interface HostView extends Omit<RegionView, "hosts"> {
  readonly name: HostName;
  readonly region: RegionName;
  readonly zone: string;
}

/** Every host with an agent. */
export function hostViews({ regions }: Pick<StatusView, "regions">): readonly HostView[] {
  return regions.flatMap(
    (one) => one.hosts ?? (one.hasAgent === false ? [] : [{ ...one, region: one.name, zone: one.name }]),
  );
}

/** An active drain. */
export interface DrainView extends Omit<DrainOrder, "ended"> {
  /** The maintenance of one host. A host also lists the drains of its region. */
  readonly isOfHost?: true;
  /** The service to drain, or null for all services of the region. */
  readonly service: ServiceName | null;
  /** Services that stay in the drained region, because no other region can or may serve them. */
  readonly staying: readonly ServiceName[];
  /** Whether the canary gets no requests now, because one of the service's regions is lost or drained (TRIAL-1). */
  readonly isPaused?: boolean;
}

export interface ServiceView {
  readonly name: ServiceName;
  readonly mode: "rw" | "ro" | "static" | "off";
  /** The degradation level in the routing table; 0 is full service. */
  readonly level: number;
  /** The level's name in the topology, which is empty for level 0. */
  readonly levelName: string;
  /** How many levels there are besides 0. */
  readonly levels: number;
  /** The operator's active degradation order, or null. */
  readonly order: LevelOrder | null;
  /** The target regions, in the order of the failover plan. */
  readonly targets: readonly RegionName[];
  /** Present if the service has the lowest tier and an RTO of a day or more, so that its outage does not page. */
  readonly canWait?: boolean;
  /** Present if only the primary's region may serve it. */
  readonly isPrimaryOnly?: boolean;
  /** Whether the service is down in every region that may serve it. */
  readonly isDown?: boolean;
  /** The regions where the service is down, each with the agents that observe that. */
  readonly down?: readonly {
    readonly region: RegionName;
    readonly seenBy: readonly HostName[];
    /** The error of the reporting agent's last health check there. */
    readonly problem?: string;
  }[];
  /** The service's data stores that have no known primary, regardless of `mode`. */
  readonly unled?: readonly StoreName[];
  /** The field is absent if the service has no single primary, or all its regions are near the primary. */
  readonly placement?: PlacementView;
  /** Present if the service calls another, or is called. */
  readonly calls?: readonly ServiceCall[];
  readonly dataStores?: readonly StoreName[];
  /** Present if the service is internal, and has no public route. */
  readonly isInternal?: boolean;
}

/** Data stores whose primaries belong in one region. */
export interface StoreGroupView {
  readonly dataStores: readonly StoreName[];
  /** The longest round trip between their primaries; 0 if it is negligible or unknown. */
  readonly roundTripMs: SpanMs;
  /** The regions that could have all the primaries now, those that need the fewest moves first. */
  readonly regions: readonly RegionName[];
}

/** Whether requests are served near their primary, and why. */
export interface PlacementView {
  /** The regions that edges try first. If the list is empty, each edge tries its own region first. */
  readonly regions: readonly RegionName[];
  readonly reason: "faster" | "configured" | "observe" | "read-replicas" | "capacity" | "no-target";
  readonly text: string;
}

/**
 * Why a service fails its health check, in `region` if it does there. Returns undefined if this agent has not seen the
 * check fail.
 */
export function healthProblemOf({ down = [] }: ServiceView, region: RegionName): string | undefined {
  const known = down.filter(({ problem }) => problem !== undefined);
  return (known.find((outage) => outage.region === region) ?? known[0])?.problem;
}

/** Other regions that can take the requests that a service gets in `region`. */
export function otherHealthyRegions(
  { targets, down = [] }: Pick<ServiceView, "targets" | "down">,
  region: RegionName,
): readonly RegionName[] {
  return targets.filter((other) => other !== region && !down.some((outage) => outage.region === other));
}

/** An operator's request. The agent adds the ID, time and outcome. */
export interface RequestBody {
  readonly kind: RequestRecord["kind"];
  readonly dataStore: StoreName | null;
  readonly toRegion: RegionName | null;
  /** Selects one of several members in the target region. If the field is absent, any of them may be chosen. */
  readonly toMember?: MemberName | undefined;
  readonly ifEpoch: Epoch;
  readonly by: string;
  readonly why: string;
  /** `restore` only. */
  readonly restore?: RestoreTarget | undefined;
  readonly sessions?: RequestRecord["sessions"];
  readonly acceptsStateLoss?: RequestRecord["acceptsStateLoss"];
  readonly confirmOff?: RequestRecord["confirmOff"];
}

/** An operator's degradation order. The agent adds the number and time. */
export interface LevelBody {
  readonly level: number;
  readonly forMs: SpanMs;
  readonly by: string;
  readonly why: string;
}

/** An operator's drain order. The agent adds the number and time. */
export interface DrainBody {
  /** The service to drain, or null for all services of the region. */
  readonly service: ServiceName | null;
  /** 1 to 100; 0 ends the drain. */
  readonly percent: number;
  readonly forMs: SpanMs;
  readonly by: string;
  readonly why: string;
  /** Whether the drain starts or ends maintenance of the hosts. */
  readonly maintenance: boolean;
  /** Moves requests to this version of the service in the same region, instead of to other regions. */
  readonly version?: string | undefined;
  /** With `maintenance`: allows a primary elsewhere to continue without a standby. */
  readonly alone?: boolean;
}

/** RFC 9457, `application/problem+json`. */
export interface Problem {
  /** `urn:holdfast:problem:` and the code. */
  readonly type: string;
  readonly status: number;
  readonly title: string;
  readonly detail: string;
  /** `HOLDFAST_...` */
  readonly code: string;
  readonly advice: string;
  /** The open operation that the request must not overlap. */
  readonly blockedBy?: Operation;
  /** With `blockedBy`: what the request would change. */
  readonly scope?: OperationScope;
}

/** Whether the data store should have a primary, but has none. */
export function lacksPrimary({ primary, phase }: Pick<DataStoreView, "primary" | "phase">): boolean {
  return primary === null && phase !== "none" && phase !== "released";
}

/** Drains all requests of a region indefinitely. */
export const fullDrain: DrainBody = {
  service: null,
  percent: 100,
  forMs: 0,
  maintenance: false,
  by: "",
  why: "",
};
