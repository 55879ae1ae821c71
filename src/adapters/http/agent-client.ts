/** The command line's client for an agent. It turns the agent's problems into errors that say what to do next. */

import type {
  CurrentUser,
  OpenedSession,
  PublicProvider,
  UsersChange,
  UsersView,
} from "../../core/model/access/users.ts";
import { urlOf } from "../../core/model/address.ts";
import type { BackupTargets } from "../../core/model/archive.ts";
import type { LostVersion } from "../../core/model/database/active-active.ts";
import type { UpgradeBody, UpgradeRecord } from "../../core/model/database/major-upgrade.ts";
import { type ErrorCode, errorCodes, HoldfastError } from "../../core/model/error-code.ts";
import { type CancelBody, type Operation, originHeader } from "../../core/model/operations/operation.ts";
import type { QueueBody, QueuePlace } from "../../core/model/operations/queue.ts";
import type { PlanChecksView, PlansView } from "../../core/model/plan.ts";
import type { RequestRecord } from "../../core/model/record.ts";
import type { DrillBody, DrillRecord } from "../../core/model/review/drill.ts";
import type { FaultBody, FaultOrder } from "../../core/model/review/fault.ts";
import type { ReadinessView } from "../../core/model/review/readiness.ts";
import type { OpenAction, ReviewBody, ReviewView } from "../../core/model/review/review.ts";
import type { SilenceBody } from "../../core/model/review/silence.ts";
import type { TrendsView } from "../../core/model/review/trends.ts";
import type { TopologyBody, TopologyView } from "../../core/model/rollout.ts";
import type { RunBody, RunResponseBody, RunView } from "../../core/model/run.ts";
import type { CertificateRequest, HostSecrets, SecretsBody, SecretsView } from "../../core/model/secrets.ts";
import type { MemberSessions } from "../../core/model/session.ts";
import type { DrainBody, LevelBody, Problem, RequestBody, StatusView } from "../../core/model/status.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Address } from "../../core/model/topology.ts";
import type { EdgePurge, RoutersView } from "../../core/model/traffic/data-plane.ts";
import type { LevelRecord } from "../../core/model/traffic/degradation.ts";
import type { DrainRecord } from "../../core/model/traffic/drain.ts";
import { describeNetworkError, wasNeverSent } from "../../host/network/failure.ts";
import { Agent } from "../../host/network/undici.ts";
import type { Connector } from "../../host/trust/connector.ts";
import { connectWithinMs, request } from "./request.ts";

/**
 * The timeout for calls in which the agent contacts external systems. Mail servers delay their greeting by 6
 * s to detect clients that do not wait, and a test sends two notifications.
 */
const outsideMs: SpanMs = 30_000;

export interface AgentClientOptions {
  readonly address: Address;
  readonly token: string;
  /** The time limit for each call, including the connection. Default 5 s. */
  readonly timeoutMs?: SpanMs;
  /** Who owns the operations that this client starts with the shared token. */
  readonly origin?: string;
  /** Opens connections over TLS. If omitted, they use plain text. */
  readonly connector?: Connector | undefined;
}

/** An agent on a busy host needs seconds to read a topology of a thousand services, and to ask PostgreSQL about its settings. */
const readingMs: SpanMs = 15_000;

/**
 * Rejects with HOLDFAST_AGENT_UNREACHABLE if there is no response, otherwise with the code of the agent's
 * problem.
 */
export class AgentClient {
  readonly #base: string;
  readonly #token: string;
  readonly #origin: string | undefined;
  readonly #timeoutMs: SpanMs;
  readonly #agent: Agent;

  constructor(options: AgentClientOptions) {
    this.#base = urlOf(options.address);
    this.#token = options.token;
    this.#origin = options.origin;
    this.#timeoutMs = options.timeoutMs ?? 5_000;
    const connect = options.connector ?? { timeout: connectWithinMs };
    this.#agent = new Agent({ connect, headersTimeout: 0, bodyTimeout: 0 });
  }

