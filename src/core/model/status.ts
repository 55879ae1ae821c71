/** What is shown: one agent's view of the whole, for the API, the command line and the console. */

import type { OpenGlass, ProposalView } from "./access/users.ts";
import type { AccountView } from "./account.ts";
import type { ArchiveView } from "./archive.ts";
import type { Ask } from "./ask.ts";
import type { SharedReport } from "./database/active-active.ts";
import type { LossView } from "./database/loss.ts";
import type { Lsn } from "./database/lsn.ts";
import type { CommitWait } from "./database/storage.ts";
import type { HostCheck, RequirementsByStore } from "./host-requirements.ts";
import type { Epoch, Generation, HostName, MemberName, RegionName, ServiceName, StoreName } from "./id.ts";
import type { PlanTrouble } from "./plan.ts";
import type { LeaseProfile } from "./profile.ts";
import type { LeaseRecord, MemberState, RequestRecord, RestoreWish } from "./record.ts";
import type { Remark, RemarkFields } from "./remark.ts";
import type { DependencyView } from "./review/checks.ts";
import type { FaultOrder } from "./review/fault.ts";
import type { InForceView } from "./rollout.ts";
import type { RegionState } from "./routing.ts";
import type { RunBrief } from "./run.ts";
import type { SpanMs, WallMs } from "./time.ts";
import type { Placed, PolicyMode } from "./topology.ts";
import type { LevelOrder } from "./traffic/degradation.ts";
import type { DrainOrder } from "./traffic/drain.ts";
import type { TrafficView } from "./traffic/traffic-failover.ts";

export interface StatusView {
  /** Of the agent that says this. Absent: 0.1.0. */
  readonly version?: string;
  readonly topology: string;
  readonly mode: PolicyMode;
  readonly profile: LeaseProfile["name"];
  /** The region whose agent says this. */
  readonly region: RegionName;
  /** Its host. Absent: the one with the name of the region. */
  readonly hostName?: HostName;
  /** How long ago it last heard of the control store; null: never. */
  readonly storeSeenMsAgo: SpanMs | null;
  /** True: longer ago than it ever should be. */
  readonly isStoreLost?: boolean;
  /** With `isStoreLost`: why it refuses writes, such as that it is full. Absent: it gives no reason. */
  readonly storeRefusal?: string;
  /** Members of the control store that do not answer this agent. Absent: none. */
  readonly silentStoreMembers?: readonly string[];
  /**
   * Who serves, and what would happen now: "customers are served by eu-west; if it fails now, eu-central takes over (2 copies
   * hold every acknowledged write)".
   */
  readonly servedBy: string;
  readonly dataStores: readonly DataStoreView[];
  readonly regions: readonly RegionView[];
  readonly services: readonly ServiceView[];
  /** null: no table yet. */
  readonly routing: {
    readonly generation: Generation;
    readonly epoch: Epoch;
    readonly because: string;
    /** Regions with a living agent whose data planes do not have this table yet. Absent: an older agent says this. */
    readonly waitsFor?: readonly RegionName[];
    /** Orders to drain that it follows: `REGION` or `REGION/SERVICE` -> number. Absent: none. */
    readonly drains?: Readonly<Record<string, number>>;
  } | null;
  /** One way from region to region, as its listener measures it. Absent: nothing is known, or an agent of 0.1.0 says this. */
  readonly links?: readonly LinkView[];
  /** Absent: an older agent says this. */
  readonly inForce?: InForceView;
  /** Of this agent, the processes beside it, and agents of other regions. Absent: they speak plain text, or an older agent says this. */
  readonly certificates?: readonly CertificateView[];
  /** Those that the edges of this region show to clients. Absent: they have none, or an older agent says this. */
  readonly clientCertificates?: readonly {
    readonly edge: string;
    readonly file: string;
    readonly endsAt: WallMs;
  }[];
  /** Lists of revoked certificates that this agent uses. Absent: it has none that ends, or an older agent says this. */
  readonly revocationLists?: readonly RevocationListView[];
  /** Why the newest table of this agent is not in the control store, so that edges go by an older one or none. Absent: it is. */
  readonly unpublished?: string;
  /** Emergency accesses that are open. Absent: none, or an older version says this. */
  readonly breakGlass?: readonly OpenGlass[];
  /** Acts that wait for a second person. Absent: none, or an older version says this. */
  readonly proposals?: readonly ProposalView[];
  /** Trouble that wakes people, or that they have a message about, and that is not over. Absent: there is none. */
  readonly alarm?: AlarmView;
  /** Notifiers that messages do not reach, a sentence each. Absent: none. */
  readonly unsent?: readonly string[];
  /** The names of those notifiers, in the same order. */
  readonly unsentTo?: readonly string[];
  /** True: these are all of them, so that the next fault wakes nobody. */
  readonly isMute?: boolean;
  /** The last scheduled run of each journey through the edge of this region. Absent: none runs. */
  readonly journeys?: readonly JourneyView[];
  /** The last look of this region at what services need of others. Absent: they need nothing, or it has not looked yet. */
  readonly dependencies?: readonly DependencyView[];
  /** What the requests of users show. Absent: no edge measures them, or an older agent says this. */
  readonly traffic?: TrafficView;
  /** Of each place of each archive. Absent: there are none, or an older agent says this. */
  readonly archives?: readonly ArchiveView[];
  /** Plans that are being carried out. Absent: none. */
  readonly runs?: readonly RunBrief[];
  /** The live drill that is running. Absent: none. */
  readonly drill?: Pick<FaultOrder, "id" | "fault" | "region" | "by" | "why" | "at">;
  /** By the clock of the agent. Absent: an older agent says this. */
  readonly saidAt?: WallMs;
  /** What all of this means for a person. Absent: an older agent says this. */
  readonly account?: AccountView;
  /** Steps of people's own plans that would fail, as this agent found in the last day. Absent: none. */
  readonly planTroubles?: readonly PlanTrouble[];
  /** Absent, like `hostChecks`: the agent is older than 0.5.0. */
  readonly requirements?: RequirementsByStore;
  /** Of the hosts whose agent runs. */
  readonly hostChecks?: readonly HostCheck[];
  /** Not finished yet. */
  readonly requests: readonly RequestRecord[];
}

