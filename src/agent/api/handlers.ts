/** The operations that the API needs from its agent. */

import type { LostVersion } from "../../core/model/database/active-active.ts";
import type { Observation } from "../../core/model/database/observation.ts";
import type { CancelBody, Operation } from "../../core/model/operations/operation.ts";
import type { PlanChecksView, PlansView } from "../../core/model/plan.ts";
import type { RequestRecord } from "../../core/model/record.ts";
import type { ChecksView } from "../../core/model/review/checks.ts";
import type { DrillBody, DrillRecord } from "../../core/model/review/drill.ts";
import type { FaultBody, FaultOrder } from "../../core/model/review/fault.ts";
import type { IncidentSummary } from "../../core/model/review/incident-list.ts";
import type { ReadinessView } from "../../core/model/review/readiness.ts";
import type { OutlookView, RecentView } from "../../core/model/review/recent.ts";
import type { OpenAction, ReviewBody, ReviewView } from "../../core/model/review/review.ts";
import type { TrendsView } from "../../core/model/review/trends.ts";
import type { RunView } from "../../core/model/run.ts";
import type { SecretsBody, SecretsView } from "../../core/model/secrets.ts";
import type { MemberSessions } from "../../core/model/session.ts";
import type { DrainBody, LevelBody, RequestBody, StatusView } from "../../core/model/status.ts";
import type { EdgePurge, RoutersView } from "../../core/model/traffic/data-plane.ts";
import type { LevelRecord } from "../../core/model/traffic/degradation.ts";
import type { DrainRecord } from "../../core/model/traffic/drain.ts";
import type { Alerting } from "../../features/alerts/controller.ts";
import type { Archiving } from "../../features/archive/controller.ts";
import type { FaultOutcome } from "../../features/drills/live-drills.ts";
import type { MajorUpgrades } from "../../features/major-upgrade/controller.ts";
import type { Queue } from "../../features/operations/queue.ts";
import type { Outcomes } from "../../features/outcomes/controller.ts";
import type { RunRequests } from "../../features/plans/requests.ts";
import type { SecretsOutcome } from "../../features/secrets/controller.ts";
import type { HotFile, WarmingProgress } from "../../ports/page-cache.ts";
import type { PeerRequest, PeerResponse, SealNotice, WalRequest } from "../../ports/peers.ts";
import type { WalChunk } from "../../ports/wal-tail.ts";
import type { Refused } from "../../runtime/problem.ts";

/** The replay lag by standby. It needs no authentication, because it names no users. */
export type ReplayLags = Readonly<
  Record<string, { readonly behindBytes: number; readonly behindMs: number | null }>
>;

/** An order that starts an operation also takes its owner. */
type WithOwner<F extends (...order: never[]) => unknown> = (
  ...order: [...Parameters<F>, owner?: string]
) => ReturnType<F>;

