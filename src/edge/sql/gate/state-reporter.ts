/**
 * Queries the state of an idle session, and sends its edge a report (`state-report.ts`) with the state to restore in a new session
 * (SESSION-8).
 *
 * - STATEQUERY-1. While a query of the gate is in flight, no client message is forwarded: the responses would be mixed up.
 * - STATEQUERY-2. A client on a standby may set the WAL position of a write (`SET holdfast.after`), and a session that moves sets the
 *   position that it has seen. Its next request waits until the standby has replayed that. If this takes too long, the session moves to
 *   another member. The gate can wait only between transactions, so it refuses a read that follows the position more closely.
 * - STATEQUERY-3. An edge that accepts a move request sends all later client messages to the next session. So the gate forwards none of them
 *   while the edge may be moving the session, even if the switchover is cancelled: they would run twice.
 * - STATEQUERY-4. An edge that recovers a session looks up its statements in the next primary's catalog. If a migration removes an effect
 *   from a name that the session has used, that lookup would miss it, so the session is queried again (STATEREPORT-3).
 */
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import {
  canPark,
  decideMove,
  type MoveDecision,
  pinnedBy,
  type StateItem,
  type Stay,
} from "../../../core/sql/move.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import type { Catalog } from "../catalog/catalog.ts";
import type { CatalogCache } from "../catalog/catalog-cache.ts";
import type { InternalQuery } from "../protocol/internal-query.ts";
import type { StartupInfo } from "../protocol/startup-packet.ts";
import { invalidWalPosition } from "../session-end.ts";
import {
  replayQuery,
  sessionStateQuery,
  stateItemsIn,
  temporaryObjectsQuery,
  temporarySchema,
} from "../state-query.ts";
import { encodePinnedReport, encodeStateReport, type StateReport } from "../state-report.ts";
import { tokenize } from "../text/tokens.ts";
import type { SessionFacts } from "./session-risk.ts";
import type { StatementHistory } from "./statement-history.ts";

/** The polling interval for the replay position. A streaming standby replays within milliseconds. */
const replayEveryMs: SpanMs = 5;
const replayWithinMs: SpanMs = 1000;
/** How long an edge has to complete a forced move. The gate then closes the session. */
const forcedMoveTimeoutMs: SpanMs = 3000;
/**
 * How long an edge has to accept a move request in a switchover. After a cancelled switchover, sessions that did not move wait
 * up to this long.
 */
const moveRequestTimeoutMs: SpanMs = 1000;

export interface ReportedSession {
  /** Bytes of the client that were forwarded to PostgreSQL (STATEREPORT-2). */
  readonly forwardedBytes: number;
  /** The session is idle, and all responses were sent to the client. */
  readonly isIdle: boolean;
  readonly isClosed: boolean;
  readonly history: StatementHistory;
  readonly query: InternalQuery;
  readonly catalog: CatalogCache;
  /** Forwards the messages that were held during a query. */
  resumeForwarding(): void;
  /** Sends the state report to the edge. Returns false if the lease does not permit that now. */
  sendStateReport(report: Buffer): boolean;
  /** Closes a session that can neither stay nor move. `finalError`: the cause, if that is not a change of primary. */
  close(finalError?: Buffer): void;
}

export interface ReporterOwner {
  /** The member is a standby, and accepts only read-only clients. */
  readonly isForReaders: boolean;
  readonly isDraining: boolean;
  /** A session may no longer be busy. */
  activityChanged(): void;
  /** Records whether a session can move. */
  recordDecision(decision: MoveDecision): void;
}

type Preparation = Pick<StateReport, "nextPrimary" | "mayPark">;

const queryFailed: MoveDecision = { kind: "stays", because: "its state query failed" };