export interface JourneyView {
  readonly service: ServiceName;
  readonly name: string;
  readonly at: WallMs;
  readonly tookMs: SpanMs;
  /** How often in a row it has failed; 0: it passed. */
  readonly failed: number;
  /** Why it failed; empty: it passed. */
  readonly problem: string;
}

export interface AlarmView {
  readonly id: string;
  readonly openedAt: WallMs;
  /** Null: nobody has acknowledged it. */
  readonly acknowledgedBy: string | null;
  /** Who had acknowledged it before it got worse. Absent: nobody, or the agent is of an earlier version. */
  readonly lapsedBy?: string;
  /** What it is about. Absent, as the next two: the agent is of an earlier version. */
  readonly text?: string;
  /** When that began or, once it is past, when it ended. */
  readonly since?: WallMs;
  /** Nothing of it stands. It ends once all has been calm for two minutes. */
  readonly isPast?: boolean;
}

export interface CertificateView {
  /** Such as `agent eu-west` or `edge edge-west`. */
  readonly process: string;
  readonly endsAt: WallMs;
  /** Absent: it has not. */
  readonly hasEnded?: true;
}

/** Once it has ended, no new connection is accepted from a process whose certificate this authority has signed. */
export interface RevocationListView {
  /** The authority's name. */
  readonly authority: string;
  /** On whose host it is late. Absent: on that of the agent that says this, late or not. */
  readonly region?: RegionName;
  readonly endsAt: WallMs;
  /** Until its end, negative afterwards. Absent: the next one is not due yet. */
  readonly lateMs?: SpanMs;
}

export interface LinkView {
  readonly from: RegionName;
  readonly to: RegionName;
  /** Of the last ten seconds, 0 to 100. */
  readonly lostPercent: number;
  /** There and back; null: not known. */
  readonly roundTripMs: SpanMs | null;
  /** True: it is the link, and neither of its regions. */
  readonly isBad: boolean;
}

/** All links from one host to other regions lose packets. */
export interface LossyLinks {
  readonly lostPercent: number;
  /** The links between other hosts that do not, in both directions. */
  readonly clean: readonly Pick<LinkView, "from" | "to">[];
}

