/**
 * Tracks one session between a client and PostgreSQL, and queries a commit ticket before each commit of a write: the transaction ID
 * and WAL position that show after a failover whether it committed (`ticket.ts`). It does no I/O.
 *
 * - CONTINUITY-3. A request is changed only while no other request is in flight, since only then is the transaction's state certain.
 *   Reads are never changed, except by CONTINUITY-7. A write that is sent right behind a BEGIN waits for its response: if the BEGIN
 *   failed, the write would commit.
 * - CONTINUITY-8. PostgreSQL ignores a Sync during a COPY, but responds to one that it reads after the COPY has failed. So after such a
 *   failure the edge sends a Close and a Sync as a barrier before the next request, and forwards each extra ReadyForQuery that
 *   precedes the barrier's response.
 * - CONTINUITY-10. A lost transaction block fails every statement until the client rolls it back as a whole, and its COMMIT fails: a
 *   driver may ignore any other error. Meanwhile requests are sent one at a time, so that no COMMIT gets past in a pipeline.
 */

import type { InstantMs } from "../../../core/model/time.ts";
import { internalName } from "../protocol/message-splitter.ts";
import { type ClientMessage, clientMessage } from "./client-message.ts";
import { type DeferredTriggers, triggerCheck } from "./deferred-triggers.ts";
import type { Execution } from "./execution.ts";
import { InFlightMessages, type MessagePurpose, type SentMessage } from "./in-flight-messages.ts";
import { type Request, RequestQueue } from "./request.ts";
import { preservesSequenceValues, substituteSequenceValues } from "./sequence-values.ts";
import { opaqueRollback, type Statement } from "./statement.ts";
import { TicketExchange, type TicketMode } from "./ticket-exchange.ts";
import { pipelines } from "./ticket-queries.ts";
import {
  closeStatement,
  encodeMessage,
  type Fragment,
  Framer,
  flush,
  internalStatement,
  parse,
  sync,
} from "./wire.ts";

export interface TrackerOutput {
  toServer(text: string): void;
  /** A part of the response to a request. */
  toClient(text: string): void;
  /** Notices, notifications, changed parameters and fatal errors, which are not part of a result. */
  outOfBand(text: string): void;
}

/** What decides whether and how commit tickets are taken. */
export interface TicketPolicy {
  readonly deferredTriggers: DeferredTriggers;
  /** Whether the session could continue at another primary. If not, the edge queries no tickets. */
  canFailOver(): boolean;
  /** CONTINUITY-16. Whether this edge runs on the primary's host. */
  isBesidePrimary(): boolean;
  now(): InstantMs;
}

/**
 * Each ticket query interrupts a pipeline. After this many without a ticket that stays valid, the next ticket query is deferred until the
 * COMMIT.
 */
const ticketQueriesInBlockMax = 3;
/** The limit on request bytes in flight, above which a pipeline waits. It exceeds the socket buffers of a direct connection. */
const pendingMaxBytes = 8 * 1024 * 1024;
/** The gate reports the session's state after it has seen this text. */
export const reportRequest = "holdfast: report the session";

const toMessages = (texts: readonly string[]) => texts.map((text) => clientMessage(text));
const syncMessage = clientMessage(sync);
/** The edge's BEGIN uses the extended protocol, so that PostgreSQL skips the client's query if it fails. */
const beginMessages = toMessages(internalStatement("begin"));
const barrier = toMessages([closeStatement(internalName), sync]);
const rollbackMessages = toMessages(internalStatement("rollback"));
/** A syntax error. PostgreSQL aborts the transaction, and skips all messages up to the next Sync. */
const failingText = "holdfast: transaction aborted by a failover";
export const failingParse = parse(internalName, failingText);
const reportMessages = toMessages([
  closeStatement(internalName),
  parse(internalName, `-- ${reportRequest}`),
  closeStatement(internalName),
  sync,
]);

