/**
 * Keeps a client from seeing a commit succeed that no standby has confirmed.
 *
 * If a commit's wait for standbys is cancelled, PostgreSQL reports success with a warning, and the gate closes the session
 * (`server-messages.ts`). `client_min_messages = error` suppresses that warning.
 *
 * - PROOFSQL-1. A response that may acknowledge a commit is forwarded only if the gate knows that the warning would have arrived, or
 *   after a later commit by the gate (the "proof") has reached the standbys, which receive WAL in order. It knows that if it has
 *   recently read `client_min_messages` in this session, the statements invoke nothing that changes it, and the client has sent no
 *   cancel request.
 * - PROOFSQL-2. Without that knowledge a session has one request in flight at a time, so that the gate can query it after each.
 * - PROOFSQL-3. No proof is possible inside a transaction block, on a replication connection, or for a role that may call none of the
 *   proof's functions. Such a session is closed if warnings may be hidden, and its client has sent a cancel request, or it may have
 *   committed a write while another session called `pg_cancel_backend` (SIGNAL-1).
 * - PROOFSQL-4. During a hold for the RPO (GATE-6), a transaction that may have written through a function counts as a read if it
 *   began after PostgreSQL was frozen and commits synchronously: a write would still be waiting.
 */
import { setTimeout as pause } from "node:timers/promises";
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import { calledFunction, valueIn } from "../../../host/postgres-messages.ts";
import { type Catalog, identifiersWithoutCatalog } from "../catalog/catalog.ts";
import type { CatalogCache } from "../catalog/catalog-cache.ts";
import { internalStatement, sync } from "../continuity/wire.ts";
import { type InternalQuery, queryCancelled, retriesMax } from "../protocol/internal-query.ts";
import type { StartupInfo } from "../protocol/startup-packet.ts";
import { marker, messageLevelSetting } from "../text/effects.ts";
import { setOf } from "../text/functions.ts";
import type { StatementHistory } from "./statement-history.ts";

/**
 * A configuration reload can change `client_min_messages` at any time. With a shorter validity, more writes wait 0.1 ms
 * for the gate to read it.
 */
const messageLevelValidForMs: SpanMs = 1000;
/** Another PostgreSQL process delivers a cancel request, so it may hit a later statement. */
const cancelWindowMs: SpanMs = 10_000;
/**
 * The timeout of a proof after a cancel request, so that the client does not wait for absent standbys. With a shorter limit, a busy
 * host closes sessions needlessly.
 */
const proofTimeoutMs: SpanMs = 3000;
const catalogWaitMaxMs: SpanMs = 100;
/** insufficient_privilege, undefined_function, read_only_sql_transaction. */
const notPermitted = ["42501", "42883", "25006"];
const never = Number.NEGATIVE_INFINITY;

const requestOf = (...statements: readonly string[]): Buffer =>
  Buffer.from(internalStatement(...statements).join("") + sync, "latin1");
/** A call of `current_setting` leaves the client's last query in `pg_stat_activity`. SHOW needs no privilege. */
const messageLevelQueries = [
  calledFunction(2077, messageLevelSetting),
  requestOf(`show ${messageLevelSetting}`),
];
const commitLevelQuery = requestOf("show synchronous_commit");
/** A commit waits for standbys only if its transaction has written WAL. After the rollback, logical decoding shows nothing of that. */
const proofTransactions = [
  "pg_logical_emit_message(true, 'holdfast', ''::pg_catalog.text)",
  "lo_create(0::pg_catalog.oid)",
].map((call) =>
  requestOf(
    "begin isolation level read committed, read write",
    `set local ${messageLevelSetting} = warning`,
    "set local statement_timeout = 0",
    "savepoint holdfast",
    `select pg_catalog.${call}`,
    "rollback to holdfast",
    "commit /* holdfast commit proof */",
  ),
);
/** These have the command tags of writes, but commit nothing. */
const replicationCommands = setOf(
  `identify_system timeline_history start_replication base_backup upload_manifest show create_replication_slot
   alter_replication_slot read_replication_slot drop_replication_slot`,
);
const rollback = requestOf("rollback");

export interface ProvenSession {
  readonly history: StatementHistory;
  readonly query: InternalQuery;
  readonly catalog: CatalogCache;
  /** Whether the session must not go on without this member's catalog. */
  readonly needsCatalogFirst: boolean;
  /** GATE-6: whether writes are held now, and if so, whether the last transaction began after PostgreSQL was frozen. */
  readonly writeHold: "none" | "held" | "frozen";
  /** SIGNAL-1. Whether a statement that signals backends has run during the current request. */
  readonly mayBeSignalled: boolean;
  /** Forwards the held response. */
  resumeForwarding(): void;
  /** Resets the connection: the outcome of the last statement is unknown. */
  destroy(): void;
}

