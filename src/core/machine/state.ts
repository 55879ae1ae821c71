/** The state of an agent: plain data with a new value after each event, so that any moment can be saved, compared and replayed. */

import type { QuorumSet } from "../act/quorum.ts";
import type { SagaEntry } from "../act/saga.ts";
import type { TakenWal } from "../decide/proof.ts";
import type { StorageHold } from "../decide/storage.ts";
import { type Delays, delaysFrom, type KeptDelays } from "../lease/fit.ts";
import type { SeenLease } from "../lease/lease.ts";
import type { Ask } from "../model/ask.ts";
import type { CutoverOrder } from "../model/database/cutover.ts";
import type { Lsn } from "../model/database/lsn.ts";
import type { StorageMove } from "../model/database/storage.ts";
import type { Neighbours, Readers } from "../model/formats.ts";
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
import type {
  AgentRecord,
  CopyRef,
  LeaseRecord,
  RequestRecord,
  TimelineFork,
  ToldReport,
} from "../model/record.ts";
import type { SignedTable } from "../model/routing.ts";
import { type InstantMs, NEVER, type SpanMs } from "../model/time.ts";
import { copiesIn, type DataStore, type Topology } from "../model/topology.ts";
import type { LevelRecord } from "../model/traffic/degradation.ts";
import type { DrainRecord } from "../model/traffic/drain.ts";
import type { Speaks } from "../model/version.ts";
import type { StorageWatch } from "../observe/storage.ts";
import type { Sight, Window } from "../observe/window.ts";
import type { IncidentRecord } from "../review/incident.ts";
import type { MemberOp } from "./command.ts";
import { type Timing, timing } from "./timing.ts";

export interface AgentState {
  /** The host of this agent. */
  readonly self: HostName;
  /** A new value at each start. */
  readonly boot: string;
  /** What this agent reports about itself (`model/formats.ts`). Absent: nothing, like 0.1.0. */
  readonly speaks?: Speaks;
  /** Last reports of the edges and fencers beside it. Absent: none has answered yet. */
  readonly neighbours?: Neighbours;
  /** Edges and routers beside it that do not answer. Absent: none. */
  readonly silentPlanes?: readonly string[] | undefined;
  readonly roundTripMs?: AgentRecord["roundTripMs"];
  readonly topology: Topology;
  readonly timing: Timing;
  /** With fitted leases: by how much this agent was late. Absent: the profile is fixed. */
  readonly delays?: Delays;
  /** Absent in recordings of versions that renewed each lease on its own schedule. */
  readonly alignsRenewals?: boolean;
  readonly startedAt: InstantMs;
  readonly nextId: number;
  /** When the agent must wake the machine next. */
  readonly wakeAt: InstantMs;
  /** Whether every record has been reported at least once. */
  readonly storeLoaded: boolean;
  /** When the store last accepted or reported a write, which it can only do with a quorum. */
  readonly storeSeenAt: InstantMs;
  /** When the store last answered at all. An etcd member answers "nothing new" even if nothing can be written. */
  readonly storeHeardAt: InstantMs;
  /** Why it refused the last write, if that lasts until somebody does something. */
  readonly storeRefusal?: string | undefined;
  readonly agents: Readonly<Record<HostName, SeenAgent>>;
  /** Absent until an agent has stored it. */
  readonly featureLevel?: Readers["featureLevel"];
  /** Direct reports of other agents about their sealed members (REPORT-1). */
  readonly told: Readonly<Record<MemberName, ToldReport>>;
  readonly requests: Readonly<Record<string, SeenRequest>>;
  /** Levels that people have set. Only the routing table uses them. */
  readonly levels: Readonly<Record<ServiceName, SeenLevel>>;
  /** Regions that people have drained, by the name in `recordKeys.drain`. Absent: none, or an older version recorded this. */
  readonly drains?: Readonly<Record<string, SeenDrain>>;
  /** Results of samples that arrived one by one. */
  readonly windows: Readonly<Record<string, Window>>;
  /** Health as this vantage point sees it, by target. The object changes only when a sight does. */
  readonly sees: Readonly<Record<string, Sight>>;
  /** Health of every target of the topology that `sees` does not name. Absent: the agent has not probed all of them yet. */
  readonly unlisted?: "up";
  readonly own: OwnRecord;
  readonly routing: Routing;
  readonly dataStores: Readonly<Record<StoreName, DataStoreState>>;
}