export class StateReporter {
  readonly #session: ReportedSession;
  #owner: ReporterOwner;
  readonly #startup: Pick<StartupInfo, "user" | "database">;
  readonly #startedAt = monotonicNow();
  /** The last result, and `forwardedBytes` at that time, or null if the session was not queried yet. */
  #lastResult: { readonly atBytes: number; readonly decision: MoveDecision } | null = null;
  #isQuerying = false;
  #isReadingCatalog = false;
  /** What the last state query depended on in the catalog. */
  #queriedWith = "";
  /** Another session is reading the catalog of this database. */
  #waitsForCatalog = false;
  /** STATEQUERY-2. This timer runs between two polls of the replay position, and during a forced move. */
  #replayTimer: NodeJS.Timeout | null = null;
  #mustMove = false;
  /** STATEQUERY-3. This timer runs while the edge may still accept a move request. */
  #moveRequestTimer: NodeJS.Timeout | null = null;
  /** What the next state report tells the edge, or null if no switchover is being prepared. */
  #preparation: Preparation | null = null;
  #isWarm = false;
  /** STATEREPORT-3. The last report said that the session cannot move. */
  #hasReportedPin = false;
  /** STATEQUERY-4. The changes of the catalog up to this time need no further query. */
  #effectsCheckedAt = this.#startedAt;
  /** Why the last state query found that the session cannot move, and since when it could not. */
  #pinned: (Stay & { readonly since: InstantMs }) | null = null;

  constructor(
    session: ReportedSession,
    owner: ReporterOwner,
    startup: Pick<StartupInfo, "user" | "database">,
  ) {
    this.#session = session;
    this.#owner = owner;
    this.#startup = startup;
  }

  /** STATEQUERY-1. Whether client messages are held. A session that must move is also held while it waits for the catalog. */
  get holdsRequests(): boolean {
    return this.#isBusy() || (this.#mustMove && this.#waitsForCatalog);
  }