export interface ApiHandlers {
  /** Whether this agent can take part in decisions; `because` says why not. */
  /** `replay` lists the local standbys that have not replayed all the WAL that they received. */
  ready(): { readonly ready: boolean; readonly because: string; readonly replay?: ReplayLags };
  status(): StatusView;
  recent(): RecentView;
  outcomeHistory: Outcomes["history"];
  outcomeReport: Outcomes["report"];
  outlook(): OutlookView;
  checks(): ChecksView;
  /**
   * Creates the request record `id`. Idempotent: if the record exists, it is returned with `repeated` set.
   */
  submit(id: string, request: RequestBody, signal: AbortSignal, owner?: string): Promise<SubmitOutcome>;
  /** Returns null if no request has this ID. */
  request(id: string): RequestRecord | null | Promise<RequestRecord | null>;
  /** Sets a service's degradation level. The newest order wins. */
  degrade(service: string, body: LevelBody, signal: AbortSignal): Promise<DegradeOutcome>;
  /** Starts or stops draining a region, for one owner. */
  drain(region: string, body: DrainBody, signal: AbortSignal, owner?: string): Promise<DrainOutcome>;
  readonly queue: Queue;
  cancelOperation(
    id: string,
    body: CancelBody,
    signal: AbortSignal,
  ): Promise<Refused | { readonly operation: Operation }>;
  /** Resolves with null if the ID is unknown. */
  review(id: string): Promise<ReviewView | null>;
  /** Resolves with the reason for a refusal, or an empty string on success. */
  changeReview(id: string, body: ReviewBody & { readonly by: string }, signal: AbortSignal): Promise<string>;
  /** Settles a loss of writes. Resolves with the reason for a refusal, or an empty string on success. */
  settle(
    id: string,
    body: { readonly by: string; readonly why: string },
    signal: AbortSignal,
  ): Promise<string>;
  /** Lists the lost row versions of this region's members, newest first. */
  lostVersions(): Promise<readonly LostVersion[]>;
  /** Resolves with the reason for a failure, or an empty string on success. */
  settleVersion(
    id: string,
    body: { readonly act: "bring-back" | "leave"; readonly by: string },
  ): Promise<string>;
  /** Lists the drills, newest first. */
  drills(): Promise<readonly DrillRecord[]>;
  /** Resolves with the reason for a refusal, or an empty string on success. */
  fileDrill(body: DrillBody, by: string, signal: AbortSignal): Promise<string>;
  /** Live drills, the newest first. */
  faults(): readonly FaultOrder[];
  injectFault(body: FaultBody, signal: AbortSignal, owner?: string): Promise<FaultOutcome>;
  stopFault(by: string, signal: AbortSignal): Promise<FaultOutcome>;
  majorUpgrades: MajorUpgrades["all"];
  upgradeMajor: WithOwner<MajorUpgrades["submit"]>;
  upgradePiece(member: string, index: number): Promise<Buffer | null>;
  hotPages(member: string): Promise<readonly HotFile[]>;
  topUpCache(member: string, request: string): Promise<WarmingProgress>;
  refreshCopy(member: string, name: string): Promise<Observation>;
  actions(): Promise<readonly OpenAction[]>;
  trends(): Promise<TrendsView>;
  readiness(): Promise<ReadinessView>;
  plans(): PlansView;
  /** Checks this host against the prerequisites of all plan steps, without changing anything. */
  checkPlans(): Promise<PlanChecksView>;
  /** Lists the runs, newest first. */
  runs(): readonly RunView[];
  startRun: WithOwner<RunRequests["start"]>;
  answerRun: RunRequests["answer"];
  acknowledge: Alerting["acknowledge"];
  silence: Alerting["silences"]["change"];
  requestBackup: Archiving["requestBackup"];
  tryNotifier: Alerting["try"];
  /** Lists the incidents, newest first. */
  incidents(): readonly IncidentSummary[] | Promise<readonly IncidentSummary[]>;
  /** Resolves with the incident as the review wrote it, or null if the ID is unknown. */
  incident(id: string): Promise<unknown>;
  peer(question: PeerRequest): Promise<PeerResponse>;
  seal(notice: SealNotice): void;
  /** Resolves with null if this host has no such WAL copy. */
  wal(question: WalRequest, signal: AbortSignal): Promise<WalChunk | null>;
  /** Inspects the data planes of this region now. */
  routers(): Promise<RoutersView>;
  /** Empties the caches of this host's edges. Resolves with null if the topology has no such service. */
  purgeCaches(service: string | null): Promise<readonly EdgePurge[] | null>;
  /** Lists the current sessions of this region's members. */
  sessions(): Promise<readonly MemberSessions[]>;
  /** Describes this region's shared secrets without revealing their values. */
  secrets(): Promise<SecretsView>;
  changeSecrets(body: SecretsBody, signal: AbortSignal, owner?: string): Promise<SecretsOutcome>;
  /** Prometheus text format 0.0.4. */
  metrics(): string;
  /** Begins after `lastEventId` if that is still known, else now. Ends when the signal aborts. */
  events(signal: AbortSignal, lastEventId: string | null): AsyncIterable<ApiEvent>;
}

export type SubmitOutcome =
  { readonly kind: "accepted"; readonly record: RequestRecord; readonly repeated: boolean } | Refused;

export type DegradeOutcome = { readonly kind: "ordered"; readonly record: LevelRecord } | Refused;

export type DrainOutcome = { readonly kind: "ordered"; readonly record: DrainRecord } | Refused;

export interface ApiEvent {
  readonly id: string;
  /** `status`, `decision`, `incident`, `request`, ... */
  readonly kind: string;
  readonly data: unknown;
}