export interface SeenAgent {
  readonly record: AgentRecord;
  readonly revision: Revision;
  readonly seenAt: InstantMs;
  /** Since when the agent has been heard without a pause longer than a lease. */
  readonly aliveSince: InstantMs;
}

export interface SeenRequest {
  readonly record: RequestRecord;
  readonly revision: Revision;
  /** This agent's answer: on its way, or to be sent again at `retryAt` (REQUEST-1). Absent: it is in the store, or there is none. */
  readonly answer?: { readonly id: number; readonly retryAt: InstantMs };
  /** When this agent first saw or created the request. */
  readonly seenAt?: InstantMs;
}

export interface SeenLevel {
  readonly record: LevelRecord;
  readonly revision: Revision;
}

export interface SeenDrain {
  readonly record: DrainRecord;
  readonly revision: Revision;
}

/** The record of this agent, and the progress of its writes. */
export interface OwnRecord {
  readonly revision: Revision;
  readonly beat: number;
  /** Whether something that other agents wait for has changed since the last write. */
  readonly dirty: boolean;
  readonly pending: {
    readonly id: number;
    readonly record: AgentRecord;
    readonly sentAt: InstantMs;
  } | null;
  readonly nextBeatAt: InstantMs;
  /** Round trips of the last writes, oldest first. */
  readonly took: readonly SpanMs[];
  /** When a write last had no response in time. Absent: never. */
  readonly slowAt?: InstantMs;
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
  /** A large table was just compiled. Until this instant, changes of health alone do not lead to another one. */
  readonly restUntil?: InstantMs;
  /** Whether the agents of all regions that serve are heard. Absent: no version is tried, and nobody has looked (TRIAL-1). */
  readonly isWhole?: boolean;
  /** Why this agent's last table is not in the store. Absent: it is. */
  readonly problem?: string;
}

/** The state of one data store in one agent. */
export interface DataStoreState {
  readonly dataStore: DataStore;
  /** The member beside this agent, or the copy of the WAL; null in a region that only votes. */
  readonly member: MemberName | null;
  readonly lease: SeenLease | null;
  /** Highest known revision of the lease's key, including its deletion (TRAP-9). */
  readonly leaseRevision: Revision;
  /** The last claim that this agent saw, with the claimer's copy at that time. */
  readonly claim: SeenClaim | null;
  /** Absent or null: no feature asks for a cutover. */
  readonly cutover?: CutoverOrder | null;
  /** The last end that a holder reported directly (FOLLOWER-6), with the `boot` of its agent. */
  readonly toldEnd: { readonly boot: string; readonly epoch: Epoch; readonly basis: Revision } | null;
  /** Basis of this agent's last claim: the position of its copy at that time, and the person who approved it; empty: none. */
  readonly proof: { readonly epoch: Epoch; readonly position: Lsn; readonly approval: string } | null;
  /** The lease write that is on its way, with its purpose. */
  readonly write: LeaseWrite | null;
  /**
   * Revision of a write without an answer. The store may still apply it until the lease has a higher revision (TRAP-8).
   * null: every write was answered.
   */
  readonly doubtful: Revision | null;
  readonly tenure: Tenure | null;
  /** Until when this agent has promised a holder not to vote that its lease has expired (LEASE-6). */
  readonly promisedUntil: InstantMs;
  /** Revision of the lease for which this agent votes that it has expired. */
  readonly voted: Revision | null;
  /** When this agent last heard of a committed primary. A fault cannot have begun earlier. */
  readonly heardAt: InstantMs;
  /** Since when the lease has been over for this agent. */
  readonly overSince: InstantMs | null;
  /** How many votes and seals this agent has for a revision of the lease, and since when. Absent: no lease has been over. */
  readonly evidence?: { readonly revision: Revision; readonly count: number; readonly since: InstantMs };
  readonly local: Local;
  /** Why the agent does not act although people may expect it; empty: there is nothing to do. */
  readonly holding: string;
  /** What a person could decide while `holding` says `because`. */
  readonly asked?: { readonly because: string; readonly ask: Ask } | undefined;
  readonly wakeAt: InstantMs;
  readonly incident: OpenIncident | null;
}

export interface SeenClaim {
  readonly epoch: Epoch;
  readonly basis: Revision;
  /** Of the last that had committed. */
  readonly primaryEpoch: Epoch;
  /** The previous holder ended in order, so no copy has anything beyond `position`, sealed or not. */
  readonly final: boolean;
  /** End of the claimer's copy; null: unknown. */
  readonly position: Lsn | null;
  /** Published copies of the previous primary. */
  readonly standbys: readonly CopyRef[];
}