export interface DataStoreView {
  readonly name: StoreName;
  /** The data store that every region writes, and of which this is one region's part. Absent: it is whole. */
  readonly partOf?: StoreName;
  readonly epoch: Epoch;
  /** `none`: there is no lease record yet. */
  readonly phase: "none" | LeaseRecord["phase"];
  readonly primary: ({ readonly member: MemberName } & Placed) | null;
  readonly holder: MemberName | null;
  /** As this agent times it; null: nobody holds it, or it was not timed yet. */
  readonly leaseLeftMs: SpanMs | null;
  /** How long a lease lasts that fits the host of its holder, and why. Absent: the topology says how long, or an older agent says this. */
  readonly fitted?: { readonly leaseMs: SpanMs; readonly because: string };
  /** Since the last word of a holder. Absent: there is a primary, or an older agent says this. */
  readonly unledMs?: SpanMs;
  /** There is no primary because of a major upgrade or its rollback, which is within its time limit. */
  readonly isPausePlanned?: true;
  /** Why commits may wait although there is a primary: a sentence. Absent: they do not, or an older agent says this. */
  readonly stalled?: string;
  /** How long commits have waited, as the agent of the primary measures it. Absent: they complete, or a version before 0.4.0 leads. */
  readonly commitWait?: CommitWait;
  /** True: commits rather wait than go on without copies. Absent: they go on, or an older agent says this. */
  readonly isStrict?: boolean;
  readonly frozen: boolean;
  readonly durable: { readonly acknowledgements: number; readonly standbys: readonly MemberName[] };
  /** What the loss of the primary's host, zone and region would cost now. Absent: no region has members on several hosts, or there is no primary. */
  readonly survival?: readonly SurvivalView[];
  readonly members: readonly MemberView[];
  /** Keeps the newest WAL, and never leads. Absent: there is none. */
  readonly walCopy?: MemberView;
  /** If the region of the primary fails now. Absent: there is no primary, or an agent of 0.1.0 says this. */
  readonly takeover?: TakeoverView;
  /** Writes that a failover has lost, and that no person has settled yet. Absent: none is known. */
  readonly losses?: readonly LossView[];
  /** Whose commits wait for no standby although all should, and what lets them: a sentence. Absent: nobody's, or nobody knows. */
  readonly early?: string;
  /** That agents were given different passwords, and what that means: a sentence. Absent: all have the same. */
  readonly passwords?: string;
  /** Why nothing is done where one would expect it; empty when nothing needs to be done. */
  readonly holding: string;
  /** What a person could decide now. Absent: nothing, or an older agent says this. */
  readonly asks?: Ask;
}

/** Whatever commits may wait for: the members, and the copy of the WAL. */
export function copiesOf({ members, walCopy }: DataStoreView): readonly MemberView[] {
  return walCopy ? [...members, walCopy] : members;
}

/** What `holding` begins with, after the name of a member, while its planned return needs nobody. */
export const returnsAlone = "gets its role back when nothing has been degraded";

/** What `stalled` says of a primary whose disk takes nothing any more. */
export function isFullText(member: MemberName): string {
  return `the disk of ${member} is full`;
}

/** Whether commits have waited so long that writes count as not served. A standby that has just failed is replaced within 30 s. */
export function isBlocked({ commitWait }: Pick<DataStoreView, "commitWait">): boolean {
  return commitWait !== undefined && (commitWait.on === "standbys" ? 30_000 : 5000) <= commitWait.ms;
}

export interface SurvivalView extends TakeoverView {
  readonly scope: "host" | "zone" | "region";
  /** Of the host, the zone or the region. */
  readonly name: string;
  /** Longest pause of writes with the current lease; null: it lasts until an operator acts. */
  readonly downtimeMs: SpanMs | null;
}

export interface TakeoverView {
  /** The member that is likely to take over. Absent: none can, or each region has only one. */
  readonly member?: MemberName;
  /** With `member`: how much of the latest acknowledged writes it may lack. Absent: only `text` can say. */
  readonly lossMaxMs?: SpanMs;
  /** The region that takes over; null: none can. */
  readonly region: RegionName | null;
  /** Regions that take over instead if their standby has more WAL at the failure. */
  readonly alternatives?: readonly RegionName[];
  /** What must happen first: nothing, the approval of a person, or a repair. */
  readonly needs: "nothing" | "approval" | "repair";
  /** "eu-central takes over (pg-central and pg-north together hold every acknowledged write)" */
  readonly text: string;
}

