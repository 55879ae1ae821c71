/** What the API asks of the agent behind it. */

import type { LostVersion } from "../../core/model/database/active-active.ts";
import type { PlanChecksView, PlansView } from "../../core/model/plan.ts";
import type { RequestRecord } from "../../core/model/record.ts";
import type { ChecksView } from "../../core/model/review/checks.ts";
import type { DrillBody, DrillRecord } from "../../core/model/review/drill.ts";
import type { FaultBody, FaultOrder } from "../../core/model/review/fault.ts";
import type { ReadinessView } from "../../core/model/review/readiness.ts";
import type { OutlookView, RecentView } from "../../core/model/review/recent.ts";
import type { OpenAction, ReviewBody, ReviewView } from "../../core/model/review/review.ts";
import type { TrendsView } from "../../core/model/review/trends.ts";
import type { RunView } from "../../core/model/run.ts";
import type { SecretsBody, SecretsView } from "../../core/model/secrets.ts";
import type { MemberSessions } from "../../core/model/session.ts";
import type { DrainBody, LevelBody, RequestBody, StatusView } from "../../core/model/status.ts";
import type { RoutersView } from "../../core/model/traffic/data-plane.ts";
import type { LevelRecord } from "../../core/model/traffic/degradation.ts";
import type { DrainRecord } from "../../core/model/traffic/drain.ts";
import type { Alerting } from "../../features/alerts/controller.ts";
import type { Archiving } from "../../features/archive/controller.ts";
import type { FaultOutcome } from "../../features/drills/live-drills.ts";
import type { MajorUpgrades } from "../../features/major-upgrade/controller.ts";
import type { Outcomes } from "../../features/outcomes/controller.ts";
import type { RunRequests } from "../../features/plans/requests.ts";
import type { SecretsOutcome } from "../../features/secrets/controller.ts";
import type { PeerRequest, PeerResponse, SealNotice, WalRequest } from "../../ports/peers.ts";
import type { WalChunk } from "../../ports/wal-tail.ts";
import type { Refused } from "../../runtime/problem.ts";

/** Standby -> how far it is behind. Open to everybody: it names nobody. */
export type ReplayLags = Readonly<
  Record<string, { readonly behindBytes: number; readonly behindMs: number | null }>
>;

export interface ApiHandlers {
  /** Whether this agent can take part in decisions; `because` says why not. */
  /** `replay`: of the standbys beside it that have not replayed all that they received. */
  ready(): { readonly ready: boolean; readonly because: string; readonly replay?: ReplayLags };
  status(): StatusView;
  recent(): RecentView;
  outcomeHistory: Outcomes["history"];
  outcomeReport: Outcomes["report"];
  outlook(): OutlookView;
  checks(): ChecksView;
  /**
   * Creates the request record `id`, once: when it is there already, that one is the answer (`repeated`), so that a
   * request which is sent twice is done once.
   */
  submit(id: string, request: RequestBody, signal: AbortSignal): Promise<SubmitOutcome>;
  /** null: none with this id. */
  request(id: string): RequestRecord | null | Promise<RequestRecord | null>;
  /** Orders a level for a service: the newest order stands. */
  degrade(service: string, body: LevelBody, signal: AbortSignal): Promise<DegradeOutcome>;
  /** Orders a drain of a region, or its end: the newest order stands. */
  drain(region: string, body: DrainBody, signal: AbortSignal): Promise<DrainOutcome>;
  /** null: nothing is known under this id. */
  review(id: string): Promise<ReviewView | null>;
  /** Resolves with why it was not taken; empty: it was. */
  changeReview(id: string, body: ReviewBody & { readonly by: string }, signal: AbortSignal): Promise<string>;
  /** Settles a loss of writes. Resolves with why it was not taken; empty: it was. */
  settle(
    id: string,
    body: { readonly by: string; readonly why: string },
    signal: AbortSignal,
  ): Promise<string>;
  /** Of the members in this region, the newest first. */
  lostVersions(): Promise<readonly LostVersion[]>;
  /** Resolves with why it was not done; empty: it was. */
  settleVersion(
    id: string,
    body: { readonly act: "bring-back" | "leave"; readonly by: string },
  ): Promise<string>;
  /** The newest first. */
  drills(): Promise<readonly DrillRecord[]>;
  /** Resolves with why it was not taken; empty: it was. */
  fileDrill(body: DrillBody, by: string, signal: AbortSignal): Promise<string>;
  /** Live drills, the newest first. */
  faults(): readonly FaultOrder[];
  injectFault(body: FaultBody, signal: AbortSignal): Promise<FaultOutcome>;
  stopFault(by: string, signal: AbortSignal): Promise<FaultOutcome>;
  majorUpgrades: MajorUpgrades["all"];
  upgradeMajor: MajorUpgrades["submit"];
  upgradePiece(member: string, index: number): Promise<Buffer | null>;
  actions(): Promise<readonly OpenAction[]>;
  trends(): Promise<TrendsView>;
  readiness(): Promise<ReadinessView>;
  plans(): PlansView;
  /** Tries what the steps of all plans need of this host, and changes nothing. */
  checkPlans(): Promise<PlanChecksView>;
  /** The newest first. */
  runs(): readonly RunView[];
  startRun: RunRequests["start"];
  answerRun: RunRequests["answer"];
  acknowledge: Alerting["acknowledge"];
  requestBackup: Archiving["requestBackup"];
  tryNotifier: Alerting["try"];
  /** The newest first. */
  incidents(): readonly IncidentSummary[] | Promise<readonly IncidentSummary[]>;
  /** As the review wrote it; null: none with this id. */
  incident(id: string): Promise<unknown>;
  peer(question: PeerRequest): Promise<PeerResponse>;
  seal(notice: SealNotice): void;
  /** null: there is no such copy here. */
  wal(question: WalRequest, signal: AbortSignal): Promise<WalChunk | null>;
  /** Looks at the data planes of this region now. */
  routers(): Promise<RoutersView>;
  /** Who is connected to the members of this region now. */
  sessions(): Promise<readonly MemberSessions[]>;
  /** What this region has of the secrets that all share, without a word of them. */
  secrets(): Promise<SecretsView>;
  changeSecrets(body: SecretsBody, signal: AbortSignal): Promise<SecretsOutcome>;
  /** Prometheus text format 0.0.4. */
  metrics(): string;
  /** Begins after `lastEventId` if that is still known, else now. Ends when the signal aborts. */
  events(signal: AbortSignal, lastEventId: string | null): AsyncIterable<ApiEvent>;
}

export type SubmitOutcome =
  | { readonly kind: "accepted"; readonly record: RequestRecord; readonly repeated: boolean }
  | Refused;

export type DegradeOutcome = { readonly kind: "ordered"; readonly record: LevelRecord } | Refused;

export type DrainOutcome = { readonly kind: "ordered"; readonly record: DrainRecord } | Refused;

export interface IncidentSummary {
  readonly id: string;
  readonly title: string;
  /** ISO 8601. */
  readonly beganAt: string;
  readonly status: string;
}

export interface ApiEvent {
  readonly id: string;
  /** `status`, `decision`, `incident`, `request`, ... */
  readonly kind: string;
  readonly data: unknown;
}