export interface LeaseWrite {
  readonly id: number;
  readonly sentAt: InstantMs;
  readonly record: LeaseRecord;
  readonly purpose: "bootstrap" | "claim" | "renew" | "commit" | "publish" | "announce" | "vacate";
}

/** The term of a holder: its right to act in one epoch. */
export interface Tenure {
  readonly epoch: Epoch;
  readonly since: InstantMs;
  /** No promotion before this instant: this agent may have promised a holder to wait, perhaps before a restart (LEASE-6). */
  readonly promoteFrom: InstantMs;
  /** When the last confirmed renewal was sent (LEASE-1); -Infinity after a restart, until the first. */
  readonly renewedAt: InstantMs;
  /** Writes without an answer in time since the last that stands. Any of them may be in the store. */
  readonly unanswered: readonly LeaseWrite[];
  /** When the holder sent the last question that a majority answered with a promise (LEASE-6). */
  readonly extendedAt: InstantMs;
  readonly nextRenewAt: InstantMs;
  readonly frozen: "" | "lease" | "rpo";
  /** Why the holder gives the lease up. It then ends its member, verifies that, writes `vacant`, and never renews. Empty: it does not. */
  readonly over: string;
  readonly ended: boolean;
  /** HOLDER-8: since when this agent could have seen another one renew this lease. Absent: its own member leads by it. */
  readonly unseenSince?: InstantMs | undefined;
  /** Basis for seals against this tenure, after its member has ended and the other agents know it (FOLLOWER-6). */
  readonly endBasis: Revision | null;
  /** Final position, set by an orderly end. */
  readonly finalPosition: Lsn | null;
  readonly hungSince: InstantMs | null;
  /** Since when its disk has been full, or its gate missed. */
  readonly fullSince: InstantMs | null;
  /** Moves because of storage, with their ages at `since`. Absent: none. */
  readonly storageMoves?: readonly StorageMove[];
  /** The last decision about its stalled or slow storage. Absent: the storage is neither. */
  readonly storageDecision?: StorageHold | "fail-over" | "switch-over" | undefined;
  /** ADOPT-3. */
  readonly adopted?: true;
  readonly promoted: {
    readonly position: Lsn;
    readonly incarnation: Incarnation;
    readonly fork?: TimelineFork;
  } | null;
  /** Revision of the lease that a vacating write was last sent against. */
  readonly vacatedOn: Revision | null;
  readonly asks: readonly PeerAsk[];
  readonly configured: QuorumSet;
  readonly configuredAt: InstantMs;
  /**
   * Up to where commits may have waited for fewer standbys than published, because somebody changed what they wait for. Infinite: until
   * they wait again. Absent: they always did.
   */
  readonly looseTo?: Lsn;
  readonly detachedSince: Readonly<Record<MemberName, InstantMs>>;
  /** SURVIVE-5. The standbys that lack WAL, and since when each has flushed no more. */
  readonly behind?: Readonly<Record<MemberName, { readonly flushed: Lsn; readonly since: InstantMs }>>;
  readonly change: PlannedChange | null;
  /** Since when nothing has been degraded, if automatic failback is on (FAILBACK-2). */
  readonly calmSince: InstantMs | null;
  /** Since when the holder waits for a step of a rolling restart. Absent: it does not. */
  readonly restart?: { readonly step: string; readonly since: InstantMs };
  /** When the holder last wrote into a request what its planned change waits for. Absent: never. */
  readonly saidAt?: InstantMs;
  readonly gateOpen: boolean;
  /** While an RPO is enforced: (instant, position) of the primary, oldest first, bounded. */
  readonly track: readonly (readonly [InstantMs, Lsn])[];
  /** When the position was last measured. */
  readonly trackedAt: InstantMs;
  /** The furthest position of a follower in another region, and since when. Absent: commits do not survive only a zone. */
  readonly remote?: { readonly position: Lsn; readonly since: InstantMs };
}

export interface PeerAsk {
  readonly id: number;
  readonly sentAt: InstantMs;
  readonly promised: readonly HostName[];
}

export interface PlannedChange {
  readonly request: string;
  readonly to: MemberName;
  readonly log: readonly SagaEntry[];
  /** The same member goes on as the primary, after a restart or with restored data. Absent: another one takes over. */
  readonly inPlace?: "restart" | "restore" | "cutover";
}