/** With the fields of 0.2.0 for its remarks. */
export interface MemberView extends RemarkFields, Placed {
  readonly name: MemberName;
  readonly state: MemberState;
  readonly role: "primary" | "standby" | "none";
  /** Behind the primary; null: not known. */
  readonly lagBytes: number | null;
  readonly position: Lsn;
  readonly epoch: Epoch;
  readonly streaming: boolean;
  readonly sealed: boolean;
  /** True: `because` tells of a failure, and not of work that is under way. */
  readonly isFailing?: boolean;
  /** The most important first. Absent: an agent of 0.2.0 says this (`memberDiagnostics`). */
  readonly remarks?: readonly Remark[];
  /** Of its disk that it may still use, 0 to 100; null: not known. */
  readonly freePercent: number | null;
  /** Average time of a sync on its WAL volume. Absent: it does not run, or a version before 0.4.0 reports it. */
  readonly syncMs?: SpanMs;
  readonly connectionsTaken?: number;
  /** For clients; superusers have some more. */
  readonly connectionsMax?: number;
  /** Received and not replayed yet; absent: nothing, or nobody knows. */
  readonly replayLagBytes?: number;
  /** Of data that every region writes. */
  readonly shared?: SharedReport;
  /** Age of the last transaction that a standby has replayed, at most the time for which more has waited. */
  readonly replayLagMs?: SpanMs;
}

export interface RegionView {
  readonly name: RegionName;
  /** Where its agent listens: `http://10.1.0.7:7070`. Absent: it has none, or an agent of 0.1.0 says this. */
  readonly agent?: string;
  readonly state: RegionState | "unknown";
  readonly agentAlive: boolean;
  /** True: it serves nothing, and only votes. Absent: it serves, or an older agent says this. */
  readonly isWitness?: boolean;
  /** False: it serves without an agent, and so without a vote. Absent: it has one. */
  readonly hasAgent?: boolean;
  /** True: it was heard until the control store fell silent, through which agents hear of one another. */
  readonly isHidden?: boolean;
  /** Of its agent, as it said last; null: never heard of. Absent: an agent of 0.1.0 says this. */
  readonly version?: string | null;
  /** Edges and fencers beside it -> version, as they said last; empty: they have not, or it is of 0.1.0. */
  readonly beside?: Readonly<Record<string, string>>;
  /** Edges beside it -> changed fields of the topology that they read at their next start. Absent: none. */
  readonly awaits?: Readonly<Record<string, readonly string[]>>;
  /** Edges and routers that do not answer its living agent. Absent: none. */
  readonly silentPlanes?: readonly string[];
  /** True: neither its record nor its beacons come any more. Known before `agentAlive` is false; nothing is decided by it. */
  readonly isGone?: boolean;
  /** True: its next word is overdue, so that what it said last may be over. Absent: it is not, or an older agent says this. */
  readonly isLate?: boolean;
  /** True: its agent has come back within the last half minute. */
  readonly isJustBack?: boolean;
  /** True: only its last word was read, which may be older than `beatMsAgo`. */
  readonly isAgeUnknown?: boolean;
  /** Since its agent was last heard; null: never. */
  readonly beatMsAgo: SpanMs | null;
  /** Target (`service/region`) -> what it sees. */
  readonly sees: Readonly<Record<string, "up" | "suspected" | "down">>;
  /** Absent: nothing is drained there, or an older agent says this. */
  readonly drains?: readonly DrainView[];
  /** What would be missing without its hosts now: sentences. Absent: an older agent says this. */
  readonly needed?: readonly string[];
  /** The fields above then describe the agent that is heard best. Absent: the region is one host. */
  readonly hosts?: readonly HostView[];
}

/** The fields of a region, for one of its hosts. */
export interface HostView extends Omit<RegionView, "hosts"> {
  readonly region: RegionName;
  readonly zone: string;
}

/** Every host with an agent. */
export function hostViews({ regions }: Pick<StatusView, "regions">): readonly HostView[] {
  return regions.flatMap(
    (one) => one.hosts ?? (one.hasAgent === false ? [] : [{ ...one, region: one.name, zone: one.name }]),
  );
}