export class CommitProof {
  readonly #session: ProvenSession;
  readonly #startup: Pick<StartupInfo, "user" | "isReplication" | "isAsynchronous">;
  /** Whether the session received warnings when its `client_min_messages` was last read. */
  #warnings: "unknown" | "visible" | "hidden" = "unknown";
  #messageLevelReadAt: InstantMs = never;
  /** The arrival time of a cancel request that has not hit a statement yet. */
  #cancelledAt: InstantMs = never;
  #cancelTimer: NodeJS.Timeout | undefined;
  /** The query variants that PostgreSQL has not yet denied to this role. */
  #messageLevelQueries = messageLevelQueries;
  #proofTransactions = proofTransactions;
  #isInProgress = false;
  /** GATE-6. Whether the last transaction may have written without a command tag. It is examined only while writes are held. */
  mayHaveWritten = true;
  /** Whether the session has waited for the catalog at least once. */
  hasCheckedCatalog = false;
  /** Whether the gate must hold the next request in order to read `client_min_messages`, because a pipeline may otherwise never be idle. */
  #isCheckOverdue = false;

  constructor(
    session: ProvenSession,
    startup: Pick<StartupInfo, "user" | "isReplication" | "isAsynchronous">,
  ) {
    this.#session = session;
    this.#startup = startup;
  }

  /** A response is held, and nothing is forwarded in either direction. */
  get isInProgress(): boolean {
    return this.#isInProgress;
  }