/** The member beside this agent. */
export interface Local {
  readonly sight: MemberInspection | null;
  /** When the inspection behind `sight` began. */
  readonly sightAt: InstantMs;
  /** Absent: the storage is not measured. */
  readonly storage?: StorageWatch | undefined;
  /** The last inspection of a primary whose later ones timed out, and when the first of those began. Absent: it responds. */
  readonly late?: { readonly sight: MemberInspection; readonly since: InstantMs } | undefined;
  /** When an operation last changed the member: older inspections are dropped. */
  readonly changedAt: InstantMs;
  readonly op: RunningOp | null;
  /** `end`, `freeze` and `thaw` do not wait for the others. */
  readonly guard: RunningOp | null;
  readonly retryAt: InstantMs;
  /** The same for `end`, `freeze` and `thaw`, with short pauses only: a fence must not wait long. */
  readonly guardRetryAt: InstantMs;
  readonly failures: number;
  /** Why the last operation failed; empty if it succeeded. */
  readonly problem: string;
  readonly firedEpoch: Epoch;
  /** When the agent sends the member the publication to remember again, if it is not on disk by then. */
  readonly rememberAt: InstantMs;
  readonly notStreamingSince: InstantMs | null;
  readonly mustRejoin: boolean;
  /** PROOF-8, while the member is sealed against `basis`. Absent: it has taken over none. */
  readonly taken?: TakenWal & { readonly basis: Revision };
}

export interface RunningOp {
  readonly id: number;
  readonly op: MemberOp;
  readonly startedAt: InstantMs;
}

/** A change of primary that this agent leads and records. */
export interface OpenIncident {
  readonly record: IncidentRecord;
  readonly revision: Revision;
  readonly startedAt: InstantMs;
  readonly dirty: boolean;
  readonly pending: number | null;
  /** Id of the request for it; empty: there was none. */
  readonly request: string;
  /** The running `validate`. */
  readonly validating: number | null;
  readonly validateAt: InstantMs;
}

export function initialState(options: {
  readonly self: HostName;
  readonly boot: string;
  readonly speaks?: Speaks;
  readonly topology: Topology;
  readonly at: InstantMs;
  /** How long the store may take to answer; measured, or the profile's renewal span. */
  readonly storeTimeoutMs?: SpanMs;
  /** Measured before this start. Absent: nothing was. */
  readonly delays?: KeptDelays;
  readonly alignsRenewals?: boolean;
}): AgentState {
  const { self, boot, speaks, topology, at } = options;
  const dataStores: Record<StoreName, DataStoreState> = {};
  for (const dataStore of topology.dataStores) {
    dataStores[dataStore.name] = {
      dataStore,
      member: copiesIn(dataStore).find((copy) => hostOf(copy) === self)?.name ?? null,
      lease: null,
      leaseRevision: 0,
      claim: null,
      toldEnd: null,
      proof: null,
      write: null,
      doubtful: null,
      tenure: null,
      promisedUntil: Number.NEGATIVE_INFINITY,
      voted: null,
      heardAt: at,
      overSince: null,
      local: {
        sight: null,
        sightAt: Number.NEGATIVE_INFINITY,
        changedAt: Number.NEGATIVE_INFINITY,
        op: null,
        guard: null,
        retryAt: Number.NEGATIVE_INFINITY,
        guardRetryAt: Number.NEGATIVE_INFINITY,
        failures: 0,
        problem: "",
        firedEpoch: 0,
        rememberAt: Number.NEGATIVE_INFINITY,
        notStreamingSince: null,
        mustRejoin: false,
      },
      holding: "this agent has not read the control store yet",
      wakeAt: NEVER,
      incident: null,
    };
  }
  return {
    self,
    boot,
    ...(speaks && { speaks }),
    topology,
    timing: timing(topology.profile, options.storeTimeoutMs),
    ...(topology.profile.name === "fitted" && { delays: delaysFrom(options.delays, at) }),
    ...(options.alignsRenewals && { alignsRenewals: true }),
    startedAt: at,
    nextId: 1,
    wakeAt: at,
    storeLoaded: false,
    storeSeenAt: Number.NEGATIVE_INFINITY,
    storeHeardAt: Number.NEGATIVE_INFINITY,
    agents: {},
    told: {},
    requests: {},
    levels: {},
    windows: {},
    sees: {},
    own: { revision: 0, beat: 0, dirty: true, pending: null, nextBeatAt: at, took: [] },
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