/** A drain that stands. */
export interface DrainView extends Omit<DrainOrder, "ended"> {
  /** The maintenance of one host. A host also lists the drains of its region. */
  readonly isOfHost?: true;
  /** null: all services of the region. */
  readonly service: ServiceName | null;
  /** Services that it should keep out and that are served there, as far as no other region can or may. */
  readonly staying: readonly ServiceName[];
  /** True: the version that it tries gets no requests now, because a region of the service is lost or drained (TRIAL-1). */
  readonly isPaused?: boolean;
}

export interface ServiceView {
  readonly name: ServiceName;
  readonly mode: "rw" | "ro" | "static" | "off";
  /** As the table says; 0: everything is on. */
  readonly level: number;
  /** What the topology calls it; empty: level 0. */
  readonly levelName: string;
  /** How many levels there are besides 0. */
  readonly levels: number;
  /** The order of a person that stands; null: none. */
  readonly order: LevelOrder | null;
  /** In the order of the failover plan. */
  readonly targets: readonly RegionName[];
  /** True: it answers nobody anywhere. Absent: an agent of 0.1.0. */
  readonly isDown?: boolean;
  /** Where it does not answer, and whose agents see that. Absent: an agent of 0.1.0. */
  readonly down?: readonly {
    readonly region: RegionName;
    readonly seenBy: readonly RegionName[];
    /** What the last health check of the reporting agent got there. Absent: that one has passed, or an agent before 0.3.0. */
    readonly problem?: string;
  }[];
  /** Its data stores of which this agent knows no primary, whatever `mode` allows. Absent: none. */
  readonly unled?: readonly StoreName[];
  /** Absent: the service has no single primary, or all its regions are near it. */
  readonly placement?: PlacementView;
}

/** Whether requests are served beside their primary, and why. */
export interface PlacementView {
  /** The regions that edges try first; empty: each edge tries its own. */
  readonly regions: readonly RegionName[];
  readonly reason: "faster" | "configured" | "observe" | "read-replicas" | "capacity" | "no-target";
  readonly text: string;
}

/** Why a service fails its health check, in `region` if it does there; undefined: this agent has not seen it fail. */
export function healthProblemOf({ down = [] }: ServiceView, region: RegionName): string | undefined {
  const known = down.filter(({ problem }) => problem !== undefined);
  return (known.find((place) => place.region === region) ?? known[0])?.problem;
}

/** Other regions that can take the requests that a service gets in `region`. */
export function answeringElsewhere(
  { targets, down = [] }: Pick<ServiceView, "targets" | "down">,
  region: RegionName,
): readonly RegionName[] {
  return targets.filter((other) => other !== region && !down.some((place) => place.region === other));
}

/** What a person asks for; the agent adds id, time and outcome. */
export interface RequestBody {
  readonly kind: RequestRecord["kind"];
  readonly dataStore: StoreName | null;
  readonly toRegion: RegionName | null;
  /** One of several members in that region. Absent: any. */
  readonly toMember?: MemberName | undefined;
  readonly ifEpoch: Epoch;
  readonly by: string;
  readonly why: string;
  /** `restore` only. */
  readonly restore?: RestoreWish | undefined;
}

/** What a person orders for a service: the agent adds number and time. */
export interface LevelBody {
  readonly level: number;
  readonly forMs: SpanMs;
  readonly by: string;
  readonly why: string;
}

/** What a person orders for a region: the agent adds number and time. */
export interface DrainBody {
  /** null: all services of the region. */
  readonly service: ServiceName | null;
  /** 1 to 100; 0 ends the drain. */
  readonly percent: number;
  readonly forMs: SpanMs;
  readonly by: string;
  readonly why: string;
  /** Whether its hosts are worked on. */
  readonly maintenance: boolean;
  /** Version of the service in the same region that they go to. Absent: they go to other regions. */
  readonly version?: string | undefined;
  /** With `maintenance`: a primary elsewhere may go on without a copy. Absent: it may not, unless its copies fail. */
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
}

/** It should have a primary, and has none. */
export function isUnled({ primary, phase }: Pick<DataStoreView, "primary" | "phase">): boolean {
  return primary === null && phase !== "none" && phase !== "released";
}

/** All requests of a region, until somebody ends it. */
export const wholeDrain: DrainBody = {
  ...{ service: null, percent: 100, forMs: 0, maintenance: false },
  ...{ by: "", why: "" },
};