export class Tracker {
  readonly execution: Execution;
  readonly queue = new RequestQueue();
  readonly inFlight = new InFlightMessages();
  /** Requests that were sent and have no complete response. */
  readonly pending = new Set<Request>();
  /** CONTINUITY-13. The next autocommit write has already timed out once, so it is sent without a timer if possible. */
  isAfterLateCommit = false;
  readonly #output: TrackerOutput;
  readonly #policy: TicketPolicy;
  readonly #framer = new Framer(
    (type, text, fragment) => this.#fromServer(type, text, fragment),
    (type) => type === "D" || type === "d",
  );
  #ticketExchange: TicketExchange | null = null;
  /** A write waits for the response to the BEGIN before it. */
  #awaitsBegin = false;
  /** CONTINUITY-17. A write waits for the check. */
  #awaitsTriggerCheck = false;
  /** The handler for the remaining chunks of a long server message. */
  #forwardTail: ((text: string) => void) | null = null;
  /** CONTINUITY-10. The error for the statements of a lost transaction, or null if the transaction is intact. */
  #abortError: string | null = null;
  /** The next request fails even if it is a ROLLBACK or executes nothing. */
  #mustFailNext = false;
  /** CONTINUITY-10. The next request waits for the response to the last one. */
  #awaitsPreviousResponse = false;
  /** An error was passed on, and its ReadyForQuery was not. */
  #hasFailed = false;
  /** Whether responses can still be matched with requests. If not, bytes are only forwarded. */
  #isInSync = true;
  #mayTakeTickets = true;
  #mayRecordSequences = true;
  #pendingBytes = 0;
  /** Whether to discard the remaining chunks of a long client message whose first chunk was not sent. */
  #dropsTail = false;
  /** The next request waits until less is in flight. */
  #isPipelineFull = false;
  /** CONTINUITY-8. Whether an extra ReadyForQuery may arrive. */
  #extraReadyForQuery: "none" | "possible" | "until-barrier" = "none";

  constructor(execution: Execution, output: TrackerOutput, policy: TicketPolicy) {
    this.#policy = policy;
    this.execution = execution;
    this.#output = output;
  }

  /** The next request, or a commit of the edge, waits for a response of PostgreSQL. */
  get isWaiting(): boolean {
    if ((this.#awaitsBegin || this.#awaitsPreviousResponse) && this.#isInSync && this.pending.size > 0)
      return true;
    if (this.#isPipelineFull && this.#isInSync && pendingMaxBytes < this.#pendingBytes) return true;
    return this.#ticketExchange !== null || this.#awaitsTriggerCheck;
  }

  get isInServerMessage(): boolean {
    return !this.#framer.isBetweenMessages;
  }

  get isInSync(): boolean {
    return this.#isInSync;
  }

  /** Whether the protocol's state allows another session to continue from here. */
  get isResumable(): boolean {
    return this.#isInSync && !this.#hasFailed && !this.#framer.isInMessage && !this.queue.isInMessage;
  }

  /** The autocommit write in flight, or null if there is none. */
  get autocommitExchange(): TicketExchange | null {
    return this.#ticketExchange?.mode === "autocommit" ? this.#ticketExchange : null;
  }

  /** No transaction is open, and no message is in flight. */
  get isIdle(): boolean {
    const { isInBlock, journal } = this.execution.transaction;
    return this.#isInSync && this.inFlight.first === undefined && !isInBlock && journal?.length === 0;
  }

  /** CONTINUITY-9. The session is idle, and no earlier message affects the next request. */
  get allowsFastPath(): boolean {
    const isClean =
      this.#abortError === null &&
      this.#extraReadyForQuery === "none" &&
      !this.#hasFailed &&
      !this.#dropsTail;
    const isEmpty = this.queue.isEmpty && this.#framer.isBetweenMessages && !this.inFlight.isSkipping;
    return this.isIdle && isClean && isEmpty && !this.execution.transaction.isRetry;
  }

  get isAborting(): boolean {
    return this.#abortError !== null;
  }

  /** CONTINUITY-10. `isMidResponse`: the client already has a part of the response to its next request. */
  abort(error: string, isMidResponse = false): void {
    this.#abortError = error;
    this.#mustFailNext = isMidResponse || !this.execution.transaction.isInBlock;
  }

  fromClient(chunk: string): void {
    this.queue.receive(chunk);
    this.#sendQueued();
  }

  fromServer(chunk: string): void {
    this.#framer.feed(chunk);
    this.#sendQueued();
  }

  /** Requests a state report from the gate. The session must be idle. */
  requestReport(): void {
    this.#send(reportMessages, "internal", null);
  }

  /** Sends a write that waits behind a BEGIN. If the BEGIN alone were refused, the write would commit. */
  sendBehindBegin(): void {
    if (!this.#awaitsBegin) return;
    this.#awaitsBegin = false;
    this.#sendQueued(false);
  }

  #sendQueued(mayAwaitBegin = true): void {
    for (let request = this.queue.next; request !== undefined && !this.isWaiting; request = this.queue.next) {
      this.#awaitsBegin = mayAwaitBegin && this.#isWriteBehindBegin(request);
      if (this.#awaitsBegin) return;
      this.#isPipelineFull =
        pendingMaxBytes < this.#pendingBytes && this.#isInSync && isStatementMessage(request);
      this.#awaitsPreviousResponse = this.isAborting && this.pending.size > 0 && isStatementMessage(request);
      // PostgreSQL buffers its responses until a Sync or Flush.
      if (this.#isPipelineFull || this.#awaitsPreviousResponse) return this.#output.toServer(flush);
      if (this.#extraReadyForQuery === "possible" && isStatementMessage(request)) this.#sendBarrier();
      const isOnlyRequest = this.pending.size === 0 && this.#isInSync && !this.#hasFailed;
      const statements = isOnlyRequest ? this.#statementsOf(request) : [];
      const takesTicket = statements.length > 0 && this.#abortError === null && this.#wantsTicket(request);
      if (this.#checkBeforeCommit(statements, takesTicket)) return;
      const method = takesTicket ? this.#ticketMethod(request, statements) : "none";
      if (method === "unknown") return this.#checkTriggers(true);
      this.queue.take();
      if (this.#dropsTail && request.messages.length === 0) continue;
      this.#dropsTail = false;
      if (this.#abortError !== null) this.#sendAborted(request, statements[0], this.#abortError);
      else if (method === "none") this.#sendWithoutTicket(request, statements);
      else if (method === "pipelined") this.#sendPipelined(request);
      else this.#sendWithTicket(request, method);
      if (request.pendingMessages === 0) continue;
      this.pending.add(request);
      this.#pendingBytes += request.text.length;
    }
  }

  /** CONTINUITY-8. */
  #sendBarrier(): void {
    this.#extraReadyForQuery = "until-barrier";
    if (this.inFlight.isSkipping) this.#isInSync = false;
    if (this.#isInSync) this.#send(barrier, "internal", null);
  }

  /** CONTINUITY-3. pgjdbc sends the BEGIN and the write at once in its simple mode. */
  #isWriteBehindBegin(request: Request): boolean {
    if (this.pending.size !== 1 || !this.#isInSync || !this.#wantsTicket(request)) return false;
    const [before] = this.pending;
    if (before === undefined || !"SQ".includes(before.messages.at(-1)?.type ?? "-")) return false;
    const kindsOf = (one: Request) => this.#statementsOf(one).map(({ kind }) => kind);
    return kindsOf(before).join() === "begin" && kindsOf(request).includes("write");
  }

  #statementsOf(request: Request): readonly Statement[] {
    const first = request.messages[0];
    if (first?.type === "Q" && first.statements.length === 1) return first.statements;
    return this.execution.predict(request.messages).filter((one) => one !== "sync");
  }

  #wantsTicket({ messages, isRepeatable }: Request): boolean {
    const { transaction, state } = this.execution;
    const last = messages.at(-1)?.type;
    const isComplete = last === "S" || (last === "Q" && messages.length === 1);
    const needsTicket =
      !transaction.hasFinalTicket && !transaction.isAborted && !transaction.hasEnded && state.isKnown;
    return isComplete && isRepeatable && needsTicket && this.#mayTakeTickets && this.#policy.canFailOver();
  }

  /**
   * CONTINUITY-2, CONTINUITY-7. Returns true if the request is a COMMIT, and must wait for the edge's ticket query
   * (`ticket-exchange.ts`).
   */
  #checkBeforeCommit(statements: readonly Statement[], takesTicket: boolean): boolean {
    const { transaction } = this.execution;
    if (!transaction.isInBlock || statements.length !== 1 || statements[0]?.kind !== "commit") return false;
    if (transaction.hasQueriedBeforeCommit || transaction.isAborted || this.isAborting) return false;
    const isNeeded =
      transaction.ticket === null
        ? takesTicket && transaction.effectSinceTicketQuery !== "read"
        : transaction.sequences === null && this.#sequenceValuesToRecord() !== "none";
    if (!isNeeded) return false;
    transaction.hasQueriedBeforeCommit = true;
    this.#startTicketExchange("before-commit", null);
    return true;
  }

  /** CONTINUITY-7. Which of `lastval` and `currval` the ticket query also reads. */
  #sequenceValuesToRecord() {
    return (this.#mayRecordSequences ? this.execution.sequenceUse.calledFunction : null) ?? "none";
  }

  /** How the next request gets its ticket. `unknown`: that depends on the check for deferred triggers. */
  #ticketMethod(
    request: Request,
    statements: readonly Statement[],
  ): TicketMode | "pipelined" | "none" | "unknown" {
    const { transaction } = this.execution;
    const begins = statements[0]?.kind === "begin";
    const isPlain = statements.every(
      ({ kind }, at) => kind === "write" || kind === "read" || kind === "call" || (at === 0 && begins),
    );
    const isSimple = request.messages[0]?.type === "Q";
    if (!isPlain || !statements.some(({ kind }) => kind === "write") || (isSimple && begins)) return "none";
    if (begins || transaction.isInBlock)
      return transaction.ticketQueryCount < ticketQueriesInBlockMax ? "in-block" : "none";
    // Requests of a pipeline would have to wait for each other.
    if (this.queue.length > 1) return "none";
    // A skipped write is sent again, which must undo nothing.
    const mayPipeline = transaction.hasOnlyPrepared;
    // Recording sequence values can fail, and so needs a savepoint.
    const prefersPipeline = this.#policy.isBesidePrimary() && this.#sequenceValuesToRecord() === "none";
    const isPipelined = mayPipeline && (prefersPipeline || this.isAfterLateCommit);
    if (isPipelined && !isSimple) return "pipelined";
    // CONTINUITY-17.
    const { exist } = this.#policy.deferredTriggers;
    if (exist === null && this.isIdle) return "unknown";
    if (exist) return mayPipeline && !isSimple ? "pipelined" : "none";
    return isPipelined ? "pipelined" : "autocommit";
  }

  /** CONTINUITY-17. The session must be idle. */
  #checkTriggers(isAwaited: boolean): void {
    if (!this.#policy.deferredTriggers.takeDueCheck(this.#policy.now()) && !isAwaited) return;
    this.#awaitsTriggerCheck = isAwaited;
    this.#sendBatch(triggerCheck, "trigger-check", null);
  }

  #receiveTriggerCheck(type: string, text: string): void {
    const { deferredTriggers } = this.#policy;
    if (type === "C") deferredTriggers.exist = text.endsWith(" 1\0");
    else if (type === "E" && this.#awaitsTriggerCheck && text.includes("\0C57014\0")) {
      // The cancel request was meant for the waiting write. There may be no primary to fail it (SESSIONMOVE-4).
      this.queue.take();
      this.#output.toClient(text + encodeMessage("Z", "I"));
    } else if (type === "E") deferredTriggers.exist ??= false;
    else if (type === "Z") {
      this.#awaitsTriggerCheck = false;
      this.inFlight.shift();
    }
  }

  /** CONTINUITY-16. */
  #sendPipelined(request: Request): void {
    const { state } = this.execution;
    this.#ticketExchange = new TicketExchange("autocommit", request, this.execution, true);
    this.isAfterLateCommit = false;
    const { isSimple } = this.#ticketExchange;
    const { statements, before, after } = isSimple ? pipelines.simple : pipelines.extended;
    for (const { name, close, parse: prepare } of statements) {
      if (state.prepared(name) !== undefined) continue;
      this.#send([close, prepare], "ticket-setup", request);
      state.prepare(name, prepare);
    }
    this.#send(before, "ticket-setup", request);
    this.#send(isSimple ? request.messages : request.messages.slice(0, -1), "client", request);
    this.#sendBatch(after, "ticket-query", request);
  }

  /** CONTINUITY-1, CONTINUITY-2. */
  #sendWithTicket(request: Request, mode: TicketMode): void {
    const isSimple = request.messages[0]?.type === "Q";
    this.execution.transaction.ticketQueryCount++;
    if (isSimple && mode === "autocommit") this.#send(beginMessages, "internal", request);
    this.#send(isSimple ? request.messages : request.messages.slice(0, -1), "client", request);
    this.#startTicketExchange(mode, request);
  }

  #startTicketExchange(mode: TicketMode, request: Request | null): void {
    this.#ticketExchange = new TicketExchange(mode, request, this.execution);
    this.#sendBatch(
      this.#ticketExchange.ticketQuery(this.#sequenceValuesToRecord()),
      "ticket-query",
      request,
    );
  }

  /** All responses up to the ReadyForQuery belong to one entry of `inFlight`. */
  #sendBatch(text: string, purpose: MessagePurpose, request: Request | null): void {
    this.#output.toServer(text);
    this.inFlight.add(syncMessage, purpose, request);
  }

  /** CONTINUITY-7. Substitutes the sequence values of an earlier session. `statements` is empty if another request is in flight. */
  #sendWithoutTicket(request: Request, statements: readonly Statement[]): void {
    const { state, transaction } = this.execution;
    const { sequences } = state;
    const isInherited =
      sequences?.isInherited && sequences.values.size > 0 && transaction.sequences === "unchanged";
    if (
      !isInherited ||
      !request.isRepeatable ||
      statements.length === 0 ||
      !statements.every(preservesSequenceValues)
    )
      return this.#sendUnchanged(request);
    for (const { message, before, text } of substituteSequenceValues(request.messages, state, sequences)) {
      this.#send(before, "internal", request);
      this.#output.toServer(text);
      this.inFlight.add(message, "client", request);
    }
  }

  #sendUnchanged(request: Request): void {
    if (this.#isInSync && request.isRepeatable && request.messages.some(isNamedParse))
      return this.#send(request.messages, "client", request);
    this.#output.toServer(request.text);
    if (this.#isInSync) for (const message of request.messages) this.inFlight.add(message, "client", request);
  }

  /** CONTINUITY-10. PostgreSQL itself fails the request, so that its state and the client's agree. `first`: what the request executes first. */
  #sendAborted(request: Request, first: Statement | undefined, error: string): void {
    // The block has no savepoints, so only a rollback of all of it can succeed.
    const isRollback = first?.kind === "rollback" || first === opaqueRollback;
    // An empty query fails too, because drivers send it to check their connection.
    const executes = first !== undefined || request.messages.some(({ type }) => type === "Q" || type === "E");
    const mayPass = !this.#mustFailNext && (!executes || isRollback);
    if (mayPass || request.messages[0]?.type === "X") return this.#sendUnchanged(request);
    this.#mustFailNext = false;
    if (first?.kind === "commit" || !this.execution.transaction.isInBlock) this.#abortError = null;
    // A COMMIT that fails ends the transaction.
    if (first?.kind === "commit") this.#send(rollbackMessages, "internal", request);
    const last = request.messages.at(-1)?.type;
    // A Query removes the unnamed statement even if it fails, and so does a Parse of that statement.
    if (last === "Q") this.execution.state.prepare("");
    this.#send(toMessages([last === "Q" ? parse("", failingText) : failingParse]), { error }, request);
    // PostgreSQL skips the request up to a Sync, which Query and FunctionCall do not have.
    if (last !== "Q" && last !== "F") this.#sendUnchanged(request);
    else {
      this.#dropsTail = true;
      this.#send([syncMessage], "client", request);
    }
  }

  #send(messages: readonly ClientMessage[], purpose: MessagePurpose, request: Request | null): void {
    for (const message of messages) {
      this.#output.toServer(message.text);
      this.inFlight.add(message, purpose, request);
      // PREPARED-1. The client may know the statement's columns from another connection, as behind a pooler.
      if (purpose === "client" && isNamedParse(message))
        this.#send(toMessages([encodeMessage("D", `S${message.statementName}\0`)]), "description", request);
    }
  }

  #fromServer(type: string, text: string, fragment: Fragment): void {
    if (fragment === "tail") return this.#forwardTail?.(text);
    const sent = this.inFlight.first;
    if (type === "N" && sent?.purpose === "ticket-query" && this.#ticketExchange?.recordSequenceValue(text))
      return;
    const isOutOfBand =
      type === "N" || type === "A" || type === "S" || this.#isExtraReadyForQuery(type, sent);
    const isFatal = type === "E" && /\0V(?:FATAL|PANIC)\0/.test(text);
    if (isFatal && this.#ticketExchange?.detectCommitTimeout(text)) return;
    const isUnexpected = sent === undefined || (type === "Z" && !"SQF".includes(sent.message.type));
    if (!isOutOfBand && (isFatal || type === "W" || isUnexpected)) this.#isInSync = false;
    if (isOutOfBand || sent === undefined || !this.#isInSync) {
      this.#forwardTail = (rest) => this.#output.outOfBand(rest);
      return this.#output.outOfBand(text);
    }
    if (sent.purpose === "trigger-check") return this.#receiveTriggerCheck(type, text);
    if (fragment === "head") this.#forwardTail = (rest) => this.#deliver(sent, rest);
    if (type === "E") this.#failed(sent, text);
    else if (type === "Z") this.#ready(sent, text);
    else this.#responded(sent, type, text);
  }

  /** CONTINUITY-8. */
  #isExtraReadyForQuery(type: string, sent: SentMessage | undefined): boolean {
    if (this.#extraReadyForQuery === "none") return false;
    const isAtBarrier = sent?.request === null && sent.message.type === "C";
    if (isAtBarrier && type === "3") this.#extraReadyForQuery = "none";
    return type === "Z" && (isAtBarrier || sent === undefined);
  }

  #responded(sent: SentMessage, type: string, text: string): void {
    const { purpose, message } = sent;
    const { execution } = this;
    if (purpose === "ticket-query") return this.#ticketExchange?.receiveTicketResponse(type, text);
    if (purpose === "commit-or-rollback") return;
    if (purpose === "client" && type === "C") {
      // CONTINUITY-10. Only a ROLLBACK can have completed.
      this.#abortError = null;
      execution.transaction.completed(text);
      if (text.includes(" TRIGGER")) this.#policy.deferredTriggers.exist = null;
    }
    if (purpose === "client") this.#deliver(sent, text, type === "C");
    if (type === "G") execution.transaction.dropJournal();
    if (message.type === "Q") {
      if (type === "C" && purpose === "client") execution.completedInQuery(message, text);
      return;
    }
    if (type === "G") for (const request of this.inFlight.beginCopy()) this.#finishIfComplete(request);
    if (!"123TnCIs".includes(type) || message.type === "F") return;
    if (purpose === "client") execution.completed(message, text);
    this.inFlight.endCopy();
    this.inFlight.shift();
    this.#finishIfComplete(sent.request);
  }

  #failed(sent: SentMessage, text: string): void {
    const { purpose, request, message } = sent;
    const exchange = request === this.#ticketExchange?.request ? this.#ticketExchange : null;
    if (purpose === "ticket-setup")
      for (const { name } of pipelines.simple.statements) this.execution.state.prepare(name);
    if (exchange?.suppressesError(text, purpose)) {
      if (exchange.isSkipped) this.inFlight.skipToSync();
      return;
    }
    if (purpose === "client") this.execution.failed(message);
    else if (purpose !== "internal" || exchange !== null) this.execution.transaction.hasRolledBack = true;
    const hasIgnoredSync = this.inFlight.endCopy();
    if (request !== null) {
      this.#hasFailed = true;
      // A replay without the error would execute what was skipped, which may be a COMMIT.
      if (!this.#isSingleStatement(request)) this.execution.transaction.dropJournal();
      this.#deliver(sent, typeof purpose === "object" ? purpose.error : (this.#abortError ?? text));
    } else if (exchange !== null) this.abort(text);
    if (!"SQF".includes(message.type))
      for (const skipped of this.inFlight.skipToSync()) this.#finishIfComplete(skipped);
    if (!hasIgnoredSync) return;
    // CONTINUITY-8. It is too late for a barrier if the client has sent its next request.
    this.#extraReadyForQuery = "possible";
    if (this.inFlight.all.some(({ message: next }) => next.type !== "S")) this.#isInSync = false;
  }

  /** Whether the request is complete and has at most one statement, which is not a COMMIT. */
  #isSingleStatement(request: Request): boolean {
    const executed = this.#statementsOf(request);
    const named = [...executed, ...request.messages.flatMap(({ statements }) => statements)];
    const isComplete = "SQ".includes(request.messages.at(-1)?.type ?? "-");
    return isComplete && executed.length < 2 && named.every(({ kind }) => kind !== "commit");
  }

  #ready(sent: SentMessage, text: string): void {
    const { request, message } = sent;
    const exchange = this.#ticketExchange;
    const status = text[5] ?? "";
    this.inFlight.shift();
    if (exchange !== null && !this.#finishTicketExchange(exchange, status)) return;
    if (request === null) return;
    if (exchange?.isSkipped) return this.#sendUnchanged(request);
    this.#deliver(sent, exchange === null ? text : exchange.withheld + exchange.commandComplete + text);
    this.#hasFailed = false;
    this.#finishIfComplete(request);
    // A recovery expects the session to be idle after each of its requests.
    const { hasChangedRows, hasEnded, isRetry } = this.execution.transaction;
    const wasAutocommitWrite = hasChangedRows && !hasEnded && !isRetry;
    this.execution.ready((exchange && request.messages.at(-1)) ?? message, status);
    if (wasAutocommitWrite && this.isIdle && this.queue.isEmpty && this.#policy.canFailOver())
      this.#checkTriggers(false);
  }

  /** Returns false while the exchange still awaits responses. */
  #finishTicketExchange(exchange: TicketExchange, status: string): boolean {
    if (this.inFlight.first !== undefined) return false;
    const next = exchange.next(status);
    if (next !== null) {
      this.#sendBatch(next, "commit-or-rollback", exchange.request);
      return false;
    }
    if (exchange.denied === "ticket") this.#mayTakeTickets = false;
    if (exchange.denied === "sequences") this.#mayRecordSequences = false;
    // No replay follows, so its response needs no digest.
    if (exchange.mode === "autocommit" && !exchange.isSkipped) this.execution.transaction.dropJournal();
    this.#ticketExchange = null;
    return true;
  }

  #finishIfComplete(request: Request | null): void {
    if (request?.pendingMessages !== 0 || !this.pending.delete(request)) return;
    this.#pendingBytes -= request.text.length;
    this.execution.transaction.record(request);
  }

  #deliver({ request }: SentMessage, text: string, isCommandComplete = false): void {
    const forwarded = this.#ticketExchange?.withhold(text, isCommandComplete) ?? text;
    if (forwarded === "") return;
    if (request !== null) this.execution.transaction.delivered(request, forwarded);
    this.#output.toClient(forwarded);
    const commit = this.#ticketExchange?.takeStreamingCommit();
    if (commit) this.#sendBatch(commit, "commit-or-rollback", request);
  }
}

/** Returns false for Sync, Flush, COPY data and the rest of a long message: PostgreSQL may need these to respond to what is in flight. */
function isStatementMessage({ messages }: Request): boolean {
  return "PBDECQF".includes(messages[0]?.type ?? "-");
}

function isNamedParse({ type, statementName }: ClientMessage): boolean {
  return type === "P" && statementName !== "" && !statementName.startsWith(internalName);
}
