/**
 * Asks a session what it holds, in the session itself, and tells its edge how another one can take its place (SESSION-8).
 *
 * - INTERVIEW-1. While a question is open, nothing of the client is passed on: the answers would be mixed up.
 * - INTERVIEW-2. A client that reads from a standby may name the position of a write (`SET holdfast.after`), and a session that moves names
 *   what it has seen. Its next request waits until the standby has replayed that. One that takes too long is left for another.
 * - INTERVIEW-3. An edge that has taken an offer says what came behind it in another session. So none of that is passed on here while the edge
 *   may be leaving, also if the change is cancelled: it would be executed twice.
 */
import type { NextPrimary } from "../../../core/model/session.ts";
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import { decideMove, type Holding, type MoveDecision } from "../../../core/sql/move.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import { offerMessage } from "../move-offer.ts";
import type { SessionStart } from "../protocol/startup-packet.ts";
import { noPosition } from "../session-end.ts";
import {
  questionAbout,
  questionAboutReplay,
  questionAboutTemporary,
  stateItemsIn,
  temporarySchema,
} from "../session-question.ts";
import { tokenize } from "../text/tokens.ts";
import type { Catalog } from "./catalog.ts";
import type { CatalogCache } from "./catalog-cache.ts";
import type { InternalQuery } from "./internal-query.ts";
import type { StatementHistory } from "./statement-history.ts";

/** A standby that streams replays within milliseconds. */
const replayEveryMs: SpanMs = 5;
const replayWithinMs: SpanMs = 1000;
/** An edge leaves as soon as it has an offer. One that stays longer cannot begin the session elsewhere. */
const leavesWithinMs: SpanMs = 3000;
/** The same before a planned change. Longer: who stays waits longer after one that was cancelled. */
const leavesSoonMs: SpanMs = 1000;

/** The session, as far as it is asked. */
export interface Interviewed {
  /** What PostgreSQL was given of its client (OFFER-2). */
  readonly passedBytes: number;
  /** It has nothing under way, and its client has all that was said to it. */
  readonly isQuiet: boolean;
  readonly isOver: boolean;
  readonly history: StatementHistory;
  readonly query: InternalQuery;
  readonly catalog: CatalogCache;
  /** Nothing is held on our account any more. */
  release(): void;
  /** To its edge. False: that may not be told anything at the moment. */
  offer(offer: Buffer): boolean;
  /** It cannot stay, and no other session can take its place. `lastWord`: why, if it is not the primary. */
  mustEnd(lastWord?: Buffer): void;
}

export interface InterviewOwner {
  /** Only clients that read are let in: its PostgreSQL is a standby. */
  readonly isForReaders: boolean;
  readonly isDraining: boolean;
  /** A session may no longer be busy. */
  changed(): void;
  /** What became of a session that was asked whether it may begin elsewhere. */
  asked(decision: MoveDecision): void;
}

const silent: MoveDecision = { kind: "stays", because: "it did not say what it holds" };

export class SessionInterview {
  readonly #session: Interviewed;
  #owner: InterviewOwner;
  readonly #start: Pick<SessionStart, "user" | "database" | "isEarly">;
  readonly #startedAt = monotonicNow();
  /** What it was found to hold, after so many bytes; null: it was not asked. */
  #known: { readonly atBytes: number; readonly decision: MoveDecision } | null = null;
  #isQuerying = false;
  #isReadingCatalog = false;
  #lookedAtBytes = -1;
  /** Another session of its database has asked what it needs to know. */
  #waitsForCatalog = false;
  /** INTERVIEW-2. */
  #replayTimer: NodeJS.Timeout | null = null;
  #mustLeave = false;
  /** INTERVIEW-3. null: its edge has no offer, or stays. */
  #leaveTimer: NodeJS.Timeout | null = null;
  /** EARLY-1. Its edge hears it with the next offer; null: no change is near. */
  #next: NextPrimary | null = null;
  #isWarm = false;

  constructor(
    session: Interviewed,
    owner: InterviewOwner,
    start: Pick<SessionStart, "user" | "database" | "isEarly">,
  ) {
    this.#session = session;
    this.#owner = owner;
    this.#start = start;
  }

  /** INTERVIEW-1. One that must leave says nothing more here, also while another session asks what it needs to know. */
  get isOpen(): boolean {
    return this.#isAsking || (this.#mustLeave && this.#waitsForCatalog);
  }