  #isBusy(): boolean {
    return this.#isQuerying || this.#isReadingCatalog || this.#replayTimer !== null;
  }

  /** Why the session cannot move, as far as that is known without a query, or null. */
  get pinned(): SessionFacts["pinned"] {
    const { catalog } = this.#session;
    const known = this.#pinned ?? this.#stayWithoutQuery(catalog.latest);
    return known && { ...known, forMs: monotonicNow() - (this.#pinned?.since ?? this.#startedAt) };
  }

  #stayWithoutQuery(latest: Catalog | null): Stay | null {
    const { history, catalog } = this.#session;
    if (history.mayHaveHiddenState)
      return { kind: "stays", because: "one of its statements may have set state that cannot be read" };
    if (latest === null) return null;
    const setter = history.firstEverUsed(catalog.identifiersSince("setsHiddenState", this.#startedAt));
    if (setter !== undefined) return pinnedBy("function", setter);
    const processIdUser = history.firstEverUsed(catalog.identifiersSince("usesProcessId", this.#startedAt));
    if (processIdUser !== undefined) return pinnedBy("process-id", processIdUser);
    // SESSION-10. A standby cannot read unlogged tables.
    const unlogged = history.firstEverUsed(
      this.#owner.isForReaders ? [] : latest.identifiersByEffect.usesUnlogged,
    );
    return unlogged === undefined ? null : pinnedBy("unlogged", unlogged);
  }

  get waitsForCatalog(): boolean {
    return this.#waitsForCatalog;
  }

  /** The session is to be queried as soon as it is idle. */
  get isQueryDue(): boolean {
    return this.#isReportDue() || this.needsReplayCheck;
  }

  #isReportDue(): boolean {
    return (
      this.#owner.isDraining ||
      this.#preparation !== null ||
      this.#mustMove ||
      this.#session.history.wantsReport
    );
  }

  /** No client message was forwarded since the last state query. */
  get isReportCurrent(): boolean {
    return this.#lastResult?.atBytes === this.#session.forwardedBytes;
  }

  /** The edge is to move the session at once. */
  get shouldMoveNow(): boolean {
    return this.#owner.isDraining || this.#mustMove || this.mayBeMoving;
  }

  /** STATEQUERY-3. The edge may still accept a move request. */
  get mayBeMoving(): boolean {
    return this.#moveRequestTimer !== null;
  }

  /** STATEQUERY-2. The client has set a WAL position that the standby may not have replayed. */
  get needsReplayCheck(): boolean {
    return this.#owner.isForReaders && this.#session.history.hasUncheckedLsn;
  }

  /** The session follows the orders of another group from now on. */
  transferTo(owner: ReporterOwner): void {
    this.#owner = owner;
  }

  /** The first state query of a session takes five times as long as later ones, so a pre-promotion login runs it in advance. */
  warmUp(): void {
    if (this.holdsRequests) return;
    this.#isWarm = true;
    this.#query(sessionStateQuery({ names: [], defaults: [] }), () => {
      // The promoted member then needs only the catalog's version while clients wait.
      const { catalog } = this.#session;
      if (catalog.pendingRead === null && catalog.fresh(monotonicNow()) === null)
        void this.#readCatalog(() => undefined);
    });
  }

  /** Sends a report ahead of a switchover, as soon as the session is idle. */
  prepare(preparation: Preparation): void {
    this.#preparation = preparation;
    this.report();
  }

  reportWhenIdle(): void {
    this.#session.history.wantsReport = true;
    this.report();
  }

  /** Makes the edge move the session as soon as it is idle. */
  forceMove(): void {
    this.#mustMove = true;
    this.report();
  }

  /** A response was sent to the client, so the session may be idle. */
  responseSent(): void {
    if (this.#owner.isForReaders) this.#awaitWalReplay();
    this.#checkLostEffects();
    if (this.#isReportDue()) this.report();
  }

  /** STATEQUERY-4. */
  #checkLostEffects(): void {
    const { catalog, history } = this.#session;
    if (catalog.effectLostAt <= this.#effectsCheckedAt) return;
    history.wantsReport ||=
      history.firstEverUsed(catalog.identifiersLostSince(this.#effectsCheckedAt)) !== undefined;
    this.#effectsCheckedAt = catalog.effectLostAt;
  }

  /** The session has run a state query before. */
  get isWarm(): boolean {
    return this.#isWarm || this.#lastResult !== null;
  }

  /** Sends a state report if the session is idle. Its state is queried again only if the client has sent anything since. */
  report(): void {
    if (this.#session.isClosed || this.#isBusy()) return;
    this.#waitsForCatalog = false;
    if (!this.#session.isIdle) return;
    // Before a switchover the catalog is checked again: the session's database or role may have got new defaults.
    if (this.#lastResult !== null && this.isReportCurrent && this.#preparation === null)
      return this.#sendReport(this.#lastResult.decision);
    const { catalog } = this.#session;
    const stay = this.#stayWithoutQuery(null);
    if (stay !== null) return this.#decide(stay);
    // A new name may be a function that was created without the gate. Clients wait during a move, so its preparation reads the catalog.
    const fresh = catalog.fresh(
      monotonicNow(),
      this.shouldMoveNow ? undefined : this.#session.history.newIdentifierAt,
    );
    if (fresh !== null) return this.#queryState(fresh);
    if (catalog.pendingRead !== null) return void this.#awaitCatalog();
    void this.#readCatalog((read) => (read === null ? this.#decide(queryFailed) : this.#queryState(read)));
  }

  async #readCatalog(onRead: (catalog: Catalog | null) => void): Promise<void> {
    const { catalog, query } = this.#session;
    this.#isReadingCatalog = true;
    const read = await catalog.read(query, this.#startup.user);
    this.#isReadingCatalog = false;
    onRead(read);
    this.#resumeIfDone();
  }

  async #awaitCatalog(): Promise<void> {
    this.#waitsForCatalog = true;
    await this.#session.catalog.pendingRead;
    if (!this.#waitsForCatalog) return;
    this.#waitsForCatalog = false;
    this.report();
    this.#resumeIfDone();
  }

  #queryState(catalog: Catalog): void {
    const stay = this.#stayWithoutQuery(catalog);
    if (stay !== null) return this.#decide(stay);
    const { settingNames, defaults, identifiersByEffect } = catalog;
    const queriedWith = `${catalog.version} ${defaults.join()}`;
    const last = this.#lastResult?.decision;
    if (last?.kind === "moves" && this.isReportCurrent && this.#queriedWith === queriedWith)
      return this.#sendReport(last);
    this.#queriedWith = queriedWith;
    const { history } = this.#session;
    const unlisted = [...history.unnamed];
    const asynchronous = history.firstEverUsed(identifiersByEffect.commitsAsynchronously);
    if (asynchronous !== undefined)
      unlisted.push({ what: "asynchronous", name: asynchronous, value: null, types: [] });
    this.#query(sessionStateQuery({ names: [...history.settingNames, ...settingNames], defaults }), (rows) =>
      this.#evaluate(rows?.map(markBatch) ?? null, unlisted),
    );
  }

  #resumeIfDone(): void {
    if (this.holdsRequests) return;
    this.#owner.activityChanged();
    this.#session.resumeForwarding();
  }

  /** STATEQUERY-2. Polls until the standby has replayed the WAL position that the client has set. */
  #awaitWalReplay(): void {
    // Over TLS, a write completes a moment later, and this is then called again.
    if (!this.#session.isIdle || this.holdsRequests || !this.#session.history.hasUncheckedLsn) return;
    this.#session.history.hasUncheckedLsn = false;
    this.#queryReplay(monotonicNow() + replayWithinMs);
  }

  #queryReplay(until: InstantMs): void {
    this.#query(replayQuery(), (rows) => {
      if (this.#session.isClosed) return;
      const replayed = rows?.[0]?.value;
      if (replayed === "true") return this.#owner.isDraining ? this.report() : undefined;
      if (replayed !== "false") return this.#session.close(invalidWalPosition);
      if (until <= monotonicNow()) {
        this.#mustMove = true;
        return this.report();
      }
      this.#replayTimer = setTimeout(() => {
        this.#replayTimer = null;
        this.#queryReplay(until);
      }, replayEveryMs);
    });
  }

  end(): void {
    if (this.#replayTimer) clearTimeout(this.#replayTimer);
    if (this.#moveRequestTimer) clearTimeout(this.#moveRequestTimer);
    this.#replayTimer = this.#moveRequestTimer = null;
  }

  /** `unlisted`: state that PostgreSQL does not list. */
  #evaluate(rows: readonly StateItem[] | null, unlisted: readonly StateItem[]): void {
    if (rows === null) return this.#decide(queryFailed);
    const rest = rows.filter(({ what }) => what !== temporarySchema);
    if (rest.length === rows.length)
      return this.#decide(decideMove([...rows, ...unlisted], this.#startup.user));
    this.#query(temporaryObjectsQuery(), (temporary) =>
      this.#evaluate(temporary === null ? null : [...rest, ...temporary], unlisted),
    );
  }

  #query(request: Buffer, onRows: (rows: readonly StateItem[] | null) => void): void {
    this.#isQuerying = true;
    this.#session.query.send(request, ({ messages }) => {
      this.#isQuerying = false;
      onRows(stateItemsIn(messages));
      this.#resumeIfDone();
    });
  }

  #decide(decision: MoveDecision): void {
    if (this.#session.isClosed) return;
    this.#lastResult = { atBytes: this.#session.forwardedBytes, decision };
    this.#pinned =
      decision.kind === "moves" ? null : { ...decision, since: this.#pinned?.since ?? monotonicNow() };
    this.#owner.recordDecision(decision);
    this.#sendReport(decision);
  }

  #sendReport(decision: MoveDecision): void {
    this.#session.history.wantsReport = false;
    if (this.mayBeMoving) return;
    const preparation = this.#preparation;
    this.#preparation = null;
    if (decision.kind !== "moves") {
      if (this.#mustMove) this.#session.close();
      else if (!this.#hasReportedPin)
        this.#hasReportedPin = this.#session.sendStateReport(encodePinnedReport(decision.because));
      return;
    }
    const { shouldMoveNow: isMoveRequested } = this;
    const { forwardedBytes } = this.#session;
    const { remake: restorable } = decision;
    const report = encodeStateReport({
      isMoveRequested,
      forwardedBytes,
      state: restorable,
      ...(preparation?.nextPrimary && { nextPrimary: preparation.nextPrimary }),
      ...(preparation?.mayPark && canPark(restorable) && { mayPark: true }),
    });
    const isSent = this.#session.sendStateReport(report);
    if (isSent) this.#hasReportedPin = false;
    else this.#preparation = preparation;
    // If the session stayed, it could read stale data.
    if (this.#mustMove) this.#replayTimer = setTimeout(() => this.#session.close(), forcedMoveTimeoutMs);
    else if (isSent && isMoveRequested)
      this.#moveRequestTimer = setTimeout(() => this.#moveRequestExpired(), moveRequestTimeoutMs);
  }

  #moveRequestExpired(): void {
    this.#moveRequestTimer = null;
    this.#session.resumeForwarding();
  }
}

/** PostgreSQL lists the whole string that a PREPARE was sent in. Its other statements must not run again. */
function markBatch(item: StateItem): StateItem {
  if (item.what !== "sql-prepared") return item;
  const [first, second] = tokenize(item.value ?? "") ?? [];
  return first?.tokens[0] === "prepare" && second === undefined
    ? item
    : { ...item, what: "prepared-in-batch" };
}