  /** Some of the session's commits do not wait for a standby, because of its own setting or that of a function. */
  get isAsynchronous(): boolean {
    const { history, catalog } = this.#session;
    if (history.isAsynchronous ?? this.#startup.isAsynchronous) return true;
    const lowering = catalog.latest?.identifiersByEffect.commitsAsynchronously ?? [];
    // Every statement that is too long to analyze has the marker itself.
    return [...lowering].some((name) => name !== marker.commitsAsynchronously && history.hasEverUsed(name));
  }

  /** PROOFSQL-2. Whether the session is limited to one request in flight. */
  get forbidsPipelining(): boolean {
    return (
      !this.#startup.isReplication &&
      (this.#isCheckOverdue ||
        this.#mayHideWarnings() ||
        this.#mayBeCancelled() ||
        this.#mayHaveEffect("changesMessageLevel"))
    );
  }

  #mayHideWarnings(): boolean {
    const session = this.#session;
    if (this.#warnings !== "visible" || session.catalog.isInvalid) return true;
    // A setting with a computed name may be the level. That is too rare to cost every such write a proof.
    return (
      this.#mayHaveEffect("hidesWarnings") ||
      (session.mayBeSignalled && this.#mayHaveEffect("setsHiddenState"))
    );
  }

  #mayBeCancelled(): boolean {
    return this.#cancelledAt !== never && monotonicNow() < this.#cancelledAt + cancelWindowMs;
  }

  #mayHaveEffect(effect: keyof Catalog["identifiersByEffect"]): boolean {
    const { history, catalog } = this.#session;
    return history.uses((catalog.latest?.identifiersByEffect ?? identifiersWithoutCatalog)[effect]);
  }

  /** A cancel request for this session is about to reach PostgreSQL. */
  cancelRequested(): void {
    this.#cancelledAt = monotonicNow();
    if (this.#isInProgress) this.#startProofTimeout();
  }

  /** A statement has failed with `query_canceled`, so the request cannot hit a commit any more. */
  statementCancelled(): void {
    this.#cancelledAt = never;
  }

  /**
   * Checks a response that leaves the session idle. Returns false if the response is held or the session was closed. For
   * `hasWriteTag`, see `ServerMessageScanner`.
   */
  mayForward(hasWriteTag: boolean): boolean {
    const { catalog, history, mayBeSignalled } = this.#session;
    if (this.#startup.isReplication) {
      const mayForward = this.#mayForwardUnproven(hasWriteTag);
      history.endBusyPeriod();
      return mayForward;
    }
    const now = monotonicNow();
    const isLevelOld = mayBeSignalled || this.#messageLevelReadAt + messageLevelValidForMs <= now;
    const writeHold = this.#examineWrites();
    const needsCheck =
      (writeHold === "frozen" && this.mayHaveWritten) ||
      this.forbidsPipelining ||
      catalog.needsRefresh(this.#startup.user, now) ||
      (isLevelOld && (hasWriteTag || this.#mayHaveEffect("writes")));
    if (needsCheck) void this.#check(hasWriteTag);
    else history.endBusyPeriod();
    return !needsCheck;
  }

  /** Checks a response that ends a transaction while the next one is open or in flight. Returns false if the session was closed. */
  mayForwardWhileBusy(hasWriteTag: boolean): boolean {
    this.#examineWrites();
    this.#isCheckOverdue = this.#messageLevelReadAt + messageLevelValidForMs <= monotonicNow();
    return this.#mayForwardUnproven(hasWriteTag);
  }

  #examineWrites(): ProvenSession["writeHold"] {
    const { writeHold } = this.#session;
    this.mayHaveWritten = writeHold === "none" || this.#mayHaveEffect("writes");
    return writeHold;
  }

  /** PROOFSQL-4 */
  async #commitsSynchronously(): Promise<boolean> {
    if (this.#mayHaveEffect("commitsAsynchronously")) return false;
    const { messages } = await this.#session.query.run(commitLevelQuery);
    const row = messages.find(({ type }) => type === "D");
    return row !== undefined && !["off", "local"].includes(valueIn(row.body.subarray(2)) ?? "off");
  }

  /** PROOFSQL-3. Closes the session, and returns false, if a cancelled wait for standbys could go unnoticed. */
  #mayForwardUnproven(hasWriteTag: boolean): boolean {
    if (!(this.#mayBeCancelled() || this.#mayCommitBeSignalled(hasWriteTag)) || !this.#mayHideWarnings())
      return true;
    this.#session.destroy();
    return false;
  }

  /** SIGNAL-1 */
  #mayCommitBeSignalled(hasWriteTag: boolean): boolean {
    const { mayBeSignalled, history } = this.#session;
    if (!mayBeSignalled || (this.#startup.isReplication && history.uses(replicationCommands))) return false;
    return hasWriteTag || this.#mayHaveEffect("writes");
  }

  #startProofTimeout(): void {
    this.#cancelTimer ??= setTimeout(() => this.#session.destroy(), proofTimeoutMs);
  }

  async #check(hasWriteTag: boolean): Promise<void> {
    this.#isInProgress = true;
    this.#isCheckOverdue = false;
    const cancelledAt = this.#cancelledAt;
    if (this.#mayBeCancelled()) this.#startProofTimeout();
    const isConfirmed = await this.#confirm(hasWriteTag);
    // The check may have read the catalog, or lasted into a hold.
    if (isConfirmed && this.#examineWrites() === "frozen" && this.mayHaveWritten)
      this.mayHaveWritten = !(await this.#commitsSynchronously());
    clearTimeout(this.#cancelTimer);
    this.#cancelTimer = undefined;
    if (!isConfirmed) return this.#session.destroy();
    if (this.#cancelledAt === cancelledAt) this.#cancelledAt = never;
    this.#isInProgress = false;
    this.#session.history.endBusyPeriod();
    this.#session.resumeForwarding();
  }

  /** PROOFSQL-1. Resolves with whether the held response may be forwarded. */
  async #confirm(hasWriteTag: boolean): Promise<boolean> {
    const before = this.#warnings;
    const mayBeCancelled = this.#mayBeCancelled();
    await this.#readMessageLevel();
    const hasCatalog = await this.#refreshCatalog();
    const wasVisible =
      before === "visible" || (before === "unknown" && !this.#mayHaveEffect("changesMessageLevel"));
    const mayBeHidden = !wasVisible || (!hasCatalog && hasWriteTag) || this.#mayHideWarnings();
    if (!mayBeCancelled && !(mayBeHidden && (hasWriteTag || this.#mayHaveEffect("writes")))) return true;
    const outcome = await this.#prove();
    const mayBeInterrupted = mayBeCancelled || this.#session.mayBeSignalled;
    return outcome === "proven" || (outcome === "not-permitted" && !(mayBeInterrupted && mayBeHidden));
  }

  async #readMessageLevel(): Promise<void> {
    this.#warnings = "unknown";
    for (const request of this.#messageLevelQueries) {
      this.#messageLevelReadAt = monotonicNow();
      const { messages, error } = await this.#session.query.run(request);
      const result = messages.find(({ type }) => type === "V" || type === "D");
      if (result !== undefined) {
        // A DataRow begins with its number of columns.
        const level = valueIn(result.body.subarray(result.type === "D" ? 2 : 0));
        this.#warnings = level === "error" ? "hidden" : "visible";
      }
      if (!notPermitted.includes(error ?? "")) return;
      this.#messageLevelQueries = this.#messageLevelQueries.slice(1);
    }
  }

  /** Reads the catalog if that is due. Resolves with false if another session is reading it and takes too long. */
  async #refreshCatalog(): Promise<boolean> {
    const { catalog, query } = this.#session;
    const { user } = this.#startup;
    if (this.#session.needsCatalogFirst && !this.hasCheckedCatalog)
      while (catalog.pendingRead !== null) await catalog.pendingRead;
    this.hasCheckedCatalog = true;
    if (!catalog.needsRefresh(user, monotonicNow())) return true;
    if (catalog.pendingRead === null) await catalog.read(query, user);
    else await Promise.race([catalog.pendingRead, pause(catalogWaitMaxMs, undefined, { ref: false })]);
    return catalog.pendingRead === null;
  }

  async #prove(): Promise<"proven" | "not-permitted" | "failed"> {
    const { query } = this.#session;
    for (let retries = 0; retries <= retriesMax;) {
      const [proof] = this.#proofTransactions;
      if (proof === undefined) return "not-permitted";
      const { error, messages } = await query.run(proof, 0);
      if (error === null) return "proven";
      const isIdle = messages.at(-1)?.body.toString() === "I";
      if (!isIdle && (await query.run(rollback)).error !== null) break;
      if (notPermitted.includes(error)) this.#proofTransactions = this.#proofTransactions.slice(1);
      else if (error === queryCancelled) retries++;
      else break;
    }
    return "failed";
  }
}