  get #isAsking(): boolean {
    return this.#isQuerying || this.#isReadingCatalog || this.#replayTimer !== null;
  }

  /** Its commits wait for no standby. */
  get isEarly(): boolean {
    return this.#session.history.isAsynchronous ?? this.#start.isEarly;
  }

  get waitsForCatalog(): boolean {
    return this.#waitsForCatalog;
  }

  /** It is to be asked as soon as it has nothing under way. */
  get isAwaited(): boolean {
    return this.#isWanted || this.isBehind;
  }

  get #isWanted(): boolean {
    return (
      this.#owner.isDraining || this.#next !== null || this.#mustLeave || this.#session.history.wantsReport
    );
  }

  /** Its client has said nothing since it told what it holds. */
  get hasToldAll(): boolean {
    return this.#known?.atBytes === this.#session.passedBytes;
  }

  /** Its edge has orders to give the client another session at once. */
  get isToLeave(): boolean {
    return this.#owner.isDraining || this.#mustLeave || this.isLeaving;
  }

  /** INTERVIEW-3. */
  get isLeaving(): boolean {
    return this.#leaveTimer !== null;
  }

  /** INTERVIEW-2. Its client has named a position, and is not known to see it yet. */
  get isBehind(): boolean {
    return this.#owner.isForReaders && this.#session.history.hasNewPosition;
  }

  /** To be called over and over. True: it has rested since the last time, and is asked, so that its edge knows should we be gone. */
  askIfAtRest(): boolean {
    const { passedBytes } = this.#session;
    const isAtRest = this.#lookedAtBytes === passedBytes && !this.hasToldAll;
    this.#lookedAtBytes = passedBytes;
    if (isAtRest) this.askHoldings();
    return isAtRest;
  }

  /** Its gate follows other orders from now on. */
  join(owner: InterviewOwner): void {
    this.#owner = owner;
  }

  /** A session that has never been asked takes five times as long to answer: the first time is before its client needs it. */
  warmUp(): void {
    if (this.isOpen) return;
    this.#isWarm = true;
    this.#ask(questionAbout({ names: [], defaults: [] }), () => undefined);
  }

  /** EARLY-1. At once, or when it has nothing under way any more. */
  tellNext(next: NextPrimary): void {
    this.#next = next;
    // Its database or role may have got new defaults since it was last queried.
    this.#isWarm = this.isWarm;
    this.#known = null;
    this.askHoldings();
  }

  /** Its edge is to begin it elsewhere, at once or when it has nothing under way any more. */
  leave(): void {
    this.#mustLeave = true;
    this.askHoldings();
  }

  /** It has nothing under way any more. */
  rest(): void {
    if (this.#owner.isForReaders) this.#catchUp();
    if (this.#isWanted) this.askHoldings();
  }

  /** It has answered before, and takes a fifth of the time now. */
  get isWarm(): boolean {
    return this.#isWarm || this.#known !== null;
  }

  /** Asks it what it holds, if nothing is under way; once for all that it did. */
  askHoldings(): void {
    if (this.#session.isOver || this.#isAsking) return;
    this.#waitsForCatalog = false;
    if (!this.#session.isQuiet) return;
    if (this.#known !== null && this.hasToldAll) return this.#offer(this.#known.decision);
    const { history, catalog } = this.#session;
    if (history.hidesState)
      return this.#decide({ kind: "stays", because: "its statements hide what they set" });
    const fresh = catalog.fresh(monotonicNow());
    if (fresh !== null) return this.#queryState(fresh);
    void (catalog.reading === null ? this.#readCatalog() : this.#awaitCatalog());
  }

  async #readCatalog(): Promise<void> {
    const { catalog, query } = this.#session;
    this.#isReadingCatalog = true;
    const read = await catalog.read(query, this.#start.user);
    this.#isReadingCatalog = false;
    if (read === null) this.#decide(silent);
    else this.#queryState(read);
    this.#resumeIfDone();
  }

  async #awaitCatalog(): Promise<void> {
    this.#waitsForCatalog = true;
    await this.#session.catalog.reading;
    if (!this.#waitsForCatalog) return;
    this.#waitsForCatalog = false;
    this.askHoldings();
    this.#resumeIfDone();
  }

  #queryState({ settingNames, defaults }: Catalog): void {
    const { history, catalog } = this.#session;
    const hiding = catalog.hidingStateSince(this.#startedAt).find((word) => history.hasEverUsed(word));
    if (hiding !== undefined)
      return this.#judge([], [{ what: "function", name: hiding, value: null, types: [] }]);
    this.#ask(questionAbout({ names: [...history.settingNames, ...settingNames], defaults }), (told) =>
      this.#judge(told?.map(markBatch) ?? null, history.unnamed),
    );
  }

  #resumeIfDone(): void {
    if (this.isOpen) return;
    this.#owner.changed();
    this.#session.release();
  }

  /** INTERVIEW-2. */
  #catchUp(): void {
    // Over TLS, its client has the answer only a moment later. Then this is called again.
    if (!this.#session.isQuiet || this.isOpen || !this.#session.history.hasNewPosition) return;
    this.#session.history.hasNewPosition = false;
    this.#askReplay(monotonicNow() + replayWithinMs);
  }

  #askReplay(until: InstantMs): void {
    this.#ask(questionAboutReplay(), (told) => {
      if (this.#session.isOver) return;
      const replayed = told?.[0]?.value;
      if (replayed === "true") return this.#owner.isDraining ? this.askHoldings() : undefined;
      if (replayed !== "false") return this.#session.mustEnd(noPosition);
      if (until <= monotonicNow()) {
        this.#mustLeave = true;
        return this.askHoldings();
      }
      this.#replayTimer = setTimeout(() => {
        this.#replayTimer = null;
        this.#askReplay(until);
      }, replayEveryMs);
    });
  }

  /** The session is over. */
  end(): void {
    if (this.#replayTimer) clearTimeout(this.#replayTimer);
    if (this.#leaveTimer) clearTimeout(this.#leaveTimer);
    this.#replayTimer = this.#leaveTimer = null;
  }

  /** `more`: what it cannot tell itself. */
  #judge(told: readonly Holding[] | null, more: readonly Holding[]): void {
    if (told === null) return this.#decide(silent);
    const rest = told.filter(({ what }) => what !== temporarySchema);
    if (rest.length === told.length) return this.#decide(decideMove([...told, ...more], this.#start.user));
    this.#ask(questionAboutTemporary(), (temporary) =>
      this.#judge(temporary === null ? null : [...rest, ...temporary], more),
    );
  }

  #ask(request: Buffer, onRows: (rows: readonly Holding[] | null) => void): void {
    this.#isQuerying = true;
    this.#session.query.send(request, ({ messages }) => {
      this.#isQuerying = false;
      onRows(stateItemsIn(messages));
      this.#resumeIfDone();
    });
  }

  #decide(decision: MoveDecision): void {
    if (this.#session.isOver) return;
    this.#known = { atBytes: this.#session.passedBytes, decision };
    this.#owner.asked(decision);
    this.#offer(decision);
  }

  #offer(decision: MoveDecision): void {
    this.#session.history.wantsReport = false;
    if (this.isLeaving) return;
    const next = this.#next;
    this.#next = null;
    if (decision.kind !== "moves") {
      if (this.#mustLeave) this.#session.mustEnd();
      return;
    }
    const { isToLeave: isPlanned } = this;
    const { passedBytes } = this.#session;
    const { remake } = decision;
    const offer = offerMessage({ isPlanned, passedBytes, remake, ...(next && { next }) });
    const isSent = this.#session.offer(offer);
    if (!isSent) this.#next = next;
    // It would read what is too old.
    if (this.#mustLeave) this.#replayTimer = setTimeout(() => this.#session.mustEnd(), leavesWithinMs);
    else if (isSent && isPlanned) this.#leaveTimer = setTimeout(() => this.#stay(), leavesSoonMs);
  }

  #stay(): void {
    this.#leaveTimer = null;
    this.#session.release();
  }
}

/** PostgreSQL lists the whole string that a PREPARE was sent in. Its other statements must not run again. */
function markBatch(item: Holding): Holding {
  if (item.what !== "sql-prepared") return item;
  const [first, second] = tokenize(item.value ?? "") ?? [];
  return first?.tokens[0] === "prepare" && second === undefined
    ? item
    : { ...item, what: "prepared-in-batch" };
}