  readonly status = () => this.#call<StatusView>("GET", "/v1/status");

  /** The current state of the routers in this agent's region. */
  readonly routers = () => this.#call<RoutersView>("GET", "/v1/routers");

  /** Empties the response caches of this agent's edges. */
  readonly purgeCache = (body: { readonly service: string | null; readonly by: string }) =>
    this.#call<readonly EdgePurge[]>("POST", "/v1/cache/purge", body);

  /** PostgreSQL's client sessions in this agent's region. */
  readonly sessions = () => this.#call<readonly MemberSessions[]>("GET", "/v1/sessions");

  /** Requests with the same `idempotencyKey` are executed once. */
  readonly submit = (body: RequestBody, idempotencyKey: string) =>
    this.#call<RequestRecord>("POST", "/v1/requests", body, { "idempotency-key": idempotencyKey });

  readonly request = (id: string) =>
    this.#call<RequestRecord>("GET", `/v1/requests/${encodeURIComponent(id)}`);

  /** The newest order applies, so that repeating one changes only its number. */
  readonly degrade = (service: string, body: LevelBody) =>
    this.#call<LevelRecord>("PUT", `/v1/levels/${encodeURIComponent(service)}`, body);

  /** It replaces the owner's earlier hold, so that repeating it changes only its number. */
  readonly drain = (region: string, body: DrainBody) =>
    this.#call<DrainRecord>("PUT", `/v1/drains/${encodeURIComponent(region)}`, body);

  readonly queue = (body: QueueBody) => this.#call<QueuePlace>("POST", "/v1/operations/queue", body);

  readonly cancelOperation = (id: string, body: CancelBody) =>
    this.#call<Operation>("POST", `/v1/operations/${encodeURIComponent(id)}/cancel`, body);

  readonly issueCertificate = (body: CertificateRequest) =>
    this.#call<{ readonly certificate: string }>("POST", "/v1/peer/certificate", body);

  readonly hostSecrets = (etcdCertificate: string) =>
    this.#call<HostSecrets>("POST", "/v1/peer/secrets", { etcdCertificate });

  /** The secrets that this agent's region has. */
  readonly secrets = () => this.#call<SecretsView>("GET", "/v1/secrets");

  /** A repeated change is refused or has no effect, because `after` names the change that it builds on. */
  readonly changeSecrets = (body: SecretsBody) =>
    this.#call<{ readonly number: number; readonly because: string }>("POST", "/v1/secrets", body);

  /** Returns the caller's identity, as the agent sees it. */
  readonly me = () => this.#call<CurrentUser>("GET", "/v1/me");

  readonly people = () => this.#call<UsersView>("GET", "/v1/people");

  /** `token` is the new token, or null if the change created none. */
  readonly changePeople = (change: UsersChange & { readonly by: string }) =>
    this.#call<{ readonly number: number; readonly token: string | null }>("POST", "/v1/people", change);

  /** Returns the identity provider, or null if there is none. Needs no token. */
  readonly provider = () => this.#call<{ readonly provider: PublicProvider | null }>("GET", "/v1/login");

  /** `body` has the provider's tokens, or its response to the browser. */
  readonly login = (body: object) => this.#call<OpenedSession>("POST", "/v1/login", body, {}, outsideMs);

  /** Ends all SSO sessions of the token's user. Idempotent. */
  readonly logout = () => this.#call<void>("POST", "/v1/logout", {});

  /** Performs the pending action, and returns its response. */
  readonly confirm = (id: string) =>
    this.#call<unknown>("POST", `/v1/proposals/${encodeURIComponent(id)}`, {});

  /** A `forMs` of 0 closes the open sessions. */
  readonly breakGlass = (body: { readonly by: string; readonly why: string; readonly forMs: number }) =>
    this.#call<Partial<OpenedSession>>("POST", "/v1/break-glass", body);

  /** `n` and `hash` identify the last audit entry in the files. */
  readonly signEvidence = (body: {
    readonly sums: string;
    readonly n: number;
    readonly hash: string;
    readonly by: string;
  }) => this.#call<{ readonly publicKey: string; readonly signature: string }>("POST", "/v1/evidence", body);

  /**
   * At most 1000 lines of this region's copy of the audit, after entry `after`, or the newest lines if that
   * is null.
   */
  readonly audit = (after: number | null) =>
    this.#call<{
      readonly region: string;
      readonly end: number;
      readonly lines: readonly string[];
    }>("GET", `/v1/audit${after === null ? "" : `?after=${after}`}`);

  /** Idempotent. */
  readonly acknowledge = (by: string) => this.#call<void>("POST", "/v1/alarm/acknowledge", { by });

  /** A repeated request replaces the silence. */
  readonly silence = (body: SilenceBody) => this.#call<void>("POST", "/v1/silences", body);

  readonly review = (id: string) => this.#call<ReviewView>("GET", `/v1/reviews/${encodeURIComponent(id)}`);

  readonly changeReview = (id: string, body: ReviewBody & { readonly by: string }, idempotencyKey: string) =>
    this.#call<void>("POST", `/v1/reviews/${encodeURIComponent(id)}`, body, {
      "idempotency-key": idempotencyKey,
    });

  /** Filed drills, the newest first. */
  readonly drills = () => this.#call<readonly DrillRecord[]>("GET", "/v1/drills");

  /** The same drill is filed once. */
  readonly fileDrill = (body: DrillBody & { readonly by: string }) =>
    this.#call<void>("POST", "/v1/drills", body);

  /** Live drills, the newest first. */
  readonly faults = () => this.#call<readonly FaultOrder[]>("GET", "/v1/faults");

  /** The same id starts one drill. */
  readonly injectFault = (body: FaultBody) => this.#call<FaultOrder>("POST", "/v1/faults", body);

  readonly stopFault = (by: string) => this.#call<FaultOrder>("POST", "/v1/faults/stop", { by });

  readonly requestBackup = (body: BackupTargets & { readonly by: string }) =>
    this.#call<void>("POST", "/v1/backups", body);

  readonly majorUpgrades = () => this.#call<readonly UpgradeRecord[]>("GET", "/v1/major-upgrades");

  /** The same id starts one run. */
  readonly upgradeMajor = (body: UpgradeBody) =>
    this.#call<UpgradeRecord>("POST", "/v1/major-upgrades", body);

  readonly plans = () => this.#call<PlansView>("GET", "/v1/plans");

  /** The agent contacts external systems for this, so the timeout is longer. */
  readonly checkPlans = () => this.#call<PlanChecksView>("GET", "/v1/plans/check", undefined, {}, readingMs);

  /** Lists the runs, newest first. */
  readonly runs = () => this.#call<readonly RunView[]>("GET", "/v1/runs");

  readonly run = (id: string) => this.#call<RunView>("GET", `/v1/runs/${encodeURIComponent(id)}`);

  /** Started once with the same `idempotencyKey`. */
  readonly startRun = (body: RunBody, idempotencyKey: string) =>
    this.#call<RunView>("POST", "/v1/runs", body, { "idempotency-key": idempotencyKey });

  readonly answerRun = (id: string, body: RunResponseBody, idempotencyKey: string) =>
    this.#call<RunView>("POST", `/v1/runs/${encodeURIComponent(id)}`, body, {
      "idempotency-key": idempotencyKey,
    });

  readonly actions = () => this.#call<readonly OpenAction[]>("GET", "/v1/actions");

  readonly trends = () => this.#call<TrendsView>("GET", "/v1/trends");

  readonly readiness = () => this.#call<ReadinessView>("GET", "/v1/readiness");

  readonly lostVersions = () => this.#call<readonly LostVersion[]>("GET", "/v1/lost-versions");

  readonly settleVersion = (
    id: string,
    body: { readonly act: "bring-back" | "leave"; readonly by: string },
  ) => this.#call<void>("POST", `/v1/lost-versions/${encodeURIComponent(id)}`, body);

  /** Idempotent. */
  readonly settle = (id: string, body: { readonly by: string; readonly why: string }) =>
    this.#call<void>("POST", `/v1/losses/${encodeURIComponent(id)}`, body);

  /** Rejects with why the notification did not arrive. */
  readonly tryNotifier = (name: string, by: string) =>
    this.#call<void>("POST", `/v1/notifiers/${encodeURIComponent(name)}/try`, { by }, {}, outsideMs);

  /** What this agent's region runs. */
  readonly topology = () => this.#call<TopologyView>("GET", "/v1/topology");

  /** Sent twice, it is refused the second time. */
  readonly changeTopology = (body: TopologyBody) =>
    this.#call<TopologyView>("POST", "/v1/topology", body, {}, readingMs);

  readonly incidents = () => this.#call<readonly unknown[]>("GET", "/v1/incidents");

  readonly incident = (id: string) => this.#call<unknown>("GET", `/v1/incidents/${encodeURIComponent(id)}`);

  /** Connects for one request. */
  static async ask<T>(
    options: AgentClientOptions,
    question: (client: AgentClient) => Promise<T>,
  ): Promise<T> {
    const client = new AgentClient(options);
    try {
      return await question(client);
    } finally {
      await client.close();
    }
  }

  async close(): Promise<void> {
    await this.#agent.destroy();
  }

  /** `T` is the response type in the agent's `api/routes.ts`. */
  async #call<T>(
    method: "GET" | "POST" | "PUT",
    path: string,
    body?: object,
    headers: Readonly<Record<string, string>> = {},
    timeoutMs = this.#timeoutMs,
  ): Promise<T> {
    const tried = `${method} ${this.#base}${path}`;
    let status: number;
    let text: string;
    try {
      const answer = await request(`${this.#base}${path}`, {
        method,
        headers: {
          ...headers,
          ...(this.#origin !== undefined && { [originHeader]: this.#origin }),
          authorization: `Bearer ${this.#token}`,
          ...(body === undefined ? {} : { "content-type": "application/json" }),
        },
        body: body === undefined ? null : JSON.stringify(body),
        signal: AbortSignal.timeout(timeoutMs),
        dispatcher: this.#agent,
      });
      status = answer.statusCode;
      text = await answer.body.text();
    } catch (error) {
      const why = describeNetworkError(error, timeoutMs);
      const known = {
        GET: "",
        POST: "; the agent may have accepted the request: send it again with the same Idempotency-Key",
        PUT: "; the agent may have accepted the request: check the status",
      };
      const unsure = wasNeverSent(error) ? "" : known[method];
      throw new HoldfastError("HOLDFAST_AGENT_UNREACHABLE", `${tried}: ${why}${unsure}`, error);
    }
    if (status === 204) return null as T;
    const value = parseJson(text);
    if (200 <= status && status < 300 && value !== undefined) return value as T;
    throw decodeProblem(tried, status, value);
  }
}

function decodeProblem(tried: string, status: number, value: unknown): HoldfastError {
  const given = value as Partial<Problem> | null | undefined;
  if (typeof given?.detail !== "string" || typeof given.code !== "string") {
    return new HoldfastError(
      "HOLDFAST_AGENT_ANSWER",
      `${tried}: status ${status} without problem details; check that an agent of Holdfast runs there`,
    );
  }
  const code = Object.hasOwn(errorCodes, given.code) ? (given.code as ErrorCode) : "HOLDFAST_AGENT_ANSWER";
  const advice = given.advice ?? errorCodes[code].advice;
  return new HoldfastError(
    code,
    `${tried}: ${given.detail}. ${advice}`,
    given.blockedBy && { blockedBy: given.blockedBy, scope: given.scope },
  );
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
